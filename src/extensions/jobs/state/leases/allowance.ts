import type { WorkerLanes } from './worker-lanes.ts'

/** The maximum size of the payloads that one request leases, unless it leases only one. */
export const TAKE_BYTES_MAX = 1024 * 1024
/**
 * The maximum size of the jobs that a long poll returns without waiting. It reserves no memory for its reply, because
 * an idle worker would hold that. A reply of this size takes about as much as the request's connection.
 */
export const LONG_POLL_BYTES_MAX = 32 * 1024
/** Below this feature level, a leader ignores `LONG_POLL_BYTES_MAX`, and a route does not know `isWithheld`. */
export const WITHHELD_JOBS_LEVEL = 2

/** How much more work one request may lease. */
export class Allowance {
  count: number
  /** The time after which a group's rate limit allows more jobs than this request got. */
  retryMs = Number.POSITIVE_INFINITY
  /** Whether a payload did not fit. */
  isFull = false
  /** The lanes of groups that the search skipped, because the worker cannot take their jobs. */
  skippedLaneCount = 0
  readonly lanes: WorkerLanes
  #bytes = TAKE_BYTES_MAX

  constructor(count: number, lanes: WorkerLanes) {
    this.lanes = lanes
    this.count = count
  }

  /** Deducts one payload, or returns false if it does not fit. */
  take(bytes: number): boolean {
    this.isFull = this.count === 0 || (bytes > this.#bytes && this.#bytes < TAKE_BYTES_MAX)
    if (this.isFull) return false
    this.count--
    this.#bytes -= bytes
    return true
  }
}
