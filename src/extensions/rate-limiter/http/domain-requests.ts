import { preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import type { RequestOf } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import type { LimiterCommand, LimiterReply } from '../state/limiter-machine.ts'
import { copyDefinitions, copyPartitionsOf } from '../worker/definition-copier.ts'
import { failOnError, limiterProblem, limiterUnavailableMessage, unwrap } from './problems.ts'
import type { LIMIT_DOMAIN_QUERY } from './schemas.ts'

export type Port = RoutePort<LimiterCommand, LimiterReply>
export type DomainRequest = RequestOf<unknown, typeof LIMIT_DOMAIN_QUERY>

/** A command without its `domain` field, which comes from the request's query string. */
type WithoutDomain<Command = LimiterCommand> = Command extends unknown ? Omit<Command, 'domain'> : never

/** Submits a command to the home partition of the request's domain, and ends the request if it fails. */
export async function submitToHome(
  port: Port,
  request: DomainRequest,
  command: WithoutDomain,
): Promise<LimiterReply> {
  const { domain } = request.query
  // Only `set` may trigger the creation of the service's log.
  if (command.kind !== 'set' && (await port.isUnused())) return { limits: [] }
  const reply = unwrap(await port.submit(domain, { ...command, domain } as LimiterCommand, request))
  return 'versionConflict' in reply
    ? failWith(preconditionFailedResponse(reply.versionConflict))
    : failOnError(reply)
}

export function isByKey(reply: LimiterReply | Rejected): boolean {
  return 'isByKey' in reply && reply.isByKey === true
}

/** Reads a domain's setting from its home partition. */
export async function isPartitionedByKey(port: Port, domain: string): Promise<boolean> {
  if (await port.isUnused()) return false
  return isByKey(unwrap(await port.submit(domain, { kind: 'list', domain, name: '' }, null)))
}

/** Submits a command to each partition that holds copies of a key-partitioned domain's definitions. */
export function submitToCopies(
  port: Port,
  domain: string,
  command: WithoutDomain,
): Promise<(LimiterReply | Rejected)[]> {
  const addressed = { ...command, domain } as LimiterCommand
  return Promise.all(
    copyPartitionsOf(port, domain).map((partition) => port.submit(partition, addressed, null)),
  )
}

/** Returns the reply of each partition that stores keys of the request's domain, the home partition's first. */
export async function readAllPartitions(
  port: Port,
  request: DomainRequest,
  command: WithoutDomain,
): Promise<readonly LimiterReply[]> {
  const home = await submitToHome(port, request, command)
  if (!isByKey(home)) return [home]
  return [home, ...(await submitToCopies(port, request.query.domain, command)).map(unwrap)]
}

/** Copies a changed limit to the other partitions, and ends the request if one of them does not have it yet. */
export async function copyChange(port: Port, domain: string, name: string): Promise<void> {
  const outcome = await copyDefinitions(port, domain, [name])
  if (typeof outcome === 'number') return
  const reason = isRejected(outcome) ? limiterUnavailableMessage(outcome) : String(Object.values(outcome)[0])
  const detail = `the change was saved, but does not apply to all keys yet: ${reason}; the broker keeps retrying`
  failWith(limiterProblem('not-ready', detail))
}
