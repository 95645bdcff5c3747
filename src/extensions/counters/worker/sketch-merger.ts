import type { Environment } from '../../../base/environment.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { HyperLogLog } from '../../../base/sketch/hyperloglog.ts'
import { TimeSlice } from '../../../base/time-slice.ts'

/**
 * Computes unions of HyperLogLog sketches without blocking the event loop. Each sketch takes roughly 0.1 ms
 * and a request can name a thousand, so unions run one at a time and yield between time slices.
 */
export class SketchMerger {
  readonly #port: { readonly environment: Environment | null }

  readonly #queue = new SerialQueue()

  constructor(port: { readonly environment: Environment | null }) {
    this.#port = port
  }

  /** Returns the union of serialized HyperLogLog sketches. */
  union(sketches: readonly Buffer[]): Promise<HyperLogLog> {
    return this.#queue.run(() => this.#merge(sketches))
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
