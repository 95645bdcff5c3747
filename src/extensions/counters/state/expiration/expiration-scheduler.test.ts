import { expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { reservationsWith } from '../../../../../test/support/fakes/service-memory-budget.ts'
import { throughCodec } from '../../../../../test/support/fixtures/counter-fixture.ts'
import { ManualEnvironment } from '../../../../base/environment.ts'
import { silentLogger } from '../../../../base/logger.ts'
import type { TimerQueue } from '../../../../state-machine/timers/timer-queue.ts'
import { TimerService } from '../../../../state-machine/timers/timer-service.ts'
import type { CounterChange } from '../counter-change-batch.ts'
import type { CounterCommand } from '../counter-command.ts'
import type { CounterEvent } from '../counter-event.ts'
import { CounterMachine } from '../counter-machine.ts'
import { NamespaceState } from '../namespace-state.ts'
import { EXPIRATION_BYTES } from './counter-expiration.ts'
import { ExpirationChanges } from './expiration-changes.ts'
import { ExpirationScheduler } from './expiration-scheduler.ts'

const SECOND_MS = 1_000

/** A counter state machine with a timer queue, a manual clock and an event log. */
class MachineFixture {
  readonly #environment = new ManualEnvironment()
  readonly #service = new TimerService({
    environment: this.#environment,
    logger: silentLogger,
    blocks: null,
  })
  #timerQueue = this.#open()
  machine = new CounterMachine(this.#timerQueue)
  readonly events: CounterEvent[] = []

  constructor() {
    this.#timerQueue.start()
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
    return fakeServiceContext(this.#environment.wallMs())
  }

  get pending(): number {
    return this.#timerQueue.pending
  }

  /** Rebuilds the state machine from its log after `seconds` of downtime. */
  restart(seconds: number): void {
    this.#timerQueue.close()
    this.advance(seconds)
    this.#timerQueue = this.#open()
    this.machine = new CounterMachine(this.#timerQueue)
    for (const event of this.events) this.machine.apply(event)
    this.#timerQueue.start()
    this.advance(0)
  }

  advance(seconds: number): void {
    this.#environment.advance(seconds * SECOND_MS)
  }

  /** Executes counter operations as one batch and returns the result of each. */
  change(...changes: readonly CounterChange[]): readonly unknown[] {
    this.machine.decide({ kind: 'change', namespace: 'web', changes }, 0, this.now())
    const { events, replies } = this.machine.decide({ kind: 'flush' }, -1, this.now())
    this.#apply(events)
    const { changed } = replies![0]!.reply as { changed: readonly object[] }
    return changed.map((result) => Object.values(result)[0])
  }

  /** Returns a counter's stored value, even if it has expired and is hidden from reads. */
  storedValue(name: string): unknown {
    const query = { namespace: 'web', name, source: null, windowS: null }
    return this.machine.query(query, { ...this.now(), wallMs: 0 }).value ?? undefined
  }
}

const add = (name: string, by = 1): CounterChange => ({ kind: 'add', name, by })
const expire = (name: string, seconds: number): CounterChange => ({ kind: 'expire', name, seconds })
const persist = (name: string): CounterChange => ({ kind: 'persist', name })
const remove = (name: string): CounterChange => ({ kind: 'delete', name })
/** Requests the remaining TTL in milliseconds. */
const getTtl = (name: string): CounterChange => ({ kind: 'get', name, returnsTtl: true })

it('deletes a counter exactly when its TTL expires, regardless of increments', () => {
  const fixture = new MachineFixture()
  expect(fixture.change(expire('a', 10), add('a'), getTtl('a'), expire('a', 10), getTtl('a'))).toEqual([
    ...['not-found', 1, -1, 1, 10_000],
  ])
  fixture.advance(9)
  expect(fixture.change(add('a', 4), { kind: 'reset', name: 'a' }, add('a', 2), getTtl('a'))).toEqual([
    5, 5, 2, 1_000,
  ])
  fixture.advance(0.999)
  expect(fixture.storedValue('a')).toBe(2)
  fixture.advance(0.001)
  expect(fixture.storedValue('a')).toBe(undefined)
  expect(fixture.change(add('a'), getTtl('a'))).toEqual([1, -1])
  fixture.advance(100)
  expect(fixture.storedValue('a')).toBe(1)
})

it('deletes a counter immediately if the TTL is zero or negative', () => {
  const fixture = new MachineFixture()
  expect(fixture.change(add('a'), expire('a', 0), add('a', 7), expire('a', -1), getTtl('a'))).toEqual([
    ...[1, 1, 7, 1, 'not-found'],
  ])
  expect(fixture.storedValue('a')).toBe(undefined)
})

it('extends, shortens and removes a TTL', () => {
  const fixture = new MachineFixture()
  fixture.change(...['off', 'sooner', 'back', 'anew'].flatMap((name) => [add(name), expire(name, 10)]))
  fixture.advance(5)
  expect(fixture.change(persist('back'), persist('back'), persist('none'))).toEqual([
    1,
    'not-found',
    'not-found',
  ])
  fixture.change(expire('off', 10), expire('sooner', 1), remove('anew'), add('anew'))
  const storedNames = () =>
    ['off', 'sooner', 'back', 'anew'].filter((name) => fixture.storedValue(name) !== undefined)
  fixture.advance(1)
  expect(storedNames()).toEqual(['off', 'back', 'anew'])
  fixture.advance(8.999)
  expect(storedNames()).toEqual(['off', 'back', 'anew'])
  fixture.advance(0.001)
  expect(storedNames()).toEqual(['back', 'anew'])
})

it('uses one timer for a TTL that is extended repeatedly', () => {
  const fixture = new MachineFixture()
  for (let count = 0; count < 100; count++) {
    fixture.change(add('a'), expire('a', 10))
    fixture.advance(1)
    expect(fixture.pending).toBe(1)
  }
  fixture.advance(8.999)
  expect(fixture.storedValue('a')).toBe(100)
  fixture.advance(0.001)
  expect(fixture.storedValue('a')).toBe(undefined)
})

it('keeps TTLs across a restart and deletes counters that expired during the downtime', () => {
  const fixture = new MachineFixture()
  fixture.change(add('a'), expire('a', 10), add('b'), expire('b', 20), add('c'), expire('c', 5), persist('c'))
  fixture.restart(15)
  expect(['a', 'b', 'c'].map((name) => fixture.storedValue(name))).toEqual([undefined, 1, 1])
  fixture.advance(5)
  expect(['a', 'b', 'c'].map((name) => fixture.storedValue(name))).toEqual([undefined, undefined, 1])
})

it('hides an expired counter before it is deleted, and counts from zero on the next increment', () => {
  const machine = new CounterMachine()
  const at = (seconds: number, ...changes: readonly CounterChange[]) => {
    machine.decide({ kind: 'change', namespace: 'web', changes }, 0, fakeServiceContext(seconds * SECOND_MS))
    const { events } = machine.decide({ kind: 'flush' }, -1, fakeServiceContext(seconds * SECOND_MS))
    for (const event of events) machine.apply(event)
  }
  const read = (seconds: number) =>
    machine.query(
      { namespace: 'web', name: 'a', source: null, windowS: null },
      fakeServiceContext(seconds * SECOND_MS),
    ).value
  const digest = (by: number) => ({
    namespace: 'web',
    increments: [
      { name: 'a', positiveSum: by, negativeSum: 0, count: 1, atS: -1, otherSeconds: [], sketchUpdates: [] },
    ],
    invalidCount: 0,
  })
  at(0, add('a', 5), expire('a', 10))
  expect([read(9), read(10)]).toEqual([5, null])
  at(10, add('a'), expire('a', 10))
  expect([read(19), read(20)]).toEqual([1, null])
  for (const event of machine.consumeDigest(digest(7), fakeServiceContext(20 * SECOND_MS))!.events)
    machine.apply(event)
  expect(read(30)).toBe(7)
})

it('restores the same TTLs from a checkpoint taken at any point', () => {
  const fixture = new MachineFixture()
  fixture.change(add('a'), expire('a', 10), add('b'), expire('b', 20))
  fixture.change(persist('a'), expire('b', 5), add('c'), expire('c', 30))
  fixture.change(remove('c'), add('d'), expire('d', 10))
  fixture.change(add('c'), expire('a', 40))
  fixture.advance(10)
  const events = fixture.events.map(throughCodec)
  const timers = new WeakMap<CounterMachine, number[]>()
  const createMachine = (): CounterMachine => {
    const ids: number[] = []
    const timerQueue: TimerQueue = { add: (_dueMs, id) => void ids.push(id) }
    const machine = new CounterMachine(timerQueue)
    timers.set(machine, ids)
    return machine
  }
  const afterExpiry = { ...fixture.now(), wallMs: fixture.now().wallMs + 100 * SECOND_MS }
  const changes = ['a', 'b', 'c', 'd'].map(getTtl)
  const command: CounterCommand = { kind: 'change', namespace: 'web', changes }
  expectCheckpointEquivalence<CounterEvent, CounterMachine>(createMachine, events, (machine) => {
    machine.decide(command, 0, fixture.now())
    return [
      machine.decide({ kind: 'flush' }, -1, fixture.now()).replies,
      [...machine.samples('millrace_counters')],
      timers.get(machine)!.flatMap((id) => machine.due(id, afterExpiry).events),
    ]
  })
})

it('charges each TTL to the memory budget and rejects new ones when it is exhausted', () => {
  const lifetimes = new ExpirationScheduler({ add: () => {} })
  const namespace = new NamespaceState('web')
  const used = [
    ['a', 10],
    ['b', 10],
    ['a', 5],
    ['a', 20],
    ['a', Number.POSITIVE_INFINITY],
    ['a', Number.POSITIVE_INFINITY],
  ].map((end) => {
    lifetimes.apply(
      { kind: 'expirations', namespace: 'web', expirations: [end as [string, number]] },
      namespace,
    )
    return namespace.memory.usedBytes / EXPIRATION_BYTES
  })
  expect(used).toEqual([1, 2, 2, 2, 1, 1])
  const changes = new ExpirationChanges(reservationsWith(EXPIRATION_BYTES))
  const accepted = ['b', 'c', 'c', 'd'].map((name) => changes.expireAt('web', namespace, name, 30) === null)
  expect(accepted).toEqual([true, true, true, false])
})
