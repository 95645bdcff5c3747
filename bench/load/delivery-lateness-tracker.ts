import { percentile } from '../../test/support/checkers/statistics.ts'
import { sleep } from '../../test/support/runtime/wait.ts'

/** Delivery lateness statistics. */
export interface ArrivalsOutcome {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly slowestMs: number
  /** Number of items that arrived before they were due. */
  readonly early: number
  /** Time from the first due time to the last arrival. */
  readonly seconds: number
}

/** How long to watch for duplicates after the last arrival. */
const DUPLICATE_WAIT_MS = 500

/**
 * Measures the lateness of scheduled items and checks that each arrives exactly once. Due times are epoch ms.
 */
export class ArrivalTracker {
  readonly dueMs: Float64Array
  readonly #lateMs: Float64Array
  readonly #allArrived: Promise<void>
  #settle: (error?: Error) => void = () => {}
  #error: Error | null = null
  #remaining: number
  #lastMs = 0

  constructor(dueMs: Float64Array) {
    this.dueMs = dueMs
    this.#remaining = dueMs.length
    this.#lateMs = new Float64Array(dueMs.length).fill(Number.NaN)
    this.#allArrived = new Promise((resolve, reject) => {
      this.#settle = (error) => (error === undefined ? resolve() : reject(error))
    })
    this.#allArrived.catch(() => {})
  }

  /** Spreads `count` due times evenly over `spreadMs`, starting `leadMs` from now. */
  static evenly(count: number, leadMs: number, spreadMs: number): ArrivalTracker {
    const startMs = Date.now() + leadMs
    return new ArrivalTracker(
      Float64Array.from(
        { length: count },
        (_none, index) => startMs + Math.floor((index * spreadMs) / count),
      ),
    )
  }

  /**
   * Call after writing all items. Throws if one is already due, because write time would then count as
   * lateness.
   */
  assertNoneDue(): void {
    const leftMs = this.dueMs[0]! - Date.now()
    if (leftMs < 0) throw new Error(`the first item was due ${-leftMs} ms before writing finished`)
  }

  arrived(index: number): void {
    const nowMs = Date.now()
    const lateMs = this.#lateMs[index]
    if (lateMs === undefined || !Number.isNaN(lateMs)) {
      this.#error = new Error(`item ${index} arrived ${lateMs === undefined ? 'unexpectedly' : 'twice'}`)
      this.#settle(this.#error)
      return
    }
    this.#lateMs[index] = nowMs - this.dueMs[index]!
    this.#lastMs = nowMs
    if (--this.#remaining === 0) this.#settle()
  }

  /** Resolves when all items have arrived. Rejects if one arrived twice. */
  async outcome(): Promise<ArrivalsOutcome> {
    await this.#allArrived
    await sleep(DUPLICATE_WAIT_MS)
    if (this.#error !== null) throw this.#error
    const lateMs = [...this.#lateMs]
    return {
      p50Ms: percentile(lateMs, 0.5),
      p99Ms: percentile(lateMs, 0.99),
      slowestMs: percentile(lateMs, 1),
      early: lateMs.filter((ms) => ms < 0).length,
      seconds: Math.max(1, this.#lastMs - this.dueMs[0]!) / 1_000,
    }
  }
}
