import { calendarMs, type Environment } from '../../../base/environment.ts'
import { unlimitedMemory } from '../../../state-machine/service/memory-budget.ts'
import { UNRESTRICTED_ACCESS } from '../../../state-machine/service/service-access.ts'
import { findCommand } from '../commands/command-table.ts'
import { Scripting } from '../lua/scripting.ts'
import type { BatchResult, Pipeline, Request } from './keyspace-command.ts'
import { KeyspaceMachine } from './keyspace-machine.ts'

/** Runs requests on an empty keyspace, without ACLs. Returns null unless all of them are plain reads. */
export function readEmptyKeyspace(
  pipelines: readonly Pipeline[],
  environment: Environment,
): BatchResult | null {
  if (!pipelines.every(({ requests }) => requests.every(isRead))) return null
  const context = {
    wallMs: calendarMs(environment),
    monotonicMs: 0,
    featureLevel: 1,
    uniqueId: () => 'A'.repeat(22),
    random: () => 0,
    denialOf: UNRESTRICTED_ACCESS.denialOf,
  }
  const machine = new KeyspaceMachine(unlimitedMemory(), new Scripting(environment))
  machine.resume(context)
  const batch = {
    kind: 'batch',
    sender: '',
    sequence: 0,
    followsFailure: false,
    leaderId: null,
    pipelines,
  } as const
  return machine.decide(batch, 0, context).replies![0]!.reply as BatchResult
}

function isRead(request: Request): boolean {
  return Array.isArray(request) && findCommand(request[0]!)?.isWrite === false
}
