import { batchBytes } from '../../protocol/record-batch.ts'
import { ignoreResourceExhaustion } from '../files/storage-error.ts'
import { walkHeadersAndVerifiedMarkers } from './batch-header-scan.ts'
import type { LogBatches } from './log-batches.ts'
import type { LogHooks } from './log-context.ts'
import { replayBatches } from './log-replay.ts'
import { LogSnapshots } from './log-snapshots.ts'
import type { AbortedTransaction } from './transaction-index.ts'

/**
 * Restores the producer state and the aborted transactions of a log: loads the newest usable snapshot, and
 * replays the batches after it, including those below the log start offset (G5). A snapshot is usable only if
 * every `.txnindex` file before it matches its checksum, so the replay rebuilds a lost or corrupt file.
 * `names` lists the log's directory.
 *
 * A snapshot below the purged offset is not usable: it may list an open transaction whose marker compaction
 * has purged. A replay cannot cross a lost segment, so the files before one are left to
 * `rebuildAbortedTransactions`.
 */
export async function restoreLogState(batches: LogBatches, names: readonly string[]): Promise<void> {
  const { segments, snapshots, transactionIndex, writtenEndOffset } = batches
  const baseOffsets = segments.baseOffsets()
  const verifiedEnd = await transactionIndex.verify(baseOffsets, names, lastGapEnd(batches))
  const usableRange = { offsetMin: batches.purgedEnd, offsetMax: verifiedEnd }
  const from = await snapshots.restore(baseOffsets[0]!, writtenEndOffset, names, usableRange)
  await transactionIndex.load(batches.startOffset, from, baseOffsets, names)
  const visit = (buffer: Buffer, position: number): void => {
    snapshots.bytesSinceSnapshot += batchBytes(buffer, position)
    const transaction = snapshots.hooks.visit(buffer, position, batches.group.marks.mirroredEnd)
    if (transaction !== null && transaction.lastOffset >= batches.startOffset)
      transactionIndex.add(transaction)
  }
  await replayBatches(batches, from, writtenEndOffset, visit, walkHeadersAndVerifiedMarkers)
  if (verifiedEnd === Number.POSITIVE_INFINITY) return
  await transactionIndex.persist(segments.baseOffsets(), writtenEndOffset).catch(ignoreResourceExhaustion)
  const fields = { path: batches.path, fromOffset: verifiedEnd }
  batches.context.logger.warn(
    'rebuilt the index of aborted transactions, which was missing or failed verification',
    fields,
  )
}

/**
 * Rebuilds the `.txnindex` files that `restoreLogState` had to skip, if all lost segments have been repaired.
 * The log stays in use, so `hooks` must use a separate producer state.
 * @throws StorageError if the log cannot be replayed
 */
export async function rebuildAbortedTransactions(batches: LogBatches, hooks: LogHooks): Promise<void> {
  const { context, path, segments, transactionIndex, truncationCount } = batches
  const { incompleteFrom, incompleteEnd } = transactionIndex
  if (incompleteEnd <= batches.startOffset || lastGapEnd(batches) > 0) return
  const names = await context.fileSystem.list(path)
  const usableRange = { offsetMin: batches.purgedEnd, offsetMax: incompleteFrom }
  const snapshots = new LogSnapshots(context, path, batches.summaries, hooks, async () => {})
  const from = await snapshots.restore(
    segments.list[0]!.baseOffset,
    Number.POSITIVE_INFINITY,
    names,
    usableRange,
  )
  const transactions: AbortedTransaction[] = []
  const visit = (buffer: Buffer, position: number): void => {
    const transaction = hooks.visit(buffer, position, batches.group.marks.mirroredEnd)
    if (transaction !== null && transaction.lastOffset >= incompleteFrom) transactions.push(transaction)
  }
  await replayBatches(batches, from, incompleteEnd, visit, walkHeadersAndVerifiedMarkers)
  // A truncation restores the state itself.
  if (batches.truncationCount !== truncationCount) return
  await transactionIndex.replaceIncomplete(transactions)
  await transactionIndex
    .persist(segments.baseOffsets(), batches.durableEndOffset)
    .catch(ignoreResourceExhaustion)
}

/** Returns the end offset of the last segment that has lost records, or 0 if there is none. */
function lastGapEnd({ segments }: LogBatches): number {
  return segments.list.findLast(({ missingFrom }) => missingFrom !== null)?.endOffset ?? 0
}
