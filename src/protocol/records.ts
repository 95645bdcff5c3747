import { precondition } from '../base/assert.ts'
import { unsignedVarintSize, zigzag32 } from '../base/bytes.ts'
import { compress, EVENT_LOOP_LIMITS } from './compression.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchHasLogAppendTime,
  batchMaxTimestamp,
  batchNextOffset,
  batchRecordCount,
  type Compression,
  encodeBatchAttributes,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  NO_SEQUENCE,
  NO_TIMESTAMP,
  writeBatchHeader,
} from './record-batch.ts'
import { RecordCursor, type RecordFormatErrorKind } from './record-cursor.ts'

export { DecompressionError } from './compression-error.ts'
export { RecordCursor, type RecordFormatErrorKind } from './record-cursor.ts'

/** Thrown if the records of a batch cannot be decoded or do not match the batch header. */
export class MalformedRecordsError extends Error {
  override readonly name = 'MalformedRecordsError'
  readonly kind: RecordFormatErrorKind

  constructor(kind: RecordFormatErrorKind) {
    super(`malformed records: ${kind}`)
    this.kind = kind
  }
}

export interface RecordHeader {
  readonly key: string
  readonly value: Buffer | null
}

/** A decoded Kafka record. A null key or value is distinct from an empty buffer (D14). */
export interface DecodedRecord {
  readonly offset: number
  /** Unix milliseconds, or -1 if the record has no timestamp. */
  readonly timestamp: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}

/** A record in a log. Its offset can be reused after data loss, but never with the same leader epoch. */
export interface StoredRecord extends DecodedRecord {
  readonly leaderEpoch: number
}

const NO_HEADERS: readonly RecordHeader[] = []

/**
 * Decodes the records of the batch at `position`, whose header must already be validated. Keys and values are
 * slices of the batch or of its decompressed records.
 * @throws MalformedRecordsError or DecompressionError
 */
export function decodeRecords(batch: Buffer, position = 0): DecodedRecord[] {
  const cursor = new RecordCursor(batch, position)
  const records: DecodedRecord[] = []
  while (cursor.next()) records.push(readRecord(cursor))
  if (cursor.decompressionError !== null) throw cursor.decompressionError
  if (cursor.error !== null) throw new MalformedRecordsError(cursor.error)
  return records
}

/** Returns the cursor's current record. Keys and values are slices of `cursor.bytes`. */
export function readRecord(cursor: RecordCursor): DecodedRecord {
  return {
    offset: cursor.offset,
    timestamp: cursor.timestamp,
    key: sliceOf(cursor.bytes, cursor.keyPosition, cursor.keyLength),
    value: sliceOf(cursor.bytes, cursor.valuePosition, cursor.valueLength),
    headers: cursor.headerCount === 0 ? NO_HEADERS : decodeHeaders(cursor),
  }
}

function decodeHeaders(cursor: RecordCursor): RecordHeader[] {
  const headers: RecordHeader[] = []
  while (cursor.nextHeader()) {
    const { headerKeyPosition: start, headerKeyLength: length } = cursor
    headers.push({
      key: cursor.bytes.toString('utf8', start, start + length),
      value: sliceOf(cursor.bytes, cursor.headerValuePosition, cursor.headerValueLength),
    })
  }
  return headers
}

function sliceOf(bytes: Buffer, position: number, length: number): Buffer | null {
  return length < 0 ? null : bytes.subarray(position, position + length)
}

/** Scans all records of a batch, decompressing them if necessary. Returns the first format error, or null. */
export function findRecordFormatError(batch: Buffer, position = 0): RecordFormatErrorKind | null {
  const cursor = new RecordCursor(batch, position)
  while (cursor.next());
  return cursor.error
}

/** The result of an offset lookup by timestamp. */
export interface OffsetAndTimestamp {
  readonly offset: number
  readonly timestamp: number
}

/**
 * Returns the batch's first record at or after both `timestamp` and `offsetMin` (E13), or null if there is
 * none or the records are unreadable. If the batch is too large to scan on the event loop, returns its first
 * eligible offset, which may be too early but never too late.
 */
