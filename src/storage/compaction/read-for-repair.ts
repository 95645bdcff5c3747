import { readByteSource } from '../../base/byte-source.ts'
import { batchBytes, batchIsControl } from '../../protocol/record-batch.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Log } from '../log/log.ts'
import { toNonTransactionalBatch } from '../log/non-transactional-batch.ts'
import { CompactionTransactionTracker } from './compaction-transaction-tracker.ts'

/**
 * Reads batches of a compacted log that another replica can combine with its own segments (ADR 44). Aborted
 * batches are emptied, because that replica may no longer list their transactions. `to` must not exceed the
 * last stable offset. Resolves to an empty buffer if the range has no batches, and to null if this log may
 * lack a tombstone or marker from `from` on, or does not know which transactions were aborted. @throws
 * StorageError
 */
export async function readForRepair(
  log: Log,
  from: number,
  to: number,
  bytesMax: number,
): Promise<Buffer | null> {
  const { batches } = log
  const { truncationCount } = batches
  const read = await log.readForReplica(from, bytesMax, to)
  if ('outOfRange' in read) return null
  const bytes = await readByteSource(read.source)
  if (batches.truncationCount !== truncationCount || batches.isTruncating || from < log.startOffset)
    return null
  if (from < batches.purgedEnd || from < batches.transactionIndex.incompleteEnd || log.replica.isStateLost)
    return null
  const valid = findValidBatchPrefix(bytes, 0, bytes.length, { from, to, epoch: null })
  if (valid.position < bytes.length)
    throw new StorageError(
      'corrupt',
      log.segmentPathOf(valid.endOffset),
      `the batch after offset ${valid.endOffset - 1} is corrupt`,
    )
  const transactions = new CompactionTransactionTracker(log.abortedTransactionsBetween(from, to))
  const result = Buffer.allocUnsafe(bytes.length)
  let end = 0
  for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) {
    const batch = bytes.subarray(at, at + batchBytes(bytes, at))
    const isAborted = !batchIsControl(batch, 0) && transactions.isAborted(batch, 0)
    const copy = result.subarray(end, end + batch.copy(result, end))
    end += (isAborted ? toNonTransactionalBatch(copy, false) : copy).length
  }
  return result.subarray(0, end)
}
