import { createCipheriv, createHash, hkdfSync } from 'node:crypto'
import { assert } from '../../base/assert.ts'
import { BufferPool } from '../../base/buffer-pool.ts'
import type { CachedRead } from '../../base/byte-source.ts'
import { getOrCreate } from '../../base/collections.ts'
import { freeBuffer } from '../../base/free-buffer.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { type OpenFile, writeFully } from '../files/file-system.ts'
import { asFatalError, nullIfDamaged, StorageError } from '../files/storage-error.ts'
import {
  decodeHeader,
  encodeHeader,
  HEADER_BYTES,
  isEncryptedSegment,
  type KeyStream,
  OPEN_END,
  SALT_BYTES,
  STREAMS_MAX,
} from './segment-header.ts'

const KEY_BYTES = 32
const BLOCK_BYTES = 16
const SECTOR_BYTES = 512
const ZERO_SECTOR = Buffer.alloc(SECTOR_BYTES)
/** The most that is encrypted or decrypted in one event loop iteration. */
const STEP_BYTES = 2 * 1024 * 1024
/** The cipher allocates its output. At 1 MiB per call, page faults cost three times as much as the encryption. */
const PIECE_BYTES = 128 * 1024
/** A smaller buffer is cheaper to leave to the garbage collector than to free or reuse. */
const LARGE_BYTES_MIN = 32 * 1024
const SPARE_BUFFERS_MAX = 4

/** The data keys of one data directory. */
export interface DataKeys {
  /** The key for new writes. */
  readonly currentId: number
  get(id: number): Buffer | undefined
}

/** The last stream of a file, if this process created it. */
interface OwnStream {
  readonly salt: Buffer
  /** The position after all bytes that this process has tried to write. */
  unusedFrom: number
  /** The last write, if it failed. It ends at `unusedFrom`. */
  failed: { readonly position: number; readonly digest: Buffer } | null
}

const streamKeys = new WeakMap<Buffer, Buffer>()
const spareBuffers = new BufferPool(SPARE_BUFFERS_MAX * STEP_BYTES, LARGE_BYTES_MIN)

/**
 * Encrypts one segment file with AES-256-CTR (NIST SP 800-38A). The counter is the position divided by 16. All open
 * handles of the file share this state.
 *
 * A key stream never encrypts two different bytes at one position. Only the process that created a stream extends it,
 * and only past all that it has tried to write. Any other `write` starts a stream with a new random salt, and thus a
 * new key.
 */
export class SegmentCipher {
  readonly #keys: DataKeys
  readonly #randomBytes: (count: number) => Buffer
  readonly #path: string
  /** Null for a file that is not encrypted. An empty file has no streams. */
  #streams: readonly KeyStream[] | null = []
  /** False until the header has been read. The file is then treated as if all its bytes were unreadable. */
  #isLoaded = false
  #own: OwnStream | null = null
  readonly #changes = new SerialQueue()

  constructor(path: string, keys: DataKeys, randomBytes: (count: number) => Buffer) {
    this.#path = path
    this.#keys = keys
    this.#randomBytes = randomBytes
  }

