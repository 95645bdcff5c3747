import { ByteBudget } from '../../../../base/byte-budget.ts'

/** The maximum total size of the recompressed batches of one Produce request. */
const REQUEST_BYTES_MAX = 64 * 1024 * 1024
/** The maximum number of Produce requests that hold recompressed batches at the same time. */
const REQUESTS_MAX = 4

/** A memory reservation for the recompressed batches of one Produce request. */
export interface RecompressionLease {
  /** Resolves when the reserved memory may be used. */
  readonly granted: Promise<void>
  bytesLeft: number
}

/**
 * Limits the memory for recompressed batches, which can be much larger than the request that was accounted
 * for.
 *
 * A fixed number of requests hold a lease at a time, in FIFO order. Waiting requests hold none of this
 * memory. Acquire the lease when the request arrives: a request then never waits for a later one, which rules
 * out a deadlock with the append order.
 */
export class RecompressionBudget {
  readonly #budget = new ByteBudget(REQUESTS_MAX * REQUEST_BYTES_MAX)

  acquire(): RecompressionLease {
    return { granted: this.#budget.reserve(REQUEST_BYTES_MAX), bytesLeft: REQUEST_BYTES_MAX }
  }

  /**
   * Releases a Produce request's memory reservation for recompressed batches, and passes it to the next
   * waiting request, if any.
   */
  release(): void {
    this.#budget.release(REQUEST_BYTES_MAX)
  }
}
