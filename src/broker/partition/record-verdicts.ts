import {
  DECOMPRESSION_LIMITS,
  type DecompressionFault,
  type DecompressionLimits,
  LOOP_LIMITS,
  UnpackScratch,
} from '../../protocol/compression.ts'
import { WAITING_BYTES_MAX } from '../../protocol/delivery.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { DETAILS_MAX } from '../../protocol/increment-details.ts'
import { batchBytes, batchRecordCount } from '../../protocol/record-batch.ts'
import {
  judgeRecords,
  type RecordDemands,
  type RecordsVerdict,
  type RefusedRecord,
} from '../../protocol/records-check.ts'
import type { TopicConfig } from '../options/topic-config.ts'

/** Why one record of a batch keeps the whole batch out. */
export interface RecordError {
  readonly batchIndex: number
  readonly message: string
}

/** Why a topic doesn't take a batch. */
export interface BatchRefusal {
  readonly errorCode: number
  readonly message: string
  readonly recordErrors: readonly RecordError[]
  /** Where that is not said yet: settles when the same batch is to be appended again. */
  readonly answered?: Promise<unknown>
}

/** The verdict on a batch from before its append: its size was right for a topic of this config, and this of its records. */
export interface JudgedBatch {
  readonly config: TopicConfig
  readonly verdict: RecordsVerdict
}

const NO_RECORD_ERRORS: readonly RecordError[] = []
/** Bytes that the event loop keeps to unpack into: as much as it unpacks in one turn, of the fastest codec. */
const LOOP_SCRATCH_BYTES = 2 * 1024 * 1024

const loopScratch = new UnpackScratch(LOOP_SCRATCH_BYTES)

/** The demands of a topic on every record (D7, D8): with log append time their own timestamps mean nothing. */
export function recordDemands(config: TopicConfig, nowMs: number): RecordDemands {
  const hasOwnTime = config.messageTimestampType !== 'LogAppendTime'
  return {
    needsKey: config.requiresKeys,
    areCounted: config.isCounted,
    areDelayed: config.delayedTarget !== null,
    timestampMin: hasOwnTime
      ? nowMs - distance(config.messageTimestampBeforeMaxMs)
      : Number.NEGATIVE_INFINITY,
    timestampMax: hasOwnTime ? nowMs + distance(config.messageTimestampAfterMaxMs) : Number.POSITIVE_INFINITY,
  }
}

/** A distance in time as a number. As options are integers, the largest stands for no limit. */
function distance(ms: number): number {
  return ms >= Number.MAX_SAFE_INTEGER ? Number.POSITIVE_INFINITY : ms
}

/**
 * The limits on unpacking a batch: at least what it may have without compression, and less where it is unpacked again in
 * one turn of the event loop.
 */
export function unpackLimits({ unpacksBatches, messageBytesMax }: TopicConfig): DecompressionLimits {
  if (!unpacksBatches)
    return { ...DECOMPRESSION_LIMITS, bytesMax: Math.max(DECOMPRESSION_LIMITS.bytesMax, messageBytesMax) }
  const bytesMax = Math.max(LOOP_LIMITS.bytesMax, 4 * messageBytesMax)
  return { ...LOOP_LIMITS, bytesMax, bytesFree: bytesMax }
}

/** The refusal of a batch that is larger than the topic takes, or has more records than are unpacked in one turn. */
export function sizeRefusal(batch: Buffer, config: TopicConfig): BatchRefusal | null {
  const bytes = batchBytes(batch, 0)
  if (bytes > config.messageBytesMax)
    return tooLarge(
      `the batch is ${bytes} bytes, which exceeds max.message.bytes (${config.messageBytesMax})`,
    )
  const hasTooMany = config.unpacksBatches && batchRecordCount(batch, 0) > LOOP_LIMITS.recordsMax
  return hasTooMany ? tooLargeUnpacked(config) : null
}

/** Judges the records of a batch, whose frame has been checked, in this turn of the event loop. */
export function judgeNow(
  batch: Buffer,
  config: TopicConfig,
  nowMs: number,
  limits: DecompressionLimits,
): RecordsVerdict {
  return judgeRecords(batch, recordDemands(config, nowMs), limits, loopScratch)
}