  /** Whether all of the file is encrypted with the current data key. */
  get #isCurrent(): boolean {
    return this.#isLoaded && this.#streams?.every(({ keyId }) => keyId === this.#keys.currentId) === true
  }

  /** See `OpenFile.isAppendable`. Half of the streams are kept for batches that are already queued, and for repairs. */
  get isAppendable(): boolean {
    return this.#isCurrent && this.#streams!.length < STREAMS_MAX / 2
  }

  get isLoaded(): boolean {
    return this.#isLoaded
  }

  /** Converts a position in the plain file to the one on disk. */
  filePosition(position: number): number {
    return position + (this.#streams === null ? 0 : HEADER_BYTES)
  }

  /** Converts the length on disk. If the header is unreadable, the result may be too large, but is never too small. */
  plainLength(fileBytes: number): number {
    return this.#isLoaded && this.#streams !== null ? Math.max(0, fileBytes - HEADER_BYTES) : fileBytes
  }

  /**
   * Reads the file's header. If that fails, the next read or write tries again.
   * @throws StorageError `unsupported-format` if a data key is unknown
   */
  async load(file: OpenFile): Promise<void> {
    await this.#changes.run(() => this.#load(file)).catch(nullIfDamaged)
  }

  async #load(file: OpenFile): Promise<void> {
    const buffer = Buffer.allocUnsafe(HEADER_BYTES)
    const header = buffer.subarray(0, await file.read(buffer, 0))
    // A full disk can end the first write anywhere. Such a short file has no batch.
    const streams = header.length < BLOCK_BYTES || isEncryptedSegment(header) ? decodeHeader(header) : null
    for (const { keyId } of streams ?? []) this.#dataKey(keyId)
    this.#streams = streams
    this.#isLoaded = true
    if (this.#own !== null && !streams?.at(-1)?.salt.equals(this.#own.salt)) this.#own = null
  }

  async isEncrypted(file: OpenFile): Promise<boolean> {
    if (!this.#isLoaded) await this.#changes.run(() => this.#load(file))
    return this.#streams !== null
  }

  async byteLength(file: OpenFile): Promise<number> {
    if (!this.#isLoaded) await this.load(file)
    return this.plainLength(await file.byteLength())
  }

  async read(file: OpenFile, target: Buffer, position: number): Promise<number> {
    if (!this.#isLoaded) await this.#changes.run(() => this.#load(file))
    if (this.#streams === null) return file.read(target, position)
    let count = 0
    while (count < target.length) {
      const step = target.subarray(count, count + STEP_BYTES)
      const bytes = step.subarray(0, await file.read(step, HEADER_BYTES + position + count))
      this.#decrypt(bytes, position + count)
      count += bytes.length
      if (bytes.length < step.length) break
    }
    return count
  }

  /** See `FileRegion.decodeCached`. */
  readCached({ fd }: OpenFile, read: CachedRead, target: Buffer, position: number): boolean {
    if (fd < 0 || !this.#isLoaded) return false
    if (this.#streams === null) return read(fd, target, position)
    if (!read(fd, target, HEADER_BYTES + position)) return false
    this.#decrypt(target, position)
    return true
  }

  #decrypt(bytes: Buffer, position: number): void {
    const holes = findHoles(bytes, position)
    this.#applyStreams(bytes, position)
    for (const at of holes) ZERO_SECTOR.copy(bytes, at)
  }

  /** Writes some or all of `buffers`, which are not modified, and returns the number of bytes. */
  write(file: OpenFile, buffers: readonly Buffer[], position: number, shouldSync: boolean): Promise<number> {
    return this.#changes.run(async () => {
      if (!this.#isLoaded) await this.#load(file)
      if (this.#streams === null)
        return shouldSync ? file.writeSynced(buffers, position) : file.write(buffers, position)
      let length = 0
      for (const buffer of buffers) length = Math.min(STEP_BYTES, length + buffer.length)
      if (length === 0) return 0
      const spare = length < LARGE_BYTES_MIN ? null : spareBuffers.acquire(length)
      const bytes = join(buffers, spare?.subarray(0, length) ?? Buffer.allocUnsafe(length))
      const own = await this.#prepareWrite(file, bytes, position)
      this.#applyStreams(bytes, position)
      try {
        await writeFully(file, [bytes], HEADER_BYTES + position, shouldSync)
      } catch (error) {
        own.failed = { position, digest: sha256(join(buffers, bytes)) }
        throw error
      }
      if (spare !== null) spareBuffers.release(spare)
      return length
    })
  }

  /** See `OpenFile.writeBack`. It keeps the streams, so the file gets the ciphertext that it already has. */
  writeBack(file: OpenFile, bytes: Buffer, position: number): Promise<void> {
    return this.#changes.run(async () => {
      assert(this.#isLoaded, 'bytes must be read before they are written back')
      const stored = Buffer.from(bytes)
      this.#applyStreams(stored, position)
      await writeFully(file, [stored], this.filePosition(position))
    })
  }

  /** Shortens the file. It never grows, because zeros would not save the space for records. An emptied file is encrypted. */
  truncate(file: OpenFile, byteLength: number): Promise<void> {
    return this.#changes.run(async () => {
      if (byteLength > 0) {
        if (!this.#isLoaded) await this.#load(file)
        const end = this.filePosition(byteLength)
        if (end < (await file.byteLength())) await file.truncate(end)
        return
      }
      await file.truncate(0)
      this.#streams = []
      this.#isLoaded = true
      this.#own = null
    })
  }

  /** Ensures that the streams may encrypt `bytes` at `position`. */
  async #prepareWrite(file: OpenFile, bytes: Buffer, position: number): Promise<OwnStream> {
    const streams = this.#streams!
    const last = streams.at(-1)
    const end = position + bytes.length
    const own = this.#own
    if (own !== null && (own.unusedFrom === position || isRetry(own, bytes, position))) {
      own.unusedFrom = end
      own.failed = null
      if (end <= last!.end) return own
      // An open end saves later appends a sync of the header.
      const streamEnd = end >= (await this.byteLength(file)) ? OPEN_END : end
      await this.#storeStreams(file, streams.with(-1, { ...last!, end: streamEnd }))
      return own
    }
    const isAtEnd = end >= (await this.byteLength(file))
    const kept = isAtEnd
      ? streams.slice(0, streams.findLastIndex(({ start }) => start < position) + 1)
      : streams
    // Nothing has changed, so callers can treat this like a full disk. Any other error would stop the broker.
    if (kept.length === STREAMS_MAX)
      throw new StorageError('no-space', this.#path, 'the header has no space for another key stream')
    const salt = this.#randomBytes(SALT_BYTES)
    await this.#storeStreams(file, [
      ...kept,
      { keyId: this.#keys.currentId, start: position, end: isAtEnd ? OPEN_END : end, salt },
    ])
    this.#own = { salt, unusedFrom: end, failed: null }
    return this.#own
  }

  /** A stream is durable before it is used. The streams of existing bytes keep their place, so a torn write loses none. */
  async #storeStreams(file: OpenFile, streams: readonly KeyStream[]): Promise<void> {
    try {
      await writeFully(file, [encodeHeader(streams)], 0)
      // This also makes a truncation durable. Bytes of an older stream would look like corruption after a power failure.
      await file.sync().catch((error: unknown) => Promise.reject(asFatalError(error, this.#path)))
    } catch (error) {
      // The file may have either header. The next write stores another one.
      this.#own = null
      throw error
    }
    this.#streams = streams
  }

  /** Encrypts or decrypts `bytes` in place. */
  #applyStreams(bytes: Buffer, position: number): void {
    const streams = this.#streams ?? []
    for (let at = position, end = position + bytes.length; at < end; ) {
      const index = streams.findLastIndex((stream) => stream.start <= at && at < stream.end)
      let to = Math.min(end, streams[index]?.end ?? end)
      for (const { start } of streams.slice(index + 1)) if (start > at) to = Math.min(to, start)
      // Bytes without a stream stay as they are, and fail the checks of their batch.
      if (index >= 0) this.#applyStream(streams[index]!, bytes.subarray(at - position, to - position), at)
      at = to
    }
  }

  #applyStream({ keyId, salt }: KeyStream, bytes: Buffer, position: number): void {
    const key = getOrCreate(streamKeys, salt, () =>
      Buffer.from(hkdfSync('sha256', this.#dataKey(keyId), salt, 'millrace segment', KEY_BYTES)),
    )
    const counter = Buffer.alloc(BLOCK_BYTES)
    counter.writeUInt32BE(Math.floor(position / BLOCK_BYTES), BLOCK_BYTES - 4)
    const cipher = createCipheriv('aes-256-ctr', key, counter)
    if (position % BLOCK_BYTES > 0) cipher.update(counter.subarray(0, position % BLOCK_BYTES))
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const result = cipher.update(bytes.subarray(at, at + PIECE_BYTES))
      if (result.copy(bytes, at) >= LARGE_BYTES_MIN) freeBuffer(result)
    }
  }

  #dataKey(id: number): Buffer {
    const key = this.#keys.get(id)
    if (key !== undefined) return key
    throw new StorageError(
      'unsupported-format',
      this.#path,
      `the segment is encrypted with data key ${id.toString(16)}, which this data directory does not have`,
    )
  }
}

/** Fills `target` with the first bytes of `buffers`, and returns it. */
function join(buffers: readonly Buffer[], target: Buffer): Buffer {
  let at = 0
  for (const buffer of buffers) at += buffer.copy(target, at)
  return target
}

/** Whether `bytes` start with all bytes of the failed write. Retries on a full disk then use up no streams. */
function isRetry({ failed, unusedFrom }: OwnStream, bytes: Buffer, position: number): boolean {
  return (
    failed?.position === position && failed.digest.equals(sha256(bytes.subarray(0, unusedFrom - position)))
  )
}

function sha256(bytes: Buffer): Buffer {
  return createHash('sha256').update(bytes).digest()
}

/**
 * Returns the indexes of the sectors in `bytes` that were never written. They must read as zeros, because that is how
 * recovery tells a power failure from corruption.
 */
function findHoles(bytes: Buffer, position: number): number[] {
  const holes: number[] = []
  for (let at = -position & (SECTOR_BYTES - 1); at + SECTOR_BYTES <= bytes.length; at += SECTOR_BYTES)
    if (bytes[at] === 0 && bytes[at + 1] === 0 && ZERO_SECTOR.compare(bytes, at, at + SECTOR_BYTES) === 0)
      holes.push(at)
  return holes
}
