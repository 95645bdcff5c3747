import type { Environment } from './environment.ts'
import { sleep } from './timing.ts'

/** `acquireShared` takes this much time's worth of the rate at once. */
const PIECE_MS = 100

/**
 * Spaces operations or bytes evenly at a rate. After a stall, the catch-up burst is limited to one second's
 * worth.
 */
export class RateThrottle {
  readonly #environment: Environment
  readonly #perSecond: () => number
  #nextMs: number

  /** If `perSecond` is a function, the rate can change at any time. */
  constructor(environment: Environment, perSecond: number | (() => number)) {
    this.#environment = environment
    this.#perSecond = typeof perSecond === 'number' ? () => perSecond : perSecond
    this.#nextMs = environment.monotonicMs()
  }

  /** Waits until the rate allows the next operation. Its cost delays the operation after it. */
  async acquire(cost = 1): Promise<void> {
    const nowMs = this.#environment.monotonicMs()
    const waitMs = this.#nextMs - nowMs
    this.#nextMs = Math.max(this.#nextMs, nowMs - 1_000) + (cost * 1_000) / this.#perSecond()
    if (waitMs >= 1) await sleep(this.#environment, waitMs)
  }

  /**
   * Acquires a cost in small pieces, so that concurrent callers get equal shares of the rate, and a small cost does not
   * wait for a large one. Resolves early once `isStopped` returns true.
   */
  async acquireShared(cost: number, isStopped: () => boolean): Promise<void> {
    for (let left = cost; left > 0 && !isStopped(); ) {
      const piece = Math.min(left, (this.#perSecond() * PIECE_MS) / 1_000)
      left -= piece
      await this.acquire(piece)
    }
  }
}
