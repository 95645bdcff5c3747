import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'

/** The download rate beside a producer, in bytes per second. It takes about a quarter of a core. */
const LIVE_BYTES_PER_SECOND = 50e6
/** Downloads may exceed that rate by this multiple of the produce rate, so that a replay catches up. */
const PRODUCE_RATE_FACTOR = 2
/** How long after the last produced batch the broker still counts as live. */
const LIVE_MS = 2_000

/**
 * Spaces out a broker's downloads from the archive. Unless the operator has set a rate, they are limited only while
 * clients produce, because a replay at full speed occupies the event loop and delays live consumers.
 */
export class DownloadThrottle {
  readonly #environment: Environment
  readonly #configuredRate: () => number | null
  #sample: { readonly atMs: number; readonly producedBytes: number } | null = null
  #liveRate = LIVE_BYTES_PER_SECOND
  #liveUntilMs = 0
  /** The start of the last download, and its size. */
  #last = { atMs: Number.NEGATIVE_INFINITY, byteLength: 0 }
  #queue = Promise.resolve()
  #isWaiting = false

  /** `configuredRate` returns the operator's limit in bytes per second, or null. */
  constructor(environment: Environment, configuredRate: () => number | null) {
    this.#environment = environment
    this.#configuredRate = configuredRate
  }

  /** Whether a download is waiting for its turn. */
  get isWaiting(): boolean {
    return this.#isWaiting
  }

  /** Records the total of the bytes that clients have produced. Must be called about once per second. */
  sample(producedBytes: number): void {
    const atMs = this.#environment.monotonicMs()
    const previous = this.#sample
    this.#sample = { atMs, producedBytes }
    if (previous === null || producedBytes <= previous.producedBytes) return
    const produceRate = ((producedBytes - previous.producedBytes) * 1000) / (atMs - previous.atMs)
    this.#liveRate = LIVE_BYTES_PER_SECOND + PRODUCE_RATE_FACTOR * produceRate
    this.#liveUntilMs = atMs + LIVE_MS
  }

  /** Resolves when a download of this size may start, in FIFO order. */
  acquire(byteLength: number): Promise<void> {
    this.#queue = this.#queue.then(async () => {
      // A raised limit also applies to the downloads that are waiting.
      for (let waitMs = this.#waitMs; waitMs > 0; waitMs = this.#waitMs) {
        this.#isWaiting = true
        await sleep(this.#environment, Math.min(waitMs, LIVE_MS))
      }
      this.#isWaiting = false
      this.#last = { atMs: this.#environment.monotonicMs(), byteLength }
    })
    return this.#queue
  }

  get #waitMs(): number {
    const nowMs = this.#environment.monotonicMs()
    const rate = this.#configuredRate() ?? (nowMs < this.#liveUntilMs ? this.#liveRate : null)
    return rate === null ? 0 : this.#last.atMs + (this.#last.byteLength * 1000) / rate - nowMs
  }
}
