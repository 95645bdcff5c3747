import {
  type CompressionCodec,
  DecompressionError,
  type DecompressionLimits,
  type DecompressionScratch,
  decompressProduced,
} from './compression.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseTimestamp,
  batchBytes,
  batchCompression,
  batchLastOffsetDelta,
  batchRecordCount,
  NO_TIMESTAMP,
} from './record-batch.ts'
import type { RecordFormatErrorKind } from './record-cursor.ts'
import { nameEquals } from './record-field-reader.ts'
import { RECORD_HEADERS_MAX } from './record-fields.ts'

/**
 * The rules that a topic imposes on produced records. The timestamp bounds are inclusive, in ms. A record
 * without a timestamp (-1) always satisfies them.
 */
export interface RecordConstraints {
  readonly isKeyRequired: boolean
  readonly serviceRules?: ServiceRecordRules
  readonly timestampMin: number
  readonly timestampMax: number
  /** Allows non-consecutive offsets, which compaction leaves in stored batches, and any number of headers. */
  readonly canHaveGaps?: boolean
}

/**
 * Calls `onError` for each invalid record among `recordCount` well-formed records that start at `position`.
 * Runs once per produced batch, possibly in a worker thread, and should not allocate per record.
 */
export type RecordCheck<Reason extends string = string> = (
  recordCount: number,
  bytes: Buffer,
  position: number,
  onError: (index: number, reason: Reason) => void,
) => void

/** The rules that built-in services add to the validation of a topic's records. */
export interface ServiceRecordRules {
  /** Identifies the rules to a worker thread, which cannot receive functions. */
  readonly id: number
  readonly checks: readonly RecordCheck[]
  /**
   * The record headers that normally control a built-in service but have no effect on this topic. They are
   * reported in `ignoredHeader`, and the caller decides whether to reject the batch.
   */
  readonly ignoredHeaders: readonly string[]
}

const NO_SERVICE_RULES: ServiceRecordRules = { id: 0, checks: [], ignoredHeaders: [] }

/** Constraints that accept any well-formed records. */
export const NO_RECORD_CONSTRAINTS: RecordConstraints = {
  isKeyRequired: false,
  timestampMin: Number.NEGATIVE_INFINITY,
  timestampMax: Number.POSITIVE_INFINITY,
}

/**
 * Constraints for records that are already in a log: only the format is checked, and offset gaps are allowed.
 */
export const STORED_RECORD_CONSTRAINTS: RecordConstraints = { ...NO_RECORD_CONSTRAINTS, canHaveGaps: true }

/** A well-formed record that violates the topic's constraints. */
interface RejectedRecord {
  readonly index: number
  /** Why the record was rejected: `no-key`, `timestamp`, or a reason from a `RecordCheck`. */
  readonly reason: string
  readonly timestamp: number
}

/** The result of validating all records of a batch. Plain data, so that it can be passed between threads. */
export interface RecordValidationResult {
  /** The format error that stopped decoding, or null if all records are well-formed. */
  readonly error: RecordFormatErrorKind | null
  /** Index of the malformed record, or -1 if no single record caused the error. */
  readonly errorIndex: number
  /**
   * Records that violate the topic's constraints, in order and at most `REJECTED_RECORDS_MAX`. Records after
   * a format error are not checked.
   */
  readonly rejected: readonly RejectedRecord[]
  /**
   * The largest record timestamp in ms, at least -1. Computed from the records, not from the batch header.
   */
  readonly maxTimestamp: number
  /** Uncompressed size of the records, or 0 after a format error. */
  readonly bytes: number
  /**
   * A header found in these records that normally controls a built-in service but has no effect on this
   * topic. See `ServiceRecordRules.ignoredHeaders`.
   */
  readonly ignoredHeader?: string
  /** The underlying cause if `error` is `bad-compression`. */
  readonly decompressionError: Pick<DecompressionError, 'kind' | 'message'> | null
}

/**
 * Maximum number of rejected records reported per batch. The producer learns of further invalid records after
 * it fixes these.
 */
export const REJECTED_RECORDS_MAX = 1000

const NONE_REJECTED: readonly RejectedRecord[] = []
/**
 * The minimum size of a Kafka record: one byte each for the length, attributes, two deltas, key length, value
 * length and header count.
 */
const RECORD_BYTES_MIN = 7
/** One byte each for a header's name length and value length. */
const HEADER_BYTES_MIN = 2
/**
 * Error sentinels returned instead of a position. They exceed every valid position, so the next bounds check
 * fails.
 */
