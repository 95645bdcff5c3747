import { expect, it } from 'vitest'
import { limitedMemory } from '../../../test/support/memory-limits.ts'
import { systemNow } from '../../../test/support/system-now.ts'
import { encodeBatch, RecordCursor } from '../../protocol/records.ts'
import { CounterMachine } from './machine.ts'
import { TopicDigest } from './topic-digest.ts'

const MACHINE = 0
const machineOf = () => MACHINE

/** A digest of records, each a name and an amount with a space between them, and how many it has taken. */
function digestOf(words: readonly string[], isFine = false, timestampOf = (_index: number) => 0) {
  const records = words.map((text, index) => {
    const [key, value] = text.split(' ')
    return { timestamp: timestampOf(index), key: Buffer.from(key!), value: Buffer.from(value ?? '') }
  })
  const digest = new TopicDigest('views', machineOf, isFine)
  const cursor = new RecordCursor(encodeBatch({ records }))
  let count = 0
  while (cursor.next() && digest.add(cursor)) count++
  return { count, part: digest.partOf(MACHINE) }
}

it('a digest has one entry for a counter, however many records there are, and tells of their seconds', () => {
  const words = Array.from({ length: 9_000 }, (_, index) => (index % 3 === 0 ? 'home -2' : 'home'))
  const { count, part } = digestOf(words, false, (index) => (index < 6_000 ? 1_999 : 2_000))
  expect(count).toBe(9_000)
  expect(part.additions).toEqual([
    { name: 'home', rise: 6_000, fall: -6_000, count: 9_000, atS: 1, others: [2, 0], notes: [] },
  ])
})

it('a digest ends before a counter or a second for which it has no room, or an amount that its sum has none for', () => {
  const names = Array.from({ length: 5_000 }, (_, index) => `n${index}`)
  expect(digestOf(names).count).toBe(4_000)
  const same = names.map(() => 'home')
  expect(digestOf(same, false, (index) => index * 1_000).count).toBe(4_000)
  expect(digestOf(same, true).count).toBe(4_000)
  expect(digestOf(['home 9223372036854775807', 'about', 'home -1', 'home 1']).count).toBe(3)
})

it('a digest ends before its names are more than a batch of the log can say several times', () => {
  const names = Array.from({ length: 1_000 }, (_, index) => `${index}${'😀'.repeat(196)}`)
  const { count, part } = digestOf(names)
  expect(count).toBeLessThan(700)
  expect(part.additions).toHaveLength(count)
})

it('a machine takes sums where the order of their additions does not matter, else one addition after the other', () => {
  const machine = new CounterMachine()
  const take = (words: readonly string[], isFine: boolean) => {
    const events = machine.takeDigest(digestOf(words, isFine).part, systemNow())
    for (const event of events ?? []) machine.apply(event)
    return events !== null
  }
  const value = () =>
    machine.answer({ namespace: 'views', name: 'home', source: null, lengthS: null }, systemNow()).value
  expect(take(['home 9223372036854775800', 'about'], false)).toBe(true)
  expect(take(['home 5', 'home 2', 'home -7'], false)).toBe(true)
  expect(value()).toBe('9223372036854775800')
  const full = ['home 6', 'home 6', 'home -5', 'home 6']
  expect(take(full, false)).toBe(false)
  expect(value()).toBe('9223372036854775800')
  expect(take(full, true)).toBe(true)
  expect(value()).toBe('9223372036854775807')
  expect([...machine.samples('millrace_counter_skipped_records_total')]).toEqual([{ labels: {}, value: 1 }])
})

it('skips no record when memory runs out, and takes no new counter until memory is free', () => {
  const machine = new CounterMachine(undefined, limitedMemory(2_000))
  const names = Array.from({ length: 20 }, (_, index) => `n${index}`)
  for (const event of machine.takeDigest(digestOf(names).part, systemNow())!) machine.apply(event)
  expect([...machine.samples('millrace_counter_skipped_records_total')]).toEqual([{ labels: {}, value: 0 }])

  expect(machine.isFull(digestOf(['n0', 'new']).part, null)).toBe(true)
  expect(machine.isFull(digestOf(names).part, null)).toBe(false)
  for (const name of names.slice(1)) machine.apply({ kind: 'deleted', namespace: 'views', name })
  expect(machine.isFull(digestOf(['n0', 'new']).part, null)).toBe(false)
})