export function firstRecordAtOrAfter(
  batch: Buffer,
  position: number,
  timestamp: number,
  offsetMin = 0,
): OffsetAndTimestamp | null {
  const cursor = new RecordCursor(batch, position, EVENT_LOOP_LIMITS)
  if (exceedsEventLoopLimits(cursor, batch, position))
    return { offset: Math.max(offsetMin, batchBaseOffset(batch, position)), timestamp }
  while (cursor.next())
    if (cursor.timestamp >= timestamp && cursor.offset >= offsetMin)
      return { offset: cursor.offset, timestamp: cursor.timestamp }
  return null
}

/**
 * Returns the first record with the largest timestamp from `offsetMin` on (E13), or null if no such record is
 * readable. If the batch is too large to scan on the event loop, returns its last offset.
 */
export function maxTimestampRecord(
  batch: Buffer,
  position: number,
  offsetMin = 0,
): OffsetAndTimestamp | null {
  const cursor = new RecordCursor(batch, position, EVENT_LOOP_LIMITS)
  if (exceedsEventLoopLimits(cursor, batch, position))
    return { offset: batchNextOffset(batch, position) - 1, timestamp: batchMaxTimestamp(batch, position) }
  let offset = -1
  let timestamp = NO_TIMESTAMP
  while (cursor.next()) {
    if (cursor.offset < offsetMin || (offset >= 0 && cursor.timestamp <= timestamp)) continue
    offset = cursor.offset
    timestamp = cursor.timestamp
    if (batchHasLogAppendTime(batch, position)) break
  }
  return offset < 0 ? null : { offset, timestamp }
}

function exceedsEventLoopLimits(cursor: RecordCursor, batch: Buffer, position: number): boolean {
  if (cursor.decompressionError?.kind === 'too-large') return true
  return batchRecordCount(batch, position) > EVENT_LOOP_LIMITS.recordsMax
}

/** A record to encode. Its bytes are copied into the batch. */
export interface RecordInput {
  /** Unix milliseconds. Default: -1 (no timestamp). */
  readonly timestamp?: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers?: readonly RecordHeader[]
}

/** The input of `encodeBatch`. Omitted fields get the format's neutral value: none, 0 or -1. */
export interface BatchInput {
  readonly baseOffset?: number
  readonly leaderEpoch?: number
  readonly producerId?: number
  readonly producerEpoch?: number
  readonly baseSequence?: number
  /** The time to which the records' timestamps are relative. Default: the first record's timestamp. */
  readonly baseTimestamp?: number
  readonly isTransactional?: boolean
  readonly isControl?: boolean
  readonly timestampType?: 'CreateTime' | 'LogAppendTime'
  readonly compression?: Compression
  /** The records to encode in the batch. Must not be empty. */
  readonly records: readonly RecordInput[]
}

/**
 * Encodes the records as one batch with a valid CRC. The base offset defaults to 0 and the leader epoch to
 * -1, as a producer sends them. zstd requires `loadCompression()` to have resolved.
 */
export function encodeBatch(input: BatchInput): Buffer {
  const { records } = input
  precondition(records.length > 0, 'a batch must contain at least one record')
  const compression = input.compression ?? 'none'
  let maxTimestamp = records[0]!.timestamp ?? NO_TIMESTAMP
  const baseTimestamp = input.baseTimestamp ?? maxTimestamp
  let bodyBytes = 0
  const sizes: number[] = []
  for (let index = 0; index < records.length; index++) {
    const record = records[index]!
    const timestamp = record.timestamp ?? NO_TIMESTAMP
    if (timestamp > maxTimestamp) maxTimestamp = timestamp
    const bytes = recordBytes(record, index, timestamp - baseTimestamp)
    bodyBytes += unsignedVarintSize(zigzag32(bytes)) + bytes
    sizes.push(bytes)
  }
  const batch = Buffer.allocUnsafe(BATCH_HEADER_BYTES + bodyBytes)
  let cursor = BATCH_HEADER_BYTES
  for (let index = 0; index < records.length; index++) {
    const record = records[index]!
    cursor = writeVarint(batch, cursor, sizes[index]!)
    cursor = writeRecord(batch, cursor, record, index, (record.timestamp ?? NO_TIMESTAMP) - baseTimestamp)
  }
  precondition(cursor === batch.length, 'encoded records must match their computed size')
  const result = compression === 'none' ? batch : compressBody(compression, batch)
  writeBatchHeader(result, 0, result.length, {
    baseOffset: input.baseOffset ?? 0,
    leaderEpoch: input.leaderEpoch ?? -1,
    attributes: encodeBatchAttributes({
      compression,
      hasLogAppendTime: input.timestampType === 'LogAppendTime',
      isTransactional: input.isTransactional ?? false,
      isControl: input.isControl ?? false,
    }),
    lastOffsetDelta: records.length - 1,
    baseTimestamp,
    maxTimestamp,
    producerId: input.producerId ?? NO_PRODUCER_ID,
    producerEpoch: input.producerEpoch ?? NO_PRODUCER_EPOCH,
    baseSequence: input.baseSequence ?? NO_SEQUENCE,
    recordCount: records.length,
  })
  return result
}

