import { expect, it } from 'vitest'
import { ErasureCount, formatErasureCounts, trimKey } from './erasure-count.ts'

it.each([
  ' a b ',
  '\ufeffa b',
  'a b\u00a0',
  '"a b",',
  "'a b';",
  '“a b”',
  '="a b"',
  '| a b |',
  '<a b>',
  'a b\u200b\t',
])('trims %j', (key) => expect(trimKey(key)).toBe('a b'))

it('keeps a megabyte of inner spaces, in linear time', () => {
  const key = `a${' '.repeat(1 << 20)}b`
  expect(trimKey(key) === key).toBe(true)
})

it('counts a key that matches in several pages once, and keeps an unread topic unknown', () => {
  const count = new ErasureCount().add({
    matches: [{ topic: 'a', count: null, warning: 'denied' }],
    next: 'b/',
  })
  expect(count.recordCount).toBeNull()
  for (const next of ['b/1', null])
    count.add({ matches: [{ topic: 'b', count: 2, warning: null }], matched_keys: [0], next })
  expect([count.recordCount, count.matchedKeys.size, count.isExact]).toEqual([4, 1, false])
  expect(count.checkKeys(['x ', 'y\u00a0', 'z'])).toEqual({
    warnings: ["the key 'y\\u{a0}' may stand for 'y'; not all records were read"],
    isMisread: false,
    isDoubtful: true,
  })
})

it('formats a partial count as a bound', () => {
  expect(formatErasureCounts({ record_count: 2, unmatched_key_count: 1, is_count_exact: false })).toEqual({
    records: 'at least 2',
    unmatchedKeys: 'at most 1',
  })
})
