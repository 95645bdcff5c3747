import type { HttpRequest } from '../../base/http-route.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import type { RoutePort } from '../../machine/system/system.ts'
import type { Change, Changed } from './changes.ts'
import type { CounterCommand, CounterQuery, CounterReply } from './counter-command.ts'

type Port = Pick<RoutePort<CounterCommand, CounterReply, CounterQuery>, 'submit'>

/** Has changes decided by the machine that owns their counters. Resolves, when they are durable, to what came of each, in their order. */
export async function decidedChanges(
  port: Port,
  machineKey: string,
  namespace: string,
  changes: readonly Change[],
  request: Pick<HttpRequest, 'principal' | 'idempotency' | 'fence'> | null,
): Promise<readonly (Changed | Refused)[]> {
  const reply = await port.submit(machineKey, { kind: 'change', namespace, changes }, request)
  if (isRefused(reply)) return changes.map(() => reply)
  return (reply as Extract<CounterReply, { changed: unknown }>).changed
}
