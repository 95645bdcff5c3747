/** The range of values that a read may return. */
interface Bounds {
  min: number
  max: number
}

/**
 * Checks the reads of one counter, like Jepsen's counter checker. A read must include every addition
 * acknowledged before it started, and none that started after it completed.
 */
export class CounterHistory {
  /** The sum of acknowledged additions. */
  #acknowledged = 0
  /** Unacknowledged additions, which may or may not have been applied. */
  readonly #pending = new Set<{ readonly by: number }>()
  /** The bounds of each read in flight. */
  readonly #reads = new Set<Bounds>()

  /** Records the start of an addition. Call the returned function when it is acknowledged. */
  startAdd(by: number): () => void {
    const addition = { by }
    this.#pending.add(addition)
    for (const bounds of this.#reads) widen(bounds, by)
    return () => {
      this.#pending.delete(addition)
      this.#acknowledged += by
    }
  }

  /**
   * Records the start of a read. The returned function takes the value (null if the read failed), and returns
   * a violation message or null.
   */
  startRead(): (value: number | null) => string | null {
    const bounds: Bounds = { min: this.#acknowledged, max: this.#acknowledged }
    for (const { by } of this.#pending) widen(bounds, by)
    this.#reads.add(bounds)
    return (value) => {
      this.#reads.delete(bounds)
      const { min, max } = bounds
      if (value === null || (value >= min && value <= max)) return null
      return `read ${value}, expected ${min === max ? min : `between ${min} and ${max}`}`
    }
  }
}

function widen(bounds: Bounds, by: number): void {
  if (by < 0) bounds.min += by
  else bounds.max += by
}
