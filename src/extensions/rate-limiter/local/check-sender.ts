import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { CommandOrigin, ServicePort } from '../../../state-machine/service/service-port.ts'
import type { CheckResult } from '../checks/evaluate-check.ts'
import type { LimitCheck } from '../checks/limit-check.ts'
import { packChecks, unpackResults } from '../checks/packed-checks.ts'
import type { LimiterCommand, LimiterReply } from '../state/limiter-machine.ts'
import { RequestBatcher } from './request-batcher.ts'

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

/** Requests with at most this many checks share a command, up to `SHARING_REQUESTS_MAX` of them. */
const SHARING_CHECKS_MAX = 8
const SHARING_REQUESTS_MAX = 128

/** Runs a callback after the other requests of the current time slice, and still within that slice. */
const END_OF_SLICE = { defer: (callback: () => void) => void Promise.resolve().then(callback) }

/**
 * Sends checks to a partition's leader, packed if that is another broker. One user's small requests share a
 * command, which costs more than a check does.
 */
export class CheckSender {
  readonly #port: ServicePort<LimiterCommand, LimiterReply>
  readonly #local = new RequestBatcher<Checks, PartitionResult>(SHARING_REQUESTS_MAX)
  readonly #forwarded = new RequestBatcher<Checks, PartitionResult>(SHARING_REQUESTS_MAX)

  constructor(port: ServicePort<LimiterCommand, LimiterReply>) {
    this.#port = port
  }

  send(
    domain: string,
    partition: number,
    checks: readonly LimitCheck[],
    origin: CheckOrigin,
  ): Promise<PartitionResult> {
    const { environment } = this.#port
    const isAlone =
      origin?.partition !== undefined || needsLeader(origin) || checks.length > SHARING_CHECKS_MAX
    if (isAlone || environment === null) return this.#submit(domain, partition, checks, origin)
    const group = `${domain} ${origin?.principal.name}`
    const send = (requests: readonly Checks[]) => this.#submitTogether(domain, partition, requests, origin)
    return this.#port.isLeaderFor(partition)
      ? this.#local.submit(group, partition, checks, END_OF_SLICE, send)
      : this.#forwarded.submit(group, partition, checks, environment, send)
  }

  /** Submits several requests as one command. Resolves to a function that returns each request's result. */
  async #submitTogether(
    domain: string,
    partition: number,
    requests: readonly Checks[],
    origin: CheckOrigin,
  ): Promise<(index: number) => PartitionResult> {
    const checks: LimitCheck[] = []
    const starts = requests.map((request) => checks.push(...request) - request.length)
    const reply = await this.#submit(domain, partition, checks, origin)
    if (isRejected(reply) || requests.length === 1) return () => reply
    const { results, nowMs, isByKey } = reply
    return (index) => ({ results: results.slice(starts[index], starts[index + 1]), nowMs, isByKey })
  }

  async #submit(
    domain: string,
    partition: number,
    checks: readonly LimitCheck[],
    origin: CheckOrigin,
  ): Promise<PartitionResult> {
    const port = this.#port
    const command: LimiterCommand =
      port.isLeaderFor(partition) && origin?.idempotency === undefined
        ? { kind: 'check', domain, checks }
        : { kind: 'check', domain, packed: packChecks(checks) }
    const reply = await submitToPartition(port, partition, command, origin)
    if (isRejected(reply) || 'results' in reply) return reply
    if (!('packed' in reply)) return { rejected: 'unavailable' }
    return { results: unpackResults(reply.packed), nowMs: reply.nowMs, isByKey: reply.isByKey }
  }
}

/** Only a leader stores the responses for an Idempotency-Key and the fencing tokens of locks. */
export function needsLeader(origin: CheckOrigin): boolean {
  return origin?.idempotency !== undefined || origin?.fence !== undefined
}

/** Submits a client's command to one partition. Its Idempotency-Key is scoped to the command's domain. */
export function submitToPartition(
  port: Pick<ServicePort<LimiterCommand, LimiterReply>, 'submit' | 'partitionOf'>,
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
