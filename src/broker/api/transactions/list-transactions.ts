import { seededKey } from '../../../base/seeded-key.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultListTransactionsResponse,
  type ListTransactionsResponseTransactionState,
} from '../../../protocol/generated/index.ts'
import {
  TRANSACTION_STATES,
  type TransactionState,
} from '../../coordinator/transactions/transaction-types.ts'
import type { Handler } from '../../net/handler.ts'
import { coordinatorErrorCode } from '../groups/coordinator-error-code.ts'
import type { TransactionApiPorts } from './handler-dependencies.ts'

/**
 * Handles ListTransactions: returns the transactions that this broker coordinates and that match the
 * request's filters.
 */
export function listTransactionsHandler({
  transactions,
  environment,
}: TransactionApiPorts): Handler<'ListTransactions'> {
  return async (request) => {
    const timeSlice = new TimeSlice(environment)
    const response = defaultListTransactionsResponse()
    const stateFilters = [...new Set(request.stateFilters)]
    const states = stateFilters.filter(isState)
    const unknownStateFilters = stateFilters.filter((name) => !isState(name))
    if (states.length === 0 && unknownStateFilters.length > 0) return { ...response, unknownStateFilters }
    const pattern = request.transactionalIdPattern ?? ''
    const filter =
      pattern === '' ? null : (await import('../../../base/untrusted-pattern.ts')).compilePattern(pattern)
    if (typeof filter === 'string') return { ...response, errorCode: ERROR_CODES.INVALID_REGULAR_EXPRESSION }
    const producerKeys = new Set(request.producerIdFilters.map(seededKey))
    const listed = await transactions.list({
      states: new Set(states),
      producerIds: { size: producerKeys.size, has: (id) => producerKeys.has(seededKey(id)) },
      durationMs: request.durationFilter,
    })
    if ('rejected' in listed) return { ...response, errorCode: coordinatorErrorCode(listed.rejected) }
    const transactionStates: ListTransactionsResponseTransactionState[] = []
    for (const { transactionalId, producerId, state } of listed) {
      if (filter === null || (await timeSlice.run(filter.matches(transactionalId))))
        transactionStates.push({ transactionalId, producerId, transactionState: state })
      if (timeSlice.isExpired) await timeSlice.next()
    }
    return { ...response, unknownStateFilters, transactionStates }
  }
}

function isState(name: string): name is TransactionState {
  return (TRANSACTION_STATES as readonly string[]).includes(name)
}