const TRUNCATED = 0x7ffffffe
const BAD_VARINT = 0x7fffffff
const BAD_HEADERS = 0x7ffffffd
const TOO_MANY_HEADERS = 0x7ffffffc

/**
 * Validates all records of a batch whose header is already validated. The record count must match the header,
 * offset deltas must count up from 0, and no bytes may follow the last record. Kafka's LogValidator differs
 * in accepting any delta in uncompressed batches, which stalls readers.
 *
 * Compressed records are first decompressed within `limits`, into `scratch` if the codec supports that. Never
 * throws on malformed data, and does not allocate per record.
 */
export function validateRecords(
  batch: Buffer,
  constraints: RecordConstraints,
  limits: DecompressionLimits,
  scratch: DecompressionScratch,
): RecordValidationResult {
  const codec = batchCompression(batch, 0)
  if (codec === 'none')
    return validateUncompressedRecords(batch, batch, BATCH_HEADER_BYTES, batchBytes(batch, 0), constraints)
  if (typeof codec === 'number') return malformed('bad-compression', -1, NO_TIMESTAMP, NONE_REJECTED)
  const uncompressed = decompressRecords(batch, codec, limits, scratch)
  return Buffer.isBuffer(uncompressed)
    ? validateUncompressedRecords(batch, uncompressed, 0, uncompressed.length, constraints)
    : uncompressed
}

/**
 * Returns a batch's decompressed records, which may be stored in `scratch`, or a failed validation result if
 * decompression fails.
 */
export function decompressRecords(
  batch: Buffer,
  codec: CompressionCodec,
  limits: DecompressionLimits,
  scratch: DecompressionScratch,
): Buffer | RecordValidationResult {
  try {
    return decompressProduced(
      codec,
      batch.subarray(BATCH_HEADER_BYTES, batchBytes(batch, 0)),
      limits,
      scratch,
    )
  } catch (error) {
    if (!(error instanceof DecompressionError)) throw error
    const { kind, message } = error
    const result = malformed('bad-compression', -1, NO_TIMESTAMP, NONE_REJECTED)
    return { ...result, decompressionError: { kind, message } }
  }
}

