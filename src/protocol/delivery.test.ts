import { expect, it } from 'vitest'
import { checkDeliveries, DeliveryHeaders, WAITING_BYTES_MAX } from './delivery.ts'
import { BATCH_HEADER_BYTES } from './record-batch.ts'
import { encodeBatch } from './records.ts'

const WRITTEN_MS = 1_700_000_000_000

/** The delivery that headers ask for. */
function read(...headers: readonly [name: string, value: string][]) {
  const delivery = new DeliveryHeaders()
  for (const [name, value] of headers) {
    const bytes = Buffer.from(name + value)
    delivery.take(bytes, 0, name.length, name.length, bytes.length - name.length)
  }
  return { dueMs: delivery.dueMs(WRITTEN_MS), id: delivery.scheduleId, fault: delivery.fault }
}

it.each([
  ['1700000030000', 1_700_000_030_000],
  ['2023-11-14T22:13:50Z', 1_700_000_030_000],
  ['2023-11-14t23:13:50.5+01:00', 1_700_000_030_500],
  // Never early.
  ['2023-11-14T22:13:50.0001Z', 1_700_000_030_001],
  ['2024-02-29T00:00:00Z', Date.UTC(2024, 1, 29)],
  ['never', Number.POSITIVE_INFINITY],
])('deliver-at %s is a time', (text, dueMs) => {
  expect(read(['deliver-at', text])).toEqual({ dueMs, id: null, fault: null })
})

it.each([
  ['PT30S', 30_000],
  ['PT0.0001S', 1],
  ['P1DT2H', 93_600_000],
  ['P1W', 604_800_000],
  ['30s', 30_000],
  ['5m', 300_000],
  ['250', 250],
])('deliver-after %s is a length', (text, ms) => {
  expect(read(['deliver-after', text])).toEqual({ dueMs: WRITTEN_MS + ms, id: null, fault: null })
})

it.each([
  ['deliver-at', 'tomorrow'],
  ['deliver-at', '2023-02-30T00:00:00Z'],
  ['deliver-at', '2023-11-14T25:13:50Z'],
  ['deliver-at', '2023-11-14'],
  // Seconds since 1970, not ms.
  ['deliver-at', '1700000030'],
  ['deliver-at', '-5'],
  ['deliver-at', ''],
  ['deliver-after', 'PT'],
  ['deliver-after', 'P1M'],
  ['deliver-after', '5 minutes'],
  ['deliver-after', '999999999999d'],
])('%s "%s" says no time', (name, text) => {
  expect(read([name, text]).fault).toBe('no-delivery')
})

it('of both headers the time counts, of two alike the last one', () => {
  const both = read(['deliver-after', '5m'], ['deliver-at', '1700000000001'], ['deliver-at', '1700000000002'])
  expect(both.dueMs).toBe(1_700_000_000_002)
})

it('a name is a text that can stand in a path, and that of a delivery before is none', () => {
  expect(read(['schedule-id', 'reminder 42 für Ann']).id).toBe('reminder 42 für Ann')
  expect(read(['schedule-id', '0-17'])).toMatchObject({ id: null, fault: null })
  for (const name of ['', '..', 'a/b', 'a\n', 'a'.repeat(201)])
    expect(read(['schedule-id', name])).toMatchObject({ id: null, fault: 'no-schedule-id' })
})

it('the records of a batch are gone through, and those that say no time are told', () => {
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
    { key: null, value: Buffer.alloc(WAITING_BYTES_MAX) },
  ]
  const faults: unknown[] = []
  checkDeliveries(5, encodeBatch({ records }), BATCH_HEADER_BYTES, (...fault) => faults.push(fault))
  expect(faults).toEqual([
    [0, 'no-delivery'],
    [3, 'no-schedule-id'],
    [4, 'too-large-to-wait'],
  ])
})

function faultOf(...names: readonly string[]): string | null {
  const headers = names.map((key) => ({ key, value: Buffer.from('5m') }))
  const batch = encodeBatch({ records: [{ key: null, value: null, headers }] })
  let found: string | null = null
  checkDeliveries(1, batch, BATCH_HEADER_BYTES, (_, fault) => {
    found = fault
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
])('the header "%s" is rejected as a misspelling, unless the record also has a delivery time', (name) => {
  expect(faultOf('colour', name)).toBe('misspelt-delivery')
  expect(faultOf(name, 'deliver-after')).toBeNull()
})

it('other headers are not taken for misspellings', () => {
  expect(faultOf('', 'delivery-id', 'x-github-delivery', 'relay', 'traceparent', 'd'.repeat(40))).toBeNull()
})
