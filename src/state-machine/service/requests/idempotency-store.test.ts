import { expect, test } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { AdapterEvent } from '../adapter/adapter-event.ts'
import { adapterCodec } from '../adapter/adapter-event.ts'
import { PoisonPills } from '../adapter/poison-pills.ts'
import { ServiceAdapter } from '../adapter/service-adapter.ts'
import { DEFAULT_SERVICE_SIZES } from '../host/service-size-limits.ts'
import { messagePackCodec } from '../message-pack-codec.ts'
import type { ServiceMachine } from '../service-machine.ts'
import { IdempotencyStore } from './idempotency-store.ts'
import { decodeLegacyReply } from './legacy-sessions.ts'
import { requestOfKey, type SessionEvent } from './session.ts'
import { SessionTable } from './session-table.ts'

const DAY_MS = 86_400_000

/**
 * Counts its events. Replies to 'now' immediately, and to 'later' and 'noted' when timer 0 fires. 'noted'
 * also writes an event immediately.
 */
class Counter implements ServiceMachine<string, string, number> {
  readonly timers = this
  readonly timerName = String
  count = 0
  #parked = -1

  decide(command: string, requestId: number) {
    if (command === 'now') return { events: [command], replies: [{ requestId, reply: this.count + 1 }] }
    this.#parked = requestId
    return { events: command === 'noted' ? [command] : [] }
  }