/** Why a topic doesn't take records with this verdict; null: it does. Kafka's codes, with a reason. */
export function recordsRefusal(verdict: RecordsVerdict, config: TopicConfig): BatchRefusal | null {
  const { fault, faultIndex, refused, unpacking } = verdict
  if (fault === null && refused.length === 0) return null
  if (unpacking !== null) {
    if (unpacking.kind === 'too-large') return tooLargeUnpacked(config)
    return {
      errorCode: UNPACKING_CODES[unpacking.kind],
      message: `failed to decompress the records: ${unpacking.message}`,
      recordErrors: NO_RECORD_ERRORS,
    }
  }
  const recordErrors = refused.map((record) => ({
    batchIndex: record.index,
    message: REFUSALS[record.reason].recordMessage(record),
  }))
  if (fault !== null) {
    const message = `failed to decode the records: ${fault}`
    if (faultIndex >= 0) recordErrors.push({ batchIndex: faultIndex, message })
    return { errorCode: ERROR_CODES.INVALID_RECORD, message, recordErrors }
  }
  const reason = refused.some((record) => record.reason === 'timestamp') ? 'timestamp' : refused[0]!.reason
  const { errorCode, batchMessage } = REFUSALS[reason]
  return { errorCode, message: batchMessage(config), recordErrors }
}

/** The answer where records are refused for one reason. */
interface Refusal {
  readonly errorCode: number
  readonly batchMessage: (config: TopicConfig) => string
  readonly recordMessage: (record: RefusedRecord) => string
}

const REFUSALS: { readonly [Reason in RefusedRecord['reason']]: Refusal } = {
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
  'no-counter': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () => 'records in a topic with counter.enable must have a counter name as their key',
    recordMessage: () =>
      'the record key must be a counter name: 1 to 200 characters, with no control characters',
  },
  'no-number': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () => 'records in a topic with counter.enable must specify an integer increment',
    recordMessage: () =>
      'the counter.incr header (or the record value, if the header is absent) must be a 64-bit integer such as +1',
  },
  'no-detail': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      'a record in a topic with counter.enable has an invalid counter.topk or counter.value header',
    recordMessage: () =>
      'the counter.topk header must be 1 to 200 characters, and counter.value must be a number between -1e15 and 1e15',
  },
  'too-many-details': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      `records in a topic with counter.enable can have at most ${DETAILS_MAX} counter.uniq, counter.topk and counter.value headers`,
    recordMessage: () =>
      `the record has more than ${DETAILS_MAX} counter.uniq, counter.topk and counter.value headers`,
  },
  'no-delivery': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      'invalid delivery time for a delay topic: deliver-at must be a timestamp such as 2030-01-31T08:00:00Z or Unix milliseconds (not seconds), and deliver-after a duration such as PT30S or 30s, up to the year 9999 (both are record headers)',
    recordMessage: () =>
      'the record header deliver-at must be Unix milliseconds (not seconds) or a timestamp such as 2030-01-31T08:00:00Z, and deliver-after must be a duration such as PT30S or 30s',
  },
  'misspelt-delivery': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      'a record for a delay topic has a header that looks like a misspelling of deliver-at or deliver-after; correct the name, or add deliver-after=0 to deliver the record immediately',
    recordMessage: () => 'the record has no deliver-at or deliver-after header, but one with a similar name',
  },
  'too-large-to-wait': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      `records in a delay topic can be at most ${WAITING_BYTES_MAX} bytes uncompressed (a delay topic is one with delayed.target)`,
    recordMessage: () =>
      `the record is larger than ${WAITING_BYTES_MAX} bytes, the limit for delayed delivery`,
  },
  'no-schedule-id': {
    errorCode: ERROR_CODES.INVALID_RECORD,
    batchMessage: () =>
      'the schedule-id header of a record in a delay topic (one with delayed.target) must be 1 to 200 bytes with no slashes',
    recordMessage: () =>
      'the record header schedule-id must be 1 to 200 bytes of text with no slashes or control characters, and must not be . or ..',
  },
}

const UNPACKING_CODES: { readonly [Kind in Exclude<DecompressionFault, 'too-large'>]: number } = {
  corrupt: ERROR_CODES.INVALID_RECORD,
  unavailable: ERROR_CODES.UNSUPPORTED_COMPRESSION_TYPE,
}

/** The refusal of a batch that unpacks to too much, at which Java's producer sends the records again in halves. */
function tooLargeUnpacked(config: TopicConfig): BatchRefusal {
  const { bytesMax } = unpackLimits(config)
  return tooLarge(
    config.unpacksBatches
      ? `a batch for a compacted topic or a topic with fence.enable (fencing token checks) is limited to ${LOOP_LIMITS.recordsMax} records and ${bytesMax} uncompressed bytes`
      : `the batch decompresses to more than ${bytesMax} bytes, or to more than ${DECOMPRESSION_LIMITS.ratioMax} times its compressed size`,
  )
}

function tooLarge(message: string): BatchRefusal {
  return { errorCode: ERROR_CODES.MESSAGE_TOO_LARGE, message, recordErrors: NO_RECORD_ERRORS }
}
