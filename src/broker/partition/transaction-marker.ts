import { encodeEndTransactionMarker } from '../../protocol/control-record.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'
import type { TransactionMarker } from '../coordinator/transactions/transaction-marker-sender.ts'

/**
 * Returns 0 if the transaction marker may be written, or an error code if the partition has seen a newer
 * producer or coordinator epoch.
 */
export function markerErrorCode(marker: TransactionMarker, producers: ProducerStateManager): number {
  const { producerId, producerEpoch, coordinatorEpoch, transactionVersion } = marker
  const result = producers.checkMarker(producerId, producerEpoch, coordinatorEpoch, transactionVersion)
  if (result === 'ok') return 0
  return result === 'fenced' ? ERROR_CODES.INVALID_PRODUCER_EPOCH : ERROR_CODES.TRANSACTION_COORDINATOR_FENCED
}

/** Encodes a transaction marker as a control batch, without its base offset and leader epoch (E12). */
export function encodeMarkerBatch(marker: TransactionMarker, timestampMs: number): Buffer {
  return encodeEndTransactionMarker({
    producerId: marker.producerId,
    producerEpoch: marker.producerEpoch,
    coordinatorEpoch: marker.coordinatorEpoch,
    committed: marker.isCommit,
    timestamp: timestampMs,
  })
}
