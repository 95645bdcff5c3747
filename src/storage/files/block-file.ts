import type { Logger } from '../../base/logger.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import { type FileSystem, type OpenFile, writeFully } from './file-system.ts'
import { asStorageError } from './storage-error.ts'

/** The dependencies and sizes of a block file. */
interface BlockFileOptions {
  readonly fileSystem: FileSystem
  /** The name that the file has for a moment. What is there of an earlier process is overwritten. */
  readonly path: string
  readonly blockBytes: number
  readonly logger: Logger
}

/**
 * A file of blocks of one size that serves as memory: nobody finds them after the process has ended, however it did. The
 * file is there while it has blocks, open, and without a name from the start, so that there is nothing to be deleted.
 * Nothing is synced. A block that is not as it was written counts as gone. What a disk does is logged, and answered.
 */
export class BlockFile {
  readonly #options: BlockFileOptions
  #file: Promise<OpenFile> | null = null
  /** Places that are written to, or hold a block. */
  #usedCount = 0
  /** Places below `#end` that are free. */
  #free: number[] = []
  #end = 0
  /** The checksum of the block at each place. */
  #checksums: number[] = []
  #isFailing = false
  /** Resolves when the file that was opened last has been closed. */
  #closed: Promise<void> = Promise.resolve()
  readonly #whenEmpty: (() => void)[] = []

  constructor(options: BlockFileOptions) {
    this.#options = options
  }

  /** Writes a block and resolves to its place; null: it could not be written, and may be another time. */
  async write(block: Buffer): Promise<number | null> {
    const place = this.#free.pop() ?? this.#end++
    this.#usedCount++
    this.#checksums[place] = crc32c(block, 0, block.length)
    try {
      this.#file ??= this.#open()
      await writeFully(await this.#file, [block], place * this.#options.blockBytes)
      this.#isFailing = false
      return place
    } catch (error) {
      this.#failed(error)
      this.free(place)
      return null
    }
  }

  /** Fills `block` with what was written at `place`. False: that is not to be had any more. */
  async read(place: number, block: Buffer): Promise<boolean> {
    try {
      const count = await (await this.#file!).read(block, place * this.#options.blockBytes)
      return count === block.length && crc32c(block, 0, count) === this.#checksums[place]
    } catch (error) {
      this.#failed(error)
      return false
    }
  }

  /** The block at `place` is not needed any more, and nobody reads it just now. With the last one the disk has its room back. */
  free(place: number): void {
    this.#free.push(place)
    if (--this.#usedCount > 0) return
    this.#free = []
    this.#checksums = []
    this.#end = 0
    const file = this.#file
    this.#file = null
    if (file !== null) this.#closed = closeFile(file)
    for (const resolve of this.#whenEmpty.splice(0)) resolve()
  }

  /** Resolves when the file is closed; for who has freed all blocks, or does when what is under way has ended. */
  async close(): Promise<void> {
    if (this.#usedCount > 0) await new Promise<void>((resolve) => this.#whenEmpty.push(resolve))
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

  #failed(error: unknown): void {
    const { path, logger } = this.#options
    const failure = asStorageError(error, path)
    if (!this.#isFailing)
      logger.warn(
        'failed to use the temporary file that spills timers to disk (timers of built-in services such as schedules)',
        {
          path,
          error: failure.message,
        },
      )
    this.#isFailing = true
  }
}

/** Whether that fails is of no matter: nothing in the file is needed. */
async function closeFile(file: Promise<OpenFile>): Promise<void> {
  try {
    await (await file).close()
  } catch (error) {
    asStorageError(error, '')
  }
}
