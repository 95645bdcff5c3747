/** The window over which a transfer's rate is measured. */
const WINDOW_MS = 30_000
const BYTES_PER_SECOND_MIN = 1024
/**
 * The shorter window for measuring a client's transfer rate, used while other clients are waiting for the
 * memory that it has reserved.
 */
const CONTENDED_WINDOW_MS = 5000
const CONTENDED_BYTES_PER_SECOND_MIN = 256 * 1024

/**
 * Returns how long a client may stall in the middle of a transfer, in ms. The limit is shorter if other
 * clients are waiting for its memory.
 */
export function stallMsMax(isContended: boolean): number {
  return isContended ? CONTENDED_WINDOW_MS : WINDOW_MS
}

/**
 * Detects slow clients. A transfer is too slow if it stays below 1 KiB/s for 30 s, or below 256 KiB/s for 5 s
 * while other clients are waiting for its memory.
 */
export class TransferRateMonitor {
  #transferId = -1
  #windowStartMs = 0
  #windowStartBytes = 0

  /**
   * Returns whether the current transfer is too slow. Call periodically. `transferId` is -1 if no transfer is
   * in progress, and `totalBytes` is cumulative over all transfers.
   */
  isTooSlow(transferId: number, totalBytes: number, nowMs: number, isContended: boolean): boolean {
    if (transferId < 0 || transferId !== this.#transferId) {
      this.#restart(transferId, totalBytes, nowMs)
      return false
    }
    const elapsedMs = nowMs - this.#windowStartMs
    if (elapsedMs < stallMsMax(isContended)) return false
    const bytesPerSecondMin = isContended ? CONTENDED_BYTES_PER_SECOND_MIN : BYTES_PER_SECOND_MIN
    const isSlow = totalBytes - this.#windowStartBytes < (elapsedMs / 1000) * bytesPerSecondMin
    this.#restart(transferId, totalBytes, nowMs)
    return isSlow
  }

  #restart(transferId: number, totalBytes: number, nowMs: number): void {
    this.#transferId = transferId
    this.#windowStartMs = nowMs
    this.#windowStartBytes = totalBytes
  }
}
