import {
  asStorageError,
  isResourceExhaustion,
  type ResourceExhaustion,
  type StorageError,
} from './storage-error.ts'

/**
 * The failure, latency and free-space status of a data directory.
 *
 * The first failed write, fsync, truncate or rename fails all logs in the directory, immediately and
 * permanently. Retrying is unsafe: the kernel may have marked the unwritten pages clean, so a second fsync
 * would falsely succeed.
 */
export class DirectoryHealth {
  #failure: StorageError | null = null
  readonly #listeners = new Set<(failure: StorageError) => void>()
  /** The logs whose writes are blocked by ENOSPC or EMFILE, by path. */
  readonly #blockedLogs = new Map<string, ResourceExhaustion>()
  /**
   * Whether the disk is so slow that this broker should transfer its leaderships. Set by `DiskStallMonitor`.
   */
  isSlow = false
  /** Whether writes are rejected because the disk has stopped responding. Set by `DiskStallMonitor`. */
  isStalled = false
  /**
   * The level of free disk space, set by `DiskSpaceMonitor`. At `low`, the broker gets no new replicas. At
   * `critical`, it should also transfer its leaderships.
   */
  spaceLevel: 'normal' | 'low' | 'critical' = 'normal'
  /**
   * Whether disk space is still critical after the grace period for leadership transfers. Produce requests
   * are then rejected, but internal topics stay writable.
   */
  isLowOnSpace = false
  /**
   * Whether the remaining disk space is kept for restarts, failovers and deletions. Coordinators and services
   * then reject writes from clients.
   */
  isOutOfSpace = false
  /** The bytes that internal topics, except the metadata log, may still append. Finite while `isOutOfSpace`. */
  internalBytes = Number.POSITIVE_INFINITY
  /** The bytes that could be written at the last poll before disk space would be critical. */
  spareBytes = Number.POSITIVE_INFINITY
  /** The size of the file system. Infinite until the first poll. */
  totalBytes = Number.POSITIVE_INFINITY
  /**
   * Whether the reserved disk space was released for internal topics. Followers of all other topics then stop
   * appending.
   */
  isReserveReleased = false
  /** The part of the released space that those followers may still use to let new leaders commit their terms. */
  failoverBytes = 0
  /**
   * Called when the first log is blocked by ENOSPC or EMFILE, and with null when the last blocked log
   * recovers.
   */
  onExhaustionChange: ((exhaustion: ResourceExhaustion | null, logPath: string) => void) | null = null

  get failure(): StorageError | null {
    return this.#failure
  }

  /** Whether any log is blocked by ENOSPC. */
  get isFull(): boolean {
    for (const exhaustion of this.#blockedLogs.values()) if (exhaustion === 'no-space') return true
    return false
  }

  /** Whether produce requests are rejected because the disk is full or nearly full. */
  get isRejectingProduce(): boolean {
    return this.isLowOnSpace || this.isFull
  }

  /** Returns the delay before deleted files are removed: `configuredMs`, or 0 if disk space is low. */
  deleteDelayMs(configuredMs: number): number {
    return this.spaceLevel === 'normal' ? configuredMs : 0
  }

  /**
   * Registers a listener that is called once, synchronously, when the directory fails. Returns an unsubscribe
   * function.
   */
  onFailure(listener: (failure: StorageError) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Records that a log cannot write its pending batches because of ENOSPC or EMFILE. */
  reportExhaustion(logPath: string, exhaustion: ResourceExhaustion): void {
    this.#blockedLogs.set(logPath, exhaustion)
    if (this.#blockedLogs.size === 1) this.onExhaustionChange?.(exhaustion, logPath)
  }

  /** Records that a blocked log can write again or was closed. */
  clearExhaustion(logPath: string): void {
    if (this.#blockedLogs.delete(logPath) && this.#blockedLogs.size === 0)
      this.onExhaustionChange?.(null, logPath)
  }

  fail(error: StorageError): void {
    if (this.#failure !== null) return
    this.#failure = error
    for (const listener of this.#listeners) listener(error)
  }

  /** Fails the directory unless `error` is ENOSPC or EMFILE. Returns the error as a `StorageError`. */
  failUnlessExhausted(error: unknown, path: string): StorageError {
    const failure = asStorageError(error, path)
    if (!isResourceExhaustion(failure)) this.fail(failure)
    return failure
  }
}
