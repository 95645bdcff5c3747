import { readInt16, readInt32, readInt64, writeInt16, writeInt32, writeInt64 } from '../base/bytes.ts'
import { crc32c } from './crc32c.ts'

/**
 * In-place access to Kafka record batches of format v2 (KIP-98). Functions take a buffer and the position of
 * the batch's first byte. Accessors do not allocate or check bounds, so call `validateBatchHeader` first.
 * Unless documented otherwise, a function reads only the 61-byte header.
 *
 *   0 baseOffset int64 · 8 length int32 (of the rest) · 12 leaderEpoch int32 · 16 magic int8 ·
 *   17 crc uint32 (of the rest) · 21 attributes int16 · 23 lastOffsetDelta int32 ·
 *   27 baseTimestamp int64 · 35 maxTimestamp int64 · 43 producerId int64 · 51 producerEpoch int16 ·
 *   53 baseSequence int32 · 57 count int32 · 61 records, optionally compressed as one block
 */

export const BATCH_HEADER_BYTES = 61
/** Size of the base offset and length fields, which the batch length excludes. */
export const LOG_OVERHEAD_BYTES = 12
export const BATCH_MAGIC = 2
/** Bytes up to and including the magic byte: the minimum needed to identify the format. */
const BATCH_MAGIC_END = 17

const LENGTH_POSITION = 8
const LEADER_EPOCH_POSITION = 12
const MAGIC_POSITION = 16
const CRC_POSITION = 17
const ATTRIBUTES_POSITION = 21
const LAST_OFFSET_DELTA_POSITION = 23
const BASE_TIMESTAMP_POSITION = 27
const MAX_TIMESTAMP_POSITION = 35
const PRODUCER_ID_POSITION = 43
const PRODUCER_EPOCH_POSITION = 51
const BASE_SEQUENCE_POSITION = 53
const RECORD_COUNT_POSITION = 57

/** The attribute bits that hold the compression type. */
export const COMPRESSION_MASK = 0x07
const LOG_APPEND_TIME_BIT = 0x08
export const TRANSACTIONAL_BIT = 0x10
const CONTROL_BIT = 0x20
/**
 * Attribute bit: the base timestamp is the time after which compaction may remove the batch's tombstones
 * (KIP-534).
 */
export const DELETE_HORIZON_BIT = 0x40

export const NO_PRODUCER_ID = -1
/**
 * The lowest producer ID reserved for the broker's internal state machines. Such IDs are never assigned to
 * clients, and partitions never expire their state. Below 2^53, so that it is exact as a number. The upper
 * half of the reserved IDs holds idempotency keys instead: see `isKeyedProducerId`.
 */
export const MACHINE_PRODUCER_ID_MIN = 2 ** 52
export const NO_PRODUCER_EPOCH = -1
export const NO_SEQUENCE = -1
export const NO_TIMESTAMP = -1

/** The compression types, indexed by their code in the batch attributes. */
export const COMPRESSIONS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
export type Compression = (typeof COMPRESSIONS)[number]

/** Returns the code of a compression type in the batch attributes. */
export function compressionCode(compression: Compression): number {
  return COMPRESSIONS.indexOf(compression)
}

/**
 * Returns the offset that the records' offset deltas are relative to. After compaction, the first record may
 * have a higher offset.
 */
export function batchBaseOffset(buffer: Buffer, position: number): number {
  return readInt64(buffer, position)
}

/**
 * Returns the total batch size according to the length field. Unless the header was validated, the result may
 * be arbitrary, even negative.
 */
export function batchBytes(buffer: Buffer, position: number): number {
  return readInt32(buffer, position + LENGTH_POSITION) + LOG_OVERHEAD_BYTES
}

export function batchLeaderEpoch(buffer: Buffer, position: number): number {
  return readInt32(buffer, position + LEADER_EPOCH_POSITION)
}

export function batchMagic(buffer: Buffer, position: number): number {
  return (buffer[position + MAGIC_POSITION]! << 24) >> 24
}

/** Returns the stored CRC-32C as an unsigned number. */
export function batchCrc(buffer: Buffer, position: number): number {
  return readInt32(buffer, position + CRC_POSITION) >>> 0
}

export function batchAttributes(buffer: Buffer, position: number): number {
  return readInt16(buffer, position + ATTRIBUTES_POSITION)
}

export function batchLastOffsetDelta(buffer: Buffer, position: number): number {
  return readInt32(buffer, position + LAST_OFFSET_DELTA_POSITION)
}

/**
 * Returns the batch's last offset (inclusive). Compaction preserves this value even if it removes that
 * record.
 */
export function batchLastOffset(buffer: Buffer, position: number): number {
  return readInt64(buffer, position) + readInt32(buffer, position + LAST_OFFSET_DELTA_POSITION)
}

