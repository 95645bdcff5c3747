import { expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { reservationsWith } from '../../../../../test/support/fakes/service-memory-budget.ts'
import type { Uuid } from '../../../../base/uuid.ts'
import type { CounterReply } from '../counter-command.ts'
import { counterCodec } from '../counter-event.ts'
import { CounterMachine } from '../counter-machine.ts'
import { NamespaceState } from '../namespace-state.ts'
import { activateSettings } from '../settings/namespace-settings.ts'
import { HistoryChanges } from './history-changes.ts'

it('spreads new counter histories over several batches for a topic with many partitions', () => {
  const machine = new CounterMachine()
  const offsets = Array.from({ length: 2_000 }, (_, partition) => 10_000_000 + partition)
  const context = {
    ...fakeServiceContext(),
    positionsOf: () => ({ topicId: 'a topic with 16b' as Uuid, offsets }),
  }
  const given = { history_retention: '1d' }
  for (const event of machine.decide({ kind: 'configure', namespace: 'web', config: given }, 0, context)
    .events)
    machine.apply(event)
  const runIteration = () => {
    const changes = Array.from(
      { length: 1_000 },
      (_, index) => ({ kind: 'add', name: `${index}`, by: 1 }) as const,
    )
    machine.decide({ kind: 'change', namespace: 'web', changes }, 0, context)
    const { events } = machine.decide({ kind: 'flush' }, -1, context)
    for (const event of events) machine.apply(event)
    return events.reduce((bytes, event) => bytes + counterCodec.encode(event).value!.length, 0)
  }
  const startedCount = () => {
    const names = Array.from({ length: 1_000 }, (_, index) => `${index}`)
    const { replies } = machine.decide({ kind: 'snapshot-counters', namespace: 'web', names }, 0, context)
    const { snapshots } = replies![0]!.reply as Extract<CounterReply, { snapshots: unknown }>
    return snapshots.filter(({ history }) => history.length > 0).length
  }
  for (let before = -1; startedCount() > before; ) {
    before = startedCount()
    expect(runIteration()).toBeLessThan(4 * 1024 * 1024)
  }
  expect(startedCount()).toBe(1_000)
})

it('starts no history for a reset counter if its namespace is out of memory', () => {
  const namespace = new NamespaceState('web')
  namespace.settings = activateSettings({
    config: { history_retention: '1d' },
    revision: 1,
    ttlSinceS: 0,
    historyRevision: 1,
  })
  const eventCount = (freeBytes: number): number => {
    const changes = new HistoryChanges(fakeServiceContext(), true, reservationsWith(freeBytes))
    changes.reset(namespace, 'home')
    return [...changes.events()].length
  }
  expect([eventCount(10_000), eventCount(0)]).toEqual([1, 0])
})
