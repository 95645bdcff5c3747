import {
  BATCH_HEADER_BYTES,
  batchAttributes,
  batchBaseOffset,
  batchBaseSequence,
  batchBaseTimestamp,
  batchLastOffsetDelta,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  NO_TIMESTAMP,
  TRANSACTIONAL_BIT,
  writeBatchHeader,
} from '../../protocol/record-batch.ts'

/**
 * Converts a transactional batch, in place, into a plain batch that needs no transaction marker. The records
 * are kept only if they were committed. Offsets and sequence numbers do not change.
 */
export function toNonTransactionalBatch(batch: Buffer, isCommitted: boolean): Buffer {
  const result = isCommitted ? batch : batch.subarray(0, BATCH_HEADER_BYTES)
  writeBatchHeader(result, 0, result.length, {
    baseOffset: batchBaseOffset(batch, 0),
    leaderEpoch: batchLeaderEpoch(batch, 0),
    attributes: isCommitted ? batchAttributes(batch, 0) & ~TRANSACTIONAL_BIT : 0,
    lastOffsetDelta: batchLastOffsetDelta(batch, 0),
    baseTimestamp: isCommitted ? batchBaseTimestamp(batch, 0) : NO_TIMESTAMP,
    maxTimestamp: batchMaxTimestamp(batch, 0),
    producerId: batchProducerId(batch, 0),
    producerEpoch: batchProducerEpoch(batch, 0),
    baseSequence: batchBaseSequence(batch, 0),
    recordCount: isCommitted ? batchRecordCount(batch, 0) : 0,
  })
  return result
}
