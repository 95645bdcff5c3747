import { transactionCodec } from '../../broker/coordinator/transactions/transaction-codec.ts'
import type {
  TransactionEvent,
  TransactionRecord,
} from '../../broker/coordinator/transactions/transaction-types.ts'
import {
  fenceAndAbort,
  isPrepared,
  PRODUCER_EPOCH_MAX,
} from '../../broker/coordinator/transactions/transitions.ts'
import { EventBatcher } from '../../state-machine/event-batcher.ts'
import { visitEventBatch } from '../../state-machine/log-replay.ts'

const BATCH_BYTES_MAX = 1024 * 1024

/**
 * The transactional IDs in one partition of __transaction_state. Their producers belong to the old cluster,
 * where they may have written more, and received later epochs, than the backup holds.
 */
export class RestoredTransactions {
  readonly #records = new Map<string, TransactionRecord>()

  /** Updates the transactional IDs from the next batch of a __transaction_state partition. */
  apply(batch: Buffer): void {
    const apply = ({ transactionalId, record }: TransactionEvent): void => {
      if (record !== null) this.#records.set(transactionalId, record)
      else this.#records.delete(transactionalId)
    }
    visitEventBatch(batch, transactionCodec, { apply })
  }

  /**
   * Returns the batches that abort each open transaction and use up the epochs of every producer ID, so that
   * the next producer gets a new ID. When the broker starts, the coordinator writes the abort markers, which
   * also discard pending consumer offsets.
   */
  encodeFencing(wallMs: number): readonly Buffer[] {
    const batches = new EventBatcher(transactionCodec, BATCH_BYTES_MAX)
    for (const [transactionalId, stored] of this.#records) {
      const decided = stored.state === 'Ongoing' ? fenceAndAbort(stored, { wallMs }) : stored
      // As after a timeout, the producer of an unfinished transaction can initialize again.
      const lastProducerEpoch = isPrepared(decided) ? stored.producerEpoch : -1
      const record = {
        ...decided,
        producerEpoch: PRODUCER_EPOCH_MAX + 1,
        lastProducerEpoch,
        nextProducerId: -1,
      }
      batches.add([{ transactionalId, record }], wallMs)
    }
    return batches.drain()
  }
}
