import { describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../test/support/checkpoint-law.ts'
import { systemNow } from '../../../test/support/system-now.ts'
import type { Uuid } from '../../base/uuid.ts'
import { END_OF_TURN } from '../../machine/machine.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import type { Change } from './changes.ts'
import type { CounterCommand, CounterReply } from './counter-command.ts'
import { type CounterEvent, counterCodec } from './counter-event.ts'
import { CounterMachine } from './machine.ts'

const change = (...changes: readonly Change[]): CounterCommand => ({
  kind: 'change',
  namespace: 'web',
  changes,
})
const add = (name: string, by: number | string = 1) => ({ kind: 'add', name, by }) as const

/** Has commands decided that come in one turn. Returns what came of it. */
function turn(machine: CounterMachine, ...commands: readonly CounterCommand[]) {
  for (const [ticket, command] of commands.entries()) machine.decide(command, ticket, systemNow())
  const { events, replies = [] } = machine.decide({ kind: 'settle' }, -1, systemNow())
  for (const event of events) machine.apply(event)
  return { events, replies: replies.map(({ reply }) => ('changed' in reply ? reply.changed : reply)) }
}

const valueIn = (machine: CounterMachine, name: string) =>
  machine.answer({ namespace: 'web', name, source: null, lengthS: 3_600 }, systemNow())

/** Asks for a page, for as many turns as it takes. */
function pageOf(machine: CounterMachine, prefix = '', after = '', limit = 100) {
  const page = { prefix, after, limit }
  let decision = machine.decide({ kind: 'page', namespace: 'web', page }, 3, systemNow())
  while (decision.replies === undefined) {
    const [timer] = decision.timers!
    decision = machine.decide((timer as { command: CounterCommand }).command, -1, systemNow())
  }
  expect(decision.replies).toEqual([{ ticket: 3, reply: { counts: expect.any(Array) } }])
  return decision.replies[0]!.reply as Extract<CounterReply, { counts: unknown }>
}

describe('counters', () => {
  it('that many add to in one turn are written down once, and each hears the value after its own addition', () => {
    const machine = new CounterMachine()
    const { events, replies } = turn(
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
    expect(valueIn(machine, 'home')).toEqual({ value: -2, offsets: null, window: null })
    expect(turn(machine)).toEqual({ events: [], replies: [] })
  })

  it('are whole to 64 bits, and stay as they are where a sum has more', () => {
    const machine = new CounterMachine()
    turn(machine, change(add('big', '9223372036854775806')))
    expect(turn(machine, change(add('big'), add('big'), add('big', -1))).replies).toEqual([
      [{ value: '9223372036854775807' }, { fault: 'overflow' }, { value: '9223372036854775806' }],
    ])
  })

  it('are reset and deleted between additions', () => {
    const machine = new CounterMachine()
    turn(machine, change(add('home', 5)))
    const { replies } = turn(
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
      [{ value: 1 }, { fault: 'not-there' }, { fault: 'not-there' }],
    ])
    expect(valueIn(machine, 'home')).toEqual({ value: null, offsets: null, window: null })
    expect(pageOf(machine)).toEqual({ counts: [] })
  })

  it('are decided at once where a turn brings very many', () => {
    const machine = new CounterMachine()
    const thousand = change(...Array.from({ length: 1_000 }, (_, index) => add(`${index}`)))
    for (let ticket = 0; ticket < 3; ticket++)
      expect(machine.decide(thousand, ticket, systemNow()).events).toEqual([])
    expect(machine.decide(thousand, 3, systemNow())).toMatchObject({ replies: { length: 4 } })
  })

  it('are listed in several turns where there are very many', () => {
    const machine = new CounterMachine()
    const counts = Array.from({ length: 9_000 }, (_, index) => [`n${index}`, index] as const)
    machine.apply({ kind: 'counted', namespace: 'web', counts })
    const page = { prefix: '', after: '', limit: 2 }
    const { replies, timers } = machine.decide({ kind: 'page', namespace: 'web', page }, 3, systemNow())
    expect([replies, timers]).toEqual([undefined, [expect.objectContaining({ delayMs: END_OF_TURN })]])
    expect(pageOf(machine, 'n89', 'n8998')).toEqual({ counts: [['n8999', 8_999]] })
  })

  it('of a topic are told once that is counted to its ends, or after some seconds that it takes too long', () => {
    const machine = new CounterMachine()
    const topicId = 'a topic with 16b' as Uuid
    const nowAt = (monotonicMs: number, taken: number) => ({
      ...systemNow(),
      monotonicMs,
      positionOf: ({ partition }: PartitionId) => (partition === 0 ? taken : null),
    })
    const command: CounterCommand = { kind: 'catch-up', topicId, ends: [7, 0] }
    const [timer] = machine.decide(command, 4, nowAt(0, 6)).timers!
    const again = (timer as { command: CounterCommand }).command
    expect(machine.decide(again, -1, nowAt(4_999, 6)).timers).toHaveLength(1)
    expect(machine.decide(again, -1, nowAt(4_999, 7)).replies).toEqual([
      { ticket: 4, reply: { isBehind: false } },
    ])
    expect(machine.decide(again, -1, nowAt(5_000, 6)).replies).toEqual([
      { ticket: 4, reply: { isBehind: true } },
    ])
  })

  it('are listed in the order of their names, some at a time', () => {
    const machine = new CounterMachine()
    const names = Array.from({ length: 500 }, (_, index) => `n${(index * 7) % 500}`)
    turn(machine, change(...names.map((name) => add(name))))
    const sorted = names.toSorted()
    for (const limit of [1, 3, 499, 500]) {
      const seen: string[] = []
      for (;;) {
        const { counts } = pageOf(machine, '', seen.at(-1), limit)
        if (counts.length === 0) break
        expect(counts.length).toBeLessThanOrEqual(limit)
        seen.push(...counts.map(([name]) => name))
      }
      expect(seen).toEqual(sorted)
    }
    expect(pageOf(machine, 'n49', 'n49', 3)).toEqual({
      counts: [
        ['n490', 1],
        ['n491', 1],
        ['n492', 1],
      ],
    })
  })

  it('have sums by time from when these are asked for, until they are deleted', () => {
    const machine = new CounterMachine()
    const time = () => {
      const { events, replies } = machine.decide(
        { kind: 'time', namespace: 'web', name: 'home' },
        0,
        systemNow(),
      )
      for (const event of events) machine.apply(event)
      return replies![0]!.reply
    }
    expect(time()).toEqual({ isTimed: false })
    turn(machine, change(add('home', 5)))
    expect(time()).toEqual({ isTimed: true })
    turn(machine, change(add('home', 2), add('home')), change({ kind: 'reset', name: 'home' }))
    expect(time()).toEqual({ isTimed: true })
    expect(valueIn(machine, 'home')).toMatchObject({ value: 0, window: { sinceS: 0, sum: 3 } })
    turn(machine, change({ kind: 'delete', name: 'home' }), change(add('home')))
    expect(valueIn(machine, 'home')).toMatchObject({ value: 1, window: null })
  })

  it('are the same wherever their log begins anew', () => {
    const source = new CounterMachine()
    const events: CounterEvent[] = []
    for (const changes of [
      [add('a'), add('b', '9223372036854775807')],
      [add('a', 3)],
      [{ kind: 'delete', name: 'b' } as const],
      [add('b'), { kind: 'reset', name: 'a' } as const],
    ]) {
      events.push(...turn(source, change(...changes)).events)
      for (const name of ['a', 'b']) {
        const timed = source.decide({ kind: 'time', namespace: 'web', name }, 0, systemNow()).events
        for (const event of timed) source.apply(event)
        events.push(...timed)
      }
    }
    expectCheckpointLaw<CounterEvent, CounterMachine>(
      () => new CounterMachine(),
      events.map((event) => {
        const { key, value } = counterCodec.encode(event)
        return counterCodec.decode(key, value)!
      }),
      (machine) => [
        pageOf(machine),
        valueIn(machine, 'a'),
        valueIn(machine, 'b'),
        [...machine.samples('millrace_counters')],
      ],
    )
  })
})
