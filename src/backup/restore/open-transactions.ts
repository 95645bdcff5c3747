import { transactionCodec } from '../../broker/coordinator/transactions/transaction-codec.ts'
import type {
  TransactionEvent,
  TransactionRecord,
} from '../../broker/coordinator/transactions/transaction-types.ts'
import { fenceAndAbort } from '../../broker/coordinator/transactions/transitions.ts'
import { EventBatcher } from '../../state-machine/event-batcher.ts'
import { visitEventBatch } from '../../state-machine/log-replay.ts'

const BATCH_BYTES_MAX = 1024 * 1024

/**
 * The undecided transactions in one partition of __transaction_state. Their producers belong to the old
 * cluster and may have written more than the backup holds, so a restored cluster must never commit them.
 */
export class OpenTransactions {
  readonly #ongoing = new Map<string, TransactionRecord>()

  /** Updates the open transactions from the next batch of a __transaction_state partition. */
  apply(batch: Buffer): void {
    const apply = ({ transactionalId, record }: TransactionEvent): void => {
      if (record?.state === 'Ongoing') this.#ongoing.set(transactionalId, record)
      else this.#ongoing.delete(transactionalId)
    }
    visitEventBatch(batch, transactionCodec, { apply })
  }

  /**
   * Returns the batches that abort each open transaction and fence its producer. When the broker starts, the
   * coordinator writes the abort markers to every partition of the transaction, which also discards its
   * pending consumer offsets.
   */
  encodeAborts(wallMs: number): readonly Buffer[] {
    const batches = new EventBatcher(transactionCodec, BATCH_BYTES_MAX)
    for (const [transactionalId, record] of this.#ongoing)
      batches.add([{ transactionalId, record: fenceAndAbort(record, { wallMs }) }], wallMs)
    return batches.drain()
  }
}