/** Returns the first offset after the batch. */
export function batchNextOffset(buffer: Buffer, position: number): number {
  return batchLastOffset(buffer, position) + 1
}

/**
 * Returns the timestamp in ms that the records' deltas are relative to, or -1. If the delete horizon bit is
 * set, the value is the delete horizon (KIP-534).
 */
export function batchBaseTimestamp(buffer: Buffer, position: number): number {
  return readInt64(buffer, position + BASE_TIMESTAMP_POSITION)
}

/**
 * Returns the batch's largest timestamp in ms, or -1. With LogAppendTime, this is the timestamp of every
 * record.
 */
export function batchMaxTimestamp(buffer: Buffer, position: number): number {
  return readInt64(buffer, position + MAX_TIMESTAMP_POSITION)
}

/** Returns the producer ID, or -1 if the producer is not idempotent. */
export function batchProducerId(buffer: Buffer, position: number): number {
  return readInt64(buffer, position + PRODUCER_ID_POSITION)
}

export function batchProducerEpoch(buffer: Buffer, position: number): number {
  return readInt16(buffer, position + PRODUCER_EPOCH_POSITION)
}

/** Returns the sequence number of the first record, or -1 if the batch has no sequence. */
export function batchBaseSequence(buffer: Buffer, position: number): number {
  return readInt32(buffer, position + BASE_SEQUENCE_POSITION)
}

/**
 * Returns the sequence number of the last record, or -1 if the batch has no sequence. Sequences wrap from
 * 2^31-1 to 0 (G2).
 */
export function batchLastSequence(buffer: Buffer, position: number): number {
  const base = readInt32(buffer, position + BASE_SEQUENCE_POSITION)
  if (base < 0) return NO_SEQUENCE
  return addToSequence(base, readInt32(buffer, position + LAST_OFFSET_DELTA_POSITION))
}

/** Adds `count` to a producer sequence number, modulo 2^31. Both arguments must be non-negative. */
export function addToSequence(sequence: number, count: number): number {
  return (sequence + count) & 0x7fffffff
}

export function batchRecordCount(buffer: Buffer, position: number): number {
  return readInt32(buffer, position + RECORD_COUNT_POSITION)
}

/** Returns the compression type, or the raw code (5 to 7) if the type is unknown. */
export function batchCompression(buffer: Buffer, position: number): Compression | number {
  const code = buffer[position + ATTRIBUTES_POSITION + 1]! & COMPRESSION_MASK
  return COMPRESSIONS[code] ?? code
}

export function batchIsCompressed(buffer: Buffer, position: number): boolean {
  return (buffer[position + ATTRIBUTES_POSITION + 1]! & COMPRESSION_MASK) !== 0
}

export function batchIsTransactional(buffer: Buffer, position: number): boolean {
  return (buffer[position + ATTRIBUTES_POSITION + 1]! & TRANSACTIONAL_BIT) !== 0
}

export function batchIsControl(buffer: Buffer, position: number): boolean {
  return (buffer[position + ATTRIBUTES_POSITION + 1]! & CONTROL_BIT) !== 0
}

/** Returns whether the broker assigned the timestamps (`message.timestamp.type=LogAppendTime`). */
export function batchHasLogAppendTime(buffer: Buffer, position: number): boolean {
  return (buffer[position + ATTRIBUTES_POSITION + 1]! & LOG_APPEND_TIME_BIT) !== 0
}

/**
 * Returns whether the base timestamp holds the time after which compaction may remove the batch's tombstones.
 */
export function batchHasDeleteHorizon(buffer: Buffer, position: number): boolean {
  return (buffer[position + ATTRIBUTES_POSITION + 1]! & DELETE_HORIZON_BIT) !== 0
}

/** Builds the attributes field of a batch header. */
export function encodeBatchAttributes(parts: {
  compression: Compression
  hasLogAppendTime: boolean
  isTransactional: boolean
  isControl: boolean
}): number {
  return (
    compressionCode(parts.compression) |
    (parts.hasLogAppendTime ? LOG_APPEND_TIME_BIT : 0) |
    (parts.isTransactional ? TRANSACTIONAL_BIT : 0) |
    (parts.isControl ? CONTROL_BIT : 0)
  )
}

/**
 * Why a batch header is invalid.
 * - `truncated`: the data ends before the batch does.
 * - `bad-length`: the batch is shorter than a header.
 * - `bad-magic`: the format is not v2.
 * - `bad-offset`: the base offset is negative.
 * - `bad-count`: the record count does not fit the offset range.
 * - `bad-compression`: the compression type is unknown.
 */
type BatchHeaderErrorKind =
  | 'truncated'
  | 'bad-length'
  | 'bad-magic'
  | 'bad-offset'
  | 'bad-count'
  | 'bad-compression'

