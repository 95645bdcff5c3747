import type { HttpRequest } from '../../endpoint/http-route.ts'
import { isRejected, type Rejected } from '../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../state-machine/service/define-service.ts'
import type { CounterChange, CounterChangeResult } from './state/counter-change-batch.ts'
import type { CounterCommand, CounterQuery, CounterReply } from './state/counter-command.ts'

type Port = Pick<RoutePort<CounterCommand, CounterReply, CounterQuery>, 'submit'>

/**
 * Submits counter operations to the state machine that owns the counters. Resolves to the results in request
 * order, once they are durable.
 */
export async function submitCounterChanges(
  port: Port,
  machineKey: string,
  namespace: string,
  changes: readonly CounterChange[],
  request: Pick<HttpRequest, 'principal' | 'idempotency' | 'fence'> | null,
): Promise<readonly (CounterChangeResult | Rejected)[]> {
  const reply = await port.submit(machineKey, { kind: 'change', namespace, changes }, request)
  if (isRejected(reply)) return changes.map(() => reply)
  return (reply as Extract<CounterReply, { changed: unknown }>).changed
}
