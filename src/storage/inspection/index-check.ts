import {
  batchBaseOffset,
  batchLastOffset,
  batchMaxTimestamp,
  batchRecordCount,
} from '../../protocol/record-batch.ts'
import { type FileSystem, readWhole } from '../files/file-system.ts'
import { OFFSET_ENTRY_BYTES, OffsetIndex, TIME_ENTRY_BYTES, TimeIndex } from '../log/sparse-index.ts'

/** A place in an index file, and what is wrong there. */
interface IndexFault {
  readonly path: string
  readonly position: number
  readonly what: string
}

/**
 * Holds the two indexes of a segment against its batches, as they come by in order: an entry of `.index` must name the
 * start of a batch and its last offset, one of `.timeindex` the largest timestamp up to the batch that has its offset.
 */
export class IndexCheck {
  /** The first fault of each file. */
  readonly faults: IndexFault[] = []
  readonly #path: string
  readonly #baseOffset: number
  #offsets: OffsetIndex | null = null
  #times: TimeIndex | null = null
  #offsetEntry = 0
  #timeEntry = 0
  #maxTimestamp = -1
  /** The largest timestamp of the batches that have records. A closed segment's time index ends with it. */
  #maxRecordTimestamp = -1
  #isActive = false

  private constructor(path: string, baseOffset: number) {
    this.#path = path
    this.#baseOffset = baseOffset
  }

  /**
   * `path` is the segment's without its suffix. Of the segment that takes appends the indexes lag behind, and may not
   * be there yet.
   */
  static async open(
    fileSystem: FileSystem,
    path: string,
    segment: { readonly baseOffset: number; readonly byteLength: number; readonly isActive: boolean },
  ): Promise<IndexCheck> {
    const { baseOffset, byteLength, isActive } = segment
    const check = new IndexCheck(path, baseOffset)
    check.#isActive = isActive
    const offsets = withoutRoom(await readWhole(fileSystem, `${path}.index`))
    const times = withoutRoom(await readWhole(fileSystem, `${path}.timeindex`))
    check.#offsets = offsets === null ? null : OffsetIndex.decode(offsets, byteLength)
    check.#times = times === null ? null : TimeIndex.decode(times)
    if (offsets === null && !isActive) check.#fault('.index', 0, 'the index file is missing')
    if (offsets !== null && check.#offsets === null)
      check.#fault('.index', 0, 'index entries are out of order or point past the end of the segment')
    if (times === null && !isActive) check.#fault('.timeindex', 0, 'the index file is missing')
    if (times !== null && check.#times === null)
      check.#fault('.timeindex', 0, 'time index entries are out of order')
    return check
  }

  /** A whole batch of the segment, at `filePosition`. */
  visit(buffer: Buffer, position: number, filePosition: number): void {
    const base = batchBaseOffset(buffer, position)
    const last = batchLastOffset(buffer, position)
    const timestamp = batchMaxTimestamp(buffer, position)
    this.#maxTimestamp = Math.max(this.#maxTimestamp, timestamp)
    if (batchRecordCount(buffer, position) > 0)
      this.#maxRecordTimestamp = Math.max(this.#maxRecordTimestamp, timestamp)
    if (this.#offsets !== null) this.#visitOffsets(this.#offsets, last, filePosition)
    if (this.#times !== null) this.#visitTimes(this.#times, base, last, timestamp)
  }

  /** Ends the check, behind the last batch. */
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

  #visitOffsets(index: OffsetIndex, last: number, filePosition: number): void {
    if (this.#offsetEntry >= index.count || index.positionAt(this.#offsetEntry) > filePosition) return
    const named = this.#baseOffset + index.lastAt(this.#offsetEntry)
    if (index.positionAt(this.#offsetEntry) < filePosition)
      this.#failOffsets(
        `an index entry points to byte ${index.positionAt(this.#offsetEntry)}, which is not the start of a batch`,
      )
    else if (named !== last)
      this.#failOffsets(`an index entry has offset ${named}, but its batch ends at offset ${last}`)
    else this.#offsetEntry++
  }

  #visitTimes(index: TimeIndex, base: number, last: number, timestamp: number): void {
    while (this.#times !== null && this.#timeEntry < index.count) {
      const offset = this.#baseOffset + index.offsetAt(this.#timeEntry)
      if (offset > last) return
      const named = index.timestampAt(this.#timeEntry)
      if (offset < base) this.#failTimes(`a time index entry has offset ${offset}, which is not in any batch`)
      else if (named !== timestamp || named < this.#maxRecordTimestamp)
        this.#failTimes(
          `a time index entry has timestamp ${named} at offset ${offset}, but the largest timestamp up to that offset is ${this.#maxTimestamp}`,
        )
      else this.#timeEntry++
    }
  }

  #failOffsets(what: string): void {
    this.#fault('.index', this.#offsetEntry * OFFSET_ENTRY_BYTES, what)
    this.#offsets = null
  }

  #failTimes(what: string): void {
    this.#fault('.timeindex', this.#timeEntry * TIME_ENTRY_BYTES, what)
    this.#times = null
  }

  #fault(suffix: string, position: number, what: string): void {
    this.faults.push({ path: `${this.#path}${suffix}`, position, what })
  }
}

/** A file that was only made ready, as Kafka's are while their segment is written to, has no entries. */
function withoutRoom(bytes: Buffer | null): Buffer | null {
  return bytes?.every((byte) => byte === 0) === true ? Buffer.alloc(0) : bytes
}