/**
 * Validates the uncompressed records in `bytes[start, end)` against the header of `batch` and the
 * constraints.
 *
 * For speed, this is one flat loop that decodes the common one- and two-byte varints inline. Before each
 * field, the loop checks that the shortest encoding of the remaining fields fits, so reading two bytes is
 * always in bounds.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function validateUncompressedRecords(
  batch: Buffer,
  bytes: Buffer,
  start: number,
  end: number,
  constraints: RecordConstraints,
): RecordValidationResult {
  const { isKeyRequired, timestampMin, timestampMax, canHaveGaps = false } = constraints
  const { checks, ignoredHeaders } = constraints.serviceRules ?? NO_SERVICE_RULES
  const count = batchRecordCount(batch, 0)
  const baseTimestamp = batchBaseTimestamp(batch, 0)
  let rejected = NONE_REJECTED
  let maxTimestamp = NO_TIMESTAMP
  let at = start
  ignoredHeader = null
  for (let index = 0; index < count; index++) {
    if (end - at < RECORD_BYTES_MIN) return malformed('truncated', index, maxTimestamp, rejected)
    let byte = bytes[at]!
    let next = bytes[at + 1]!
    const length = unzigzag(byte < 0x80 ? byte : next < 0x80 ? varint2(byte, next) : varintN(bytes, at, end))
    at = byte < 0x80 ? at + 1 : next < 0x80 ? at + 2 : varintEnd
    const recordEnd = at + length
    if (length < RECORD_BYTES_MIN - 1 || recordEnd > end)
      return malformed(at === BAD_VARINT ? 'bad-varint' : 'bad-length', index, maxTimestamp, rejected)

    byte = bytes[++at]! // Skips the attributes byte.
    next = bytes[at + 1]!
    const delta =
      byte < 0x80
        ? unzigzag(byte)
        : next < 0x80
          ? unzigzag(varint2(byte, next))
          : varlong(bytes, at, recordEnd)
    at = byte < 0x80 ? at + 1 : next < 0x80 ? at + 2 : varintEnd
    if (at > recordEnd - 4) return malformed(errorAt(at, recordEnd), index, maxTimestamp, rejected)

    byte = bytes[at]!
    next = bytes[at + 1]!
    const offsetDelta = byte < 0x80 ? byte : next < 0x80 ? varint2(byte, next) : varintN(bytes, at, recordEnd)
    at = byte < 0x80 ? at + 1 : next < 0x80 ? at + 2 : varintEnd
    if (at > recordEnd - 3) return malformed(errorAt(at, recordEnd), index, maxTimestamp, rejected)
    if (canHaveGaps ? !isNextOffsetDelta(batch, index, offsetDelta) : offsetDelta !== index * 2)
      return malformed('bad-offset', index, maxTimestamp, rejected)

    byte = bytes[at]!
    next = bytes[at + 1]!
    const key = byte < 0x80 ? byte : next < 0x80 ? varint2(byte, next) : varintN(bytes, at, recordEnd)
    at = byte < 0x80 ? at + 1 : next < 0x80 ? at + 2 : varintEnd
    if ((key & 1) === 0) at += key >>> 1
    if (at > recordEnd - 2) return malformed(errorAt(at, recordEnd), index, maxTimestamp, rejected)

    byte = bytes[at]!
    next = bytes[at + 1]!
    const value = byte < 0x80 ? byte : next < 0x80 ? varint2(byte, next) : varintN(bytes, at, recordEnd)
    at = byte < 0x80 ? at + 1 : next < 0x80 ? at + 2 : varintEnd
    if ((value & 1) === 0) at += value >>> 1
    if (at >= recordEnd) return malformed(errorAt(at, recordEnd), index, maxTimestamp, rejected)

    at = bytes[at] === 0 ? at + 1 : skipHeaders(bytes, at, recordEnd, ignoredHeaders, canHaveGaps)
    if (at !== recordEnd) return malformed(errorAt(at, recordEnd), index, maxTimestamp, rejected)
    const timestamp = baseTimestamp + delta
    if (timestamp > maxTimestamp) maxTimestamp = timestamp
    if (isKeyRequired && (key & 1) === 1) rejected = addRejection(rejected, index, 'no-key', timestamp)
    else if (timestamp > timestampMax || timestamp < timestampMin)
      rejected = addRejection(rejected, index, 'timestamp', timestamp)
  }
  if (at !== end) return malformed('trailing-bytes', -1, maxTimestamp, rejected)
  if (checks.length > 0) rejected = runChecks(rejected, checks, count, bytes, start)
  return withFindings(validRecordsResult(maxTimestamp, end - start), rejected)
}

/**
 * Adds to a batch's validation result the rejected records, or a header that has no effect on the topic.
 * Allocates only if there is either.
 */
function withFindings(
  result: RecordValidationResult,
  rejected: readonly RejectedRecord[],
): RecordValidationResult {
  if (rejected.length > 0) return { ...result, rejected }
  return ignoredHeader === null ? result : { ...result, ignoredHeader }
}

/** Returns `rejected` plus the records that fail one of the checks. */
function runChecks(
  rejected: readonly RejectedRecord[],
  checks: readonly RecordCheck[],
  count: number,
  bytes: Buffer,
  start: number,
): readonly RejectedRecord[] {
  let allRejected = rejected
  const reject = (index: number, error: RejectedRecord['reason']): void => {
    allRejected = addRejection(allRejected, index, error, NO_TIMESTAMP)
  }
  for (const check of checks) check(count, bytes, start, reject)
  return allRejected
}

/** Returns a successful validation result for records with an uncompressed size of `bytes`. */
export function validRecordsResult(maxTimestamp: number, bytes: number): RecordValidationResult {
  return {
    error: null,
    errorIndex: -1,
    rejected: NONE_REJECTED,
    maxTimestamp,
    bytes,
    decompressionError: null,
  }
}

/** Returns whether validation found neither a format error nor a rejected record. */
export function areRecordsValid(result: RecordValidationResult): boolean {
  return result.error === null && result.rejected.length === 0
}

function malformed(
  error: RecordFormatErrorKind,
  errorIndex: number,
  maxTimestamp: number,
  rejected: readonly RejectedRecord[],
): RecordValidationResult {
  return { error, errorIndex, rejected, maxTimestamp, bytes: 0, decompressionError: null }
}

/**
 * Classifies the error of a record whose fields do not end at `recordEnd`. `at` is the position reached, or
 * an error sentinel.
 */
function errorAt(at: number, recordEnd: number): RecordFormatErrorKind {
  if (at === BAD_VARINT) return 'bad-varint'
  if (at === BAD_HEADERS) return 'bad-headers'
  if (at === TOO_MANY_HEADERS) return 'too-many-headers'
  return at > recordEnd ? 'truncated' : 'bad-length'
}