/** Returns a new batch buffer with the records compressed. The caller must write the header. */
function compressBody(compression: Exclude<Compression, 'none'>, uncompressed: Buffer): Buffer {
  const body = compress(compression, uncompressed.subarray(BATCH_HEADER_BYTES))
  const batch = Buffer.allocUnsafe(BATCH_HEADER_BYTES + body.length)
  batch.set(body, BATCH_HEADER_BYTES)
  return batch
}

/** Returns the encoded size of a record, excluding its length field. */
function recordBytes(record: RecordInput, offsetDelta: number, timestampDelta: number): number {
  let bytes =
    1 +
    varlongBytes(timestampDelta) +
    unsignedVarintSize(zigzag32(offsetDelta)) +
    fieldBytes(record.key) +
    fieldBytes(record.value)
  const headers = record.headers ?? NO_HEADERS
  bytes += unsignedVarintSize(zigzag32(headers.length))
  for (const header of headers) {
    const keyBytes = Buffer.byteLength(header.key)
    bytes += unsignedVarintSize(zigzag32(keyBytes)) + keyBytes + fieldBytes(header.value)
  }
  return bytes
}

function fieldBytes(field: Buffer | null): number {
  return field === null ? 1 : unsignedVarintSize(zigzag32(field.length)) + field.length
}

/** Writes a record without its length field, and returns the end position. */
function writeRecord(
  target: Buffer,
  position: number,
  record: RecordInput,
  offsetDelta: number,
  timestampDelta: number,
): number {
  let cursor = position
  target[cursor++] = 0
  cursor = writeVarlong(target, cursor, timestampDelta)
  cursor = writeVarint(target, cursor, offsetDelta)
  cursor = writeField(target, cursor, record.key)
  cursor = writeField(target, cursor, record.value)
  const headers = record.headers ?? NO_HEADERS
  cursor = writeVarint(target, cursor, headers.length)
  for (const header of headers) {
    cursor = writeVarint(target, cursor, Buffer.byteLength(header.key))
    cursor += target.write(header.key, cursor, 'utf8')
    cursor = writeField(target, cursor, header.value)
  }
  return cursor
}

function writeField(target: Buffer, position: number, field: Buffer | null): number {
  if (field === null) return writeVarint(target, position, -1)
  const cursor = writeVarint(target, position, field.length)
  target.set(field, cursor)
  return cursor + field.length
}

/** Writes a zigzag varint and returns the end position. */
export function writeVarint(target: Buffer, position: number, value: number): number {
  let rest = zigzag32(value)
  let cursor = position
  while (rest >= 0x80) {
    target[cursor++] = (rest & 0x7f) | 0x80
    rest >>>= 7
  }
  target[cursor++] = rest
  return cursor
}

/** Zigzag-encodes an integer within ±2^52, the range in which an encoded timestamp delta stays exact. */
function zigzag53(value: number): number {
  return value >= 0 ? value * 2 : -value * 2 - 1
}

/** Returns the size of the zigzag varlong for an integer within ±2^52. */
export function varlongBytes(value: number): number {
  let bytes = 1
  for (let rest = zigzag53(value); rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes++
  return bytes
}

/** Writes an integer within ±2^52 as a zigzag varlong, and returns the end position. */
export function writeVarlong(target: Buffer, position: number, value: number): number {
  let rest = zigzag53(value)
  let cursor = position
  while (rest >= 0x80) {
    target[cursor++] = (rest % 0x80) | 0x80
    rest = Math.floor(rest / 0x80)
  }
  target[cursor++] = rest
  return cursor
}
