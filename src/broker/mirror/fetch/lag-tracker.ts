import { assert } from '../../../base/assert.ts'

const SAMPLES_MAX = 64

/** A high watermark of the source, and a time before the source reported it. */
interface Sample {
  atMs: number
  readonly endOffset: number
}

/**
 * Finds the latest time before which a mirror has every record that its source has acknowledged. It compares the
 * mirror with earlier ends of the source, so a mirror that is always 3 s behind has a lag of 3 s. Times are monotonic.
 */
export class LagTracker {
  /** Null until the mirror has reached any end of the source. */
  completeAtMs: number | null = null
  /** The ends that the mirror has not reached, in ascending order. */
  #samples: Sample[] = []

  /** @param sentAtMs When the request was sent. The source may have accepted more records before the response arrived. */
  add(sentAtMs: number, highWatermark: number): void {
    assert(Number.isFinite(sentAtMs), 'an unknown time must not become a lag')
    const last = this.#samples.at(-1)
    // A new leader of the source can report less than its predecessor has acknowledged.
    if (last !== undefined && highWatermark <= last.endOffset) last.atMs = sentAtMs
    else this.#samples.push({ atMs: sentAtMs, endOffset: highWatermark })
    // Without a sample, the previous one applies for longer. That only overstates the lag.
    if (this.#samples.length > SAMPLES_MAX)
      this.#samples = this.#samples.filter((_, index) => index % 2 === 0)
  }

  /** @param stableOffset The mirror's last stable offset. A failover aborts the transactions from there on. */
  advance(stableOffset: number): void {
    while (this.#samples[0] !== undefined && this.#samples[0].endOffset <= stableOffset)
      this.completeAtMs = this.#samples.shift()!.atMs
  }
}