function addRejection(
  rejected: readonly RejectedRecord[],
  index: number,
  reason: RejectedRecord['reason'],
  timestamp: number,
): readonly RejectedRecord[] {
  if (reason === 'timestamp' && timestamp === NO_TIMESTAMP) return rejected
  if (rejected.length >= REJECTED_RECORDS_MAX) return rejected
  const list = rejected.length === 0 ? [] : (rejected as RejectedRecord[])
  list.push({ index, reason, timestamp })
  return list
}

/** The offset delta of the previous record. Set by `isNextOffsetDelta`. */
let previousOffsetDelta = -1

/** Returns whether a zigzag-encoded offset delta is above that of the previous record, and within the batch. */
function isNextOffsetDelta(batch: Buffer, index: number, encoded: number): boolean {
  const deltaMin = index === 0 ? 0 : previousOffsetDelta + 1
  previousOffsetDelta = unzigzag(encoded)
  return previousOffsetDelta >= deltaMin && previousOffsetDelta <= batchLastOffsetDelta(batch, 0)
}

function unzigzag(value: number): number {
  return (value >>> 1) ^ -(value & 1)
}

/** Combines the bytes of a two-byte varint, without zigzag decoding. */
function varint2(byte: number, next: number): number {
  return (byte & 0x7f) | (next << 7)
}

/**
 * End position of the number last read by `varintN` or `varlong`, or TRUNCATED or BAD_VARINT if that read
 * failed.
 */
let varintEnd = 0

/**
 * Reads a varint of any length without zigzag decoding, and sets `varintEnd`. Returns 1 on failure, which is
 * never a valid encoded offset delta.
 */
function varintN(bytes: Buffer, position: number, limit: number): number {
  let value = 0
  let at = position
  for (let shift = 0; shift < 35; shift += 7) {
    if (at >= limit) {
      varintEnd = TRUNCATED
      return 1
    }
    const byte = bytes[at++]!
    value |= (byte & 0x7f) << shift
    if (byte >= 0x80) continue
    varintEnd = at
    return value
  }
  varintEnd = BAD_VARINT
  return 1
}

/** Reads a zigzag varlong and sets `varintEnd`. The result is exact within ±2^53. */
function varlong(bytes: Buffer, position: number, limit: number): number {
  let low = 0
  let high = 0
  let scale = 1
  let at = position
  for (let shift = 0; shift < 70; shift += 7) {
    if (at >= limit) {
      varintEnd = TRUNCATED
      return 0
    }
    const byte = bytes[at++]!
    if (shift < 28) low |= (byte & 0x7f) << shift
    else {
      high += (byte & (shift < 63 ? 0x7f : 1)) * scale
      scale *= 0x80
    }
    if (byte >= 0x80) continue
    varintEnd = at
    if (high === 0) return unzigzag(low)
    const half = high * 2 ** 27 + (low >>> 1)
    return (low & 1) === 0 ? half : -half - 1
  }
  varintEnd = BAD_VARINT
  return 0
}

/**
 * The last record header found in the current batch that normally controls a built-in service but has no
 * effect on the topic. Set by `skipHeaders`.
 */
let ignoredHeader: string | null = null

/**
 * Skips the header count at `position` and the headers, without reading past `limit`. Returns the end
 * position, or an error sentinel.
 */
function skipHeaders(
  bytes: Buffer,
  position: number,
  limit: number,
  ignored: readonly string[],
  isStored: boolean,
): number {
  const count = unzigzag(varintN(bytes, position, limit))
  if (varintEnd > limit) return varintEnd
  if (count < 0 || count * HEADER_BYTES_MIN > limit - varintEnd) return BAD_HEADERS
  if (count > RECORD_HEADERS_MAX && !isStored) return TOO_MANY_HEADERS
  let at = varintEnd
  for (let index = 0; index < count; index++) {
    const nameLength = unzigzag(varintN(bytes, at, limit))
    if (varintEnd > limit) return varintEnd
    if (nameLength < 0) return BAD_HEADERS
    if (nameLength > limit - varintEnd) return TRUNCATED
    for (let name = 0; name < ignored.length; name++)
      if (nameEquals(ignored[name]!, bytes, varintEnd, nameLength)) ignoredHeader = ignored[name]!
    at = varintEnd + nameLength
    const valueLength = unzigzag(varintN(bytes, at, limit))
    if (varintEnd > limit) return varintEnd
    if (valueLength > limit - varintEnd) return TRUNCATED
    at = varintEnd + Math.max(0, valueLength)
  }
  return at
}
