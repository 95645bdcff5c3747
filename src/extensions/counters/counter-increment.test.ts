import { describe, expect, it } from 'vitest'
import { BATCH_HEADER_BYTES, batchRecordCount } from '../../protocol/record-batch.ts'
import { decodeRecords, encodeBatch, type RecordInput } from '../../protocol/records.ts'
import { type IncrementErrorKind, parseIncrement, validateIncrements } from './counter-increment.ts'

/** Validates a batch as the Produce path does, and returns the errors by record index. */
function validationErrors(batch: Buffer): ReadonlyMap<number, IncrementErrorKind> {
  const errors = new Map<number, IncrementErrorKind>()
  validateIncrements(
    batchRecordCount(batch, 0),
    batch,
    BATCH_HEADER_BYTES,
    (index, error) => void errors.set(index, error),
  )
  return errors
}

const record = (
  key: string | Buffer | null,
  value: string | null = null,
  ...headers: readonly (readonly [string, string | null])[]
): RecordInput => ({
  key: key === null ? null : Buffer.from(key as string),
  value: value === null ? null : Buffer.from(value),
  headers: headers.map(([name, text]) => ({ key: name, value: text === null ? null : Buffer.from(text) })),
})

describe('parseIncrement', () => {
  it.each<[string, RecordInput, ReturnType<typeof parseIncrement>]>([
    ['adds 1 if the value is null', record('home'), { name: 'home', by: 1 }],
    ['adds 1 if the value is empty', record('home', ''), { name: 'home', by: 1 }],
    ['adds the record value', record('home', '-4'), { name: 'home', by: -4 }],
    [
      'prefers the counter.incr header to the value',
      record('home', '{"a":1}', ['a', 'b'], ['counter.incr', '+9223372036854775807'], ['c', null]),
      { name: 'home', by: '9223372036854775807' },
    ],
    [
      'accepts a key of 200 multi-byte characters',
      record('ü'.repeat(200), '1'),
      { name: 'ü'.repeat(200), by: 1 },
    ],
    ['rejects a null key', record(null, '1'), 'invalid-counter-name'],
    ['rejects an empty key', record('', '1'), 'invalid-counter-name'],
    ['rejects a key that is not valid UTF-8', record(Buffer.from([0x61, 0xff]), '1'), 'invalid-counter-name'],
    ['rejects a key with control characters', record('a\nb', '1'), 'invalid-counter-name'],
    ['rejects a key that is not a valid path segment', record('..', '1'), 'invalid-counter-name'],
    ['rejects a key of more than 200 characters', record('a'.repeat(201), '1'), 'invalid-counter-name'],
    ['rejects a non-numeric value', record('home', 'many'), 'invalid-counter-amount'],
    [
      'rejects a value outside the int64 range',
      record('home', '9223372036854775808'),
      'invalid-counter-amount',
    ],
    ['rejects a very long string of digits', record('home', '1'.repeat(100_000)), 'invalid-counter-amount'],
    [
      'rejects a null counter.incr header',
      record('home', '1', ['counter.incr', null]),
      'invalid-counter-amount',
    ],
    [
      'parses the counter.uniq, counter.topk and counter.value headers',
      record('home', '2', ['counter.uniq', 'visitor 7'], ['counter.topk', 'soup'], ['counter.value', '0']),
      {
        name: 'home',
        by: 2,
        sketchUpdates: [
          { sketch: 'uniques', key: 579_102_977 },
          { sketch: 'top', key: 'soup' },
          { sketch: 'quantiles', key: 0 },
        ],
      },
    ],
    [
      'ignores other headers with the same prefix',
      record('home', null, ['counter.', 'a']),
      { name: 'home', by: 1 },
    ],
    [
      'rejects an empty counter.topk header',
      record('home', '1', ['counter.topk', '']),
      'invalid-sketch-header',
    ],
    [
      'rejects a counter.topk header that is too long',
      record('home', '1', ['counter.topk', 'a'.repeat(201)]),
      'invalid-sketch-header',
    ],
    [
      'rejects a counter.value header that is not a decimal number',
      record('home', '1', ['counter.value', '0x10']),
      'invalid-sketch-header',
    ],
    [
      'rejects a counter.value header that is out of range',
      record('home', '1', ['counter.value', '-1e16']),
      'invalid-sketch-header',
    ],
    [
      'reports an invalid increment before an invalid sketch header',
      record('home', 'a', ['counter.value', 'a']),
      'invalid-counter-amount',
    ],
    [
      'rejects more than 1,000 sketch headers',
      record('home', '1', ...Array.from({ length: 1_001 }, () => ['counter.uniq', 'ann'] as const)),
      'too-many-sketch-headers',
    ],
    ['rejects a sign without digits', record('home', '+'), 'invalid-counter-amount'],
  ])('%s', (_, input, increment) => {
    const batch = encodeBatch({ records: [record('before', '7'), input, record('behind')] })
    expect(parseIncrement(decodeRecords(batch)[1]!)).toEqual(increment)
    expect([...validationErrors(batch)]).toEqual(typeof increment === 'string' ? [[1, increment]] : [])
  })
})
