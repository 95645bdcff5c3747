import type { Environment } from '../../../base/environment.ts'
import { HyperLogLog } from '../../../base/sketch/hyperloglog.ts'
import { TimeSlice } from '../../../base/time-slice.ts'

/**
 * Computes unions of HyperLogLog sketches without blocking the event loop. Each sketch takes roughly 0.1 ms
 * and a request can name a thousand, so unions run one at a time and yield between time slices.
 */
export class SketchMerger {
  readonly #port: { readonly environment: Environment | null }
  /** Settles when the most recently queued union has finished. */
  #previous: Promise<unknown> = Promise.resolve()

  constructor(port: { readonly environment: Environment | null }) {
    this.#port = port
  }

  /** Returns the union of serialized HyperLogLog sketches. */
  union(sketches: readonly Buffer[]): Promise<HyperLogLog> {
    const union = this.#previous.then(() => this.#merge(sketches))
    // The caller receives any error through the returned promise.
    this.#previous = union.catch(() => {})
    return union
  }

  async #merge(sketches: readonly Buffer[]): Promise<HyperLogLog> {
    const union = new HyperLogLog()
    const { environment } = this.#port
    const timeSlice = environment === null || sketches.length < 2 ? null : new TimeSlice(environment)
    for (const encoded of sketches) {
      if (timeSlice?.isExpired === true) await timeSlice.next()
      union.merge(HyperLogLog.decode(encoded))
    }
    return union
  }
}
