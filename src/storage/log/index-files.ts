import { crc32c } from '../../protocol/crc32c.ts'
import { type FileSystem, readWhole, writeFully, writeSynced } from '../files/file-system.ts'
import { isLack, isUnreadable } from '../files/storage-error.ts'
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
 * The index files of one segment, `<base offset>.index` and `.timeindex`, one change at a time. They are a cache of what
 * the log file says: where there is no room for them there are none, rather than some that end too early.
 */
export class IndexFiles {
  readonly #fileSystem: FileSystem
  readonly #offsets: IndexFile
  readonly #times: IndexFile
  /** Whether there is one of them, or may be. */
  #areThere: boolean

  constructor(fileSystem: FileSystem, segmentPath: string, areThere: boolean) {
    this.#fileSystem = fileSystem
    this.#areThere = areThere
    this.#offsets = { path: `${segmentPath}.index`, byteLength: 0, crc: 0 }
    this.#times = { path: `${segmentPath}.timeindex`, byteLength: 0, crc: 0 }
  }

  get areThere(): boolean {
    return this.#areThere
  }

  /** The summary that describes the files as they were last written. */
  summary(closed: ClosedSegment | null): SegmentSummary {
    const { byteLength: indexBytes, crc: indexCrc } = this.#offsets
    const { byteLength: timeIndexBytes, crc: timeIndexCrc } = this.#times
    return { indexBytes, indexCrc, timeIndexBytes, timeIndexCrc, closed }
  }

  /** Reads the entries that `summary` covers. Resolves to null if a file is missing, unreadable or fails its checksum. */
  async load(
    summary: SegmentSummary,
    segmentBytes: number,
  ): Promise<{ offsetIndex: OffsetIndex; timeIndex: TimeIndex } | null> {
    const [offsetBytes, timeBytes] = await Promise.all([
      this.#readVerified(this.#offsets, summary.indexBytes, summary.indexCrc),
      this.#readVerified(this.#times, summary.timeIndexBytes, summary.timeIndexCrc),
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
    const bytes = await readWhole(this.#fileSystem, source.path).catch((error: unknown) => {
      if (isUnreadable(error)) return null
      throw error
    })
    if (bytes === null || bytes.length < byteLength || crc32c(bytes, 0, byteLength) !== crc) return null
    source.byteLength = byteLength
    source.crc = crc
    return bytes
  }

  /** Adds the entries that the files do not have; of an index that is not in memory, nothing. Not synced. */
  async append(offsetIndex: OffsetIndex | null, timeIndex: TimeIndex | null): Promise<void> {
    await this.#append(this.#offsets, offsetIndex, OFFSET_ENTRY_BYTES, false)
    await this.#append(this.#times, timeIndex, TIME_ENTRY_BYTES, false)
  }

  /** Appends as `append` does, and syncs; where there is no room for both, neither is left. */
  async complete(offsetIndex: OffsetIndex | null, timeIndex: TimeIndex | null): Promise<void> {
    try {
      await this.#append(this.#offsets, offsetIndex, OFFSET_ENTRY_BYTES, true)
      await this.#append(this.#times, timeIndex, TIME_ENTRY_BYTES, true)
    } catch (error) {
      if (!isLack(error)) throw error
      await this.#remove(this.#offsets, offsetIndex)
      await this.#remove(this.#times, timeIndex)
    }
  }

  /** Puts whole indexes in the place of the files, so that a crash leaves the old or the new one. Resolves to false if the disk is full. */
  async replace(offsetIndex: OffsetIndex | null, timeIndex: TimeIndex | null): Promise<boolean> {
    try {
      await this.#replace(this.#offsets, offsetIndex, OFFSET_ENTRY_BYTES)
      await this.#replace(this.#times, timeIndex, TIME_ENTRY_BYTES)
      return true
    } catch (error) {
      if (!isLack(error)) throw error
      return false
    }
  }

  async #append(target: IndexFile, index: Index | null, entryBytes: number, syncs: boolean): Promise<void> {
    if (index === null) return
    const { count, persistedCount } = index
    if (count === persistedCount && index.fileBytes === count * entryBytes && !syncs) return
    const bytes = index.encode(persistedCount)
    const isExtended = persistedCount > 0 && target.byteLength === persistedCount * entryBytes
    const covered = isExtended || persistedCount === 0 ? bytes : index.encode(0)
    const crc = crc32c(covered, 0, covered.length, isExtended ? target.crc : 0)
    this.#areThere = true
    const file = await this.#fileSystem.open(target.path, 'append-or-create')
    try {
      if (index.fileBytes !== persistedCount * entryBytes) await file.truncate(persistedCount * entryBytes)
      if (bytes.length > 0) await writeFully(file, [bytes], persistedCount * entryBytes)
      if (syncs) await file.sync()
      // A truncation may have come in between: then fewer entries than were written are the index's.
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

  async #replace(target: IndexFile, index: Index | null, entryBytes: number): Promise<void> {
    if (index === null) return
    const { count } = index
    this.#areThere = true
    const { path } = target
    const bytes = index.encode(0)
    await writeSynced(this.#fileSystem, `${path}.tmp`, bytes)
    await this.#fileSystem.rename(`${path}.tmp`, path)
    target.byteLength = bytes.length
    target.crc = crc32c(bytes, 0, bytes.length)
    index.persistedCount = Math.min(count, index.count)
    index.fileBytes = count * entryBytes
  }

  async #remove({ path }: IndexFile, index: Index | null): Promise<void> {
    if ((await this.#fileSystem.stat(path)) !== null) await this.#fileSystem.unlink(path)
    if (index === null) return
    index.persistedCount = 0
    index.fileBytes = -1
  }
}
