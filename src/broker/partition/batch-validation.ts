import { SKETCH_UPDATES_MAX } from '../../extensions/formats/counter-sketch-headers.ts'
import { DELAYED_RECORD_BYTES_MAX } from '../../extensions/formats/delay-headers.ts'
import {
  DECOMPRESSION_LIMITS,
  type DecompressionErrorKind,
  type DecompressionLimits,
  DecompressionScratch,
  EVENT_LOOP_LIMITS,
} from '../../protocol/compression.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { batchBytes, batchRecordCount } from '../../protocol/record-batch.ts'
import {
  type RecordConstraints,
  type RecordValidationResult,
  type RejectedRecord,
  validateRecords,
} from '../../protocol/records-validation.ts'
import type { TopicConfig } from '../options/topic-config.ts'

/** An error in one record that causes its entire batch to be rejected. */
export interface RecordError {
  readonly batchIndex: number
  readonly message: string
}

/** The error with which a partition rejects a produced batch. */
export interface BatchRejection {
  readonly errorCode: number
  readonly message: string
  readonly recordErrors: readonly RecordError[]
  /** If present, the rejection is provisional: append the same batch again when this promise settles. */
  readonly retryAfter?: Promise<unknown>
}

/**
 * The result of validating a batch's records ahead of the append. The batch has also passed the size check
 * for `config`.
 */
export interface ValidatedBatch {
  readonly config: TopicConfig
  readonly validation: RecordValidationResult
}

const NO_RECORD_ERRORS: readonly RecordError[] = []
/**
 * The size of the main thread's reusable decompression buffer: as much as the fastest codec decompresses in
 * one time slice.
 */
const LOOP_SCRATCH_BYTES = 2 * 1024 * 1024

const loopScratch = new DecompressionScratch(LOOP_SCRATCH_BYTES)

/**
 * Returns the constraints that a topic places on every record (D7, D8). With LogAppendTime, record timestamps
 * are not checked.
 */
export function recordConstraintsOf(config: TopicConfig, nowMs: number): RecordConstraints {
  const usesCreateTime = config.messageTimestampType !== 'LogAppendTime'
  return {
    isKeyRequired: config.requiresKeys,
    isCounterTopic: config.isCounted,
    isDelayTopic: config.delayedTarget !== null,
    timestampMin: usesCreateTime
      ? nowMs - limitOrInfinity(config.messageTimestampBeforeMaxMs)
      : Number.NEGATIVE_INFINITY,
    timestampMax: usesCreateTime
      ? nowMs + limitOrInfinity(config.messageTimestampAfterMaxMs)
      : Number.POSITIVE_INFINITY,
  }
}

/**
 * Converts a configured time limit to a number. Configs are integers, so the largest integer means no limit.
 */
function limitOrInfinity(ms: number): number {
  return ms >= Number.MAX_SAFE_INTEGER ? Number.POSITIVE_INFINITY : ms
}

/**
 * Returns the decompression limits for a topic's batches, which allow at least `max.message.bytes`. The
 * limits are lower for topics whose batches are later decompressed on the main thread.
 */
export function decompressionLimitsOf({
  decompressesBatches,
  messageBytesMax,
}: TopicConfig): DecompressionLimits {
  if (!decompressesBatches)
    return { ...DECOMPRESSION_LIMITS, bytesMax: Math.max(DECOMPRESSION_LIMITS.bytesMax, messageBytesMax) }
  const bytesMax = Math.max(EVENT_LOOP_LIMITS.bytesMax, 4 * messageBytesMax)
  return { ...EVENT_LOOP_LIMITS, bytesMax, ratioExemptBytes: bytesMax }
}

/**
 * Returns MESSAGE_TOO_LARGE if a batch exceeds `max.message.bytes` or has too many records to process on the
 * main thread, otherwise null.
 */
export function batchSizeRejection(batch: Buffer, config: TopicConfig): BatchRejection | null {
  const bytes = batchBytes(batch, 0)
  if (bytes > config.messageBytesMax)
    return tooLarge(
      `the batch is ${bytes} bytes, which exceeds max.message.bytes (${config.messageBytesMax})`,
    )
  const hasTooManyRecords =
    config.decompressesBatches && batchRecordCount(batch, 0) > EVENT_LOOP_LIMITS.recordsMax
  return hasTooManyRecords ? tooLargeDecompressed(config) : null
}

/** Synchronously validates the records of a batch whose framing has been checked. */
export function validateRecordsInline(
  batch: Buffer,
  config: TopicConfig,
  nowMs: number,
  limits: DecompressionLimits,
): RecordValidationResult {
  return validateRecords(batch, recordConstraintsOf(config, nowMs), limits, loopScratch)
}

/**
 * Converts a record validation result to a Kafka error code and message, or to null if the records are valid.
 */
