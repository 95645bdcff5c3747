import { expect, test } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import { silentLogger } from '../../../base/logger.ts'
import { type AdapterEvent, adapterCodec } from '../adapter/adapter-event.ts'
import { PoisonPills } from '../adapter/poison-pills.ts'
import { ServiceAdapter } from '../adapter/service-adapter.ts'
import type { PartitionMemory } from '../memory-budget.ts'
import type { ServiceMachine } from '../service-machine.ts'

/** Writes each command as an event and echoes it in the reply. */
const echoMachine: ServiceMachine<string, string, string> = {
  decide: (command, requestId) => ({ events: [command], replies: [{ requestId, reply: command }] }),
  apply: () => {},
  checkpoint: () => [].values(),
}

const codec = adapterCodec<string>({
  encode: (event) => ({ key: null, value: Buffer.from(event) }),
  decode: (_key, value) => value!.toString(),
})

function createAdapter(memory?: PartitionMemory) {
  return new ServiceAdapter(
    echoMachine,
    () => 'no-topic',
    new PoisonPills(silentLogger, 0),
    1_000_000,
    undefined,
    memory,
  )
}

/**
 * Runs a command with a fencing token, and returns its events and reply. `floor` is the oldest valid token,
 * or null if the lock lookup failed.
 */
function decide(
  adapter: ReturnType<typeof createAdapter>,
  lock: string,
  token: number,
  floor: number | null = 1,
  key?: string,
  principal = 'ann',
) {
  const idempotency = key === undefined ? {} : { idempotency: { key, requestHash: '' } }
  const command = {
    kind: 'command',
    command: 'done',
    principal,
    fence: { lock, token, floor },
    ...idempotency,
  } as const
  const { events, replies } = adapter.decide(command, 1, fakeServiceContext())
  for (const event of events) adapter.apply(event)
  return { events, reply: replies[0]!.reply }
}

function rejected(lock: string, token: number, oldest: number | null) {
  return { events: [], reply: { rejectedFence: { lock, token }, oldest } }
}

/** Creates an adapter and replays `events` into it through the codec. */
function replay(events: Iterable<AdapterEvent<string> | null>) {
  const adapter = createAdapter()
  for (const event of events) {
    if (event === null) continue
    const { key, value, headers } = codec.encode(event)
    adapter.apply(codec.decode(key, value, headers)!)
  }
  return adapter
}

test('rejects a fencing token older than the newest one seen, and accepts an equal or newer one', () => {
  const adapter = createAdapter()
  expect(decide(adapter, 'a', 7).reply).toBe('done')
  expect(decide(adapter, 'a', 6)).toEqual(rejected('a', 6, 7))
  expect(decide(adapter, 'b', 6).reply).toBe('done')
  expect(decide(adapter, 'a', 7)).toMatchObject({ events: [{ event: 'done' }], reply: 'done' })
  expect(decide(adapter, 'a', 8).reply).toBe('done')
  expect(decide(adapter, 'a', 7)).toEqual(rejected('a', 7, 8))
})

test('rejects a command if the lock has a newer holder or the lock lookup failed', () => {
  const adapter = createAdapter()
  expect(decide(adapter, 'a', 3, 4)).toEqual(rejected('a', 3, 4))
  expect(decide(adapter, 'a', 3, null)).toEqual(rejected('a', 3, null))
  expect(decide(adapter, 'a', 3, 3).reply).toBe('done')
  expect(decide(adapter, 'a', 2, null)).toEqual(rejected('a', 2, 3))
})

test('restores fencing tokens from the log or a checkpoint', () => {
  const adapter = createAdapter()
  const log = [decide(adapter, 'a', 7), decide(adapter, 'b', 2), decide(adapter, 'a', 9)].flatMap(
    ({ events }) => events,
  )
  for (const next of [replay(log), replay(adapter.checkpoint())]) {
    expect(decide(next, 'a', 8)).toEqual(rejected('a', 8, 9))
    expect(decide(next, 'b', 1)).toEqual(rejected('b', 1, 2))
  }
  const observe = (instance: typeof adapter) =>
    ['a', 'b'].map((lock) => decide(instance, lock, 1, null).reply)
  expectCheckpointEquivalence(() => createAdapter(), log, observe)
})

test('returns the stored reply for a repeated idempotency key even if the token is now stale', () => {
  const adapter = createAdapter()
  expect(decide(adapter, 'a', 1, 1, 'key').reply).toBe('done')
  expect(decide(adapter, 'a', 2, 2).reply).toBe('done')
  expect(decide(adapter, 'a', 1, 2, 'key')).toEqual({ events: [], reply: 'done' })
  expect(decide(adapter, 'a', 1, 2, 'other')).toEqual(rejected('a', 1, 2))
  expect(decide(adapter, 'a', 3, null, 'early')).toEqual(rejected('a', 3, null))
  expect(decide(adapter, 'a', 3, 3, 'early').reply).toBe('done')
})

test('evicts the least recently updated lock at the memory limit', () => {
  const adapter = createAdapter(limitedMemory(2_100))
  for (let lock = 0; lock < 10; lock++) decide(adapter, `lock-${lock}`, 5)
  decide(adapter, 'lock-0', 6)
  decide(adapter, 'one-more', 5)
  expect([...adapter.checkpoint()]).toHaveLength(10)
  expect(decide(adapter, 'lock-0', 5)).toEqual(rejected('lock-0', 5, 6))
  expect(decide(adapter, 'lock-2', 4)).toEqual(rejected('lock-2', 4, 5))
  expect(decide(adapter, 'lock-1', 4).reply).toBe('done')
})

test("a user's fences do not evict another user's", () => {
  const adapter = createAdapter(limitedMemory(10_000, 50))
  decide(adapter, 'payments', 5)
  for (let lock = 0; lock < 1_000; lock++) decide(adapter, `lock-${lock}`, 5, 1, undefined, 'mallory')
  expect(adapter.memory.fences.usedBytes).toBeLessThan(6_000)
  expect(decide(replay(adapter.checkpoint()), 'payments', 4)).toEqual(rejected('payments', 4, 5))
})
