import type { Logger } from '../../base/logger.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import { type FileSystem, type OpenFile, writeFully } from './file-system.ts'
import { asStorageError } from './storage-error.ts'

interface SpillFileOptions {
  readonly fileSystem: FileSystem
  /** The path at which the file is created and immediately unlinked. An existing file is overwritten. */
  readonly path: string
  readonly blockBytes: number
  readonly logger: Logger
}

/**
 * A temporary file of fixed-size blocks, for spilling data from memory to disk.
 *
 * The file is unlinked right after it is opened and is never fsynced, so it needs no cleanup after a crash.
 * It is closed when its last block is freed. A block that fails its checksum counts as lost. I/O errors are
 * logged and reported through return values.
 */
export class SpillFile {
  readonly #options: SpillFileOptions
  #file: Promise<OpenFile> | null = null
  /** The number of slots that hold a block or are being written. */
  #usedCount = 0
  /** The block positions in the spill file that were freed and can be reused. All are below `#slotCount`. */
  #freeSlots: number[] = []
  #slotCount = 0
  /** The CRC-32C of the block in each slot. */
  #checksums: number[] = []
  #isFailing = false
  /** Resolves when the most recently released file has been closed. */
  #closed: Promise<void> = Promise.resolve()
  readonly #emptyWaiters: (() => void)[] = []

  constructor(options: SpillFileOptions) {
    this.#options = options
  }

  /** Writes a block and returns its slot number, or null if the write failed. The caller may retry later. */
  async write(block: Buffer): Promise<number | null> {
    const slot = this.#freeSlots.pop() ?? this.#slotCount++
    this.#usedCount++
    this.#checksums[slot] = crc32c(block, 0, block.length)
    try {
      this.#file ??= this.#open()
      await writeFully(await this.#file, [block], slot * this.#options.blockBytes)
      this.#isFailing = false
      return slot
    } catch (error) {
      this.#logFailure(error)
      this.free(slot)
      return null
    }
  }

  /** Reads the contents of `slot` into `block`. Returns false on a read error or checksum mismatch. */
  async read(slot: number, block: Buffer): Promise<boolean> {
    try {
      const count = await (await this.#file!).read(block, slot * this.#options.blockBytes)
      return count === block.length && crc32c(block, 0, count) === this.#checksums[slot]
    } catch (error) {
      this.#logFailure(error)
      return false
    }
  }

  /**
   * Frees a slot, which must have no read in progress. Freeing the last slot releases the file's disk space.
   */
  free(slot: number): void {
    this.#freeSlots.push(slot)
    if (--this.#usedCount > 0) return
    this.#freeSlots = []
    this.#checksums = []
    this.#slotCount = 0
    const file = this.#file
    this.#file = null
    if (file !== null) this.#closed = closeQuietly(file)
    for (const resolve of this.#emptyWaiters.splice(0)) resolve()
  }

  /** Waits until the caller has freed all slots and the file is closed. */
  async close(): Promise<void> {
    if (this.#usedCount > 0) await new Promise<void>((resolve) => this.#emptyWaiters.push(resolve))
    await this.#closed
  }

  async #open(): Promise<OpenFile> {
    const { fileSystem, path } = this.#options
    const file = await fileSystem.open(path, 'append-or-create')
    try {
      await file.truncate(0)
      await fileSystem.unlink(path)
      return file
    } catch (error) {
      await file.close()
      throw error
    }
  }

  #logFailure(error: unknown): void {
    const { path, logger } = this.#options
    const failure = asStorageError(error, path)
    if (!this.#isFailing)
      logger.warn(
        'failed to use the temporary file that spills timers to disk (timers of built-in services such as schedules)',
        { path, error: failure.message },
      )
    this.#isFailing = true
  }
}

/** Closes the file and ignores I/O errors, because its contents are no longer needed. */
async function closeQuietly(file: Promise<OpenFile>): Promise<void> {
  try {
    await (await file).close()
  } catch (error) {
    asStorageError(error, '')
  }
}
