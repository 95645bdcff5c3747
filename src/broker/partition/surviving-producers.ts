// The exceptions to Kafka's sequence check for producers that outlive a failover or a restore (ADR 109).
import { ISSUED_PRODUCER_ID_MIN } from '../../protocol/producer-id-tag.ts'
import {
  batchIsTransactional,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
} from '../../protocol/record-batch.ts'
import type { Marks } from '../../raft/model/term-marks.ts'
import { TERMS_SKIPPED } from '../../raft/model/unsafe-recovery-term-gap.ts'
import type { DuplicateBatch } from '../../storage/producers/producer-slab.ts'
import type { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'

/**
 * Returns whether a batch with the sequence numbers of `stored` may have other records. That is possible in a former
 * mirror: two Kafka clusters issue the same IDs, and a producer counts from 0 again if the mirror has another name
 * than its source. A retry has the same timestamp, unless the broker has replaced it.
 */
export function isDoubtfulRetry(batch: Buffer, stored: DuplicateBatch, marks: Marks): boolean {
  const { mirroredEnd } = marks.last()
  if (mirroredEnd === undefined) return false
  const isAmbiguous = stored.baseOffset < mirroredEnd || batchProducerId(batch, 0) < ISSUED_PRODUCER_ID_MIN
  return isAmbiguous && batchMaxTimestamp(batch, 0) !== stored.timestampMs
}

/**
 * Returns whether a batch is out of order only because its predecessors were lost in a failover, a restore or an
 * unsafe recovery. No retry can fill that gap, and librdkafka would stop with a fatal error.
 */
export function followsLostBatches(batch: Buffer, producers: ProducerStateManager, marks: Marks): boolean {
  const lastOffset = batchIsTransactional(batch, 0) ? null : producers.lastOffsetBeforeGap(batch, 0)
  if (lastOffset === null) return false
  return lastOffset < marks.mirroredEnd || marks.last().term - marks.termAt(lastOffset) >= TERMS_SKIPPED
}

/** Returns whether the partition has no sequence number with which to compare that of a batch. */
export function isUnknownProducer(batch: Buffer, producers: ProducerStateManager): boolean {
  return producers.lastSequenceOf(batchProducerId(batch, 0), batchProducerEpoch(batch, 0)) === null
}
