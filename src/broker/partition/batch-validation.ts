import { SOURCE_OPTIONS } from '../../extensions/service-topics-and-configs.ts'
import type { RecordFormat } from '../../model/service-topic-option.ts'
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
  validateRecords,
} from '../../protocol/records-validation.ts'
import { ignoredHeaderError } from '../options/service-record-rules.ts'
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
    serviceRules: config.serviceRules,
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
  const { error, errorIndex, rejected, decompressionError, ignoredHeader } = validation
  if (ignoredHeader !== undefined && !config.allowsIgnoredHeaders)
    return createRejection(ERROR_CODES.INVALID_RECORD, ignoredHeaderError(ignoredHeader))
  if (error === null && rejected.length === 0) return null
  if (decompressionError !== null) {
    if (decompressionError.kind === 'too-large') return tooLargeDecompressed(config)
    const message = `failed to decompress the records: ${decompressionError.message}`
    return createRejection(DECOMPRESSION_ERROR_CODES[decompressionError.kind], message)
  }
  const recordErrors = rejected.map(({ index, reason, timestamp }) => ({
    batchIndex: index,
    message:
      reason === 'timestamp' ? `timestamp ${timestamp} is out of range` : REJECTION_MESSAGES[reason]!.record,
  }))
  if (error !== null) {
    const message = `failed to decode the records: ${error}`
    if (errorIndex >= 0) recordErrors.push({ batchIndex: errorIndex, message })
    return { errorCode: ERROR_CODES.INVALID_RECORD, message, recordErrors }
  }
  if (rejected.some((record) => record.reason === 'timestamp')) {
    const { messageTimestampBeforeMaxMs: before, messageTimestampAfterMaxMs: after } = config
    const message = `a record timestamp is out of range: it can be at most ${before} ms in the past or ${after} ms in the future`
    return { errorCode: ERROR_CODES.INVALID_TIMESTAMP, message, recordErrors }
  }
  const message = REJECTION_MESSAGES[rejected[0]!.reason]!.batch
  return { errorCode: ERROR_CODES.INVALID_RECORD, message, recordErrors }
}

/** The error messages for each reason of a `RejectedRecord`, except `timestamp`. */
const REJECTION_MESSAGES: RecordFormat['messages'] = Object.assign(
  { 'no-key': { batch: 'records in a compacted topic must have a key', record: 'the record has no key' } },
  ...SOURCE_OPTIONS.map(({ records }) => records?.messages),
)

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
  return createRejection(ERROR_CODES.MESSAGE_TOO_LARGE, message)
}

/** Returns a rejection that concerns the whole batch, not individual records. */
export function createRejection(errorCode: number, message: string): BatchRejection {
  return { errorCode, message, recordErrors: NO_RECORD_ERRORS }
}
