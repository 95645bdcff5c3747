import { expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { RoutedDeadLetters, SharePartitionHeader, ShareStateCommand } from './share-state-command.ts'
import { ShareStateMachine } from './share-state-machine.ts'
import { STORED_STATE, type StateRun } from './share-state-store.ts'
import type { ShareStateEvent } from './share-state-table.ts'

const topicId = 'topic-id-0000001' as Uuid
const ID = { groupId: 'g', topicId, partition: 0 }
const FENCED = { error: 'fenced' }
const STORED = { isStored: true }
const finished = (first: number, last = first): StateRun => [first, last, STORED_STATE.archived, 0]

function createMachine(memory = limitedMemory(1_000_000)) {
  const machine = new ShareStateMachine(0, memory)
  const events: ShareStateEvent[] = []
  const effects: unknown[] = []
  const context = { ...fakeServiceContext(0, ID), principal: 'alice' }
  const run = (command: ShareStateCommand) => {
    const decision = machine.decide(command, 0, context)
    for (const event of decision.events) machine.apply(event)
    events.push(...decision.events)
    effects.push(...decision.effects!)
    return decision.replies![0]!.reply as { version: number; stateEpoch: number }
  }
  const header = () => machine.query({ kind: 'header', ...ID }) as SharePartitionHeader
  return {
    machine,
    memory,
    events,
    effects,
    context,
    run,
    header,
    subscribe: (groupId = 'g', isCurrent = true) =>
      run({ kind: 'subscribe', groupId, topics: [{ topicId, partitionCount: 1 }], isCurrent }),
    load: (leaderEpoch = 1, { stateEpoch }: { stateEpoch: number } = header()) =>
      run({ kind: 'load', ...ID, stateEpoch, leaderEpoch, startOffset: 0, endOffset: 1000 }),
    write: (
      { stateEpoch }: { stateEpoch: number },
      runs: StateRun[],
      deadLetters: RoutedDeadLetters | null = null,
    ) => run({ kind: 'write', ...ID, stateEpoch, startOffset: 0, runs, deadLetters }),
    remove: ({ version }: { version: number }) =>
      run({ kind: 'delete', groupId: 'g', version, topicIds: null }),
    reset: ({ version }: { version: number }) =>
      run({ kind: 'reset', groupId: 'g', version, partitions: [{ ...ID, leaderEpoch: 1, startOffset: 7 }] }),
  }
}

it('fences earlier loads, delayed loads and deposed leaders', () => {
  const { subscribe, load, write } = createMachine()
  subscribe()
  const first = load(2)
  const second = load(2)
  expect([write(first, []), load(2, first), load(1), write(second, [])]).toEqual([
    FENCED,
    FENCED,
    FENCED,
    STORED,
  ])
})

it('fences a leader after a reset, and after the group is deleted and created again', () => {
  const { subscribe, load, write, reset, remove } = createMachine()
  const subscribed = subscribe()
  const loaded = load()
  const afterReset = reset(subscribed)
  expect(write(loaded, [])).toEqual(FENCED)
  remove(afterReset)
  subscribe()
  expect(load()).toMatchObject({ startOffset: 0 })
  expect(write(loaded, [])).toEqual(FENCED)
})

it('rejects a reset or deletion that arrives after a member has subscribed', () => {
  const { subscribe, reset, remove } = createMachine()
  const before = subscribe()
  subscribe()
  expect([reset(before), remove(before)]).toEqual([FENCED, FENCED])
})

it('adds a topic only if its partition count is current', () => {
  const { subscribe } = createMachine()
  expect(subscribe('g', false)).toEqual({ error: 'unavailable' })
  subscribe()
  expect(subscribe('g', false)).toHaveProperty('version')
})

it('archives a record only together with its dead letter', () => {
  const { subscribe, load, write, header, context, effects } = createMachine()
  subscribe()
  const loaded = load()
  const letters = { topic: 'dlq.a', target: ID, owner: undefined, records: [{ key: null, value: null }] }
  context.isBlocked = () => true
  expect([write(loaded, [finished(0)], letters), header().startOffset]).toEqual([{ error: 'blocked' }, 0])
  context.isBlocked = () => false
  expect([write(loaded, [finished(0)], letters), header().startOffset, effects.length]).toEqual([
    STORED,
    1,
    1,
  ])
})

it("keeps acknowledgements in order and other users working when one user's memory is full", () => {
  const { subscribe, load, write, context } = createMachine(limitedMemory(10_000, 50))
  subscribe()
  const loaded = load()
  const isFull = { error: 'unavailable', message: expect.stringContaining('memory.max.bytes') }
  expect(Array.from({ length: 20 }, (_, index) => subscribe(`g${index}`)).at(-1)).toEqual(isFull)
  expect(
    write(
      loaded,
      Array.from({ length: 20 }, (_, index) => finished(2 * index)),
    ),
  ).toEqual(isFull)
  expect(write(loaded, [finished(0, 40)])).toEqual(STORED)
  context.principal = 'bob'
  expect(subscribe('other')).toHaveProperty('version')
})

it('restores the same state from any checkpoint, and frees all memory on deletion', () => {
  const { machine, memory, events, subscribe, load, write, reset, remove, header } = createMachine()
  subscribe()
  write(load(), [finished(2, 4)])
  remove(reset(subscribe()))
  expect(memory.state.usedBytes).toBe(0)
  subscribe('other')
  subscribe()
  const loaded = load()
  for (const offset of [3, 0, 5, 1]) write(loaded, [finished(offset)])
  for (let count = 1; count <= events.length; count++)
    expectCheckpointEquivalence(
      () => createMachine().machine,
      events.slice(0, count),
      ({ table }) => new Map(table.groups.entries()),
    )
  for (const event of machine.topicDeleted(topicId)) machine.apply(event)
  expect([header(), [...machine.topicIds()]]).toEqual([{ error: 'uninitialized' }, []])
})

it('charges an imported group to its first user', () => {
  const { subscribe, context, memory } = createMachine()
  for (const principal of [null, 'bob', 'eve']) {
    Object.assign(context, { principal })
    subscribe()
  }
  expect([...memory.state.users.keys()]).toEqual(['bob'])
})
