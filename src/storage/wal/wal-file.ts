import type { DiskContext } from '../files/disk-space-monitor.ts'
import { WAL_PREFIX } from '../files/file-names.ts'
import { type OpenFile, syncDirectoryStrict, unlinkIfExists, writeFully } from '../files/file-system.ts'
import { nullIfMissing } from '../files/storage-error.ts'
import { type RoundEncoder, SALT_BYTES } from './wal-format.ts'
import { createWalMarker, removeWalMarker } from './wal-marker.ts'

/** A file doubles by at most this many zeros at a time. A write that overwrites them syncs no file metadata. */
const GROWTH_BYTES_MAX = 262144
const GROWTH_BYTES_MIN = 65536

/** One file of the write-ahead log. `recycle` and `remove` can be repeated after ENOSPC or EMFILE. */
export class WalFile {
  /** The position of the next round. Read-only outside this class. */
  position = 0
  /** The size of the file. Read-only outside this class. */
  byteLength = 0
  /** The monotonic time of the oldest round whose bytes may be in the file, valid or not. Read-only outside this class. */
  oldestMs: number
  /** The monotonic time of the first round with the current salt. */
  #firstRoundMs = 0
  readonly #context: DiskContext
  readonly #directory: string
  #salt: Buffer
  #file: OpenFile | null = null
  /** The creation of the marker for the current salt. No round waits for it, and a full disk may prevent it. */
  #marking: Promise<unknown> | null = null

  constructor(context: DiskContext, directory: string) {
    this.#context = context
    this.#directory = directory
    this.#salt = context.environment.randomBytes(SALT_BYTES)
    this.oldestMs = context.environment.monotonicMs()
  }

  /** Durably appends a round. The first round creates the file. After an error, the file must get no more rounds. */
  async write(round: RoundEncoder, number: number): Promise<void> {
    const { fileSystem, environment, health } = this.#context
    if (this.position === 0) this.#firstRoundMs = environment.monotonicMs()
    if (this.#file === null) {
      this.#file = await fileSystem.open(this.#pathOf(this.#salt), 'create')
      await syncDirectoryStrict(fileSystem, this.#directory)
    }
    const pages = round.finish(this.#salt, number, fileSystem.cipher, this.byteLength)
    const end = this.position + pages.length
    const growthBytes = Math.min(Math.max(end, GROWTH_BYTES_MIN), GROWTH_BYTES_MAX)
    // Grow early: a truncation in a round that passes the end of the file looks like a torn write.
    const zeroCount = end + growthBytes / 4 > this.byteLength ? growthBytes : 0
    const buffers = zeroCount > 0 ? [pages, Buffer.alloc(zeroCount)] : [pages]
    await writeFully(this.#file, buffers, this.position, true)
    this.position = end
    this.byteLength = Math.max(this.byteLength, end + zeroCount)
    this.#marking ??= createWalMarker(fileSystem, this.#pathOf(this.#salt)).catch((error: unknown) =>
      health.failUnlessExhausted(error, this.#directory),
    )
  }

  /** Atomically and durably invalidates all rounds, and keeps their disk space for new ones. */
  async recycle(): Promise<void> {
    const { fileSystem, environment } = this.#context
    await this.#unmark()
    const salt = environment.randomBytes(SALT_BYTES)
    const renamed = await fileSystem.rename(this.#pathOf(this.#salt), this.#pathOf(salt)).catch(nullIfMissing)
    if (renamed === null) {
      // Another process has deleted the file. The next round creates a new one.
      await this.close()
      this.byteLength = 0
    }
    this.#salt = salt
    await syncDirectoryStrict(fileSystem, this.#directory)
    // Older rounds follow the last one. They would stay until a use of the file is as long as theirs.
    if (this.byteLength > this.position) await this.#file!.truncate(this.position)
    this.byteLength = Math.min(this.byteLength, this.position)
    this.oldestMs = this.#firstRoundMs
    this.position = 0
  }

  /** Resolves to whether the file has rounds that a replay would not find, because another process has deleted it. */
  async isLost(): Promise<boolean> {
    return this.position > 0 && (await this.#context.fileSystem.stat(this.#pathOf(this.#salt))) === null
  }

  /** Durably deletes the file. */
  async remove(): Promise<void> {
    await this.close()
    await this.#unmark()
    await unlinkIfExists(this.#context.fileSystem, this.#pathOf(this.#salt))
    await syncDirectoryStrict(this.#context.fileSystem, this.#directory)
  }

  async close(): Promise<void> {
    const file = this.#file
    this.#file = null
    await this.#marking
    await file?.close()
  }

  async #unmark(): Promise<void> {
    if (this.#marking === null) return
    await this.#marking
    await removeWalMarker(this.#context.fileSystem, this.#pathOf(this.#salt))
    this.#marking = null
  }

  #pathOf(salt: Buffer): string {
    return `${this.#directory}/${WAL_PREFIX}${salt.toString('hex')}`
  }
}
