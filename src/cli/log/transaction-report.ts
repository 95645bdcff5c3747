import type { TopicPartition } from '../../kafka-client/topic-partition.ts'
import type { RecoveredTransactionOutcome } from '../../storage/inspection/transaction-outcomes.ts'
import type { TransactionPart } from '../../storage/inspection/transaction-scanner.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { formatJson, toSnakeCase } from '../common/io/json-output.ts'
import type { LogContext } from './log-dump.ts'

const REASONS: Readonly<Record<RecoveredTransactionOutcome, string>> = {
  committed: 'a producer snapshot and the index of aborted transactions prove the commit',
  aborted: 'the index of aborted transactions lists the transaction',
  unknown: 'the outcome of the transaction is unknown, and it may have been committed',
}

/**
 * Prints whether a log repair commits or aborts the surviving records of a transaction whose marker may be
 * lost.
 */
export async function reportTransaction(
  { io, json }: LogContext,
  { topic, partition, group }: TopicPartition & { readonly group: { readonly startOffset: number } },
  { producerId, firstOffset, lastOffset, recordCount }: TransactionPart,
  outcome: RecoveredTransactionOutcome,
  done: boolean,
): Promise<void> {
  if (recordCount === 0 || lastOffset < group.startOffset) return
  const isCommitted = outcome === 'committed'
  if (json) {
    const action = isCommitted ? 'commit-transaction' : 'abort-transaction'
    const records = { topic, partition, producerId, firstOffset, lastOffset, recordCount }
    await io.out(`${formatJson({ action, ...toSnakeCase(records), outcome, done })}\n`)
    return
  }
  const verb = `${done ? 'treated' : 'would treat'} as ${isCommitted ? 'committed' : 'aborted'}`
  const records = `${formatCount(recordCount, 'record')} of producer ${producerId}`
  const location = `at offsets ${firstOffset} to ${lastOffset} of ${topic} [${partition}]`
  await io.out(`${verb}: ${records} ${location} (${REASONS[outcome]})\n`)
}
