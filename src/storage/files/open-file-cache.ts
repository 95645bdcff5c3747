import type { Environment } from '../../base/environment.ts'
import type { TimeSlice } from '../../base/time-slice.ts'
import type { FileSystem, OpenFile, OpenMode } from './file-system.ts'
import { isStorageError, StorageError } from './storage-error.ts'

/** The file descriptor budget for segment files. */
export interface FileDescriptorSlots {
  /**
   * How many files may stay open before idle files are evicted. Shrinks as the rest of the process needs more
   * descriptors.
   */
  readonly cachedFilesMax: number
  /** Reserves one file descriptor. Returns false if none is available. */
  tryAcquire(): boolean
  release(): void
}

/** An unlimited file descriptor budget, for tools that open one file at a time. */
export const UNLIMITED_FILE_SLOTS: FileDescriptorSlots = {
  cachedFilesMax: Number.POSITIVE_INFINITY,
  tryAcquire: () => true,
  release: () => {},
}

/** The owner of an open file that `OpenFileCache` may ask to close it. */
export interface FileHolder {
  /** Whether the file must stay open because it has pending or unsynced writes, or active readers. */
  readonly isBusy: boolean
  /** Releases the owner's reference. The file closes once all readers have released it too. */
  closeFile(): void
}

/** How long `open` waits for a descriptor if all open files are busy. */
const WAIT_MS_MAX = 1000
/**
 * How many files each access evicts while the cache is over its limit, so that it shrinks gradually after a
 * burst.
 */
const EVICTIONS_PER_TOUCH_MAX = 2
/** The fraction of the cache that may be busy before descriptors are scarce. The write-ahead log keeps up to half busy. */
const BUSY_FRACTION_MAX = 3 / 4

/**
 * An LRU cache of the open segment files of a data directory. Busy files are never evicted. Unused files are
 * also closed periodically, so idle logs hold no file descriptors.
 */
export class OpenFileCache {
  /** The number of open files that are busy. Their holders update it. */
  busyCount = 0
  readonly #fileSystem: FileSystem
  readonly #slots: FileDescriptorSlots
  readonly #holders = new Set<FileHolder>()
  /**
   * Eviction candidates, least recently used first. Kept separately so that eviction does not have to scan
   * busy files.
   */
  readonly #idle = new Set<FileHolder>()
  #recentlyUsed = new Set<FileHolder>()
  readonly #environment: Environment
  /** The callers waiting for a descriptor, in FIFO order. */
  readonly #waiters = new Set<() => void>()
  #count = 0

  constructor(fileSystem: FileSystem, environment: Environment, slots: FileDescriptorSlots) {
    this.#fileSystem = fileSystem
    this.#environment = environment
    this.#slots = slots
  }

  /** The number of open files, including evicted files that readers still use. */
  get count(): number {
    return this.#count
  }

  /** Whether so many files are busy that a response must not keep another one open. */
  get isScarce(): boolean {
    return this.busyCount > this.#slots.cachedFilesMax * BUSY_FRACTION_MAX
  }

  /**
   * Opens a file, evicting idle files if needed. Call `releaseSlot` after closing it.
   * @throws StorageError `no-descriptors` if no descriptor becomes available within one second.
   */
  async open(path: string, mode: OpenMode): Promise<OpenFile> {
    const deadlineMs = this.#environment.monotonicMs() + WAIT_MS_MAX
    while (!this.#slots.tryAcquire()) {
      if (this.#evictOldest()) continue
      const waitMs = deadlineMs - this.#environment.monotonicMs()
      if (waitMs <= 0) throw new StorageError('no-descriptors', path, 'too many open files')
      await this.#waitForSlot(waitMs)
    }
    this.#count++
    for (;;) {
      try {
        return await this.#fileSystem.open(path, mode)
      } catch (error) {
        // Other parts of the process may have used up the operating system's descriptor limit.
        if (isStorageError(error, 'no-descriptors') && this.#evictOldest()) continue
        this.releaseSlot()
        throw error
      }
    }
  }

  /** Returns a closed file's descriptor to the budget and wakes the next waiter. */
  releaseSlot(): void {
    this.#count--
    this.#slots.release()
    this.#wakeNext()
  }

  /** Makes the holder's file evictable and wakes the next caller waiting for a descriptor. */
  markIdle(holder: FileHolder): void {
    this.#moveToIdleTail(holder)
    this.#wakeNext()
  }

  #moveToIdleTail(holder: FileHolder): void {
    this.#idle.delete(holder)
    if (this.#holders.has(holder)) this.#idle.add(holder)
  }

  #wakeNext(): void {
    const [wake] = this.#waiters
    wake?.()
  }

  #waitForSlot(waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel()
        this.#waiters.delete(wake)
        resolve()
      }
      const timer = this.#environment.setTimer(waitMs, wake)
      this.#waiters.add(wake)
    })
  }

  /** Marks the holder's open file as most recently used, and evicts files if the cache is over its limit. */
  touch(holder: FileHolder): void {
    this.#holders.add(holder)
    this.#recentlyUsed.add(holder)
    this.#moveToIdleTail(holder)
    for (let evicted = 0; evicted < EVICTIONS_PER_TOUCH_MAX; evicted++)
      if (this.#holders.size <= this.#slots.cachedFilesMax || !this.#evictOldest()) return
  }

  /** Removes a holder that has released its file. */
  remove(holder: FileHolder): void {
    this.#holders.delete(holder)
    this.#idle.delete(holder)
    this.#recentlyUsed.delete(holder)
  }

  /** Closes the files that have not been used since the previous call. */
  async closeUnused(timeSlice: TimeSlice): Promise<void> {
    const recent = this.#recentlyUsed
    this.#recentlyUsed = new Set()
    for (const holder of this.#holders) {
      if (!recent.has(holder) && !this.#recentlyUsed.has(holder) && !holder.isBusy) holder.closeFile()
      if (timeSlice.isExpired) await timeSlice.next()
    }
  }

  #evictOldest(): boolean {
    for (const holder of this.#idle) {
      if (holder.isBusy) {
        // `markIdle` adds the holder back once it is no longer busy.
        this.#idle.delete(holder)
        continue
      }
      const sizeBefore = this.#holders.size
      holder.closeFile()
      if (this.#holders.size < sizeBefore) return true
    }
    return false
  }
}
