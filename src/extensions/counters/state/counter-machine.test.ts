import { describe, expect, it, vi } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { throughCodec } from '../../../../test/support/fixtures/counter-fixture.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import { StateMap } from '../../../state-machine/state-map.ts'
import type { CounterChange } from './counter-change-batch.ts'
import type { CounterCommand, CounterReply } from './counter-command.ts'
import type { CounterEvent } from './counter-event.ts'
import { CounterMachine } from './counter-machine.ts'
import { COMPACT_CHANGES } from './packed-changes.ts'

const change = (...changes: readonly CounterChange[]): CounterCommand => ({
  kind: 'change',
  namespace: 'web',
  changes,
})
const add = (name: string, by: number | string = 1) => ({ kind: 'add', name, by }) as const

/** Executes commands as if they arrived in one event loop iteration. Returns the events and replies. */
function runIteration(machine: CounterMachine, ...commands: readonly CounterCommand[]) {
  for (const [requestId, command] of commands.entries())
    machine.decide(command, requestId, fakeServiceContext())
  const { events, replies = [] } = machine.decide({ kind: 'flush' }, -1, fakeServiceContext())
  for (const event of events) machine.apply(event)
  return { events, replies: replies.map(({ reply }) => ('changed' in reply ? reply.changed : reply)) }
}

const readCounter = (machine: CounterMachine, name: string) =>
  machine.query({ namespace: 'web', name, source: null, windowS: 3_600 }, fakeServiceContext())

function listPage(machine: CounterMachine, prefix = '', after = '', limit = 100) {
  const page = { prefix, after, limit }
  const decision = machine.decide({ kind: 'page', namespace: 'web', page }, 3, fakeServiceContext())
  expect(decision.replies).toEqual([{ requestId: 3, reply: { counts: expect.any(Array) } }])
  return decision.replies![0]!.reply as Extract<CounterReply, { counts: unknown }>
}

