import { assert } from '../../base/assert.ts'
import { readInt32, readInt64, writeInt32, writeInt64 } from '../../base/bytes.ts'

/**
 * The size of an `.index` entry: an int32 offset relative to the segment's base offset, and an int32 file
 * position.
 */
export const OFFSET_ENTRY_BYTES = 8
/** The size of a `.timeindex` entry: an int64 timestamp and an int32 relative offset. */
export const TIME_ENTRY_BYTES = 12

const UNKNOWN = -1
const INITIAL_CAPACITY = 16
/** Shared by all empty indexes to avoid allocations. */
const NO_INTS = new Int32Array(0)
const NO_DOUBLES = new Float64Array(0)

/**
 * The sparse offset index of a segment (`.index`). As in Kafka, an entry maps a batch's last offset, relative
 * to the segment's base offset, to its file position. If this process has seen the batch, the entry also has
 * its base offset, and so identifies an exact batch boundary.
 */
export class OffsetIndex {
  count = 0
  /** The number of leading entries that are already in the index file. */
  persistedCount = 0
  /** The size of the index file, or -1 if it is unknown or the file does not exist. */
  fileBytes = -1
  #lastOffsets: Int32Array = NO_INTS
  #positions: Int32Array = NO_INTS
  #baseOffsets: Int32Array = NO_INTS

  get byteLength(): number {
    return this.#lastOffsets.length * 12
  }

  lastOffsetAt(index: number): number {
    return this.#lastOffsets[index]!
  }

  positionAt(index: number): number {
    return this.#positions[index]!
  }

  /** Returns the relative base offset of an entry's batch, or -1 if it is unknown. */
  baseOffsetAt(index: number): number {
    return this.#baseOffsets[index]!
  }

  setBaseOffset(index: number, relativeBase: number): void {
    this.#baseOffsets[index] = relativeBase
  }

  append(relativeLast: number, position: number, relativeBase: number): void {
    assert(
      this.count === 0 || relativeLast > this.#lastOffsets[this.count - 1]!,
      'index offsets must increase',
    )
    if (this.count === this.#lastOffsets.length) {
      this.#lastOffsets = doubleCapacity(this.#lastOffsets)
      this.#positions = doubleCapacity(this.#positions)
      this.#baseOffsets = doubleCapacity(this.#baseOffsets)
    }
    this.#lastOffsets[this.count] = relativeLast
    this.#positions[this.count] = position
    this.#baseOffsets[this.count++] = relativeBase
  }

