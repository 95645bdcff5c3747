import type { ClientTime } from './time.ts'

export const DEFAULT_LEASE_MS = 30_000

/** Returns the renewal schedule for a lease of the given duration. */
export function leaseTiming(durationMs: number) {
  return {
    renewAfterMs: durationMs / 3,
    /** Leaves a quarter of the lease for the work to stop before the broker can grant it again. */
    lostAfterMs: (durationMs * 3) / 4,
    /** Short enough to try another broker after a frozen one, before the lease counts as lost. */
    attemptTimeoutMs: durationMs / 6,
    retryDelayMs: durationMs / 20,
  }
}

interface LeaseOptions {
  readonly time: ClientTime
  readonly durationMs: number
  /** When the request that obtained the lease was sent. The broker's timer cannot have started earlier. */
  readonly startMs: number
  /** Sends a renewal. Resolves to false if the broker rejected it. A thrown error causes a retry. */
  renew(): Promise<boolean>
  /** Called at most once, and never after `close`. */
  onLost(cause: string): void
}

const EXPIRED = 'it could not be renewed in time'

/** Renews the lease of a lock or job until `close`, and detects its loss before the broker expires it. */
export class Lease {
  readonly #options: LeaseOptions
  readonly #timing: ReturnType<typeof leaseTiming>
  #lostAtMs = 0
  #renewalTimer: { cancel(): void } | undefined
  /** Set only while a renewal is due, so that a short job costs one timer. */
  #expiryTimer: { cancel(): void } | undefined
  #isClosed = false

  constructor(options: LeaseOptions) {
    this.#options = options
    this.#timing = leaseTiming(options.durationMs)
    this.#extendFrom(options.startMs)
  }

  /** Detects an expiry whose timer has not fired yet, as after a pause of the process. */
  checkExpiry(): void {
    if (this.#options.time.monotonicMs() >= this.#lostAtMs) this.#lose(EXPIRED)
  }

  close(): void {
    this.#isClosed = true
    this.#renewalTimer?.cancel()
    this.#expiryTimer?.cancel()
  }

  #extendFrom(startMs: number): void {
    this.#expiryTimer?.cancel()
    this.#expiryTimer = undefined
    this.#lostAtMs = startMs + this.#timing.lostAfterMs
    this.#renewIn(startMs + this.#timing.renewAfterMs - this.#options.time.monotonicMs())
  }

  #renewIn(delayMs: number): void {
    this.#renewalTimer = this.#options.time.setTimer(Math.max(0, delayMs), () => void this.#renew())
  }

  async #renew(): Promise<void> {
    const { time, renew } = this.#options
    const sentMs = time.monotonicMs()
    if (sentMs >= this.#lostAtMs) return this.#lose(EXPIRED)
    this.#expiryTimer ??= time.setTimer(this.#lostAtMs - sentMs, () => this.#lose(EXPIRED))
    const isRenewed = await renew().catch(() => null)
    if (this.#isClosed) return
    if (isRenewed === null) this.#renewIn(this.#timing.retryDelayMs)
    else if (isRenewed) this.#extendFrom(sentMs)
    else this.#lose('the broker rejected its renewal')
  }

  #lose(cause: string): void {
    if (this.#isClosed) return
    this.close()
    this.#options.onLost(cause)
  }
}
