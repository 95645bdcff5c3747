import type { DecompressionLimits, DecompressionScratch } from '../../protocol/compression.ts'
import { type RecompressionResult, recompressBatch } from '../../protocol/recompression.ts'
import { COMPRESSIONS, type Compression, compressionCode } from '../../protocol/record-batch.ts'
import {
  areRecordsValid,
  type RecordConstraints,
  validateRecords,
  validRecordsResult,
} from '../../protocol/records-validation.ts'
import { recordRulesById } from '../options/service-record-rules.ts'

/** Specifies how to validate the records of one batch, and optionally how to recompress it. */
export interface BatchWork {
  /** The codec to recompress with, or null to leave the batch unchanged. */
  readonly codec: Compression | null
  readonly level: number | undefined
  readonly constraints: RecordConstraints
  readonly limits: DecompressionLimits
}

/**
 * A task for a worker thread, in one transferable buffer, because posting an object costs several times as
 * much. The buffer starts with the record batch and ends with `TaskFields`, one float64 each.
 *
 * If the records are valid and the batch is unchanged, the worker returns the same buffer. Its last two
 * float64 values are then the maximum timestamp and the size of the records in bytes.
 */
export type BatchTask = ArrayBuffer

/**
 * The parameters at the end of a `BatchTask`. `codec` is the target compression code, or -1 for no change.
 * `level` is NaN if unset.
 */
type TaskFields = readonly [
  batchBytes: number,
  codec: number,
  level: number,
  needsKey: number,
  serviceRulesId: number,
  canHaveGaps: number,
  timestampMin: number,
  timestampMax: number,
  bytesMax: number,
  ratioMax: number,
  bytesFree: number,
]

const TASK_FIELD_COUNT: TaskFields['length'] = 11
const RESULT_FIELD_COUNT = 2

/** The message that a worker thread sends once it has started. */
export const WORKER_READY = 'ready'

/**
 * A worker thread's response: the task buffer itself for a valid, unchanged batch, otherwise the full result.
 * Buffers are transferred.
 */
export type BatchWorkerResponse =
  | BatchTask
  | (Omit<RecompressionResult, 'batch'> & { readonly batch: Uint8Array<ArrayBuffer> | null })

/** Returns the buffer size needed to send a record batch and its validation settings to a worker thread. */
export function taskBytes(batchBytes: number): number {
  return (Math.ceil(batchBytes / 8) + TASK_FIELD_COUNT) * 8
}

/**
 * Writes the work parameters to the end of a task buffer. The buffer must start with the batch and be sized
 * by `taskBytes`.
 */
export function writeTask(task: BatchTask, batchBytes: number, work: BatchWork): void {
  const { codec, level, constraints, limits } = work
  const fields: TaskFields = [
    batchBytes,
    codec === null ? -1 : compressionCode(codec),
    level ?? Number.NaN,
    constraints.isKeyRequired ? 1 : 0,
    constraints.serviceRules?.id ?? 0,
    constraints.canHaveGaps === true ? 1 : 0,
    constraints.timestampMin,
    constraints.timestampMax,
    limits.bytesMax,
    limits.ratioMax,
    limits.ratioExemptBytes,
  ]
  trailerOf(task, TASK_FIELD_COUNT).set(fields)
}

/**
 * Decodes and runs a request to validate, and optionally recompress, a record batch in the calling thread.
 * The compression codecs must be loaded.
 */
export function runBatchTask(task: BatchTask, scratch: DecompressionScratch): BatchWorkerResponse {
  const fields = [...trailerOf(task, TASK_FIELD_COUNT)] as unknown as TaskFields
  const [
    batchBytes,
    code,
    level,
    needsKey,
    serviceRulesId,
    canHaveGaps,
    timestampMin,
    timestampMax,
    bytesMax,
    ratioMax,
    bytesFree,
  ] = fields
  const { validation, batch } = processBatch(
    Buffer.from(task, 0, batchBytes),
    {
      codec: COMPRESSIONS[code] ?? null,
      level: Number.isNaN(level) ? undefined : level,
      constraints: {
        isKeyRequired: needsKey === 1,
        serviceRules: recordRulesById(serviceRulesId),
        canHaveGaps: canHaveGaps === 1,
        timestampMin,
        timestampMax,
      },
      limits: { bytesMax, ratioMax, ratioExemptBytes: bytesFree },
    },
    scratch,
  )
  if (batch !== null || !areRecordsValid(validation) || validation.ignoredHeader !== undefined)
    return { validation, batch: batch && new Uint8Array(batch) }
  const resultFields = trailerOf(task, RESULT_FIELD_COUNT)
  resultFields[0] = validation.maxTimestamp
  resultFields[1] = validation.bytes
  return task
}

/** Reads the validation result from a task buffer that a worker returned. */
export function readTaskResult(task: BatchTask): RecompressionResult {
  const resultFields = trailerOf(task, RESULT_FIELD_COUNT)
  return { validation: validRecordsResult(resultFields[0]!, resultFields[1]!), batch: null }
}

function trailerOf(task: BatchTask, count: number): Float64Array {
  return new Float64Array(task, task.byteLength - count * 8, count)
}

/**
 * Validates a batch, and recompresses it if requested, in the calling thread. The compression codecs must be
 * loaded.
 */
export function processBatch(
  batch: Buffer,
  work: BatchWork,
  scratch: DecompressionScratch,
): RecompressionResult {
  const { codec, level, constraints, limits } = work
  if (codec === null) return { validation: validateRecords(batch, constraints, limits, scratch), batch: null }
  return recompressBatch(batch, codec, level, constraints, limits, scratch)
}