/**
 * Validates the header of a stored or fetched batch in `buffer[position, end)`, and returns the error or
 * null. After success, the accessors and the batch length are safe to use. Accepts batches from which
 * compaction removed some or all records. Does not verify the CRC.
 */
export function validateBatchHeader(
  buffer: Buffer,
  position: number,
  end: number,
): BatchHeaderErrorKind | null {
  const bytesLeft = end - position
  if (bytesLeft < BATCH_MAGIC_END) return 'truncated'
  const bytes = batchBytes(buffer, position)
  if (batchMagic(buffer, position) !== BATCH_MAGIC) return 'bad-magic'
  if (bytes < BATCH_HEADER_BYTES) return 'bad-length'
  if (bytes > bytesLeft) return 'truncated'
  if (buffer[position]! >= 0x80) return 'bad-offset'
  const lastOffsetDelta = batchLastOffsetDelta(buffer, position)
  const count = batchRecordCount(buffer, position)
  if (lastOffsetDelta < 0 || count < 0 || count - 1 > lastOffsetDelta) return 'bad-count'
  if ((batchAttributes(buffer, position) & COMPRESSION_MASK) >= COMPRESSIONS.length) return 'bad-compression'
  return null
}

/**
 * Returns whether the stored CRC matches the batch's content. Reads the entire batch, whose header must
 * already be validated.
 */
export function isBatchCrcValid(buffer: Buffer, position: number): boolean {
  const end = position + batchBytes(buffer, position)
  return batchCrc(buffer, position) === crc32c(buffer, position + ATTRIBUTES_POSITION, end)
}

/** Recomputes the CRC over the batch's current content and stores it in the header. */
export function writeBatchCrc(buffer: Buffer, position: number): void {
  const end = position + batchBytes(buffer, position)
  writeInt32(buffer, position + CRC_POSITION, crc32c(buffer, position + ATTRIBUTES_POSITION, end))
}

/**
 * Writes the leader-assigned base offset and leader epoch into the header. The CRC covers neither field (D2).
 */
export function stampBatch(buffer: Buffer, position: number, baseOffset: number, leaderEpoch: number): void {
  writeInt64(buffer, position, baseOffset)
  writeInt32(buffer, position + LEADER_EPOCH_POSITION, leaderEpoch)
}

/**
 * Applies LogAppendTime to a batch (D8): sets the attribute bit and the max timestamp, and recomputes the
 * CRC.
 */
export function stampLogAppendTime(buffer: Buffer, position: number, timestampMs: number): void {
  const attributes = batchAttributes(buffer, position) | LOG_APPEND_TIME_BIT
  writeInt16(buffer, position + ATTRIBUTES_POSITION, attributes)
  writeInt64(buffer, position + MAX_TIMESTAMP_POSITION, timestampMs)
  writeBatchCrc(buffer, position)
}

/**
 * Applies CreateTime to a produced batch (D8): overwrites the producer's max timestamp with the actual
 * `maxTimestamp` and clears the LogAppendTime bit. Recomputes the CRC only if the header changes. Above 2^53,
 * a declared value within rounding error is left unchanged.
 */
export function stampCreateTime(buffer: Buffer, position: number, maxTimestamp: number): void {
  const declared = batchMaxTimestamp(buffer, position)
  const isCorrect =
    declared === maxTimestamp ||
    (maxTimestamp > Number.MAX_SAFE_INTEGER &&
      Math.abs(declared - maxTimestamp) <= maxTimestamp * ROUNDING_TOLERANCE)
  if (isCorrect && !batchHasLogAppendTime(buffer, position)) return
  writeInt16(buffer, position + ATTRIBUTES_POSITION, batchAttributes(buffer, position) & ~LOG_APPEND_TIME_BIT)
  if (!isCorrect) writeInt64(buffer, position + MAX_TIMESTAMP_POSITION, maxTimestamp)
  writeBatchCrc(buffer, position)
}

/**
 * The relative rounding error allowed when comparing record timestamps above 2^53, where JavaScript numbers
 * are inexact.
 */
const ROUNDING_TOLERANCE = 2 ** -51

/** The input fields of `writeBatchHeader`. */
interface BatchHeader {
  readonly baseOffset: number
  readonly leaderEpoch: number
  readonly attributes: number
  readonly lastOffsetDelta: number
  readonly baseTimestamp: number
  readonly maxTimestamp: number
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly recordCount: number
}

/** Decodes the fields that `writeBatchHeader` writes, to derive the header of a rewritten batch. */
export function readBatchHeader(batch: Buffer, position: number): BatchHeader {
  return {
    baseOffset: batchBaseOffset(batch, position),
    leaderEpoch: batchLeaderEpoch(batch, position),
    attributes: batchAttributes(batch, position),
    lastOffsetDelta: batchLastOffsetDelta(batch, position),
    baseTimestamp: batchBaseTimestamp(batch, position),
    maxTimestamp: batchMaxTimestamp(batch, position),
    producerId: batchProducerId(batch, position),
    producerEpoch: batchProducerEpoch(batch, position),
    baseSequence: batchBaseSequence(batch, position),
    recordCount: batchRecordCount(batch, position),
  }
}

