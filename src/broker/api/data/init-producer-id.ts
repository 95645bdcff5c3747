import { tagOfUser } from '../../../model/security/producer-tags.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { TransactionCoordinator } from '../../coordinator/transaction-coordinator.ts'
import type { Handler } from '../../net/handler.ts'
import { coordinatorErrorCode } from '../groups/coordinator-error-code.ts'
import { transactionErrorCode } from '../transactions/error-codes.ts'

/** Allocates producer IDs. An ID is never reused, even across broker restarts. */
export interface ProducerIdSource {
  /** Resolves to a new producer ID with a user's tag, or to a Kafka error code if none can be allocated now. */
  next(tag: number): Promise<{ readonly producerId: number } | { readonly errorCode: number }>
}

const NO_PRODUCER = { throttleTimeMs: 0, producerId: -1, producerEpoch: -1 }

const FENCED_SINCE = 4

/**
 * Handles InitProducerId. An idempotent producer gets a new ID at epoch 0 (KIP-98). A transactional producer
 * gets its ID from the coordinator, with an epoch that fences earlier producers with the same transactional
 * ID (G7).
 *
 * Versions:
 * - 3: a producer can send its current ID and epoch to continue with the next epoch (KIP-360).
 * - 4: a fenced producer gets PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (G4).
 */
export function initProducerIdHandler(
  ids: ProducerIdSource,
  transactions: TransactionCoordinator,
): Handler<'InitProducerId'> {
  return async (request, { apiVersion, connection }) => {
    const { transactionalId, producerId, producerEpoch } = request
    if (transactionalId === '' || producerId < 0 !== producerEpoch < 0)
      return { ...NO_PRODUCER, errorCode: ERROR_CODES.INVALID_REQUEST }
    if (transactionalId === null) {
      const allocated = await ids.next(tagOfUser(connection.principal.name))
      if ('errorCode' in allocated) return { ...NO_PRODUCER, errorCode: allocated.errorCode }
      return { throttleTimeMs: 0, errorCode: 0, producerId: allocated.producerId, producerEpoch: 0 }
    }
    const reply = await transactions.submit({
      kind: 'init',
      freshProducerId: null,
      transactionalId,
      user: connection.principal.name,
      timeoutMs: request.transactionTimeoutMs,
      expected: producerId < 0 ? null : { producerId, producerEpoch },
    })
    if ('rejected' in reply) return { ...NO_PRODUCER, errorCode: coordinatorErrorCode(reply.rejected) }
    const errorCode = transactionErrorCode(reply.error, apiVersion, FENCED_SINCE)
    return { throttleTimeMs: 0, errorCode, producerId: reply.producerId, producerEpoch: reply.producerEpoch }
  }
}
