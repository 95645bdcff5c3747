import { systemEnvironment } from '../../base/environment.ts'
import { defineService } from '../../state-machine/service/define-service.ts'
import { COMMANDS } from './commands/command-table.ts'
import { keyspaceRoutes } from './http/keyspace-routes.ts'
import { SCRIPT_COMMANDS } from './lua/script-commands.ts'
import { Scripting } from './lua/scripting.ts'
import { keyspaceManifest } from './manifest.ts'
import { redisEndpoints } from './resp/keyspace-commands.ts'
import type { KeyspaceCommand, KeyspaceQuery, KeyspaceReply } from './state/keyspace-command.ts'
import { type KeyspaceEvent, keyspaceCodec } from './state/keyspace-event.ts'
import { BrokerState, KeyspaceMachine } from './state/keyspace-machine.ts'
import { COMPACT_BATCHES } from './state/packed-batch.ts'

const broker = new BrokerState()

/** The built-in Redis keyspace. */
export const keyspaceService = defineService<
  KeyspaceCommand,
  KeyspaceEvent,
  KeyspaceReply,
  KeyspaceQuery,
  KeyspaceMachine
>({
  ...keyspaceManifest,
  codec: keyspaceCodec,
  compactForm: COMPACT_BATCHES,
  createMachine: (_timerQueue, _tokenFloor, memory) =>
    new KeyspaceMachine(memory, new Scripting(systemEnvironment), broker, () =>
      systemEnvironment.monotonicMs(),
    ),
  cancellationOf: (command) =>
    command.kind === 'lease-poll' ? { kind: 'lease-expire', sender: command.sender } : null,
  endpoints: (port) => ({
    routes: keyspaceRoutes(port),
    ...redisEndpoints(port, [...COMMANDS, ...SCRIPT_COMMANDS]),
  }),
})