export function recordsRejection(
  validation: RecordValidationResult,
  config: TopicConfig,
): BatchRejection | null {
  const {
    error: decodeError,
    errorIndex: decodeErrorIndex,
    rejected: invalidRecords,
    decompressionError,
  } = validation
  if (decodeError === null && invalidRecords.length === 0) return null
  if (decompressionError !== null) {
    if (decompressionError.kind === 'too-large') return tooLargeDecompressed(config)
    return {
      errorCode: DECOMPRESSION_ERROR_CODES[decompressionError.kind],
      message: `failed to decompress the records: ${decompressionError.message}`,
      recordErrors: NO_RECORD_ERRORS,
    }
  }
  const recordErrors = invalidRecords.map((record) => ({
    batchIndex: record.index,
    message: REJECTION_TEMPLATES[record.reason].recordMessage(record),
  }))
  if (decodeError !== null) {
    const message = `failed to decode the records: ${decodeError}`
    if (decodeErrorIndex >= 0) recordErrors.push({ batchIndex: decodeErrorIndex, message })
    return { errorCode: ERROR_CODES.INVALID_RECORD, message, recordErrors }
  }
  const reason = invalidRecords.some((record) => record.reason === 'timestamp')
    ? 'timestamp'
    : invalidRecords[0]!.reason
  const { errorCode, batchMessage } = REJECTION_TEMPLATES[reason]
  return { errorCode, message: batchMessage(config), recordErrors }
}

/** The error code and messages for one kind of invalid record. */
interface RejectionTemplate {
  readonly errorCode: number
  readonly batchMessage: (config: TopicConfig) => string
  readonly recordMessage: (record: RejectedRecord) => string
}

const REJECTION_TEMPLATES: { readonly [Reason in RejectedRecord['reason']]: RejectionTemplate } = {
  timestamp: {
    errorCode: ERROR_CODES.INVALID_TIMESTAMP,
    batchMessage: ({ messageTimestampBeforeMaxMs: before, messageTimestampAfterMaxMs: after }) =>
      `a record timestamp is out of range: it can be at most ${before} ms in the past or ${after} ms in the future`,
    recordMessage: ({ timestamp }) => `timestamp ${timestamp} is out of range`,
  },
  'no-key': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () => 'records in a compacted topic must have a key',
    recordMessage: () => 'the record has no key',
  },
  'invalid-counter-name': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () => 'records in a topic with counter.enable must have a counter name as their key',
    recordMessage: () =>
      'the record key must be a counter name: 1 to 200 characters, with no control characters',
  },
  'invalid-counter-amount': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () => 'records in a topic with counter.enable must specify an integer increment',
    recordMessage: () =>
      'the counter.incr header (or the record value, if the header is absent) must be a 64-bit integer such as +1',
  },
  'invalid-sketch-header': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      'a record in a topic with counter.enable has an invalid counter.topk or counter.value header',
    recordMessage: () =>
      'the counter.topk header must be 1 to 200 characters, and counter.value must be a number between -1e15 and 1e15',
  },
  'too-many-sketch-headers': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      `records in a topic with counter.enable can have at most ${SKETCH_UPDATES_MAX} counter.uniq, counter.topk and counter.value headers`,
    recordMessage: () =>
      `the record has more than ${SKETCH_UPDATES_MAX} counter.uniq, counter.topk and counter.value headers`,
  },
  'invalid-delivery-time': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      'invalid delivery time for a delay topic: deliver-at must be a timestamp such as 2030-01-31T08:00:00Z or Unix milliseconds (not seconds), and deliver-after a duration such as PT30S or 30s, up to the year 9999 (both are record headers)',
    recordMessage: () =>
      'the record header deliver-at must be Unix milliseconds (not seconds) or a timestamp such as 2030-01-31T08:00:00Z, and deliver-after must be a duration such as PT30S or 30s',
  },
  'misspelled-delay-header': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      'a record for a delay topic has a header that looks like a misspelling of deliver-at or deliver-after; correct the name, or add deliver-after=0 to deliver the record immediately',
    recordMessage: () => 'the record has no deliver-at or deliver-after header, but one with a similar name',
  },
  'too-large-to-delay': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      `records in a delay topic can be at most ${DELAYED_RECORD_BYTES_MAX} bytes uncompressed (a delay topic is one with delayed.target)`,
    recordMessage: () =>
      `the record is larger than ${DELAYED_RECORD_BYTES_MAX} bytes, the limit for delayed delivery`,
  },
  'invalid-schedule-id': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      'the schedule-id header of a record in a delay topic (one with delayed.target) must be 1 to 200 bytes with no slashes',
    recordMessage: () =>
      'the record header schedule-id must be 1 to 200 bytes of text with no slashes or control characters, and must not be . or ..',
  },
}

const DECOMPRESSION_ERROR_CODES: { readonly [Kind in Exclude<DecompressionErrorKind, 'too-large'>]: number } =
  {
    corrupt: ERROR_CODES.INVALID_RECORD,
    unavailable: ERROR_CODES.UNSUPPORTED_COMPRESSION_TYPE,
  }

/**
 * Returns MESSAGE_TOO_LARGE for a batch that exceeds the decompression limits. The Java producer then splits
 * the batch and retries.
 */
function tooLargeDecompressed(config: TopicConfig): BatchRejection {
  const { bytesMax } = decompressionLimitsOf(config)
  return tooLarge(
    config.decompressesBatches
      ? `a batch for a compacted topic or a topic with fence.enable (fencing token checks) is limited to ${EVENT_LOOP_LIMITS.recordsMax} records and ${bytesMax} uncompressed bytes`
      : `the batch decompresses to more than ${bytesMax} bytes, or to more than ${DECOMPRESSION_LIMITS.ratioMax} times its compressed size`,
  )
}

function tooLarge(message: string): BatchRejection {
  return { errorCode: ERROR_CODES.MESSAGE_TOO_LARGE, message, recordErrors: NO_RECORD_ERRORS }
}
