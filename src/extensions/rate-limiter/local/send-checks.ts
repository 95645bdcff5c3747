import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { CommandOrigin, ServicePort } from '../../../state-machine/service/service-port.ts'
import type { CheckResult } from '../checks/evaluate-check.ts'
import type { LimitCheck } from '../checks/limit-check.ts'
import type { LimiterCommand, LimiterReply } from '../state/limiter-machine.ts'

/** The client behind some checks. `partition` is set if the endpoint has already batched the checks for it. */
export type CheckOrigin = (CommandOrigin & { readonly partition?: number }) | null

/** The results of a batch of rate limit checks in request order, and the time of evaluation. */
export interface CheckBatchResult {
  readonly results: readonly CheckResult[]
  readonly nowMs: number
}

/** One partition's response to a batch. */
export type PartitionResult = (CheckBatchResult & { readonly isByKey?: boolean | undefined }) | Rejected

type Checks = readonly LimitCheck[]
type Port = ServicePort<LimiterCommand, LimiterReply>

/** Requests with at most this many checks share a command. */
const SHARING_CHECKS_MAX = 8

/** Runs a callback after the other requests of the current time slice, and still within that slice. */
const END_OF_SLICE = { defer: (callback: () => void) => void Promise.resolve().then(callback) }

/** Sends checks to a partition's leader. One user's small requests share a command, which costs more than a check does. */
export function sendChecks(
  port: Port,
  domain: string,
  partition: number,
  checks: Checks,
  origin: CheckOrigin,
): Promise<PartitionResult> {
  if (origin?.partition !== undefined || needsLeader(origin) || checks.length > SHARING_CHECKS_MAX)
    return submitChecks(port, domain, partition, checks, origin)
  const user = origin?.principal.name ?? ''
  const loop = port.isLeaderFor(partition) ? END_OF_SLICE : undefined
  const send = async (requests: readonly Checks[]): Promise<PartitionResult[]> => {
    const all: LimitCheck[] = []
    const starts = requests.map((request) => all.push(...request) - request.length)
    const reply = await submitChecks(port, domain, partition, all, origin)
    if (isRejected(reply) || requests.length === 1) return requests.map(() => reply)
    const { results, nowMs, isByKey } = reply
    return starts.map((start, index) => ({
      results: results.slice(start, starts[index + 1]),
      nowMs,
      isByKey,
    }))
  }
  return port.share(
    partition,
    { name: `checks ${domain} ${user}`, user, loop, send },
    checks,
    checks.length || 1,
  )
}

/** Submits checks as one command. */
async function submitChecks(
  port: Port,
  domain: string,
  partition: number,
  checks: Checks,
  origin: CheckOrigin,
): Promise<PartitionResult> {
  const reply = await submitToPartition(port, partition, { kind: 'check', domain, checks }, origin)
  return isRejected(reply) || 'results' in reply ? reply : { rejected: 'unavailable' }
}

/** Only a leader stores the responses for an Idempotency-Key and the fencing tokens of locks. */
export function needsLeader(origin: CheckOrigin): boolean {
  return origin?.idempotency !== undefined || origin?.fence !== undefined
}

/** Submits a client's command to one partition. Its Idempotency-Key is scoped to the command's domain. */
export function submitToPartition(
  port: Pick<Port, 'submit' | 'partitionOf'>,
  partition: number,
  command: LimiterCommand,
  origin: CheckOrigin,
): Promise<LimiterReply | Rejected> {
  const { domain } = command
  if (partition === port.partitionOf(domain)) return port.submit(domain, command, origin)
  if (origin?.idempotency === undefined) return port.submit(partition, command, origin)
  const { principal, fence, idempotency } = origin
  const scoped = { ...idempotency, key: `${idempotency.key}\n${domain}` }
  return port.submit(partition, command, { principal, idempotency: scoped, ...(fence && { fence }) })
}
