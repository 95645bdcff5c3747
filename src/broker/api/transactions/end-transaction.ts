import { defaultEndTxnResponse } from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { coordinatorErrorCode } from '../groups/coordinator-error-code.ts'
import { transactionErrorCode } from './error-codes.ts'
import type { TransactionApiPorts } from './handler-dependencies.ts'

const NEW_EPOCH_SINCE = 5

/**
 * Handles EndTxn. Responds once the decision to commit or abort is committed to the log. The transaction
 * markers are written afterwards (G10).
 *
 * Versions:
 * - 2: a fenced producer gets PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (G4).
 * - 5: the response includes the producer epoch for the next transaction (G8).
 */
export function endTxnHandler({ transactions }: TransactionApiPorts): Handler<'EndTxn'> {
  return async (request, { apiVersion, connection }) => {
    const response = defaultEndTxnResponse()
    const reply = await transactions.submit({
      kind: 'end',
      freshProducerId: null,
      user: connection.principal.name,
      transactionalId: request.transactionalId,
      producerId: request.producerId,
      producerEpoch: request.producerEpoch,
      isCommit: request.committed,
      clientVersion: apiVersion >= NEW_EPOCH_SINCE ? 2 : 0,
    })
    if ('rejected' in reply) return { ...response, errorCode: coordinatorErrorCode(reply.rejected) }
    const { producerId, producerEpoch } = reply
    return {
      ...response,
      errorCode: transactionErrorCode(reply.error, apiVersion),
      producerId,
      producerEpoch,
    }
  }
}
