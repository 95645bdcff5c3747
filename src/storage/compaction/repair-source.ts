import { bytesOf } from '../../base/byte-source.ts'
import { batchBytes, batchIsControl } from '../../protocol/record-batch.ts'
import { wholeBatchesIn } from '../../protocol/record-batch-run.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Log } from '../log/log.ts'
import { withoutTransaction } from '../log/without-transaction.ts'
import { CompactionTransactions } from './compaction-transactions.ts'

/**
 * Reads batches of a compacted log that another replica can combine with its own segments (ADR 44). Aborted batches are
 * emptied, because that replica may no longer list their transactions. `to` must not exceed the last stable offset.
 * Resolves to an empty buffer if the range has no batches, and to null if this log may lack a tombstone or marker from
 * `from` on, or does not know which transactions were aborted. @throws StorageError
 */
export async function readForRepair(
  log: Log,
  from: number,
  to: number,
  bytesMax: number,
): Promise<Buffer | null> {
  const { batches } = log
  const { cutCount } = batches
  const read = await log.readForReplica(from, bytesMax, to)
  if ('outOfRange' in read) return null
  const bytes = await bytesOf(read.source)
  if (batches.cutCount !== cutCount || batches.isCutting || from < log.startOffset) return null
  if (from < batches.purgedEnd || from < batches.aborted.incompleteEnd || log.replica.isStateLost) return null
  const valid = wholeBatchesIn(bytes, 0, bytes.length, { from, to, epoch: null })
  if (valid.position < bytes.length)
    throw new StorageError(
      'corrupt',
      log.pathOf(valid.endOffset),
      `the batch after offset ${valid.endOffset - 1} is corrupt`,
    )
  const transactions = new CompactionTransactions(log.abortedBetween(from, to))
  const result = Buffer.allocUnsafe(bytes.length)
  let end = 0
  for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) {
    const batch = bytes.subarray(at, at + batchBytes(bytes, at))
    const isAborted = !batchIsControl(batch, 0) && transactions.isAborted(batch, 0)
    const copy = result.subarray(end, end + batch.copy(result, end))
    end += (isAborted ? withoutTransaction(copy, false) : copy).length
  }
  return result.subarray(0, end)
}
