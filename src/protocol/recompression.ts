import { compress, type DecompressionLimits, type DecompressionScratch } from './compression.ts'
import {
  BATCH_HEADER_BYTES,
  batchBytes,
  batchCompression,
  type Compression,
  NO_TIMESTAMP,
} from './record-batch.ts'
import { replaceBatchBody } from './records-body.ts'
import {
  areRecordsValid,
  decompressRecords,
  NO_RECORD_CONSTRAINTS,
  type RecordConstraints,
  type RecordValidationResult,
  validateRecords,
  validateUncompressedRecords,
  validRecordsResult,
} from './records-validation.ts'

/** The result of recompressing a batch. */
export interface RecompressionResult {
  readonly validation: RecordValidationResult
  /** The recompressed batch in a new buffer, or null if validation failed. */
  readonly batch: Buffer | null
}

/**
 * Validates a batch's records (unless `constraints` is null) and recompresses them with `codec`. The other
 * header fields are preserved. The batch header must already be validated. zstd requires `loadCompression()`.
 */
export function recompressBatch(
  batch: Buffer,
  codec: Compression,
  level: number | undefined,
  constraints: RecordConstraints | null,
  limits: DecompressionLimits,
  scratch: DecompressionScratch,
): RecompressionResult {
  const sourceCodec = batchCompression(batch, 0)
  if (typeof sourceCodec === 'number')
    return {
      validation: validateRecords(batch, constraints ?? NO_RECORD_CONSTRAINTS, limits, scratch),
      batch: null,
    }
  const uncompressed =
    sourceCodec === 'none'
      ? batch.subarray(BATCH_HEADER_BYTES, batchBytes(batch, 0))
      : decompressRecords(batch, sourceCodec, limits, scratch)
  if (!Buffer.isBuffer(uncompressed)) return { validation: uncompressed, batch: null }
  const validation =
    constraints === null
      ? validRecordsResult(NO_TIMESTAMP, uncompressed.length)
      : validateUncompressedRecords(batch, uncompressed, 0, uncompressed.length, constraints)
  if (!areRecordsValid(validation)) return { validation, batch: null }
  const body = codec === 'none' ? uncompressed : compress(codec, uncompressed, level)
  return { validation, batch: replaceBatchBody(batch, 0, body, codec) }
}
