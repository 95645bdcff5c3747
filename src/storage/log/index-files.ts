import { crc32c } from '../../protocol/crc32c.ts'
import {
  type FileSystem,
  readFileIfExists,
  unlinkIfExists,
  writeFileAndSync,
  writeFully,
} from '../files/file-system.ts'
import { isResourceExhaustion, nullIfDamaged } from '../files/storage-error.ts'
import type { ClosedSegment, SegmentSummary } from '../journal/segment-summary.ts'
import { OFFSET_ENTRY_BYTES, OffsetIndex, TIME_ENTRY_BYTES, TimeIndex } from './sparse-index.ts'

type Index = OffsetIndex | TimeIndex

/** An index file, with the length and CRC-32C of the entries that were last written to it or verified. */
interface IndexFile {
  readonly path: string
  byteLength: number
  crc: number
}

/**
 * Reads and writes the `.index` and `.timeindex` files of one segment. Callers must serialize changes. The
 * files can be rebuilt from the `.log` file, so on a full disk they are deleted rather than left incomplete.
 */
export class IndexFiles {
  readonly #fileSystem: FileSystem
  readonly #offsetIndexFile: IndexFile
  readonly #timeIndexFile: IndexFile
  /** Whether either index file may exist on disk. */
  #mayExist: boolean

  constructor(fileSystem: FileSystem, segmentPath: string, mayExist: boolean) {
    this.#fileSystem = fileSystem
    this.#mayExist = mayExist
    this.#offsetIndexFile = { path: `${segmentPath}.index`, byteLength: 0, crc: 0 }
    this.#timeIndexFile = { path: `${segmentPath}.timeindex`, byteLength: 0, crc: 0 }
  }

  get mayExist(): boolean {
    return this.#mayExist
  }

  /** Returns the sizes and checksums of the index files as they were last written. */
  summary(closed: ClosedSegment | null): SegmentSummary {
    const { byteLength: indexBytes, crc: indexCrc } = this.#offsetIndexFile
    const { byteLength: timeIndexBytes, crc: timeIndexCrc } = this.#timeIndexFile
    return { indexBytes, indexCrc, timeIndexBytes, timeIndexCrc, closed }
  }

  /**
   * Reads the entries that `summary` covers. Resolves to null if a file is missing, unreadable or fails its
   * checksum.
   */
  async load(
    summary: SegmentSummary,
    segmentBytes: number,
  ): Promise<{ offsetIndex: OffsetIndex; timeIndex: TimeIndex } | null> {
    const [offsetBytes, timeBytes] = await Promise.all([
      this.#readVerified(this.#offsetIndexFile, summary.indexBytes, summary.indexCrc),
      this.#readVerified(this.#timeIndexFile, summary.timeIndexBytes, summary.timeIndexCrc),
    ])
    if (offsetBytes === null || timeBytes === null) return null
    const offsetIndex = OffsetIndex.decode(offsetBytes.subarray(0, summary.indexBytes), segmentBytes)
    const timeIndex = TimeIndex.decode(timeBytes.subarray(0, summary.timeIndexBytes))
    if (offsetIndex === null || timeIndex === null) return null
    offsetIndex.fileBytes = offsetBytes.length
    timeIndex.fileBytes = timeBytes.length
    return { offsetIndex, timeIndex }
  }

  async #readVerified(source: IndexFile, byteLength: number, crc: number): Promise<Buffer | null> {
    const bytes = await readFileIfExists(this.#fileSystem, source.path).catch(nullIfDamaged)
    if (bytes === null || bytes.length < byteLength || crc32c(bytes, 0, byteLength) !== crc) return null
    source.byteLength = byteLength
    source.crc = crc
    return bytes
  }

  /** Appends the entries that the files do not have yet. By default, does not fsync. */
  async append(offsetIndex: OffsetIndex, timeIndex: TimeIndex, shouldSync = false): Promise<void> {
    await this.#append(this.#offsetIndexFile, offsetIndex, shouldSync)
    await this.#append(this.#timeIndexFile, timeIndex, shouldSync)
  }

  /**
   * Appends the remaining entries and fsyncs both files. Deletes both if disk space or file descriptors run
   * out.
   */
  async appendAndSync(offsetIndex: OffsetIndex, timeIndex: TimeIndex): Promise<void> {
    try {
      await this.append(offsetIndex, timeIndex, true)
    } catch (error) {
      if (!isResourceExhaustion(error)) throw error
      await this.#remove(this.#offsetIndexFile, offsetIndex)
      await this.#remove(this.#timeIndexFile, timeIndex)
    }
  }

  /**
   * Atomically replaces each index file with the complete in-memory index. Resolves to false if disk space or
   * file descriptors run out.
   */
  async replace(offsetIndex: OffsetIndex, timeIndex: TimeIndex): Promise<boolean> {
    try {
      await this.#replace(this.#offsetIndexFile, offsetIndex)
      await this.#replace(this.#timeIndexFile, timeIndex)
      return true
    } catch (error) {
      if (!isResourceExhaustion(error)) throw error
      return false
    }
  }

  async #append(target: IndexFile, index: Index, shouldSync: boolean): Promise<void> {
    const entryBytes = index instanceof OffsetIndex ? OFFSET_ENTRY_BYTES : TIME_ENTRY_BYTES
    const { count, persistedCount } = index
    if (count === persistedCount && index.fileBytes === count * entryBytes && !shouldSync) return
    const bytes = index.encode(persistedCount)
    const isExtended = persistedCount > 0 && target.byteLength === persistedCount * entryBytes
    const checksummedBytes = isExtended || persistedCount === 0 ? bytes : index.encode(0)
    const crc = crc32c(checksummedBytes, 0, checksummedBytes.length, isExtended ? target.crc : 0)
    this.#mayExist = true
    const file = await this.#fileSystem.open(target.path, 'append-or-create')
    try {
      if (index.fileBytes !== persistedCount * entryBytes) await file.truncate(persistedCount * entryBytes)
      if (bytes.length > 0) await writeFully(file, [bytes], persistedCount * entryBytes)
      if (shouldSync) await file.sync()
      // After a concurrent truncation, the index has fewer entries than were written.
      if (index.persistedCount === persistedCount) index.persistedCount = Math.min(count, index.count)
      index.fileBytes = count * entryBytes
      target.byteLength = count * entryBytes
      target.crc = crc
    } catch (error) {
      index.fileBytes = -1
      throw error
    } finally {
      await file.close()
    }
  }

  async #replace(target: IndexFile, index: Index): Promise<void> {
    const { count } = index
    this.#mayExist = true
    const { path } = target
    const bytes = index.encode(0)
    await writeFileAndSync(this.#fileSystem, `${path}.tmp`, bytes)
    await this.#fileSystem.rename(`${path}.tmp`, path)
    target.byteLength = bytes.length
    target.crc = crc32c(bytes, 0, bytes.length)
    index.persistedCount = Math.min(count, index.count)
    index.fileBytes = bytes.length
  }

  async #remove({ path }: IndexFile, index: Index): Promise<void> {
    await unlinkIfExists(this.#fileSystem, path)
    index.persistedCount = 0
    index.fileBytes = -1
  }
}
