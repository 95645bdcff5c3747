import { defineService } from '../../state-machine/service/define-service.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import { lockRoutes } from './http/lock-routes.ts'
import { LockRouter } from './lock-router.ts'
import { lockManifest } from './manifest.ts'
import { lockCommands } from './resp/lock-commands.ts'
import type { LockCommand, LockQuery, LockReply } from './state/lock-command.ts'
import type { LockEvent } from './state/lock-holder-store.ts'
import { LockMachine } from './state/lock-machine.ts'

/** The built-in distributed lock service. Locks are sharded across its state machines by name. */
export const lockService = defineService<LockCommand, LockEvent, LockReply, LockQuery>({
  ...lockManifest,
  codec: messagePackCodec(),
  createMachine: (_timerQueue, tokenMin, { state }) => new LockMachine(tokenMin, state),
  cancellationOf: (command) =>
    command.kind === 'acquire'
      ? {
          kind: 'withdraw',
          name: command.request.name,
          id: command.request.id,
          attempt: command.request.attempt ?? 0,
        }
      : null,
  endpoints(port) {
    const router = new LockRouter(port)
    return { routes: lockRoutes(router), commands: lockCommands(router) }
  },
  lockTokensOf: (port, lock) => new LockRouter(port).tokens(lock),
})
