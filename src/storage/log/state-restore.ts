import { batchBytes } from '../../protocol/record-batch.ts'
import { offsetOfName } from '../files/file-names.ts'
import { unlessLack } from '../files/storage-error.ts'
import { walkVerifiedOutlines } from './batch-walk.ts'
import type { LogBatches } from './log-batches.ts'
import { replayBatches } from './log-replay.ts'
import { TRANSACTION_INDEX_SUFFIX } from './transaction-index.ts'

/**
 * Restores the producer state and the aborted transactions of a log: loads the newest usable snapshot, and replays the
 * batches after it, including those below the log start offset (G5). A snapshot is usable only if every `.txnindex` file
 * before it matches its checksum, so the replay rebuilds a lost or corrupt file. `names` lists the log's directory.
 */
export async function restoreState(batches: LogBatches, names: readonly string[]): Promise<void> {
  const { segments, snapshots, aborted, writtenEndOffset } = batches
  const baseOffsets = segments.baseOffsets()
  const verifiedEnd = await aborted.verify(baseOffsets, names)
  const from = await snapshots.restore(baseOffsets[0]!, writtenEndOffset, names, verifiedEnd)
  // The index of a segment that no longer exists was not verified.
  const existing = new Set<number | null>(baseOffsets)
  const indexNames = names.filter((name) => existing.has(offsetOfName(name, TRANSACTION_INDEX_SUFFIX)))
  await aborted.load(batches.startOffset, from, indexNames)
  const visit = (buffer: Buffer, position: number): void => {
    snapshots.bytesSince += batchBytes(buffer, position)
    const found = snapshots.hooks.visit(buffer, position)
    if (found !== null && found.lastOffset >= batches.startOffset) aborted.add(found)
  }
  await replayBatches(batches, from, writtenEndOffset, visit, walkVerifiedOutlines)
  if (verifiedEnd === Number.POSITIVE_INFINITY) return
  await aborted.persist(segments.baseOffsets(), writtenEndOffset).catch(unlessLack)
  const fields = { path: batches.path, fromOffset: verifiedEnd }
  batches.context.logger.warn(
    'rebuilt the index of aborted transactions, which was missing or failed verification',
    fields,
  )
}
