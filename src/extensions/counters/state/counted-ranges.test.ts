import { expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { encodeBatch, RecordCursor } from '../../../protocol/records.ts'
import { type CounterEvent, counterCodec } from './counter-event.ts'
import { CounterMachine } from './counter-machine.ts'
import { IncrementDigest } from './increment-aggregation.ts'

/** Counts one record of 1 per timestamp, from offset 0, as a source reader would. Returns the events. */
function count(machine: CounterMachine, timestamps: number[], mirroredEnd: number, featureLevel = 2) {
  const context = { ...fakeServiceContext(), featureLevel }
  const consume = (isPerRecord: boolean) => {
    const digest = new IncrementDigest('t', () => 0, isPerRecord, { partition: 0, mirroredEnd })
    const records = timestamps.map((timestamp) => ({ timestamp, key: Buffer.from('k'), value: null }))
    for (const cursor = new RecordCursor(encodeBatch({ records })); cursor.next(); ) digest.add(cursor)
    return machine.consumeDigest(digest.partOf(0), context)
  }
  const { events } = (consume(false) ?? consume(true))!
  replay(machine, events)
  return events
}

function replay(machine: CounterMachine, events: Iterable<CounterEvent>): CounterMachine {
  for (const { key, value } of Array.from(events, counterCodec.encode))
    machine.apply(counterCodec.decode(key, value)!)
  return machine
}

const valueIn = (machine: CounterMachine) =>
  machine.query({ namespace: 't', name: 'k', source: null, windowS: null }, fakeServiceContext()).value

it.each([
  ['skips the mirrored records that it has counted', [10, 20, 30], 3, 3],
  ['counts the mirrored records of an unrelated topic', [1, 2, 3], 3, 5],
  ['counts local records that are written again', [10, 20, 30], 0, 5],
])('after a checkpoint, a namespace %s', (_, timestamps, mirroredEnd, expected) => {
  const before = new CounterMachine()
  count(before, [10, 20], 0)
  const machine = replay(new CounterMachine(), before.checkpoint())
  count(machine, timestamps, mirroredEnd)
  expect(valueIn(machine)).toBe(expected)
})

it('logs no ranges at feature level 1', () => {
  expect(count(new CounterMachine(), [10], 1, 1).map(({ kind }) => kind)).toEqual(['counted'])
})
