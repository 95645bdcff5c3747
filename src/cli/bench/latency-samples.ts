/** A ring buffer of the latest `samplesMax` latencies, for computing percentiles. */
export class LatencySamples {
  readonly #samples: Float64Array
  #count = 0

  constructor(samplesMax = 1_000_000) {
    this.#samples = new Float64Array(samplesMax)
  }

  add(durationMs: number): void {
    this.#samples[this.#count++ % this.#samples.length] = durationMs
  }

  /**
   * Returns the latency in ms at each percentile, given as a fraction from 0 to 1. The entries are null if
   * there are no samples.
   */
  percentiles(fractions: readonly number[]): (number | null)[] {
    const sorted = this.#samples.slice(0, Math.min(this.#count, this.#samples.length)).sort()
    return fractions.map((fraction) => {
      if (sorted.length === 0) return null
      return sorted[Math.min(sorted.length - 1, Math.ceil(fraction * sorted.length) - 1)]!
    })
  }
}
