import { TimeSlice } from '../../../base/time-slice.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type DescribeTransactionsResponseTransactionState,
  defaultDescribeTransactionsResponseTransactionState,
} from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { coordinatorErrorCode } from '../groups/coordinator-error-code.ts'
import type { TransactionApiPorts } from './handler-dependencies.ts'

/**
 * Handles DescribeTransactions: returns the coordinator's state for each transactional ID. A duplicate ID
 * gets one result, whereas Kafka 4.3 repeats all of its partitions.
 */
export function describeTransactionsHandler(ports: TransactionApiPorts): Handler<'DescribeTransactions'> {
  return async ({ transactionalIds }) => {
    const timeSlice = new TimeSlice(ports.environment)
    const descriptions = await timeSlice.map(new Set(transactionalIds), (id) =>
      describeTransaction(ports, id),
    )
    return { throttleTimeMs: 0, transactionStates: await Promise.all(descriptions) }
  }
}

async function describeTransaction(
  { transactions }: TransactionApiPorts,
  transactionalId: string,
): Promise<DescribeTransactionsResponseTransactionState> {
  const state = { ...defaultDescribeTransactionsResponseTransactionState(), transactionalId }
  if (transactionalId === '') return { ...state, errorCode: ERROR_CODES.INVALID_REQUEST }
  const reply = await transactions.submit({ kind: 'describe', transactionalId })
  if ('rejected' in reply) return { ...state, errorCode: coordinatorErrorCode(reply.rejected) }
  const { record } = reply
  if (record === null) return { ...state, errorCode: ERROR_CODES[reply.error] }
  return {
    errorCode: ERROR_CODES.NONE,
    transactionalId,
    transactionState: record.state,
    transactionTimeoutMs: record.timeoutMs,
    transactionStartTimeMs: record.startedMs,
    producerId: record.producerId,
    producerEpoch: record.producerEpoch,
    topics: record.partitions.map(({ topic, partitions }) => ({ topic, partitions: [...partitions] })),
  }
}
