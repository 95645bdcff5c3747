import type { Environment } from './environment.ts'
import { sleep } from './timing.ts'

/** `acquireShared` takes this much time's worth of the rate at once. */
const PIECE_MS = 100

/** Spaces operations or bytes evenly at a rate. After a stall, the catch-up burst is limited to `burstMs` of the rate. */
export class RateThrottle {
  readonly #environment: Environment
  readonly #perSecond: () => number
  readonly #burstMs: number
  #nextMs: number

  /** If `perSecond` is a function, the rate can change at any time. */
  constructor(environment: Environment, perSecond: number | (() => number), burstMs = 1_000) {
    this.#burstMs = burstMs
    this.#environment = environment
    this.#perSecond = typeof perSecond === 'number' ? () => perSecond : perSecond
    this.#nextMs = environment.monotonicMs()
  }

  /** Waits until the rate allows the next operation. Its cost delays the operation after it. */
  acquire(cost = 1): Promise<void> {
    const turn = this.wait()
    this.charge(cost)
    return turn
  }

  /** Adds a cost without waiting. Returns the monotonic time at which the rate allows the next operation. */
  charge(cost: number): number {
    const fromMs = Math.max(this.#nextMs, this.#environment.monotonicMs() - this.#burstMs)
    this.#nextMs = fromMs + (cost * 1_000) / this.#perSecond()
    return this.#nextMs
  }

  /** Waits until the rate covers all costs so far, or until `signal` aborts. */
  async wait(signal?: AbortSignal): Promise<void> {
    const waitMs = this.#nextMs - this.#environment.monotonicMs()
    if (waitMs >= 1) await sleep(this.#environment, waitMs, signal)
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