  /**
   * Returns the index of the last entry whose last offset is at or below `relativeOffset`, or -1 if there is
   * none.
   */
  floorByOffset(relativeOffset: number): number {
    return floorIndex(this.#lastOffsets, this.count, relativeOffset)
  }

  /** Returns the index of the last entry at or before file `position`, or -1 if there is none. */
  floorByPosition(position: number): number {
    return floorIndex(this.#positions, this.count, position)
  }

  /**
   * Returns the file position of the batch that contains `relativeOffset`, or -1 if the index alone cannot
   * determine it.
   */
  positionOfBatchContaining(relativeOffset: number): number {
    const index = this.floorByOffset(relativeOffset - 1) + 1
    if (index >= this.count) return -1
    const base = this.#baseOffsets[index]!
    const isInBatch =
      (base !== UNKNOWN && base <= relativeOffset) || this.#lastOffsets[index] === relativeOffset
    return isInBatch ? this.#positions[index]! : -1
  }

  /**
   * Returns the file position of the batch that starts at `relativeOffset`, or -1 if the index alone cannot
   * determine it.
   */
  positionOfBatchStartingAt(relativeOffset: number): number {
    const index = floorIndex(this.#lastOffsets, this.count, relativeOffset - 1) + 1
    return index < this.count && this.#baseOffsets[index] === relativeOffset ? this.#positions[index]! : -1
  }

  /** Removes the entries at or after file `position`. */
  truncateToPosition(position: number): void {
    while (this.count > 0 && this.#positions[this.count - 1]! >= position) this.count--
    this.persistedCount = Math.min(this.persistedCount, this.count)
  }

  /** Encodes the entries `[from, count)` in the `.index` file format. */
  encode(from: number): Buffer {
    const bytes = Buffer.allocUnsafe((this.count - from) * OFFSET_ENTRY_BYTES)
    for (let index = from; index < this.count; index++) {
      const at = (index - from) * OFFSET_ENTRY_BYTES
      writeInt32(bytes, at, this.#lastOffsets[index]!)
      writeInt32(bytes, at + 4, this.#positions[index]!)
    }
    return bytes
  }

  /**
   * Decodes an `.index` file, ignoring preallocated zeros at its end. Returns null if the entries are invalid
   * for a segment of `segmentBytes`.
   */
  static decode(bytes: Buffer, segmentBytes: number): OffsetIndex | null {
    if (bytes.length % OFFSET_ENTRY_BYTES !== 0) return null
    const index = new OffsetIndex()
    for (let at = 0; at < bytes.length; at += OFFSET_ENTRY_BYTES) {
      const last = readInt32(bytes, at)
      const position = readInt32(bytes, at + 4)
      const previous = index.count - 1
      if (previous >= 0 && last === 0 && position === 0) break
      if (last < 0 || position < 0 || position >= segmentBytes) return null
      if (previous >= 0 && (last <= index.lastOffsetAt(previous) || position <= index.positionAt(previous)))
        return null
      index.append(last, position, UNKNOWN)
    }
    index.persistedCount = index.count
    index.fileBytes = bytes.length
    return index
  }
}

/**
 * The sparse time index of a segment (`.timeindex`). Each entry holds the largest timestamp so far and the
 * offset of the batch that contains it.
 */
export class TimeIndex {
  count = 0
  persistedCount = 0
  fileBytes = -1
  #timestamps: Float64Array = NO_DOUBLES
  #offsets: Int32Array = NO_INTS

  get byteLength(): number {
    return this.#timestamps.length * 12
  }

  timestampAt(index: number): number {
    return this.#timestamps[index]!
  }

  offsetAt(index: number): number {
    return this.#offsets[index]!
  }

  /**
   * Adds an entry if its timestamp is larger than that of the last entry. Returns whether the entry was
   * added.
   */
  append(timestamp: number, relativeOffset: number): boolean {
    if (this.count > 0 && timestamp <= this.#timestamps[this.count - 1]!) return false
    if (timestamp < 0) return false
    if (this.count === this.#offsets.length) {
      this.#timestamps = doubleCapacity(this.#timestamps)
      this.#offsets = doubleCapacity(this.#offsets)
    }
    this.#timestamps[this.count] = timestamp
    this.#offsets[this.count++] = relativeOffset
    return true
  }

  /** Returns the index of the last entry at or before `timestamp`, or -1 if there is none. */
  floorByTimestamp(timestamp: number): number {
    return floorIndex(this.#timestamps, this.count, timestamp)
  }

  /** Removes the entries at or above `relativeOffset`. */
  truncateToOffset(relativeOffset: number): void {
    while (this.count > 0 && this.#offsets[this.count - 1]! >= relativeOffset) this.count--
    this.persistedCount = Math.min(this.persistedCount, this.count)
  }

  encode(from: number): Buffer {
    const bytes = Buffer.allocUnsafe((this.count - from) * TIME_ENTRY_BYTES)
    for (let index = from; index < this.count; index++) {
      const at = (index - from) * TIME_ENTRY_BYTES
      writeInt64(bytes, at, this.#timestamps[index]!)
      writeInt32(bytes, at + 8, this.#offsets[index]!)
    }
    return bytes
  }

  static decode(bytes: Buffer): TimeIndex | null {
    if (bytes.length % TIME_ENTRY_BYTES !== 0) return null
    const index = new TimeIndex()
    for (let at = 0; at < bytes.length; at += TIME_ENTRY_BYTES) {
      const timestamp = readInt64(bytes, at)
      const offset = readInt32(bytes, at + 8)
      const previous = index.count - 1
      if (timestamp === 0 && offset === 0 && at > 0) break
      if (timestamp < 0 || offset < 0) return null
      if (previous >= 0 && offset < index.offsetAt(previous)) return null
      if (!index.append(timestamp, offset)) return null
    }
    index.persistedCount = index.count
    index.fileBytes = bytes.length
    return index
  }
}

function floorIndex(column: Int32Array | Float64Array, count: number, value: number): number {
  let low = 0
  let high = count
  while (low < high) {
    const middle = (low + high) >>> 1
    if (column[middle]! <= value) low = middle + 1
    else high = middle
  }
  return low - 1
}

/** Returns a copy of a typed array with twice the length. */
export function doubleCapacity<T extends Int32Array | Float64Array>(column: T): T {
  const copy = new (column.constructor as new (length: number) => T)(
    Math.max(INITIAL_CAPACITY, column.length * 2),
  )
  copy.set(column)
  return copy
}
