import {
  batchBaseOffset,
  batchLastOffset,
  batchMaxTimestamp,
  batchRecordCount,
} from '../../protocol/record-batch.ts'
import { type FileSystem, readFileIfExists } from '../files/file-system.ts'
import { OFFSET_ENTRY_BYTES, OffsetIndex, TIME_ENTRY_BYTES, TimeIndex } from '../log/sparse-index.ts'
import type { ListedSegment } from './inspection-target.ts'

/** An inconsistency at a byte position of an index file. */
interface IndexError {
  readonly path: string
  readonly position: number
  readonly message: string
}

/**
 * Verifies a segment's indexes against its batches, which must be visited in order. An `.index` entry must
 * hold a batch's start position and last offset. A `.timeindex` entry must hold the largest timestamp up to
 * the batch with its offset.
 */
export class IndexChecker {
  /** The first error in each index file. */
  readonly errors: IndexError[] = []
  readonly #path: string
  readonly #baseOffset: number
  #offsets: OffsetIndex | null = null
  #times: TimeIndex | null = null
  #offsetEntry = 0
  #timeEntry = 0
  #maxTimestamp = -1
  /** The largest timestamp of the batches that have records. A closed segment's time index ends with it. */
  #maxRecordTimestamp = -1
  readonly #isActive: boolean

  private constructor(path: string, baseOffset: number, isActive: boolean) {
    this.#path = path
    this.#isActive = isActive
    this.#baseOffset = baseOffset
  }

  /** Loads a segment's indexes. The active segment's indexes may be incomplete or missing. */
  static async open(
    fileSystem: FileSystem,
    segment: ListedSegment,
    isActive: boolean,
  ): Promise<IndexChecker> {
    const path = segment.path.slice(0, -'.log'.length)
    const checker = new IndexChecker(path, segment.baseOffset, isActive)
    const offsets = emptyIfPreallocated(await readFileIfExists(fileSystem, `${path}.index`))
    const times = emptyIfPreallocated(await readFileIfExists(fileSystem, `${path}.timeindex`))
    checker.#offsets = offsets === null ? null : OffsetIndex.decode(offsets, segment.byteLength)
    checker.#times = times === null ? null : TimeIndex.decode(times)
    if (offsets === null && !isActive) checker.#addError('.index', 0, 'the index file is missing')
    if (offsets !== null && checker.#offsets === null)
      checker.#addError('.index', 0, 'index entries are out of order or point past the end of the segment')
    if (times === null && !isActive) checker.#addError('.timeindex', 0, 'the index file is missing')
    if (times !== null && checker.#times === null)
      checker.#addError('.timeindex', 0, 'time index entries are out of order')
    return checker
  }

  /** Checks the index entries for the next valid batch, which starts at `filePosition` in the segment. */
  visit(buffer: Buffer, position: number, filePosition: number): void {
    const baseOffset = batchBaseOffset(buffer, position)
    const lastOffset = batchLastOffset(buffer, position)
    const timestamp = batchMaxTimestamp(buffer, position)
    this.#maxTimestamp = Math.max(this.#maxTimestamp, timestamp)
    if (batchRecordCount(buffer, position) > 0)
      this.#maxRecordTimestamp = Math.max(this.#maxRecordTimestamp, timestamp)
    if (this.#offsets !== null) this.#visitOffsets(this.#offsets, lastOffset, filePosition)
    if (this.#times !== null) this.#visitTimes(this.#times, baseOffset, lastOffset, timestamp)
  }

  /** Checks for surplus index entries and a truncated time index. Call this after the last batch. */
  finish(): void {
    if (this.#offsets !== null && this.#offsetEntry < this.#offsets.count)
      this.#failOffsets('an index entry points past the last batch')
    if (this.#times !== null && this.#timeEntry < this.#times.count)
      this.#failTimes('a time index entry has an offset past the last batch')
    if (this.#times === null || this.#isActive) return
    const { count } = this.#times
    if (this.#maxRecordTimestamp > (count === 0 ? 0 : this.#times.timestampAt(count - 1)))
      this.#failTimes("the time index is truncated: it lacks the segment's largest timestamp")
  }

  #visitOffsets(index: OffsetIndex, lastOffset: number, filePosition: number): void {
    if (this.#offsetEntry >= index.count || index.positionAt(this.#offsetEntry) > filePosition) return
    const indexedOffset = this.#baseOffset + index.lastOffsetAt(this.#offsetEntry)
    if (index.positionAt(this.#offsetEntry) < filePosition)
      this.#failOffsets(
        `an index entry points to byte ${index.positionAt(this.#offsetEntry)}, which is not the start of a batch`,
      )
    else if (indexedOffset !== lastOffset)
      this.#failOffsets(
        `an index entry has offset ${indexedOffset}, but its batch ends at offset ${lastOffset}`,
      )
    else this.#offsetEntry++
  }

  #visitTimes(index: TimeIndex, baseOffset: number, lastOffset: number, timestamp: number): void {
    while (this.#times !== null && this.#timeEntry < index.count) {
      const offset = this.#baseOffset + index.offsetAt(this.#timeEntry)
      if (offset > lastOffset) return
      const indexedTimestamp = index.timestampAt(this.#timeEntry)
      if (offset < baseOffset)
        this.#failTimes(`a time index entry has offset ${offset}, which is not in any batch`)
      else if (indexedTimestamp !== timestamp || indexedTimestamp < this.#maxRecordTimestamp)
        this.#failTimes(
          `a time index entry has timestamp ${indexedTimestamp} at offset ${offset}, but the largest timestamp up to that offset is ${this.#maxTimestamp}`,
        )
      else this.#timeEntry++
    }
  }

  #failOffsets(message: string): void {
    this.#addError('.index', this.#offsetEntry * OFFSET_ENTRY_BYTES, message)
    this.#offsets = null
  }

  #failTimes(message: string): void {
    this.#addError('.timeindex', this.#timeEntry * TIME_ENTRY_BYTES, message)
    this.#times = null
  }

  #addError(suffix: string, position: number, message: string): void {
    this.errors.push({ path: `${this.#path}${suffix}`, position, message })
  }
}

/** Treats an all-zero index file as empty. Kafka preallocates the indexes of the active segment. */
function emptyIfPreallocated(bytes: Buffer | null): Buffer | null {
  return bytes?.every((byte) => byte === 0) === true ? Buffer.alloc(0) : bytes
}
