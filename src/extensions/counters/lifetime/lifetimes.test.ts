import { expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../../test/support/checkpoint-law.ts'
import { reservationsWith } from '../../../../test/support/memory-limits.ts'
import { systemNow } from '../../../../test/support/system-now.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { Agenda } from '../../../machine/moments/agenda.ts'
import { MomentService } from '../../../machine/moments/moment-service.ts'
import type { Change } from '../changes.ts'
import type { CounterCommand } from '../counter-command.ts'
import { type CounterEvent, counterCodec } from '../counter-event.ts'
import { CounterMachine } from '../machine.ts'
import { Namespace } from '../namespace.ts'
import { LIFETIME_BYTES } from './lifetime.ts'
import { LifetimeChanges } from './lifetime-changes.ts'
import { Lifetimes } from './lifetimes.ts'

const SECOND_MS = 1_000

/** A machine of counters with its agenda, a clock for both, and all that it has written. */
class Life {
  readonly #environment = new ManualEnvironment()
  readonly #service = new MomentService({
    environment: this.#environment,
    logger: silentLogger,
    blocks: null,
  })
  #agenda = this.#open()
  machine = new CounterMachine(this.#agenda)
  readonly events: CounterEvent[] = []

  constructor() {
    this.#agenda.start()
  }

  #open() {
    const onDue = (ids: readonly number[]): boolean => {
      for (const id of ids) this.#apply(this.machine.due(id, this.now()).events)
      return true
    }
    return this.#service.open({ onDue, onLost: () => {} })
  }

  #apply(events: readonly CounterEvent[]): void {
    for (const event of events) this.machine.apply(event)
    this.events.push(...events)
  }

  now() {
    return systemNow(this.#environment.wallMs())
  }

  get pending(): number {
    return this.#agenda.pending
  }

  /** Begins the machine anew from its log, which takes so long. */
  restart(seconds: number): void {
    this.#agenda.close()
    this.pass(seconds)
    this.#agenda = this.#open()
    this.machine = new CounterMachine(this.#agenda)
    for (const event of this.events) this.machine.apply(event)
    this.#agenda.start()
    this.pass(0)
  }

  pass(seconds: number): void {
    this.#environment.advance(seconds * SECOND_MS)
  }

  /** Has changes decided together. Returns what came of each. */
  change(...changes: readonly Change[]): readonly unknown[] {
    this.machine.decide({ kind: 'change', namespace: 'web', changes }, 0, this.now())
    const { events, replies } = this.machine.decide({ kind: 'settle' }, -1, this.now())
    this.#apply(events)
    const { changed } = replies![0]!.reply as { changed: readonly object[] }
    return changed.map((one) => Object.values(one)[0])
  }

  /** The value of a counter that is kept, also where it is not told any more. */
  kept(name: string): unknown {
    const { replies } = this.machine.decide(
      { kind: 'account', namespace: 'web', names: [name] },
      0,
      this.now(),
    )
    return (replies![0]!.reply as { accounts: readonly { value: unknown }[] }).accounts[0]?.value
  }
}

const add = (name: string, by = 1): Change => ({ kind: 'add', name, by })
const expire = (name: string, seconds: number): Change => ({ kind: 'expire', name, seconds })
const persist = (name: string): Change => ({ kind: 'persist', name })
const remove = (name: string): Change => ({ kind: 'delete', name })
/** Asks for the ms that are left. */
const left = (name: string): Change => ({ kind: 'get', name, isOfLifetime: true })

it('a counter is deleted at its time, and not before, whatever was added to it', () => {
  const life = new Life()
  expect(life.change(expire('a', 10), add('a'), left('a'), expire('a', 10), left('a'))).toEqual([
    ...['not-there', 1, -1, 1, 10_000],
  ])
  life.pass(9)
  expect(life.change(add('a', 4), { kind: 'reset', name: 'a' }, add('a', 2), left('a'))).toEqual([
    5, 5, 2, 1_000,
  ])
  life.pass(0.999)
  expect(life.kept('a')).toBe(2)
  life.pass(0.001)
  expect(life.kept('a')).toBe(undefined)
  expect(life.change(add('a'), left('a'))).toEqual([1, -1])
  life.pass(100)
  expect(life.kept('a')).toBe(1)
})

it('a time that is not above 0 deletes a counter at once', () => {
  const life = new Life()
  expect(life.change(add('a'), expire('a', 0), add('a', 7), expire('a', -1), left('a'))).toEqual([
    ...[1, 1, 7, 1, 'not-there'],
  ])
  expect(life.kept('a')).toBe(undefined)
})

it('an end can be put off, come sooner, and be taken back', () => {
  const life = new Life()
  life.change(...['off', 'sooner', 'back', 'anew'].flatMap((name) => [add(name), expire(name, 10)]))
  life.pass(5)
  expect(life.change(persist('back'), persist('back'), persist('none'))).toEqual([
    1,
    'not-there',
    'not-there',
  ])
  life.change(expire('off', 10), expire('sooner', 1), remove('anew'), add('anew'))
  const kept = () => ['off', 'sooner', 'back', 'anew'].filter((name) => life.kept(name) !== undefined)
  life.pass(1)
  expect(kept()).toEqual(['off', 'back', 'anew'])
  life.pass(8.999)
  expect(kept()).toEqual(['off', 'back', 'anew'])
  life.pass(0.001)
  expect(kept()).toEqual(['back', 'anew'])
})

it('an end that is put off again and again takes one moment', () => {
  const life = new Life()
  for (let count = 0; count < 100; count++) {
    life.change(add('a'), expire('a', 10))
    life.pass(1)
    expect(life.pending).toBe(1)
  }
  life.pass(8.999)
  expect(life.kept('a')).toBe(100)
  life.pass(0.001)
  expect(life.kept('a')).toBe(undefined)
})

it('counters end at their time after a restart too, and at once where that was meanwhile', () => {
  const life = new Life()
  life.change(add('a'), expire('a', 10), add('b'), expire('b', 20), add('c'), expire('c', 5), persist('c'))
  life.restart(15)
  expect(['a', 'b', 'c'].map((name) => life.kept(name))).toEqual([undefined, 1, 1])
  life.pass(5)
  expect(['a', 'b', 'c'].map((name) => life.kept(name))).toEqual([undefined, undefined, 1])
})

it('a counter that is over and not deleted yet is told no more, and counts anew', () => {
  const machine = new CounterMachine()
  const at = (seconds: number, ...changes: readonly Change[]) => {
    machine.decide({ kind: 'change', namespace: 'web', changes }, 0, systemNow(seconds * SECOND_MS))
    const { events } = machine.decide({ kind: 'settle' }, -1, systemNow(seconds * SECOND_MS))
    for (const event of events) machine.apply(event)
  }
  const read = (seconds: number) =>
    machine.answer(
      { namespace: 'web', name: 'a', source: null, lengthS: null },
      systemNow(seconds * SECOND_MS),
    ).value
  const digest = (by: number) => ({
    namespace: 'web',
    additions: [{ name: 'a', rise: by, fall: 0, count: 1, atS: -1, others: [], notes: [] }],
    faultCount: 0,
  })
  at(0, add('a', 5), expire('a', 10))
  expect([read(9), read(10)]).toEqual([5, null])
  at(10, add('a'), expire('a', 10))
  expect([read(19), read(20)]).toEqual([1, null])
  for (const event of machine.takeDigest(digest(7), systemNow(20 * SECOND_MS))!) machine.apply(event)
  expect(read(30)).toBe(7)
})

it('counters end at the same times wherever their log begins anew', () => {
  const life = new Life()
  life.change(add('a'), expire('a', 10), add('b'), expire('b', 20))
  life.change(persist('a'), expire('b', 5), add('c'), expire('c', 30))
  life.change(remove('c'), add('d'), expire('d', 10))
  life.change(add('c'), expire('a', 40))
  life.pass(10)
  const events = life.events.map((event) => {
    const { key, value } = counterCodec.encode(event)
    return counterCodec.decode(key, value)!
  })
  const moments = new WeakMap<CounterMachine, number[]>()
  const begin = (): CounterMachine => {
    const ids: number[] = []
    const agenda: Agenda = { add: (_dueMs, id) => void ids.push(id) }
    const machine = new CounterMachine(agenda)
    moments.set(machine, ids)
    return machine
  }
  const endless = { ...life.now(), wallMs: life.now().wallMs + 100 * SECOND_MS }
  const changes = ['a', 'b', 'c', 'd'].map(left)
  const command: CounterCommand = { kind: 'change', namespace: 'web', changes }
  expectCheckpointLaw<CounterEvent, CounterMachine>(begin, events, (machine) => {
    machine.decide(command, 0, life.now())
    return [
      machine.decide({ kind: 'settle' }, -1, life.now()).replies,
      [...machine.samples('millrace_counters')],
      moments.get(machine)!.flatMap((id) => machine.due(id, endless).events),
    ]
  })
})

it('takes memory while it lasts, and is refused where there is none', () => {
  const lifetimes = new Lifetimes({ add: () => {} })
  const known = new Namespace()
  const used = [
    ['a', 10],
    ['b', 10],
    ['a', 5],
    ['a', 20],
    ['a', Number.POSITIVE_INFINITY],
    ['a', Number.POSITIVE_INFINITY],
  ].map((end) => {
    lifetimes.apply({ kind: 'ends', namespace: 'web', ends: [end as [string, number]] }, known)
    return known.memory.usedBytes / LIFETIME_BYTES
  })
  expect(used).toEqual([1, 2, 2, 2, 1, 1])
  const changes = new LifetimeChanges(reservationsWith(LIFETIME_BYTES))
  const ended = ['b', 'c', 'c', 'd'].map((name) => changes.end('web', known, name, 30) === null)
  expect(ended).toEqual([true, true, true, false])
})
