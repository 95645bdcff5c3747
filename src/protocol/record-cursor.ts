import { unzigzag32 } from '../base/bytes.ts'
import {
  DECOMPRESSION_LIMITS,
  DecompressionError,
  type DecompressionLimits,
  decompress,
} from './compression.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBaseTimestamp,
  batchBytes,
  batchCompression,
  batchHasLogAppendTime,
  batchLastOffsetDelta,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchRecordCount,
} from './record-batch.ts'

/**
 * Why the records of a batch cannot be decoded.
 * - `truncated`: a field extends past its record.
 * - `bad-varint`: a varint is too long for its type.
 * - `bad-length`: a record's length exceeds the batch or does not match its fields.
 * - `bad-offset`: an offset does not increase or is outside the batch.
 * - `bad-headers`: the header count is impossible, or a header name is null.
 * - `too-many-headers`: a produced record exceeds `RECORD_HEADERS_MAX`.
 * - `trailing-bytes`: data follows the last record.
 * - `bad-compression`: the records cannot be decompressed within the limits.
 */
export type RecordFormatErrorKind =
  | 'truncated'
  | 'bad-varint'
  | 'bad-length'
  | 'bad-offset'
  | 'bad-headers'
  | 'too-many-headers'
  | 'trailing-bytes'
  | 'bad-compression'

/**
 * The minimum size of a Kafka record after its length field: one byte each for the attributes, two deltas,
 * key length, value length and header count.
 */
const RECORD_BYTES_MIN = 6
/** One byte each for a header's name length and value length. */
const HEADER_BYTES_MIN = 2
const TWO_28 = 2 ** 28

/**
 * Iterates over the records of a batch without per-record allocations. `next()` sets the cursor's fields to
 * positions in `bytes` (the batch or its decompressed records) and to lengths, with -1 for null (D14).
 * Malformed data never throws: `next()` returns false and sets `error`. Call `reset` to reuse the cursor.
 *
 *   record: length varint · attributes int8 · timestamp delta varlong · offset delta varint · key · value ·
 *   header count varint · headers (name, value); each key, name and value is a length varint and bytes
 */
export class RecordCursor {
  bytes: Buffer
  offset = -1
  /** The leader epoch of the batch. */
  leaderEpoch = -1
  /**
   * The record's timestamp in Unix milliseconds, or -1. With LogAppendTime, this is the broker's append time.
   */
  timestamp = -1
  keyPosition = 0
  keyLength = -1
  valuePosition = 0
  valueLength = -1
  headerCount = 0
  /** Start position of the current record, including its length field. */
  recordPosition = 0
  recordEnd = 0
  /**
   * Position of the current header's name. After `next()`, the header fields describe the record's last
   * header until `nextHeader` is called.
   */
  headerKeyPosition = 0
  headerKeyLength = 0
  headerValuePosition = 0
  headerValueLength = -1
  error: RecordFormatErrorKind | null = null
  /** The underlying cause if `error` is `bad-compression`. */
  decompressionError: DecompressionError | null = null

  readonly #limits: DecompressionLimits
  #position = 0
  /** Exclusive bound for reads: the end of the current record, or of all records. */
  #limit = 0
  #end = 0
  #index = 0
  #count = 0
  #baseOffset = 0
  #baseTimestamp = 0
  /** The batch's max timestamp, which applies to every record if the batch uses LogAppendTime. */
  #appendTimestamp = -1
  #hasAppendTime = false
  #lastOffsetDelta = 0
  #previousOffsetDelta = -1
  #origin = 0
  #isBorrowed = false
  #headersPosition = 0
  #nextHeaderPosition = 0
  #headerIndex = 0

  /**
   * Creates a cursor over a batch's records, and decompresses them if necessary. The header of the batch at
   * `position` must already be validated.
   */
  constructor(batch: Buffer, position = 0, limits: DecompressionLimits = DECOMPRESSION_LIMITS) {
    this.#limits = limits
    this.bytes = batch
    this.reset(batch, position)
  }

  /** Positions the cursor before the first record of another batch. */
  reset(batch: Buffer, position = 0): void {
    this.error = null
    this.decompressionError = null
    this.#index = 0
    this.#previousOffsetDelta = -1
    this.headerCount = 0
    this.#headerIndex = 0
    this.#count = batchRecordCount(batch, position)
    this.#baseOffset = batchBaseOffset(batch, position)
    this.leaderEpoch = batchLeaderEpoch(batch, position)
    this.#baseTimestamp = batchBaseTimestamp(batch, position)
    this.#lastOffsetDelta = batchLastOffsetDelta(batch, position)
    this.#hasAppendTime = batchHasLogAppendTime(batch, position)
    this.#appendTimestamp = batchMaxTimestamp(batch, position)
    const end = position + batchBytes(batch, position)
    const compression = batchCompression(batch, position)
    this.#isBorrowed = compression === 'none'
    this.#origin = this.#isBorrowed ? position : 0
    if (compression === 'none') {
      this.bytes = batch
      this.#position = position + BATCH_HEADER_BYTES
      this.#end = end
    } else {
      this.bytes = this.#decompress(compression, batch.subarray(position + BATCH_HEADER_BYTES, end))
      this.#position = 0
      this.#end = this.bytes.length
    }
  }

  /** Start position of the batch in `bytes`, or 0 if `bytes` holds decompressed records. */
  get origin(): number {
    return this.#origin
  }

