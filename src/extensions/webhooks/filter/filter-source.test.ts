import { expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { parseJson } from '../../../base/exact-json.ts'
import { toStoredSources } from './filter-source.ts'
import { ParsedRecord } from './parsed-record.ts'
import { RecordFilter, type RecordFilterSettings } from './record-filter.ts'

const sent = (condition: string) => parseJson(`{"filter":[{${condition}}]}`) as RecordFilterSettings

function matches(stored: RecordFilterSettings, id: bigint): boolean {
  const value = Buffer.from(`{"id":${id},"text":"${id}"}`)
  const headers = [{ key: 'id', value: Buffer.from(String(id)) }]
  return (RecordFilter.compile(stored) as RecordFilter).matches(new ParsedRecord({ value, headers }))
}

it('compares neighbouring integers exactly with every operator', () => {
  fc.assert(
    fc.property(fc.bigInt(), fc.integer({ min: -1, max: 1 }), (id, step) => {
      const test = (condition: string) => matches(toStoredSources(sent(condition), 2), id + BigInt(step))
      for (const subject of ['"path":"$.id"', '"header":"id"']) {
        expect(test(`${subject},"in":["a",${id}]`)).toBe(step === 0)
        expect(test(`${subject},"not_in":[${id}]`)).toBe(step !== 0)
      }
      for (const subject of ['"path":"$.id"', '"path":"$.text"', '"header":"id"']) {
        expect(test(`${subject},"at_least":${id}`)).toBe(step >= 0)
        expect(test(`${subject},"at_most":${id}`)).toBe(step <= 0)
      }
    }),
  )
})

it('keeps delivering to a filter whose ID an earlier release has rounded, until the filter is changed', () => {
  const condition = '"path":"$.id","in":[1234567890123456800]'
  const stored = JSON.parse(`{"filter":[{${condition}}]}`)
  expect(matches(stored, 1234567890123456789n)).toBe(true)
  expect(toStoredSources(sent(condition), 2, stored)).toEqual(stored)
  expect(matches(toStoredSources(sent(condition), 2), 1234567890123456789n)).toBe(false)
})

it('stores no text at feature level 1, and rejects a filter that needs it', () => {
  expect(toStoredSources(sent('"path":"$.id","in":[1.0]'), 1)).toEqual({
    filter: [{ path: '$.id', in: [1] }],
  })
  expect(() => toStoredSources(sent('"path":"$.id","in":[9007199254740993]'), 1)).toThrow()
})
