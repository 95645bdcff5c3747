import { expect, it } from 'vitest'
import { BATCH_HEADER_BYTES } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { DELAYED_RECORD_BYTES_MAX, DelayHeaders, validateDelayedRecords } from './delay-header-parser.ts'

const WRITTEN_MS = 1_700_000_000_000

/** Parses the delayed-delivery headers of one record. */
function parseHeaders(...headers: readonly [name: string, value: string][]) {
  const delivery = new DelayHeaders()
  for (const [name, value] of headers) {
    const bytes = Buffer.from(name + value)
    delivery.readHeader(bytes, 0, name.length, name.length, bytes.length - name.length)
  }
  return { dueMs: delivery.dueMs(WRITTEN_MS), id: delivery.scheduleId, fault: delivery.error }
}

it.each([
  ['1700000030000', 1_700_000_030_000],
  ['2023-11-14T22:13:50Z', 1_700_000_030_000],
  ['2023-11-14t23:13:50.5+01:00', 1_700_000_030_500],
  // Rounded up, so that the record is never delivered early.
  ['2023-11-14T22:13:50.0001Z', 1_700_000_030_001],
  ['2024-02-29T00:00:00Z', Date.UTC(2024, 1, 29)],
  ['never', Number.POSITIVE_INFINITY],
])('parses deliver-at %s as a timestamp', (text, dueMs) => {
  expect(parseHeaders(['deliver-at', text])).toEqual({ dueMs, id: null, fault: null })
})

it.each([
  ['PT30S', 30_000],
  ['PT0.0001S', 1],
  ['P1DT2H', 93_600_000],
  ['P1W', 604_800_000],
  ['30s', 30_000],
  ['5m', 300_000],
  ['250', 250],
])('parses deliver-after %s as a duration', (text, ms) => {
  expect(parseHeaders(['deliver-after', text])).toEqual({ dueMs: WRITTEN_MS + ms, id: null, fault: null })
})

it.each([
  ['deliver-at', 'tomorrow'],
  ['deliver-at', '2023-02-30T00:00:00Z'],
  ['deliver-at', '2023-11-14T25:13:50Z'],
  ['deliver-at', '2023-11-14'],
  // Unix time in seconds instead of milliseconds.
  ['deliver-at', '1700000030'],
  ['deliver-at', '-5'],
  ['deliver-at', ''],
  ['deliver-after', 'PT'],
  ['deliver-after', 'P1M'],
  ['deliver-after', '5 minutes'],
  ['deliver-after', '999999999999d'],
])('rejects %s "%s"', (name, text) => {
  expect(parseHeaders([name, text]).fault).toBe('invalid-delivery-time')
})

it('prefers deliver-at to deliver-after, and uses the last of repeated headers', () => {
  const both = parseHeaders(
    ['deliver-after', '5m'],
    ['deliver-at', '1700000000001'],
    ['deliver-at', '1700000000002'],
  )
  expect(both.dueMs).toBe(1_700_000_000_002)
})

it('requires schedule-id to be a valid path segment, and ignores IDs generated for earlier deliveries', () => {
  expect(parseHeaders(['schedule-id', 'reminder 42 für Ann']).id).toBe('reminder 42 für Ann')
  expect(parseHeaders(['schedule-id', '0-17'])).toMatchObject({ id: null, fault: null })
  for (const name of ['', '..', 'a/b', 'a\n', 'a'.repeat(201)])
    expect(parseHeaders(['schedule-id', name])).toMatchObject({ id: null, fault: 'invalid-schedule-id' })
})

it('reports the index and error of each invalid delayed record in a batch', () => {
  const record = (name: string, text: string) => ({
    key: Buffer.from('k'.repeat(200)),
    value: null,
    headers: [
      { key: 'colour', value: null },
      { key: name, value: Buffer.from(text) },
    ],
  })
  const records = [
    record('deliver-at', 'soon'),
    { key: null, value: Buffer.alloc(300) },
    record('deliver-after', '1s'),
    record('schedule-id', '/'),
    { key: null, value: Buffer.alloc(DELAYED_RECORD_BYTES_MAX) },
  ]
  const errors: unknown[] = []
  validateDelayedRecords(5, encodeBatch({ records }), BATCH_HEADER_BYTES, (...error) => errors.push(error))
  expect(errors).toEqual([
    [0, 'invalid-delivery-time'],
    [3, 'invalid-schedule-id'],
    [4, 'too-large-to-delay'],
  ])
})

function errorKindOf(...names: readonly string[]): string | null {
  const headers = names.map((key) => ({ key, value: Buffer.from('5m') }))
  const batch = encodeBatch({ records: [{ key: null, value: null, headers }] })
  let found: string | null = null
  validateDelayedRecords(1, batch, BATCH_HEADER_BYTES, (_, error) => {
    found = error
  })
  return found
}

it.each([
  'deliver_after',
  'Deliver-At',
  'deliverAfter',
  'deliver-afer',
  'delvier-at',
  'delivery-after',
  'deliver-in',
  'deliver-after-ms',
  'deliver-at ',
  'x-deliver-after',
  'X-Delay',
])('rejects the header "%s" as a misspelling unless the record also has a delivery time', (name) => {
  expect(errorKindOf('colour', name)).toBe('misspelled-delay-header')
  expect(errorKindOf(name, 'deliver-after')).toBeNull()
})

it('does not treat unrelated headers as misspellings', () => {
  expect(
    errorKindOf('', 'delivery-id', 'x-github-delivery', 'relay', 'traceparent', 'd'.repeat(40)),
  ).toBeNull()
})

it('identifies the run of a cron schedule by its run-id, in either order of the headers', () => {
  const runId = 'report@2026-12-24T12:00:00.000Z'
  expect(parseHeaders(['schedule-id', 'report'], ['run-id', runId]).id).toBe(runId)
  expect(parseHeaders(['run-id', runId], ['schedule-id', 'report']).id).toBe(runId)
  expect(parseHeaders(['run-id', runId], ['schedule-id', 'other']).id).toBe('other')
})
