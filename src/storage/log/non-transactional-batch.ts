import {
  BATCH_HEADER_BYTES,
  NO_TIMESTAMP,
  readBatchHeader,
  TRANSACTIONAL_BIT,
  writeBatchHeader,
} from '../../protocol/record-batch.ts'

/**
 * Converts a transactional batch, in place, into a plain batch that needs no transaction marker. The records
 * are kept only if they were committed. Offsets and sequence numbers do not change.
 */
export function toNonTransactionalBatch(batch: Buffer, isCommitted: boolean): Buffer {
  const result = isCommitted ? batch : batch.subarray(0, BATCH_HEADER_BYTES)
  const header = readBatchHeader(batch, 0)
  const changes = isCommitted
    ? { attributes: header.attributes & ~TRANSACTIONAL_BIT }
    : { attributes: 0, baseTimestamp: NO_TIMESTAMP, recordCount: 0 }
  writeBatchHeader(result, 0, result.length, { ...header, ...changes })
  return result
}