describe('CounterMachine', () => {
  it('replies to packed increments with bare values or errors, in order with other operations', () => {
    const max = '9223372036854775807'
    const changes = [['a', 2], { kind: 'get', name: 'a' }, ['b', max], ['b', 1]] as const
    const packed = { kind: 'change', namespace: 'web', changes } as const
    const command = COMPACT_CHANGES.unpackCommand(packed)
    expect(COMPACT_CHANGES.packCommand(command, 1)).toEqual(packed)
    const reply = { changed: runIteration(new CounterMachine(), command).replies[0] } as CounterReply
    const packedReply = COMPACT_CHANGES.packReply(reply, 1)
    expect(packedReply).toEqual({ changed: [2, 2, max, { error: 'overflow' }] })
    expect(COMPACT_CHANGES.unpackReply(packedReply)).toEqual(reply)
  })

  it('coalesces concurrent increments into one event and returns each intermediate value', () => {
    const machine = new CounterMachine()
    const { events, replies } = runIteration(
      machine,
      change(add('home', 2)),
      change(add('home'), add('about')),
      change(add('home', -5)),
    )
    expect(events).toEqual([
      {
        kind: 'counted',
        namespace: 'web',
        counts: [
          ['home', -2],
          ['about', 1],
        ],
      },
    ])
    expect(replies).toEqual([[{ value: 2 }], [{ value: 3 }, { value: 1 }], [{ value: -2 }]])
    expect(readCounter(machine, 'home')).toEqual({ value: -2, offsets: null, window: null })
    expect(runIteration(machine)).toEqual({ events: [], replies: [] })
  })

  it('stores exact 64-bit values and leaves them unchanged on overflow', () => {
    const machine = new CounterMachine()
    runIteration(machine, change(add('big', '9223372036854775806')))
    expect(runIteration(machine, change(add('big'), add('big'), add('big', -1))).replies).toEqual([
      [{ value: '9223372036854775807' }, { error: 'overflow' }, { value: '9223372036854775806' }],
    ])
  })

  it('orders resets and deletes with increments', () => {
    const machine = new CounterMachine()
    runIteration(machine, change(add('home', 5)))
    const { replies } = runIteration(
      machine,
      change({ kind: 'reset', name: 'home' }, add('home')),
      change(
        { kind: 'delete', name: 'home' },
        { kind: 'delete', name: 'home' },
        { kind: 'reset', name: 'home' },
      ),
    )
    expect(replies).toEqual([
      [{ value: 5 }, { value: 1 }],
      [{ value: 1 }, { error: 'not-found' }, { error: 'not-found' }],
    ])
    expect(readCounter(machine, 'home')).toEqual({ value: null, offsets: null, window: null })
    expect(listPage(machine)).toEqual({ counts: [] })
  })

  it('flushes early when many changes are pending', () => {
    const machine = new CounterMachine()
    const thousand = change(...Array.from({ length: 1_000 }, (_, index) => add(`${index}`)))
    for (let requestId = 0; requestId < 3; requestId++)
      expect(machine.decide(thousand, requestId, fakeServiceContext()).events).toEqual([])
    expect(machine.decide(thousand, 3, fakeServiceContext())).toMatchObject({ replies: { length: 4 } })
  })

  it('returns a page of counters without scanning the namespace', () => {
    const machine = new CounterMachine()
    const counts = Array.from({ length: 9_000 }, (_, index) => [`n${index}`, index] as const)
    machine.apply({ kind: 'counted', namespace: 'web', counts })
    const scans = (['entries', 'checkpointEntries'] as const).map((name) =>
      vi.spyOn(StateMap.prototype, name),
    )
    const page = listPage(machine, 'n89', 'n8998')
    const scanCounts = scans.map((spy) => spy.mock.calls.length)
    for (const spy of scans) spy.mockRestore()
    expect([page, scanCounts]).toEqual([{ counts: [['n8999', 8_999]] }, [0, 0]])
  })

  it('replies to catch-up when the end offsets are reached, or times out after 5 s', () => {
    const machine = new CounterMachine()
    const topicId = 'a topic with 16b' as Uuid
    const contextAt = (monotonicMs: number, consumedOffset: number) => ({
      ...fakeServiceContext(),
      monotonicMs,
      positionOf: ({ partition }: PartitionId) => (partition === 0 ? consumedOffset : null),
    })
    const command: CounterCommand = { kind: 'catch-up', topicId, endOffsets: [7, 0] }
    const [timer] = machine.decide(command, 4, contextAt(0, 6)).timers!
    const retry = (timer as { command: CounterCommand }).command
    expect(machine.decide(retry, -1, contextAt(4_999, 6)).timers).toHaveLength(1)
    expect(machine.decide(retry, -1, contextAt(4_999, 7)).replies).toEqual([
      { requestId: 4, reply: { isBehind: false } },
    ])
    expect(machine.decide(retry, -1, contextAt(5_000, 6)).replies).toEqual([
      { requestId: 4, reply: { isBehind: true } },
    ])
  })

  it('paginates counters by name', () => {
    const machine = new CounterMachine()
    const names = Array.from({ length: 500 }, (_, index) => `n${(index * 7) % 500}`)
    runIteration(machine, change(...names.map((name) => add(name))))
    const sorted = names.toSorted()
    for (const limit of [1, 3, 499, 500]) {
      const seen: string[] = []
      for (;;) {
        const { counts } = listPage(machine, '', seen.at(-1), limit)
        if (counts.length === 0) break
        expect(counts.length).toBeLessThanOrEqual(limit)
        seen.push(...counts.map(([name]) => name))
      }
      expect(seen).toEqual(sorted)
    }
    expect(listPage(machine, 'n49', 'n49', 3)).toEqual({
      counts: [
        ['n490', 1],
        ['n491', 1],
        ['n492', 1],
      ],
    })
  })

  it('keeps windowed sums from the first request until the counter is deleted', () => {
    const machine = new CounterMachine()
    const enableWindows = () => {
      const { events, replies } = machine.decide(
        { kind: 'track-windows', namespace: 'web', name: 'home' },
        0,
        fakeServiceContext(),
      )
      for (const event of events) machine.apply(event)
      return replies![0]!.reply
    }
    expect(enableWindows()).toEqual({ hasWindows: false })
    runIteration(machine, change(add('home', 5)))
    expect(enableWindows()).toEqual({ hasWindows: true })
    runIteration(machine, change(add('home', 2), add('home')), change({ kind: 'reset', name: 'home' }))
    expect(enableWindows()).toEqual({ hasWindows: true })
    expect(readCounter(machine, 'home')).toMatchObject({ value: 0, window: { sinceS: 0, sum: 3 } })
    runIteration(machine, change({ kind: 'delete', name: 'home' }), change(add('home')))
    expect(readCounter(machine, 'home')).toMatchObject({ value: 1, window: null })
  })

  it('restores the same counters from a checkpoint taken at any point', () => {
    const source = new CounterMachine()
    const events: CounterEvent[] = []
    for (const changes of [
      [add('a'), add('b', '9223372036854775807')],
      [add('a', 3)],
      [{ kind: 'delete', name: 'b' } as const],
      [add('b'), { kind: 'reset', name: 'a' } as const],
    ]) {
      events.push(...runIteration(source, change(...changes)).events)
      for (const name of ['a', 'b']) {
        const timed = source.decide(
          { kind: 'track-windows', namespace: 'web', name },
          0,
          fakeServiceContext(),
        ).events
        for (const event of timed) source.apply(event)
        events.push(...timed)
      }
    }
    expectCheckpointEquivalence<CounterEvent, CounterMachine>(
      () => new CounterMachine(),
      events.map(throughCodec),
      (machine) => [
        listPage(machine),
        readCounter(machine, 'a'),
        readCounter(machine, 'b'),
        [...machine.samples('millrace_counters')],
      ],
    )
  })
})
