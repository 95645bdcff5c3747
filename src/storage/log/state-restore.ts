import { batchBytes } from '../../protocol/record-batch.ts'
import { unlessLack } from '../files/storage-error.ts'
import { walkVerifiedOutlines } from './batch-walk.ts'
import type { LogBatches } from './log-batches.ts'
import type { LogHooks } from './log-context.ts'
import { replayBatches } from './log-replay.ts'
import { LogSnapshots } from './log-snapshots.ts'
import type { AbortedTransaction } from './transaction-index.ts'

/**
 * Restores the producer state and the aborted transactions of a log: loads the newest usable snapshot, and replays the
 * batches after it, including those below the log start offset (G5). A snapshot is usable only if every `.txnindex` file
 * before it matches its checksum, so the replay rebuilds a lost or corrupt file. `names` lists the log's directory.
 *
 * A snapshot below the purged offset is not usable: it may list an open transaction whose marker compaction has purged.
 * A replay cannot cross a lost segment, so the files before one are left to `rebuildAbortedTransactions`.
 */
export async function restoreState(batches: LogBatches, names: readonly string[]): Promise<void> {
  const { segments, snapshots, aborted, writtenEndOffset } = batches
  const baseOffsets = segments.baseOffsets()
  const verifiedEnd = await aborted.verify(baseOffsets, names, lastGapEnd(batches))
  const usable = { offsetMin: batches.purgedEnd, offsetMax: verifiedEnd }
  const from = await snapshots.restore(baseOffsets[0]!, writtenEndOffset, names, usable)
  await aborted.load(batches.startOffset, from, baseOffsets, names)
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

/**
 * Rebuilds the `.txnindex` files that `restoreState` had to leave out, if all lost segments have been repaired. The log
 * stays in use meanwhile, so `hooks` must have a producer state of their own. @throws StorageError
 */
export async function rebuildAbortedTransactions(batches: LogBatches, hooks: LogHooks): Promise<void> {
  const { context, path, segments, aborted, cutCount } = batches
  const { incompleteFrom, incompleteEnd } = aborted
  if (incompleteEnd <= batches.startOffset || lastGapEnd(batches) > 0) return
  const names = await context.fileSystem.list(path)
  const usable = { offsetMin: batches.purgedEnd, offsetMax: incompleteFrom }
  const snapshots = new LogSnapshots(context, path, hooks, async () => {})
  const from = await snapshots.restore(segments.list[0]!.baseOffset, Number.POSITIVE_INFINITY, names, usable)
  const found: AbortedTransaction[] = []
  const visit = (buffer: Buffer, position: number): void => {
    const transaction = hooks.visit(buffer, position)
    if (transaction !== null && transaction.lastOffset >= incompleteFrom) found.push(transaction)
  }
  await replayBatches(batches, from, incompleteEnd, visit, walkVerifiedOutlines)
  // A truncation restores the state itself.
  if (batches.cutCount !== cutCount) return
  await aborted.complete(found)
  await aborted.persist(segments.baseOffsets(), batches.durableEndOffset).catch(unlessLack)
}

/** The end of the last segment that has lost records, or 0. */
function lastGapEnd({ segments }: LogBatches): number {
  return segments.list.findLast(({ missingFrom }) => missingFrom !== null)?.endOffset ?? 0
}
