import { isStoreError } from '../../storage/objects/object-store.ts'

/** New credentials or permissions can take some seconds to reach all servers of a store. */
const REJECTED_MS_MAX = 20_000

/** Decides when a command that retries through outages gives up, because its repository rejects every attempt. */
export class RejectionTimer {
  #sinceMs: number | null = null

  /** Records the error of an attempt, or null for a success. Returns whether the command must fail with it. */
  isFinal(error: unknown, nowMs: number): boolean {
    this.#sinceMs = isStoreError(error, 'rejected') ? (this.#sinceMs ?? nowMs) : null
    return nowMs - (this.#sinceMs ?? nowMs) >= REJECTED_MS_MAX
  }

  reset(): void {
    this.#sinceMs = null
  }
}
