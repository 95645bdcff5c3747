import type { Environment } from '../../../base/environment.ts'

/**
 * The time per event loop iteration in which webhook requests may start. Signing a large record takes a
 * fraction of a millisecond.
 */
const TIME_SLICE_MS = 2

/** A webhook dispatcher that is waiting to send requests. */
interface Dispatcher {
  dispatch(): void
}

/**
 * Keeps webhook sending from blocking the event loop when one record goes to thousands of webhooks, or
 * thousands of responses arrive together.
 */
export class SendTimeSlicer {
  readonly #environment: Environment
  readonly #waiting = new Set<Dispatcher>()
  /** When sending started in this event loop iteration, or null if nothing was sent yet. */
  #sliceStartMs: number | null = null

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /**
   * Returns true if this event loop iteration's time for sending is used up. The dispatcher is then called
   * back in a later iteration.
   */
  deferIfExpired(dispatcher: Dispatcher): boolean {
    if (this.#sliceStartMs === null) {
      this.#sliceStartMs = this.#environment.monotonicMs()
      this.#environment.defer(() => this.#startNextSlice())
    }
    if (!this.#isExpired) return false
    this.#waiting.add(dispatcher)
    return true
  }

  get #isExpired(): boolean {
    return (
      this.#sliceStartMs !== null && this.#environment.monotonicMs() - this.#sliceStartMs >= TIME_SLICE_MS
    )
  }

  #startNextSlice(): void {
    this.#sliceStartMs = null
    for (const dispatcher of this.#waiting) {
      this.#waiting.delete(dispatcher)
      dispatcher.dispatch()
      if (this.#isExpired) return
    }
  }
}