  /**
   * Points the cursor at a copy of the current batch, and keeps the iteration progress. Invalidates the
   * positions of the current record.
   */
  relocate(batch: Buffer, position: number): void {
    if (!this.#isBorrowed) return
    const shift = position - this.#origin
    this.bytes = batch
    this.#origin = position
    this.#position += shift
    this.#end += shift
  }

  /** Advances to the next record. Returns false after the last record, and permanently after an error. */
  next(): boolean {
    if (this.error !== null) return false
    if (this.#index >= this.#count) {
      if (this.#position !== this.#end) this.error = 'trailing-bytes'
      return false
    }
    this.recordPosition = this.#position
    this.#limit = this.#end
    const length = this.#varint()
    const end = this.#position + length
    if (length < RECORD_BYTES_MIN || end > this.#end) return this.#fail('bad-length')
    this.#limit = end
    this.#position++
    const timestampDelta = this.#varlong()
    const offsetDelta = this.#varint()
    this.keyLength = this.#skipField()
    this.keyPosition = this.#position - Math.max(0, this.keyLength)
    this.valueLength = this.#skipField()
    this.valuePosition = this.#position - Math.max(0, this.valueLength)
    this.headerCount = this.#varint()
    this.#headersPosition = this.#position
    this.#headerIndex = 0
    if (this.headerCount !== 0) this.#skipHeaders()
    if (this.error !== null) return false
    if (this.#position !== end) return this.#fail('bad-length')
    if (offsetDelta <= this.#previousOffsetDelta || offsetDelta > this.#lastOffsetDelta)
      return this.#fail('bad-offset')
    this.#previousOffsetDelta = offsetDelta
    this.#index++
    this.recordEnd = end
    this.offset = this.#baseOffset + offsetDelta
    this.timestamp = this.#hasAppendTime ? this.#appendTimestamp : this.#baseTimestamp + timestampDelta
    return true
  }

  /**
   * Advances to the current record's next header and updates the header fields. After the last header,
   * returns false and rewinds, so that the headers can be read again.
   */
  nextHeader(): boolean {
    if (this.error !== null || this.#headerIndex >= this.headerCount) {
      this.#headerIndex = 0
      return false
    }
    const recordsPosition = this.#position
    this.#position = this.#headerIndex === 0 ? this.#headersPosition : this.#nextHeaderPosition
    this.#readHeader()
    this.#nextHeaderPosition = this.#position
    this.#position = recordsPosition
    this.#headerIndex++
    return true
  }

  #skipHeaders(): void {
    const count = this.headerCount
    if (count < 0 || count * HEADER_BYTES_MIN > this.#limit - this.#position) {
      this.#fail('bad-headers')
      return
    }
    for (let index = 0; index < count && this.error === null; index++) this.#readHeader()
  }

  #readHeader(): void {
    this.headerKeyLength = this.#skipField()
    this.headerKeyPosition = this.#position - this.headerKeyLength
    if (this.headerKeyLength < 0) this.#fail('bad-headers')
    this.headerValueLength = this.#skipField()
    this.headerValuePosition = this.#position - Math.max(0, this.headerValueLength)
  }

  /**
   * Skips a length-prefixed field and returns its length, or -1 for null. As in Kafka, any negative length
   * means null.
   */
  #skipField(): number {
    const length = this.#varint()
    if (length < 0) return -1
    if (length > this.#limit - this.#position) {
      this.#fail('truncated')
      return -1
    }
    this.#position += length
    return length
  }

  /**
   * Reads a zigzag varint. Handles only the common one-byte case itself, to stay small enough for inlining.
   */
  #varint(): number {
    const position = this.#position
    const byte = this.bytes[position]!
    if (position >= this.#limit || byte >= 0x80) return this.#multiByteVarint()
    this.#position = position + 1
    return (byte >>> 1) ^ -(byte & 1)
  }

  #varlong(): number {
    const position = this.#position
    const byte = this.bytes[position]!
    if (position >= this.#limit || byte >= 0x80) return this.#multiByteVarlong()
    this.#position = position + 1
    return (byte >>> 1) ^ -(byte & 1)
  }

  #multiByteVarint(): number {
    const bytes = this.bytes
    let value = 0
    for (let shift = 0; shift < 35; shift += 7) {
      if (this.#position >= this.#limit) {
        this.#fail('truncated')
        return 0
      }
      const byte = bytes[this.#position++]!
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) return unzigzag32(value)
    }
    this.#fail('bad-varint')
    return 0
  }

  /** Reads a zigzag varlong. The result is exact within ±2^53, which covers timestamps. */
  #multiByteVarlong(): number {
    const bytes = this.bytes
    let low = 0
    let high = 0
    let scale = 1
    for (let shift = 0; shift < 70; shift += 7) {
      if (this.#position >= this.#limit) {
        this.#fail('truncated')
        return 0
      }
      const byte = bytes[this.#position++]!
      if (shift < 28) low |= (byte & 0x7f) << shift
      else {
        high += (byte & 0x7f) * scale
        scale *= 0x80
      }
      if (byte >= 0x80) continue
      if (high === 0) return unzigzag32(low)
      const half = high * (TWO_28 / 2) + (low >>> 1)
      return (low & 1) === 0 ? half : -half - 1
    }
    this.#fail('bad-varint')
    return 0
  }

  /** Records `error` unless an earlier error is already set. */
  #fail(error: RecordFormatErrorKind): false {
    this.error ??= error
    return false
  }

  #decompress(compression: Exclude<ReturnType<typeof batchCompression>, 'none'>, block: Buffer): Buffer {
    if (typeof compression !== 'number') {
      try {
        return decompress(compression, block, this.#limits)
      } catch (error) {
        if (!(error instanceof DecompressionError)) throw error
        this.decompressionError = error
      }
    }
    this.error = 'bad-compression'
    return block
  }
}