/**
 * Writes the header, including the CRC, of the batch in `buffer[position, end)`. The records must already be
 * in the buffer.
 */
export function writeBatchHeader(buffer: Buffer, position: number, end: number, header: BatchHeader): void {
  writeInt64(buffer, position, header.baseOffset)
  writeInt32(buffer, position + LENGTH_POSITION, end - position - LOG_OVERHEAD_BYTES)
  writeInt32(buffer, position + LEADER_EPOCH_POSITION, header.leaderEpoch)
  buffer[position + MAGIC_POSITION] = BATCH_MAGIC
  writeInt16(buffer, position + ATTRIBUTES_POSITION, header.attributes)
  writeInt32(buffer, position + LAST_OFFSET_DELTA_POSITION, header.lastOffsetDelta)
  writeInt64(buffer, position + BASE_TIMESTAMP_POSITION, header.baseTimestamp)
  writeInt64(buffer, position + MAX_TIMESTAMP_POSITION, header.maxTimestamp)
  writeInt64(buffer, position + PRODUCER_ID_POSITION, header.producerId)
  writeInt16(buffer, position + PRODUCER_EPOCH_POSITION, header.producerEpoch)
  writeInt32(buffer, position + BASE_SEQUENCE_POSITION, header.baseSequence)
  writeInt32(buffer, position + RECORD_COUNT_POSITION, header.recordCount)
  writeBatchCrc(buffer, position)
}

/**
 * Creates a batch without records that covers the offsets [`baseOffset`, `endOffset`), like a batch emptied
 * by compaction.
 */
export function emptyBatch(baseOffset: number, endOffset: number, leaderEpoch: number): Buffer {
  const batch = Buffer.allocUnsafe(BATCH_HEADER_BYTES)
  writeBatchHeader(batch, 0, batch.length, {
    baseOffset,
    leaderEpoch,
    attributes: 0,
    lastOffsetDelta: endOffset - 1 - baseOffset,
    baseTimestamp: NO_TIMESTAMP,
    maxTimestamp: NO_TIMESTAMP,
    producerId: NO_PRODUCER_ID,
    producerEpoch: NO_PRODUCER_EPOCH,
    baseSequence: NO_SEQUENCE,
    recordCount: 0,
  })
  return batch
}

/**
 * Why a produced batch is rejected.
 * - `corrupt`: damaged in transit; the client may retry (CORRUPT_MESSAGE, 2).
 * - `invalid-record`: clients may not produce such a batch (INVALID_RECORD, 87).
 * - `unsupported-compression`: unknown codec (UNSUPPORTED_COMPRESSION_TYPE, 76).
 */
export type ProducedBatchErrorKind = 'corrupt' | 'invalid-record' | 'unsupported-compression'

/**
 * Validates a produced batch in `buffer[position, end)` in Kafka's order: framing, CRC, then header fields
 * (D1, D3, D4). Returns the error or null, and never throws. Does not parse the records. Like Kafka, ignores
 * unassigned attribute bits.
 */
export function validateProducedBatch(
  buffer: Buffer,
  position: number,
  end: number,
): ProducedBatchErrorKind | null {
  const bytesLeft = end - position
  if (bytesLeft < BATCH_MAGIC_END) return 'invalid-record'
  const magic = batchMagic(buffer, position)
  if (magic !== BATCH_MAGIC) return magic === 0 || magic === 1 ? 'invalid-record' : 'corrupt'
  const bytes = batchBytes(buffer, position)
  if (bytes < BATCH_HEADER_BYTES) return 'corrupt'
  if (bytes !== bytesLeft) return 'invalid-record'
  if (!isBatchCrcValid(buffer, position)) return 'corrupt'
  return validateProducedHeader(buffer, position)
}

function validateProducedHeader(buffer: Buffer, position: number): ProducedBatchErrorKind | null {
  const count = batchRecordCount(buffer, position)
  if (count < 1 || batchLastOffsetDelta(buffer, position) !== count - 1) return 'invalid-record'
  if (batchBaseOffset(buffer, position) !== 0) return 'invalid-record'
  const attributes = batchAttributes(buffer, position)
  if ((attributes & CONTROL_BIT) !== 0) return 'invalid-record'
  if (batchProducerId(buffer, position) >= 0 && batchBaseSequence(buffer, position) < 0)
    return 'invalid-record'
  if ((attributes & COMPRESSION_MASK) >= COMPRESSIONS.length) return 'unsupported-compression'
  return null
}
