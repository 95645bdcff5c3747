import { expect, test } from 'vitest'
import { expectCheckpointEquivalence } from '../../../test/support/checkers/checkpoint-equivalence.ts'
import { limitedMemory } from '../../../test/support/fakes/memory-limits.ts'
import { fakeServiceContext } from '../../../test/support/fakes/service-context.ts'
import { silentLogger } from '../../base/logger.ts'
import type { PartitionMemory } from './memory-budget.ts'
import { PoisonPills } from './poison-pills.ts'
import type { ServiceMachine } from './service-machine.ts'
import { ServiceShell } from './service-shell.ts'
import { type ShellEvent, shellCodec } from './shell-event.ts'

/** Writes each command as an event and echoes it in the reply. */
const echoMachine: ServiceMachine<string, string, string> = {
  decide: (command, requestId) => ({ events: [command], replies: [{ requestId, reply: command }] }),
  apply: () => {},
  checkpoint: () => [].values(),
}

const codec = shellCodec<string>({
  encode: (event) => ({ key: null, value: Buffer.from(event) }),
  decode: (_key, value) => value!.toString(),
})

function createShell(memory?: PartitionMemory) {
  return new ServiceShell(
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
  shell: ReturnType<typeof createShell>,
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
  const { events, replies } = shell.decide(command, 1, fakeServiceContext())
  for (const event of events) shell.apply(event)
  return { events, reply: replies[0]!.reply }
}

function rejected(lock: string, token: number, oldest: number | null) {
  return { events: [], reply: { rejectedFence: { lock, token }, oldest } }
}

/** Creates a shell and replays `events` into it through the codec. */
function replay(events: Iterable<ShellEvent<string> | null>) {
  const shell = createShell()
  for (const event of events) {
    if (event === null) continue
    const { key, value, headers } = codec.encode(event)
    shell.apply(codec.decode(key, value, headers)!)
  }
  return shell
}

test('rejects a fencing token older than the newest one seen, and accepts an equal or newer one', () => {
  const shell = createShell()
  expect(decide(shell, 'a', 7).reply).toBe('done')
  expect(decide(shell, 'a', 6)).toEqual(rejected('a', 6, 7))
  expect(decide(shell, 'b', 6).reply).toBe('done')
  expect(decide(shell, 'a', 7)).toMatchObject({ events: [{ event: 'done' }], reply: 'done' })
  expect(decide(shell, 'a', 8).reply).toBe('done')
  expect(decide(shell, 'a', 7)).toEqual(rejected('a', 7, 8))
})

test('rejects a command if the lock has a newer holder or the lock lookup failed', () => {
  const shell = createShell()
  expect(decide(shell, 'a', 3, 4)).toEqual(rejected('a', 3, 4))
  expect(decide(shell, 'a', 3, null)).toEqual(rejected('a', 3, null))
  expect(decide(shell, 'a', 3, 3).reply).toBe('done')
  expect(decide(shell, 'a', 2, null)).toEqual(rejected('a', 2, 3))
})

test('restores fencing tokens from the log or a checkpoint', () => {
  const shell = createShell()
  const log = [decide(shell, 'a', 7), decide(shell, 'b', 2), decide(shell, 'a', 9)].flatMap(
    ({ events }) => events,
  )
  for (const next of [replay(log), replay(shell.checkpoint())]) {
    expect(decide(next, 'a', 8)).toEqual(rejected('a', 8, 9))
    expect(decide(next, 'b', 1)).toEqual(rejected('b', 1, 2))
  }
  const observe = (instance: typeof shell) => ['a', 'b'].map((lock) => decide(instance, lock, 1, null).reply)
  expectCheckpointEquivalence(() => createShell(), log, observe)
})

test('returns the stored reply for a repeated idempotency key even if the token is now stale', () => {
  const shell = createShell()
  expect(decide(shell, 'a', 1, 1, 'key').reply).toBe('done')
  expect(decide(shell, 'a', 2, 2).reply).toBe('done')
  expect(decide(shell, 'a', 1, 2, 'key')).toEqual({ events: [], reply: 'done' })
  expect(decide(shell, 'a', 1, 2, 'other')).toEqual(rejected('a', 1, 2))
  expect(decide(shell, 'a', 3, null, 'early')).toEqual(rejected('a', 3, null))
  expect(decide(shell, 'a', 3, 3, 'early').reply).toBe('done')
})

test('evicts the least recently updated lock at the memory limit', () => {
  const shell = createShell(limitedMemory(2_100))
  for (let lock = 0; lock < 10; lock++) decide(shell, `lock-${lock}`, 5)
  decide(shell, 'lock-0', 6)
  decide(shell, 'one-more', 5)
  expect([...shell.checkpoint()]).toHaveLength(10)
  expect(decide(shell, 'lock-0', 5)).toEqual(rejected('lock-0', 5, 6))
  expect(decide(shell, 'lock-2', 4)).toEqual(rejected('lock-2', 4, 5))
  expect(decide(shell, 'lock-1', 4).reply).toBe('done')
})

test("a user's fences do not evict another user's", () => {
  const shell = createShell(limitedMemory(10_000, 50))
  decide(shell, 'payments', 5)
  for (let lock = 0; lock < 1_000; lock++) decide(shell, `lock-${lock}`, 5, 1, undefined, 'mallory')
  expect(shell.memory.fences.usedBytes).toBeLessThan(6_000)
  expect(decide(replay(shell.checkpoint()), 'payments', 4)).toEqual(rejected('payments', 4, 5))
})