  due() {
    return {
      events: ['due'],
      replies: [{ requestId: this.#parked, reply: this.count + 1, isVolatile: true }],
    }
  }

  apply() {
    this.count++
  }

  checkpoint() {
    return [].values()
  }
}

function createFixture(events: readonly AdapterEvent<string>[] = [], memory = limitedMemory(1_000_000)) {
  const machine = new Counter()
  const pills = new PoisonPills(silentLogger, 0)
  const adapter = new ServiceAdapter(
    machine,
    () => 'no-topic',
    pills,
    1_000_000,
    DEFAULT_SERVICE_SIZES,
    memory,
  )
  for (const event of events) adapter.apply(event)
  const log = [...events]
  let requestId = 0
  const applyDecision = (decision: ReturnType<typeof adapter.decide>) => {
    for (const event of decision.events) adapter.apply(event)
    log.push(...decision.events)
    return decision.replies
  }
  /** Submits a command with an idempotency key. Returns the reply, or undefined if the command is parked. */
  const submit = (key: string, command = 'now', wallMs = 0, principal = 'ann') => {
    const idempotency = { key, requestHash: command }
    return applyDecision(
      adapter.decide(
        { kind: 'command', command, idempotency, principal },
        requestId++,
        fakeServiceContext(wallMs),
      ),
    )[0]?.reply
  }
  const due = () => applyDecision(adapter.decide({ kind: 'due', ids: [0] }, -1, fakeServiceContext()))
  return { machine, adapter, log, submit, due }
}

test('stores a reply with many repeated values compactly', () => {
  const rule = { name: 'api', match: 'x'.repeat(10_000) }
  const reply = { results: Array.from({ length: 1_000 }, (_, remaining) => ({ remaining, rule })) }
  const sessions = new SessionTable(limitedMemory(1_000_000).responses)
  const store = new IdempotencyStore<never, typeof reply>(sessions)
  const request = requestOfKey('ann', { key: 'a', requestHash: 'b' })
  store.begin(request, 1, 0)
  const events: AdapterEvent<never>[] = []
  store.storeReplies([{ requestId: 1, reply }], events, fakeServiceContext())
  const event = events[0]!.internal as SessionEvent
  sessions.apply(event)
  expect((event.replies[0]![2] as Buffer).length).toBeLessThan(50_000)
  expect(store.find(request, 0)).toEqual(reply)
})

test("stores a reply in the service's compact form, and returns it plain", () => {
  const sessions = new SessionTable(limitedMemory(1_000_000).responses)
  const form = {
    packReply: ({ value }: { value: number }) => value,
    unpackReply: (value: number) => ({ value }),
  }
  const store = new IdempotencyStore<never, { value: number }>(sessions, {}, null, form as never)
  const request = requestOfKey('ann', { key: 'a', requestHash: 'b' })
  store.begin(request, 1, 0)
  const events: AdapterEvent<never>[] = []
  store.storeReplies([{ requestId: 1, reply: { value: 7 } }], events, fakeServiceContext())
  const event = events[0]!.internal as SessionEvent
  sessions.apply(event)
  expect(event.replies[0]![2]).toEqual(Buffer.from([7]))
  expect(store.find(request, 0)).toEqual({ value: 7 })
})

test('returns the stored reply for a repeated idempotency key, also after a failover', () => {
  const first = createFixture()
  expect([first.submit('a'), first.submit('b'), first.submit('a')]).toEqual([1, 2, 1])
  const next = createFixture(first.log)
  expect([next.submit('b'), next.submit('a'), next.submit('c')]).toEqual([2, 1, 3])
})

test('rejects a different command with the same idempotency key', () => {
  const { submit, machine } = createFixture()
  submit('a')
  expect(submit('a', 'later')).toEqual({ idempotencyError: 'reused' })
  submit('b', 'later')
  expect(submit('b')).toEqual({ idempotencyError: 'reused' })
  expect(machine.count).toBe(1)
})

test('reports a parked command as in progress, and stores its reply even if it is volatile', () => {
  const { submit, due, log } = createFixture()
  expect(submit('a', 'later')).toBeUndefined()
  expect(submit('a', 'later')).toEqual({ idempotencyError: 'in-progress' })
  expect(due()).toEqual([{ requestId: 0, reply: 1 }])
  expect(submit('a', 'later')).toBe(1)
  expect(createFixture(log).submit('a', 'later')).toBe(1)
})

test('runs a command that had no reply again after a failover, unless it already wrote events', () => {
  const { submit, log, machine } = createFixture()
  submit('a', 'later')
  submit('b', 'noted')
  expect(machine.count).toBe(1)
  const next = createFixture(log)
  expect(next.submit('a', 'later')).toBeUndefined()
  expect(next.submit('b', 'noted')).toEqual({ idempotencyError: 'response-lost' })
})

test('stores replies for one day, up to the memory limit', () => {
  const { submit } = createFixture([], limitedMemory(1_000))
  expect([submit('a'), submit('b'), submit('c')]).toEqual([1, 2, 3])
  expect(submit('d')).toEqual({
    idempotencyError: 'too-many',
    limit: expect.stringContaining('service.memory.bytes=1000'),
  })
  expect(submit('a', 'now', DAY_MS - 1)).toBe(1)
  expect(submit('a', 'now', DAY_MS)).toBe(4)
  // The clock jumped backward.
  expect(submit('d', 'now', 0)).toBe(5)
})

test('each user has its own keys, also after a failover', () => {
  const first = createFixture()
  expect([first.submit('a', 'now', 0, 'ann'), first.submit('a', 'now', 0, 'bob')]).toEqual([1, 2])
  const next = createFixture(first.log)
  expect([next.submit('a', 'now', 0, 'bob'), next.submit('a', 'now', 0, 'ann')]).toEqual([2, 1])
  expect(next.submit('a', 'later', 0, 'cy')).toBeUndefined()
})

test('a user who fills its share of the stored responses leaves memory for others, also after a failover', () => {
  const first = createFixture([], limitedMemory(10_000, 50))
  for (let key = 0; key < 100; key++) first.submit(String(key), 'now', 0, 'mallory')
  const { submit } = createFixture(first.log, limitedMemory(10_000, 50))
  expect(submit('more', 'now', 0, 'mallory')).toEqual({
    idempotencyError: 'too-many',
    limit: expect.stringMatching(/^user mallory .*service.memory.per.user.percent=50/),
  })
  expect(submit('first', 'now', 0, 'ann')).toBe(first.machine.count + 1)
})

test('restores the same replies from a checkpoint at any position', () => {
  const { submit, log } = createFixture()
  for (const key of ['a', 'b', 'c']) submit(key)
  type Adapter = ReturnType<typeof createFixture>['adapter']
  const observe = (adapter: Adapter) =>
    ['a', 'b', 'c'].map(
      (key, requestId) =>
        adapter.decide(
          { kind: 'command', command: 'now', principal: 'ann', idempotency: { key, requestHash: 'now' } },
          requestId,
          fakeServiceContext(),
        ).replies,
    )
  expectCheckpointEquivalence<AdapterEvent<string>, Adapter>(() => createFixture().adapter, log, observe)
})

test('a slot serves any number of requests in constant memory', () => {
  const { submit, log } = createFixture([], limitedMemory(20_000))
  const key = (sequence: number) => `millrace-slot:a:${sequence}\nlock-${sequence}`
  for (let sequence = 1; sequence <= 1_000; sequence++) expect(submit(key(sequence))).toBe(sequence)
  const next = createFixture(log)
  expect(next.submit(key(1_000))).toBe(1_000)
  expect(next.submit(key(999))).toEqual({ idempotencyError: 'superseded' })
  expect(next.submit(key(999), 'now', 0, 'bob')).toBe(1_001)
})

test('a slot keeps all replies of its latest request, even if an earlier request ends later', () => {
  const { submit, due } = createFixture()
  submit('millrace-slot:a:1', 'later')
  const submitBoth = () => [submit('millrace-slot:a:2\nx'), submit('millrace-slot:a:2\ny')]
  expect(submitBoth()).toEqual([1, 2])
  due()
  expect(submitBoth()).toEqual([1, 2])
})

test('retires idle slots before it borrows more memory', () => {
  const memory = limitedMemory(1_000_000)
  memory.responses.limits.sliceBytes = () => 1_000
  const { submit } = createFixture([], memory)
  for (let slot = 0; slot < 10; slot++) submit(`millrace-slot:${slot}:1`)
  expect(submit('millrace-slot:0:1')).toBe(1)
  submit('millrace-slot:new:1', 'now', DAY_MS / 2)
  expect(submit('millrace-slot:0:1', 'now', DAY_MS / 2)).toEqual({ idempotencyError: 'response-lost' })
})

test('evicts only idle slots, and only when memory is short', () => {
  const { submit } = createFixture([], limitedMemory(50_000))
  expect([submit('plain'), submit('millrace-slot:0:1')]).toEqual([1, 2])
  expect(submit('millrace-slot:0:1', 'now', DAY_MS / 2)).toBe(2)
  let count = 1
  while (typeof submit(`millrace-slot:${count}:1`) === 'number') count++
  expect(submit('millrace-slot:new:1', 'now', 119_000)).toMatchObject({ idempotencyError: 'too-many' })
  expect(submit('millrace-slot:0:2', 'now', 119_000)).toBe(count + 2)
  expect(submit('millrace-slot:new:1', 'now', 120_000)).toBe(count + 3)
  expect([submit('plain', 'now', 120_000), submit('millrace-slot:0:2', 'now', 120_000)]).toEqual([
    1,
    count + 2,
  ])
})

test('frees expired replies in bounded steps', () => {
  const { responses } = limitedMemory(1_000_000)
  const store = new SessionTable(responses)
  for (let index = 0; index < 1_500; index++)
    store.apply(decodeLegacyReply([6, `${index}`, '', 0, null, 'ann']))
  store.removeExpired(DAY_MS)
  expect([...store.checkpoint()]).toHaveLength(500)
  store.removeExpired(DAY_MS)
  expect(responses.usedBytes).toBe(0)
})

test("rejects a retry in an evicted slot, also after a checkpoint, and evicts no other user's slot", () => {
  const { submit, adapter } = createFixture([], limitedMemory(50_000, 50))
  submit('millrace-slot:0:1', 'now', 0, 'bob')
  for (let slot = 0; typeof submit(`millrace-slot:${slot}:1`) === 'number'; slot++);
  submit('millrace-slot:new:1', 'now', 120_000)
  const codec = adapterCodec<never>(messagePackCodec())
  const records = [...adapter.checkpoint()].flatMap((event) => (event?.internal ? codec.encode(event) : []))
  const memory = limitedMemory(50_000)
  const restarted = createFixture(
    records.map(({ key, value, headers }) => codec.decode(key, value, headers)!),
    memory,
  )
  for (const retry of [submit, restarted.submit]) {
    expect(retry('millrace-slot:0:1', 'now', 120_000, 'bob')).toBe(1)
    expect(retry('millrace-slot:0:1', 'now', 120_000)).toEqual({ idempotencyError: 'response-lost' })
    expect(retry('millrace-slot:0:2', 'now', 120_000)).toBeTypeOf('number')
  }
  restarted.submit('plain', 'now', 2 * DAY_MS, 'bob')
  expect(memory.responses.of('ann').usedBytes).toBe(0)
})

test('serves short-lived clients for a day, and rejects their recent retries', () => {
  const { submit } = createFixture([], limitedMemory(20_000, 100, 80))
  for (let minute = 0; minute < 1_440; minute++) {
    expect(submit(`millrace-slot:${minute}:1`, 'now', minute * 60_000)).toBe(minute + 1)
    submit(`millrace-slot:${Math.max(0, minute - 100)}:1`, 'now', minute * 60_000)
  }
})

test.each(['millrace-slot:', 'plain'])('remembers an old slot during a burst of %s keys', (prefix) => {
  const { submit } = createFixture([], limitedMemory(20_000, 100, 80))
  submit('millrace-slot:old:1')
  for (let index = 0; index < 100; index++) submit(`${prefix}${index}:1`, 'now', DAY_MS / 2)
  expect(submit('millrace-slot:old:1', 'now', DAY_MS / 2)).toEqual({ idempotencyError: 'response-lost' })
})

test("keys without a slot leave memory for the same user's slots", () => {
  const { submit } = createFixture([], limitedMemory(20_000, 100, 80))
  for (let index = 0; typeof submit(`${index}`) === 'number'; index++);
  expect(submit('millrace-slot:a:1')).toBeTypeOf('number')
})
