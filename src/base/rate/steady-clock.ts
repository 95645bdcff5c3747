/** A backward jump of the wall clock by more than this is followed immediately, without slewing. */
const AHEAD_MS_MAX = 3_600_000
/** The fraction by which this clock runs slow while it is ahead of the wall clock. */
const SLEW_RATE = 0.1

/**
 * The clock for rate limits, in epoch ms. It follows forward jumps of the wall clock immediately. After a
 * backward jump it runs 10 % slow until both agree, so that clients do not wait through the same period
 * twice.
 */
export class SteadyClock {
  #nowMs = 0
  #monotonicMs = 0

  /** Returns the time in integer epoch ms, given the current wall and monotonic clock readings. */
  read(wallMs: number, monotonicMs: number): number {
    const elapsedMs = monotonicMs - this.#monotonicMs
    this.#monotonicMs = monotonicMs
    const aheadMs = this.#nowMs + elapsedMs - wallMs
    if (aheadMs <= 0 || aheadMs > AHEAD_MS_MAX) this.#nowMs = wallMs
    else this.#nowMs += elapsedMs - Math.min(aheadMs, elapsedMs * SLEW_RATE)
    return Math.floor(this.#nowMs)
  }
}
