import { sumBy } from '../../base/collections.ts'
import { encodeNoOpBatch } from '../../protocol/control-record.ts'
import { batchLeaderEpoch, stampBatch } from '../../protocol/record-batch.ts'
import type { Marks } from '../../raft/model/term-marks.ts'
import { createEmptyBatches } from '../../storage/log/empty-batches.ts'
import type { PartitionRead } from './partition-read.ts'
import type { Isolation } from './replica.ts'

/**
 * Lets a consumer reach the end of a partition whose last records were erased (E17). If a read from `offset` has found
 * no record up to that end, returns it with empty batches that cover the rest. Returns any other read unchanged.
 * @param needsRecord Return one control record at the last offset instead.
 */
export function fillTailGap(
  read: PartitionRead,
  offset: number,
  isolation: Isolation,
  marks: Marks,
  needsRecord = false,
): PartitionRead {
  const { source, endOffset } = read
  if (source.byteLength > 0 || endOffset <= offset) return read
  // A read that ends above the watermark has overlapped a reset of the replica, and proves no gap.
  if (endOffset !== (isolation === 'committed' ? read.lastStableOffset : read.highWatermark)) return read
  const parts = createEmptyBatches(marks, needsRecord ? endOffset - 1 : offset, endOffset)
  if (needsRecord) {
    const epoch = batchLeaderEpoch(parts[0]!, 0)
    parts[0] = encodeNoOpBatch()
    stampBatch(parts[0], 0, endOffset - 1, epoch)
  }
  return { ...read, source: { byteLength: sumBy(parts, ({ length }) => length), parts } }
}
