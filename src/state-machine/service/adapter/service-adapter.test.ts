import { expect, test } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { ServiceMachine } from '../service-machine.ts'
import { adapterCodec, type InternalEvent } from './adapter-event.ts'
import { PoisonPills } from './poison-pills.ts'
import { ServiceAdapter } from './service-adapter.ts'

/** Parks every command. When a timer fires, replies to the request whose ID equals the timer ID. */
const deferringMachine: ServiceMachine<string, string, string> = {
  decide: () => ({ events: [] }),
  timers: { due: (id) => ({ events: [], replies: [{ requestId: id, reply: 'now' }] }), timerName: String },
  apply: () => {},
  checkpoint: () => [].values(),
}

const source = { topicId: 'source-topic-id!' as Uuid, partition: 0 }
const target = { topicId: 'target-topic-id!' as Uuid, partition: 0 }

function adapterOf(machine: typeof deferringMachine) {
  return new ServiceAdapter(machine, () => target, new PoisonPills(silentLogger, 0), 1_000_000)
}

test('replies to a parked command when its timer fires', () => {
  const adapter = adapterOf(deferringMachine)
  const { replies } = adapter.decide({ kind: 'due', ids: [3] }, 4, fakeServiceContext())
  expect(replies).toEqual([
    { requestId: 3, reply: 'now' },
    { requestId: 4, reply: { position: null } },
  ])
})

test('consumes a digest atomically, in the same batch as its source position', () => {
  const takeDigest = (digest: unknown) => (digest === 'coarse' ? null : { events: [`took ${digest}`] })
  const adapter = adapterOf({
    ...deferringMachine,
    input: { consumeDigest: takeDigest, isFull: () => false },
  })
  const consume = (fromOffset: number, endOffset: number, digest: string) => {
    const slice = { source, fromOffset, endOffset, startOffset: 0, digest }
    let step = adapter.decide({ kind: 'consume', slice }, 4, fakeServiceContext())
    const events = [...step.events]
    while (step.next !== undefined) {
      expect(step.endsAtomicGroup).toBeUndefined()
      step = step.next(0)
      events.push(...step.events)
    }
    for (const event of events) adapter.apply(event)
    return {
      events: events.map(({ internal, event }) => internal?.kind ?? event),
      reply: step.replies[0]!.reply,
    }
  }
  const at = (offset: number) => ({ position: { source, offset, missed: 0 } })
  expect(consume(0, 10, 'a')).toEqual({ events: ['took a', 'position'], reply: at(10) })
  expect(consume(5, 20, 'b')).toEqual({ events: [], reply: at(10) })
  expect(consume(10, 20, 'coarse')).toEqual({ events: [], reply: { ...at(10), isTooCoarse: true } })
  expect(consume(10, 20, 'fine')).toEqual({ events: ['took fine', 'position'], reply: at(20) })
})

test('a full state machine rejects source records but still accepts timers', () => {
  const full = { ...deferringMachine, input: { consumeDigest: () => null, isFull: () => true } }
  const adapter = adapterOf(full)
  const slice = { source, fromOffset: 0, endOffset: 1, startOffset: 0, digest: 'a' }
  expect(adapter.isOverloaded({ kind: 'consume', slice })).toBe(true)
  expect(adapter.isOverloaded({ kind: 'due', ids: [1] })).toBe(false)
})

test('a machine sees the principal of a command, and none for a timer', () => {
  const echo: ServiceMachine<string, string, string> = {
    ...deferringMachine,
    decide: (_command, _requestId, context) => ({ events: [String(context.principal)] }),
  }
  const adapter = adapterOf(echo)
  const command = adapter.decide({ kind: 'command', command: 'x', principal: 'ann' }, 1, fakeServiceContext())
  const timer = adapter.decide(
    { kind: 'timer', key: 'k', command: 'x', isEndOfIteration: false },
    -1,
    fakeServiceContext(),
  )
  expect([command, timer].map(({ events }) => events[0]!.event)).toEqual(['ann', 'null'])
})

test('a machine cannot write to a topic that was not authorized in the same decision', () => {
  const record = { key: null, value: null }
  const writer: ServiceMachine<string, string, string> = {
    ...deferringMachine,
    decide(command, _requestId, context) {
      if (command === 'routed') context.routeOf('target', record, undefined)
      return { events: [], effects: [{ target, records: [record] }] }
    },
  }
  const adapter = adapterOf(writer)
  const decide = (command: string) => adapter.decide({ kind: 'command', command }, 1, fakeServiceContext())
  expect(decide('routed').effects).toHaveLength(1)
  expect(() => decide('reused')).toThrow('without authorization')
})

test('a checkpoint keeps the producer state, unsent records and source positions', () => {
  const events: InternalEvent[] = [
    { kind: 'producer', producerId: 7 },
    { kind: 'target', target, epoch: 1, epochStart: 2, nextSequence: 5, deliveredSequence: 3 },
    { kind: 'effects', target, firstSequence: 4, timestamp: 9, records: [{ key: null, value: null }] },
    { kind: 'position', source, offset: 10, missed: 1 },
    { kind: 'limit', source, untilOffset: 20 },
  ]
  const adapter = adapterOf(deferringMachine)
  for (const internal of events) adapter.apply({ internal, event: null })
  const codec = adapterCodec<string>(null as never)
  const records = Array.from(adapter.checkpoint(), (event) => codec.encode(event!))
  expect(records.map(({ key, value, headers }) => codec.decode(key, value, headers)?.internal)).toEqual(
    events,
  )
})
