import { expect, test } from 'vitest'
import { expectCheckpointLaw } from '../../../test/support/checkpoint-law.ts'
import { limitedMemory } from '../../../test/support/memory-limits.ts'
import { systemNow } from '../../../test/support/system-now.ts'
import { silentLogger } from '../../base/logger.ts'
import { MachineShell } from './machine-shell.ts'
import type { PartitionMemory } from './memory-budget.ts'
import { type ShellEvent, shellCodec } from './own-event.ts'
import { PoisonPills } from './poison-pills.ts'
import type { SystemMachine } from './system-machine.ts'

/** Does what it is told, and says that. */
const obedient: SystemMachine<string, string, string> = {
  decide: (command, ticket) => ({ events: [command], replies: [{ ticket, reply: command }] }),
  apply: () => {},
  checkpoint: () => [].values(),
}

const codec = shellCodec<string>({
  encode: (event) => ({ key: null, value: Buffer.from(event) }),
  decode: (_key, value) => value!.toString(),
})

function beginShell(memory?: PartitionMemory) {
  return new MachineShell(
    obedient,
    () => 'no-topic',
    new PoisonPills(silentLogger, 0),
    1_000_000,
    undefined,
    memory,
  )
}

/** The reply to a command under a lock of which somebody knows `floor`, and what came of it. */
function decide(
  shell: ReturnType<typeof beginShell>,
  lock: string,
  token: number,
  floor: number | null = 1,
  key?: string,
  principal = 'ann',
) {
  const asked = key === undefined ? {} : { asked: { key, requestHash: '' } }
  const command = {
    kind: 'command',
    command: 'done',
    principal,
    fence: { lock, token, floor },
    ...asked,
  } as const
  const { events, replies } = shell.decide(command, 1, systemNow())
  for (const event of events) shell.apply(event)
  return { events, reply: replies[0]!.reply }
}

function refused(lock: string, token: number, oldest: number | null) {
  return { events: [], reply: { refusedFence: { lock, token }, oldest } }
}

/** A shell that has read in its log what these have come to. */
function replayed(events: Iterable<ShellEvent<string> | null>) {
  const shell = beginShell()
  for (const event of events) {
    if (event === null) continue
    const { key, value, headers } = codec.encode(event)
    shell.apply(codec.decode(key, value, headers)!)
  }
  return shell
}

test('a command by an older token than one seen is refused, by the same or a newer one it is decided', () => {
  const shell = beginShell()
  expect(decide(shell, 'a', 7).reply).toBe('done')
  expect(decide(shell, 'a', 6)).toEqual(refused('a', 6, 7))
  expect(decide(shell, 'b', 6).reply).toBe('done')
  expect(decide(shell, 'a', 7)).toMatchObject({ events: [{ event: 'done' }], reply: 'done' })
  expect(decide(shell, 'a', 8).reply).toBe('done')
  expect(decide(shell, 'a', 7)).toEqual(refused('a', 7, 8))
})

test('a command is refused where a later holder is known, or nobody can say who holds the lock', () => {
  const shell = beginShell()
  expect(decide(shell, 'a', 3, 4)).toEqual(refused('a', 3, 4))
  expect(decide(shell, 'a', 3, null)).toEqual(refused('a', 3, null))
  expect(decide(shell, 'a', 3, 3).reply).toBe('done')
  expect(decide(shell, 'a', 2, null)).toEqual(refused('a', 2, 3))
})

test('another leader knows the tokens, from the log or a checkpoint', () => {
  const shell = beginShell()
  const log = [decide(shell, 'a', 7), decide(shell, 'b', 2), decide(shell, 'a', 9)].flatMap(
    ({ events }) => events,
  )
  for (const next of [replayed(log), replayed(shell.checkpoint())]) {
    expect(decide(next, 'a', 8)).toEqual(refused('a', 8, 9))
    expect(decide(next, 'b', 1)).toEqual(refused('b', 1, 2))
  }
  const look = (one: typeof shell) => ['a', 'b'].map((lock) => decide(one, lock, 1, null).reply)
  expectCheckpointLaw(() => beginShell(), log, look)
})

test('a command that comes again under its key is answered as before, whoever has the lock by now', () => {
  const shell = beginShell()
  expect(decide(shell, 'a', 1, 1, 'key').reply).toBe('done')
  expect(decide(shell, 'a', 2, 2).reply).toBe('done')
  expect(decide(shell, 'a', 1, 2, 'key')).toEqual({ events: [], reply: 'done' })
  expect(decide(shell, 'a', 1, 2, 'other')).toEqual(refused('a', 1, 2))
  expect(decide(shell, 'a', 3, null, 'early')).toEqual(refused('a', 3, null))
  expect(decide(shell, 'a', 3, 3, 'early').reply).toBe('done')
})

test('of too many locks the one is forgotten whose token is the oldest there', () => {
  const shell = beginShell(limitedMemory(2_100))
  for (let lock = 0; lock < 10; lock++) decide(shell, `lock-${lock}`, 5)
  decide(shell, 'lock-0', 6)
  decide(shell, 'one-more', 5)
  expect([...shell.checkpoint()]).toHaveLength(10)
  expect(decide(shell, 'lock-0', 5)).toEqual(refused('lock-0', 5, 6))
  expect(decide(shell, 'lock-2', 4)).toEqual(refused('lock-2', 4, 5))
  expect(decide(shell, 'lock-1', 4).reply).toBe('done')
})

test("a user's fences do not evict another user's", () => {
  const shell = beginShell(limitedMemory(10_000, 50))
  decide(shell, 'payments', 5)
  for (let lock = 0; lock < 1_000; lock++) decide(shell, `lock-${lock}`, 5, 1, undefined, 'mallory')
  expect(shell.memory.fences.usedBytes).toBeLessThan(6_000)
  expect(decide(replayed(shell.checkpoint()), 'payments', 4)).toEqual(refused('payments', 4, 5))
})
