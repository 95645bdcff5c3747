/** Default latency bucket bounds in ms, ranging from a cached write to a client timeout. */
export const DURATION_BOUNDS_MS: readonly number[] = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 10_000,
]

/**
 * A fixed-bucket histogram that records values without allocating. Upper bounds are inclusive, and an
 * overflow bucket follows the last bound.
 */
export class Histogram {
  readonly bounds: readonly number[]
  /** The number of values per bucket (not cumulative). Callers must not modify it. */
  readonly counts: Float64Array
  sum = 0

  /** Creates an empty histogram. `bounds` is a short, ascending list of bucket upper bounds. */
  constructor(bounds: readonly number[] = DURATION_BOUNDS_MS) {
    this.bounds = bounds
    this.counts = new Float64Array(bounds.length + 1)
  }

  get count(): number {
    let count = 0
    for (const bucketCount of this.counts) count += bucketCount
    return count
  }

  /** Adds the values of a histogram that has the same bounds. */
  add(other: Histogram): void {
    for (const [index, count] of other.counts.entries()) this.counts[index]! += count
    this.sum += other.sum
  }

  record(value: number): void {
    const { bounds, counts } = this
    let index = 0
    while (index < bounds.length && value > bounds[index]!) index++
    counts[index] = counts[index]! + 1
    this.sum += value
  }
}
