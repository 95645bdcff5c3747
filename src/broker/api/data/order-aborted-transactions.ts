import { readByteSource } from '../../../base/byte-source.ts'
import { groupBy } from '../../../base/collections.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBytes,
  batchNextOffset,
  batchProducerId,
  batchRecordCount,
} from '../../../protocol/record-batch.ts'
import { failedRead, type Partition } from '../../partition/partition.ts'
import type { PartitionRead } from '../../partition/partition-read.ts'

/** Returns whether a read has overlapping aborted transactions whose first records may have been removed. */
export function needsAbortedOrder(partition: Partition, offset: number, read: PartitionRead): boolean {
  const aborted = read.abortedTransactions
  if (aborted === null || (partition.log.batches.cleanedEnd === null && partition.isLocal(offset)))
    return false
  return aborted.some(({ firstOffset }, index) => index > 0 && firstOffset < aborted[index - 1]!.lastOffset)
}

/**
 * Sorts the aborted transactions of a read from `offset` by their first remaining record or marker. kafkajs takes one
 * transaction from the list per record. In another order, it delivers aborted records and hides committed ones.
 */
export async function orderAbortedTransactions(read: PartitionRead, offset: number): Promise<PartitionRead> {
  const bytes = await Promise.resolve(readByteSource(read.source)).catch(() => null)
  if (bytes === null) return failedRead(ERROR_CODES.KAFKA_STORAGE_ERROR)
  const aborted = read.abortedTransactions!
  const byProducer = groupBy(aborted.toReversed(), ({ producerId }) => producerId)
  const ordered = new Set<(typeof aborted)[number]>()
  for (
    let at = 0;
    at + BATCH_HEADER_BYTES <= bytes.length;
    at += Math.max(BATCH_HEADER_BYTES, batchBytes(bytes, at))
  ) {
    const baseOffset = batchBaseOffset(bytes, at)
    const count = batchRecordCount(bytes, at)
    // A consumer starts inside a filtered batch when it has passed the batch's last remaining record.
    if (count === 0 || (baseOffset < offset && count < batchNextOffset(bytes, at) - baseOffset)) continue
    const waiting = byProducer.get(batchProducerId(bytes, at)) ?? []
    while (waiting.length > 0 && waiting.at(-1)!.firstOffset <= baseOffset) ordered.add(waiting.pop()!)
  }
  const source = { byteLength: bytes.length, parts: [bytes] }
  return { ...read, source, abortedTransactions: [...new Set([...ordered, ...aborted])] }
}
