import type { LimitDefinition } from '../../../src/base/rate/limit-definition.ts'

/**
 * A reference model of one key of a rate limit, written from docs/guides/rate-limit-algorithms.md. It keeps every use
 * and shares no code with the meters. Times must not decrease.
 */
export class LimitModel {
  /** The most that can be used at once. */
  readonly size: number
  readonly #definition: LimitDefinition
  readonly #periodMs: number
  #uses: { readonly atMs: number; amount: number }[] = []
  /** For buckets: the missing tokens times the period, which is an integer, and when it was computed. */
  #level = 0
  #levelMs = 0

  /**
   * Creates a reference model of one key of a rate limit. `periodMs` is the duration of the window or lease.
   */
  constructor(definition: LimitDefinition, periodMs: number) {
    const { algorithm, burst, limit } = definition
    this.#definition = definition
    this.#periodMs = periodMs
    this.size = burst ?? (algorithm === 'gcra' ? 1 : limit)
  }

  /**
   * The least and the most units that may count as used. They differ for approximate sliding windows and
   * leases.
   */
  used(nowMs: number): readonly [least: number, most: number] {
    const { algorithm, limit, rounding, parts = 60 } = this.#definition
    const periodMs = this.#periodMs
    if (this.#isBucket()) {
      this.#level = Math.max(0, this.#level - (nowMs - this.#levelMs) * limit)
      this.#levelMs = nowMs
      return [Math.ceil(this.#level / periodMs), Math.ceil(this.#level / periodMs)]
    }
    const startMs = algorithm === 'fixed_window' ? nowMs - (nowMs % periodMs) : nowMs - periodMs + 1
    const partMs = algorithm === 'sliding_counter' && limit > 256 ? periodMs / parts : 0
    // Leases that are granted in the same millisecond end a fraction of a millisecond apart.
    const lateMs = algorithm === 'concurrency' ? 1 : partMs
    const since = (ms: number) => this.#uses.reduce((sum, use) => sum + (use.atMs >= ms ? use.amount : 0), 0)
    this.#uses = this.#uses.filter(({ atMs }) => atMs >= startMs - lateMs)
    return [since(rounding === 'conservative' ? startMs : startMs + partMs), since(startMs - lateMs)]
  }

  /** Records a cost even if it exceeds the limit. A negative cost removes the latest uses. */
  charge(cost: number, nowMs: number): void {
    this.used(nowMs)
    if (this.#isBucket()) {
      const level = Math.max(0, this.#level + cost * this.#periodMs)
      this.#level = Math.min(level, 2 * this.size * this.#periodMs)
    } else if (cost > 0) this.#uses.push({ atMs: nowMs, amount: cost })
    else {
      let left = -cost
      for (const use of this.#uses.toReversed()) {
        const amount = Math.min(left, use.amount)
        use.amount -= amount
        left -= amount
      }
    }
  }

  reset(): void {
    this.#uses = []
    this.#level = 0
  }

  #isBucket(): boolean {
    return this.#definition.algorithm === 'token_bucket' || this.#definition.algorithm === 'gcra'
  }
}
