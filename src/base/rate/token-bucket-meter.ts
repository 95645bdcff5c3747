import type { Meter, MeterRow, UsageEntry } from './meter.ts'

/**
 * A token bucket, equivalent to a leaky bucket and to GCRA (ITU-T I.371). It refills evenly at `limit` tokens
 * per `windowMs`, and holds up to `burst`. A key's row stores the time at which its bucket is full again.
 *
 * The arithmetic uses integer steps, with a whole number of steps per token. Decisions have no rounding error
 * at whole milliseconds, for up to 4,000 steps per ms.
 *
 * Any interval admits its refill plus one burst. If `burst` equals `limit`, one window can therefore admit
 * twice the limit.
 */
export class TokenBucketMeter implements Meter {
  readonly kind = 'bucket'
  readonly width = 1
  readonly limit: number
  readonly #stepsPerMs: number
  readonly #stepsPerToken: number
  /**
   * The token bucket's maximum deficit, in refill steps. It bounds the wait after a penalty or a backward
   * clock jump.
   */
  readonly #stepsMax: number

  /**
   * Creates a token bucket that holds `burst` tokens and refills at `limit` per `windowMs`. It can be
   * overdrawn by `debtMax` tokens (default: `burst`).
   */
  constructor(limit: number, windowMs: number, burst: number, debtMax = burst) {
    const divisor = greatestCommonDivisor(limit, windowMs)
    this.limit = burst
    this.#stepsPerMs = limit / divisor
    this.#stepsPerToken = windowMs / divisor
    this.#stepsMax = (burst + debtMax) * this.#stepsPerToken
  }

  advance({ cells, at }: MeterRow, nowMs: number): void {
    cells[at] = Math.min(cells[at]!, nowMs + this.#stepsMax / this.#stepsPerMs)
  }

  available(row: MeterRow, nowMs: number): number {
    return Math.floor(
      (this.limit * this.#stepsPerToken - this.#deficitSteps(row, nowMs)) / this.#stepsPerToken,
    )
  }

  waitMs(row: MeterRow, cost: number, nowMs: number): number {
    if (cost > this.limit) return Number.POSITIVE_INFINITY
    const steps = this.#deficitSteps(row, nowMs) - (this.limit - cost) * this.#stepsPerToken
    return Math.max(0, steps / this.#stepsPerMs)
  }

  charge(row: MeterRow, cost: number, nowMs: number): void {
    const steps = this.#deficitSteps(row, nowMs) + cost * this.#stepsPerToken
    row.cells[row.at] = nowMs + Math.min(this.#stepsMax, Math.max(0, steps)) / this.#stepsPerMs
  }

  uses(row: MeterRow, nowMs: number): readonly UsageEntry[] {
    return [[nowMs, this.#deficitSteps(row, nowMs) / this.#stepsPerToken]]
  }

  /** Returns the number of refill steps until the bucket is full. */
  #deficitSteps({ cells, at }: MeterRow, nowMs: number): number {
    return Math.max(0, Math.round((cells[at]! - nowMs) * this.#stepsPerMs))
  }
}

function greatestCommonDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestCommonDivisor(b, a % b)
}
