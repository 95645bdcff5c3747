import { assert } from '../../base/assert.ts'
import type { OpenFile } from '../files/file-system.ts'
import type { FileHolder, OpenFileCache } from '../files/open-file-cache.ts'
import { RefCountedFile } from '../files/ref-counted-file.ts'
import { StorageError } from '../files/storage-error.ts'

/**
 * The `.log` file of a segment, created and opened on demand. An idle file stays open until its descriptor is
 * needed for another file.
 */
export class SegmentFile implements FileHolder {
  readonly path: string
  /** Whether the file has been created. */
  isOnDisk: boolean
  /** Whether the file must stay open because it is being renamed. */
  isPinned = false
  /**
   * Whether reading a region of this file has failed. If so, later reads load their bytes into memory before
   * a response is started.
   */
  hasHadReadError = false
  /** Whether the file is longer than the data written to it. */
  hasPreallocatedSpace = false
  /** `OpenFile.isAppendable` of the last handle. A segment's file is always opened before it becomes the active one. */
  isAppendable: OpenFile['isAppendable']
  #isInUse = false
  #isCountedAsBusy = false
  readonly #openFiles: OpenFileCache
  readonly #preallocatedBytes: number
  /** Whether the segment was replaced. The file cannot be reopened, but existing readers may continue. */
  #isRetired = false
  #shared: RefCountedFile | null = null
  #opening: Promise<RefCountedFile> | null = null
  /** The number of `acquire` calls that are waiting for the file to open. */
  #openWaiterCount = 0

  constructor(options: {
    openFiles: OpenFileCache
    path: string
    isOnDisk: boolean
    preallocatedBytes: number
  }) {
    this.#openFiles = options.openFiles
    this.path = options.path
    this.isOnDisk = options.isOnDisk
    this.#preallocatedBytes = options.preallocatedBytes
  }

  /** Set by the writer while writes or fsyncs are pending, to keep the file open. */
  set isInUse(isInUse: boolean) {
    if (this.#isInUse === isInUse) return
    this.#isInUse = isInUse
    this.#onUseChange()
  }

  get isBusy(): boolean {
    return this.#isInUse || this.#shared?.isShared === true
  }

  /**
   * Whether a read may return a region instead of a copy. A fetch keeps its regions until it has read all partitions, so it
   * could otherwise take every descriptor, and then wait for one.
   */
  get allowsRegions(): boolean {
    return !this.hasHadReadError && !this.#openFiles.isScarce
  }

  readonly #onUseChange = (): void => {
    this.#updateBusyCount()
    if (!this.isBusy) this.#openFiles.markIdle(this)
  }

  #updateBusyCount(): void {
    const isBusy = this.#shared !== null && this.isBusy
    if (isBusy !== this.#isCountedAsBusy) this.#openFiles.busyCount += isBusy ? 1 : -1
    this.#isCountedAsBusy = isBusy
  }

  /** The reference-counted file handle, or null if the file is closed. `acquire` opens it. */
  get shared(): RefCountedFile | null {
    return this.#shared
  }

  /**
   * Opens or creates the file and takes a reference, which the caller must release. The reference prevents
   * the descriptor from being reclaimed.
   * @throws StorageError `missing` if the segment was replaced, or `no-descriptors`
   */
  acquire(): Promise<RefCountedFile> {
    if (this.#shared !== null) {
      this.#shared.retain()
      this.#openFiles.touch(this)
      return Promise.resolve(this.#shared)
    }
    this.#openWaiterCount++
    this.#opening ??= this.#open().catch((error: unknown) => {
      this.#opening = null
      this.#openWaiterCount = 0
      throw error
    })
    return this.#opening
  }

  /** Runs `work` and keeps the file open until it finishes. */
  async use<T>(work: (file: OpenFile) => Promise<T>): Promise<T> {
    const shared = await this.acquire()
    try {
      return await work(shared.file)
    } finally {
      shared.release()
    }
  }

  async #open(): Promise<RefCountedFile> {
    if (this.#isRetired) throw this.#retiredError()
    const mode = this.isOnDisk ? 'update' : 'append-or-create'
    const file = await this.#openFiles.open(this.path, mode)
    try {
      if (this.#isRetired) throw this.#retiredError()
      if (!this.isOnDisk) await this.#initialize(file)
    } catch (error) {
      this.#openFiles.releaseSlot()
      await file.close()
      throw error
    }
    return this.#attach(file)
  }

  async #initialize(file: OpenFile): Promise<void> {
    // Bytes left by an earlier attempt are not part of the log.
    if ((await file.byteLength()) > 0) await file.truncate(0)
    if (this.#preallocatedBytes > 0) await file.truncate(this.#preallocatedBytes)
    this.hasPreallocatedSpace = this.#preallocatedBytes > 0
    this.isOnDisk = true
  }

  #attach(file: OpenFile): RefCountedFile {
    const shared = new RefCountedFile(file, this.path, this.#onReadError, this.#onUseChange, this.#onClosed)
    this.#shared = shared
    // Take the waiters' references now, or the file could be closed before they resume.
    for (; this.#openWaiterCount > 0; this.#openWaiterCount--) shared.retain()
    this.isAppendable = file.isAppendable
    this.#opening = null
    this.#openFiles.touch(this)
    return shared
  }

  readonly #onReadError = (): void => {
    this.hasHadReadError = true
  }

  readonly #onClosed = (): void => this.#openFiles.releaseSlot()

  #retiredError(): StorageError {
    return new StorageError('missing', this.path, 'the segment was replaced by compaction')
  }

  /**
   * Opens an empty temporary file at `path` in which to build this segment. Finish with `adoptTemporary` or
   * `closeTemporary`.
   */
  async openTemporary(path: string): Promise<OpenFile> {
    const file = await this.#openFiles.open(path, 'append-or-create')
    try {
      await file.truncate(0)
      return file
    } catch (error) {
      this.#openFiles.releaseSlot()
      await file.close()
      throw error
    }
  }

  /**
   * Makes a file from `openTemporary` this segment's file. The file is pinned open until it has been renamed.
   */
  adoptTemporary(file: OpenFile): void {
    assert(this.#shared === null && !this.isOnDisk, 'a segment must have only one file')
    this.isPinned = true
    this.isOnDisk = true
    this.#attach(file)
  }

  /** Closes a file from `openTemporary` that will not replace any segment, whether it was adopted or not. */
  async closeTemporary(file: OpenFile): Promise<void> {
    if (this.isOnDisk) {
      this.isPinned = false
      return this.closeFile()
    }
    this.#openFiles.releaseSlot()
    await file.close()
  }

  /** Closes the file permanently because the segment was replaced. */
  retire(): void {
    this.#isRetired = true
    this.closeFile()
  }

  /**
   * Releases the file, unless it is pinned. The descriptor closes when the last reader releases its region.
   */
  closeFile(): void {
    if (this.isPinned || this.#shared === null) return
    this.#openFiles.remove(this)
    this.#shared.release()
    this.#shared = null
    this.#updateBusyCount()
  }

  /** Truncates the file to `byteLength`, which also removes any preallocated space. */
  async truncateTo(byteLength: number): Promise<void> {
    await this.use((file) => file.truncate(byteLength))
    this.hasPreallocatedSpace = false
  }

  async sync(): Promise<void> {
    await this.use((file) => file.sync())
  }
}
