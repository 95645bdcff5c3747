import type { Meter, Row, Use } from './meter.ts'

/**
 * A token bucket, which is a leaky bucket and GCRA (ITU-T I.371) as well: `limit` tokens come in evenly in each `windowMs`, and `burst`
 * fit in. A row is the moment at which it is full again. Whole numbers are reckoned with, in steps in which a token takes a whole number
 * of them, so that at whole milliseconds and up to 4,000 steps in one no decision is ever off by a rounding.
 *
 * In any stretch of time it lets pass what comes in meanwhile and one burst: with a burst of `limit`, up to twice that in a window.
 */
export class BucketMeter implements Meter {
  readonly kind = 'bucket'
  readonly width = 1
  readonly limit: number
  readonly #stepsPerMs: number
  readonly #stepsPerToken: number
  /** The most that can be missing: who is punished, or whose clock went back, waits no longer than that. */
  readonly #stepsMax: number

  /** `debtMax`: how far it can be in debt, which is as far as it can be full if not said. */
  constructor(limit: number, windowMs: number, burst: number, debtMax = burst) {
    const divisor = greatestCommonDivisor(limit, windowMs)
    this.limit = burst
    this.#stepsPerMs = limit / divisor
    this.#stepsPerToken = windowMs / divisor
    this.#stepsMax = (burst + debtMax) * this.#stepsPerToken
  }

  settle({ cells, at }: Row, nowMs: number): void {
    cells[at] = Math.min(cells[at]!, nowMs + this.#stepsMax / this.#stepsPerMs)
  }

  free(row: Row, nowMs: number): number {
    return Math.floor((this.limit * this.#stepsPerToken - this.#missing(row, nowMs)) / this.#stepsPerToken)
  }

  waitMs(row: Row, cost: number, nowMs: number): number {
    if (cost > this.limit) return Number.POSITIVE_INFINITY
    const steps = this.#missing(row, nowMs) - (this.limit - cost) * this.#stepsPerToken
    return Math.max(0, steps / this.#stepsPerMs)
  }

  charge(row: Row, cost: number, nowMs: number): void {
    const steps = this.#missing(row, nowMs) + cost * this.#stepsPerToken
    row.cells[row.at] = nowMs + Math.min(this.#stepsMax, Math.max(0, steps)) / this.#stepsPerMs
  }

  uses(row: Row, nowMs: number): readonly Use[] {
    return [[nowMs, this.#missing(row, nowMs) / this.#stepsPerToken]]
  }

  /** Steps until it is full. */
  #missing({ cells, at }: Row, nowMs: number): number {
    return Math.max(0, Math.round((cells[at]! - nowMs) * this.#stepsPerMs))
  }
}

function greatestCommonDivisor(one: number, other: number): number {
  return other === 0 ? one : greatestCommonDivisor(other, one % other)
}
