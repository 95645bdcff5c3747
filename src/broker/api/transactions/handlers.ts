import type { Handlers } from '../../net/handler.ts'
import { addOffsetsToTxnHandler, addPartitionsToTxnHandler } from './add-to-transaction.ts'
import { describeProducersHandler } from './describe-producers.ts'
import { describeTransactionsHandler } from './describe-transactions.ts'
import { endTxnHandler } from './end-transaction.ts'
import type { TransactionApiPorts } from './handler-dependencies.ts'
import { listTransactionsHandler } from './list-transactions.ts'
import { txnOffsetCommitHandler } from './transactional-offset-commit.ts'
import { writeTxnMarkersHandler } from './write-markers.ts'

/**
 * Creates the transaction handlers. InitProducerId is in `dataHandlers`, because non-transactional producers
 * use it too.
 */
export function transactionHandlers(ports: TransactionApiPorts) {
  return {
    AddPartitionsToTxn: addPartitionsToTxnHandler(ports),
    AddOffsetsToTxn: addOffsetsToTxnHandler(ports),
    EndTxn: endTxnHandler(ports),
    WriteTxnMarkers: writeTxnMarkersHandler(ports),
    TxnOffsetCommit: txnOffsetCommitHandler(ports),
    DescribeProducers: describeProducersHandler(ports),
    DescribeTransactions: describeTransactionsHandler(ports),
    ListTransactions: listTransactionsHandler(ports),
  } satisfies Handlers
}
