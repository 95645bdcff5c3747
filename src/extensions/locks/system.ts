import { packedEvents } from '../../machine/system/packed-events.ts'
import { defineSystem } from '../../machine/system/system.ts'
import type { LockEvent } from './held-locks.ts'
import type { LockCommand, LockQuery, LockReply } from './lock-command.ts'
import { LOCK_METRICS } from './lock-metrics.ts'
import { Locks, MACHINE_COUNT } from './locks.ts'
import { LockMachine } from './machine.ts'
import { lockCommands } from './resp-commands.ts'
import { lockRoutes } from './routes.ts'

/** Locks: each is owned by one machine, by its name. */
export const locks = defineSystem<LockCommand, LockEvent, LockReply, LockQuery>({
  name: 'locks',
  partitionCount: MACHINE_COUNT,
  codec: packedEvents(),
  memorySplit: { responses: 30, outbox: 0 },
  begin: (_agenda, leastToken, { state }) => new LockMachine(leastToken, state),
  withdrawalOf: (command) =>
    command.kind === 'acquire'
      ? { kind: 'leave', name: command.ask.name, id: command.ask.id, attempt: command.ask.attempt ?? 0 }
      : null,
  metrics: LOCK_METRICS,
  faces(port) {
    const locks = new Locks(port)
    return { routes: lockRoutes(locks), methods: [], commands: lockCommands(locks) }
  },
  tokensOf: (port, lock) => new Locks(port).tokens(lock),
})
