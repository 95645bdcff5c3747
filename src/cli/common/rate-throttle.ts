import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'

/**
 * Spaces operations evenly at a fixed rate. After a stall, the catch-up burst is limited to one second's
 * worth of operations.
 */
export class RateThrottle {
  readonly #environment: Environment
  readonly #intervalMs: number
  #nextMs: number

  constructor(environment: Environment, perSecond: number) {
    this.#environment = environment
    this.#intervalMs = 1_000 / perSecond
    this.#nextMs = environment.monotonicMs()
  }

  /** Waits until the rate allows the next operation. */
  async acquire(): Promise<void> {
    const nowMs = this.#environment.monotonicMs()
    const waitMs = this.#nextMs - nowMs
    this.#nextMs = Math.max(this.#nextMs, nowMs - 1_000) + this.#intervalMs
    if (waitMs >= 1) await sleep(this.#environment, waitMs)
  }
}
