import { expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import { CounterFixture } from '../../../../test/support/fixtures/counter-fixture.ts'
import { encodeBatch, RecordCursor } from '../../../protocol/records.ts'
import { CounterMachine } from './counter-machine.ts'
import { IncrementDigest } from './increment-aggregation.ts'

const MACHINE = 0
const machineOf = () => MACHINE

/**
 * Aggregates `"name amount"` records into per-counter sums. Returns them with the number of records accepted.
 */
function digestOf(entries: readonly string[], isFine = false, timestampOf = (_index: number) => 0) {
  const records = entries.map((text, index) => {
    const [key, value] = text.split(' ')
    return { timestamp: timestampOf(index), key: Buffer.from(key!), value: Buffer.from(value ?? '') }
  })
  const digest = new IncrementDigest('views', machineOf, isFine)
  const cursor = new RecordCursor(encodeBatch({ records }))
  let count = 0
  while (cursor.next() && digest.add(cursor)) count++
  return { count, part: digest.partOf(MACHINE) }
}

it('aggregates records into one entry per counter, with per-second sums', () => {
  const entries = Array.from({ length: 9_000 }, (_, index) => (index % 3 === 0 ? 'home -2' : 'home'))
  const { count, part } = digestOf(entries, false, (index) => (index < 6_000 ? 1_999 : 2_000))
  expect(count).toBe(9_000)
  expect(part.increments).toEqual([
    {
      name: 'home',
      positiveSum: 6_000,
      negativeSum: -6_000,
      count: 9_000,
      atS: 1,
      otherSeconds: [2, 0],
      sketchUpdates: [],
    },
  ])
})

it('ends a digest at the entry limit or before a sum overflows', () => {
  const names = Array.from({ length: 5_000 }, (_, index) => `n${index}`)
  expect(digestOf(names).count).toBe(4_000)
  const same = names.map(() => 'home')
  expect(digestOf(same, false, (index) => index * 1_000).count).toBe(4_000)
  expect(digestOf(same, true).count).toBe(4_000)
  expect(digestOf(['home 9223372036854775807', 'about', 'home -1', 'home 1']).count).toBe(3)
})

it('ends a digest before its counter names become too large for a log batch', () => {
  const names = Array.from({ length: 1_000 }, (_, index) => `${index}${'😀'.repeat(196)}`)
  const { count, part } = digestOf(names)
  expect(count).toBeLessThan(700)
  expect(part.increments).toHaveLength(count)
})

it('applies aggregated sums if order is irrelevant, and individual increments near overflow', () => {
  const machine = new CounterMachine()
  const consume = (entries: readonly string[], isFine: boolean) => {
    const events = machine.consumeDigest(digestOf(entries, isFine).part, fakeServiceContext())?.events ?? null
    for (const event of events ?? []) machine.apply(event)
    return events !== null
  }
  const value = () =>
    machine.query({ namespace: 'views', name: 'home', source: null, windowS: null }, fakeServiceContext())
      .value
  expect(consume(['home 9223372036854775800', 'about'], false)).toBe(true)
  expect(consume(['home 5', 'home 2', 'home -7'], false)).toBe(true)
  expect(value()).toBe('9223372036854775800')
  const full = ['home 6', 'home 6', 'home -5', 'home 6']
  expect(consume(full, false)).toBe(false)
  expect(value()).toBe('9223372036854775800')
  expect(consume(full, true)).toBe(true)
  expect(value()).toBe('9223372036854775807')
  expect([...machine.samples('millrace_counter_skipped_records_total')]).toEqual([{ labels: {}, value: 1 }])
})

it('skips no records when memory runs out, and defers new counters until memory is freed', () => {
  const machine = new CounterMachine(undefined, limitedMemory(2_000))
  const names = Array.from({ length: 20 }, (_, index) => `n${index}`)
  for (const event of machine.consumeDigest(digestOf(names).part, fakeServiceContext())!.events)
    machine.apply(event)
  expect([...machine.samples('millrace_counter_skipped_records_total')]).toEqual([{ labels: {}, value: 0 }])

  expect(machine.isFull(digestOf(['n0', 'new']).part, null)).toBe(true)
  expect(machine.isFull(digestOf(names).part, null)).toBe(false)
  for (const name of names.slice(1)) machine.apply({ kind: 'deleted', namespace: 'views', name })
  expect(machine.isFull(digestOf(['n0', 'new']).part, null)).toBe(false)
})

it('adds each record to the time window of its own timestamp', () => {
  const fixture = new CounterFixture()
  const { machine } = fixture
  fixture.nowS = 100
  fixture.configure({ windows: true })
  const { part } = digestOf(['home 1', 'home 20', 'home 300'], false, (index) => 70_000 + index * 10_000)
  for (const event of machine.consumeDigest({ ...part, namespace: 'web' }, fixture.context)!.events)
    machine.apply(event)
  const sumOver = (windowS: number) =>
    machine.query({ namespace: 'web', name: 'home', source: null, windowS }, fixture.context).window!.sum
  expect([10, 20, 30].map(sumOver)).toEqual([300, 320, 321])
})
