import type { Environment } from '../../../base/environment.ts'
import type { QuotaBucket } from './quota-buckets.ts'

/**
 * Applies the client's controller_mutation_rate to one request that creates or deletes partitions (KIP-599).
 * A strict quota rejects mutations once the bucket is overdrawn. A permissive quota allows them all and
 * throttles the client for longer.
 */
export class ControllerMutationQuota {
  readonly #bucket: QuotaBucket
  readonly #isStrict: boolean
  readonly #environment: Environment
  readonly #onThrottle: (ms: number) => void
  #throttleMs = 0

  constructor(
    bucket: QuotaBucket,
    isStrict: boolean,
    environment: Environment,
    onThrottle: (ms: number) => void,
  ) {
    this.#bucket = bucket
    this.#isStrict = isStrict
    this.#environment = environment
    this.#onThrottle = onThrottle
  }

  /** Returns whether `partitionCount` partitions may be created or deleted, and charges them if so. */
  tryAcquire(partitionCount: number): boolean {
    const nowMs = this.#environment.monotonicMs()
    if (!this.#isStrict) {
      this.#throttleMs = this.#bucket.charge(partitionCount, nowMs)
      return true
    }
    this.#throttleMs = this.#bucket.waitMs(0, nowMs)
    if (this.#throttleMs > 0) return false
    this.#bucket.charge(partitionCount, nowMs)
    return true
  }

  /** Throttles the client and returns the throttle time in ms. Call once, before responding. */
  applyThrottle(): number {
    if (this.#throttleMs > 0) this.#onThrottle(this.#throttleMs)
    return this.#throttleMs
  }
}
