import { seededKey } from '../../../base/seeded-key.ts'
import { readEndTransactionMarker } from '../../../protocol/control-record.ts'
import { batchIsControl, batchIsTransactional, batchProducerId } from '../../../protocol/record-batch.ts'
import type { ProducerStateManager } from '../../../storage/producers/producer-state-manager.ts'

type Producers = Pick<ProducerStateManager, 'hasOpenTransaction' | 'openTransactionCount'>

/**
 * Remembers how the source has ended each transaction that is still open in a mirror. A `read_committed` fetch returns only
 * decided transactions, and lists the aborted ones.
 *
 * The source's cleaner can purge a marker before it is copied. The producer's next marker would then decide the copied
 * records too, and could commit aborted ones. That is harmless only if both transactions have the same outcome.
 */
export class TransactionOutcomes {
  /** By producer, whether its open transaction is aborted. A new leader starts without entries. */
  readonly #isAborted = new Map<number, boolean>()
  /** The same for the latest transactions in the batches that were read again. */
  readonly #reread = new Map<number, boolean>()

  /** Forgets a second read that did not reach the end of the mirror. */
  restart(): void {
    this.#reread.clear()
  }

  /** Learns from a batch of the source that the mirror already has. `isVisible` is the verdict of a `read_committed` consumer. */
  reread(batch: Buffer, isVisible: boolean, producers: Producers): void {
    const producerId = batchProducerId(batch, 0)
    if (!batchIsTransactional(batch, 0) || !producers.hasOpenTransaction(producerId)) return
    if (batchIsControl(batch, 0)) this.#reread.delete(seededKey(producerId))
    else this.#reread.set(seededKey(producerId), !isVisible)
  }

  /** Returns whether the outcomes of all open transactions are known. */
  isComplete(producers: Producers): boolean {
    return this.#isAborted.size >= producers.openTransactionCount
  }

  /**
   * Records the next batch of the mirror. Returns false if the mirror must not append it, because a transaction could
   * get another outcome than at the source.
   * @param followsGap Whether the source has removed whole batches before this one, or has emptied this one.
   */
  admit(batch: Buffer, isVisible: boolean, followsGap: boolean, producers: Producers): boolean {
    if (this.#reread.size > 0) {
      for (const [key, isAborted] of this.#reread) this.#isAborted.set(key, isAborted)
      this.#reread.clear()
    }
    if (followsGap && !this.isComplete(producers)) return false
    if (!batchIsTransactional(batch, 0)) return true
    const key = seededKey(batchProducerId(batch, 0))
    const marker = batchIsControl(batch, 0) ? readEndTransactionMarker(batch, 0) : undefined
    // An emptied marker ends nothing.
    if (marker === null) return true
    const isAborted = marker === undefined ? !isVisible : !marker.committed
    if (this.#isAborted.get(key) === !isAborted) return false
    if (marker === undefined) this.#isAborted.set(key, isAborted)
    else this.#isAborted.delete(key)
    return true
  }

  /** Forgets a transaction that the mirror has ended by itself. */
  delete(producerId: number): void {
    this.#isAborted.delete(seededKey(producerId))
    this.#reread.delete(seededKey(producerId))
  }
}
