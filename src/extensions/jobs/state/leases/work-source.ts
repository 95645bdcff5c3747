import type { ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import type { JobReport, LeasedJob, ReportStatus } from '../job-commands.ts'
import type { JobDecision, Steps } from '../job-decision.ts'
import type { ExpireCommand, Interruption } from './attempts.ts'
import type { Lease } from './lease-index.ts'
import type { WorkerLanes } from './worker-lanes.ts'

/** The maximum size of the payloads that one request leases. Any single payload is smaller. */
export const TAKE_BYTES_MAX = 1024 * 1024

/** How much more work one request may lease. */
export class Allowance {
  count: number
  /** The time after which a group's rate limit allows more jobs than this request got. */
  retryMs = Number.POSITIVE_INFINITY
  /** Whether a payload did not fit. */
  isFull = false
  readonly lanes: WorkerLanes
  #bytes = TAKE_BYTES_MAX

  constructor(count: number, lanes: WorkerLanes) {
    this.lanes = lanes
    this.count = count
  }

  /** Deducts one payload, or returns false if it does not fit. */
  take(bytes: number): boolean {
    this.isFull = this.count === 0 || bytes > this.#bytes
    if (this.isFull) return false
    this.count--
    this.#bytes -= bytes
    return true
  }
}

/**
 * One kind of work that workers lease: jobs or schedule runs. The client is authorized only for `queue`,
 * so no method may touch the work of another.
 */
export interface WorkSource {
  /** Returns the live leases on a queue's work, by job or run ID. */
  leasesOf(queue: string): ReadonlyMap<string, Lease>
  hasWork(queue: string): boolean
  /** Leases the next available work. Requires `hasWork`. */
  lease(queue: string, lease: Lease, allowance: Allowance, context: ServiceContext): Steps<LeasedJob[]>
  /** Returns leased work for its worker again. */
  describe(queue: string, id: string, context: ServiceContext): LeasedJob
  /** Returns whether completed work stays long enough to confirm a repeated report without a receipt. */
  retainsCompleted(queue: string): boolean
  /** Applies a user's reports in order, and returns one status for each. `lossOf` classifies an `abandon`. */
  report(
    queue: string,
    user: string | null,
    reports: readonly JobReport[],
    lossOf: (token: number) => Interruption,
    context: ServiceContext,
  ): Steps<ReportStatus[]>
  /** Ends the current attempt, if the command's token still holds the lease. */
  expire(command: ExpireCommand, cause: Interruption, context: ServiceContext): JobDecision
}
