import { readEndTransactionMarker } from '../../protocol/control-record.ts'
import { batchIsTransactional, batchLastOffset, batchProducerId } from '../../protocol/record-batch.ts'
import type { AbortedTransaction } from '../log/transaction-index.ts'

/**
 * Identifies aborted batches and obsolete transaction markers during compaction. Batches must be passed in
 * offset order.
 */
export class CompactionTransactionTracker {
  /**
   * The aborted transactions, sorted by first offset. The compaction scan has not yet reached the entries
   * from `#nextIndex` on.
   */
  readonly #aborted: readonly AbortedTransaction[]
  #nextIndex = 0
  /** Aborted transactions that span the scan position, by producer ID. */
  readonly #ongoingAborted = new Map<number, { readonly markerOffset: number; hasBatches: boolean }>()
  /** IDs of the producers with non-aborted transactional batches since their last marker. */
  readonly #ongoingCommitted = new Set<number>()

  /**
   * Creates the transaction tracker for one compaction scan.
   * @param aborted All aborted transactions that overlap the scanned range, sorted by first offset.
   */
  constructor(aborted: readonly AbortedTransaction[]) {
    this.#aborted = aborted
  }

  /** Returns whether the data batch at `position` belongs to an aborted transaction. */
  isAborted(buffer: Buffer, position: number): boolean {
    if (!batchIsTransactional(buffer, position)) return false
    const lastOffset = batchLastOffset(buffer, position)
    this.#advance(lastOffset)
    const producerId = batchProducerId(buffer, position)
    const ongoing = this.#ongoingAborted.get(producerId)
    if (ongoing !== undefined) {
      if (lastOffset < ongoing.markerOffset) {
        ongoing.hasBatches = true
        return true
      }
      this.#ongoingAborted.delete(producerId)
    }
    this.#ongoingCommitted.add(producerId)
    return false
  }

  /**
   * Processes a transaction marker. Returns true if the scan found no data batch of the transaction that it
   * ends.
   */
  onControlBatch(buffer: Buffer, position: number): boolean {
    const marker = readEndTransactionMarker(buffer, position)
    if (marker === null) return true
    this.#advance(batchLastOffset(buffer, position))
    const producerId = batchProducerId(buffer, position)
    if (marker.committed) return !this.#ongoingCommitted.delete(producerId)
    const ongoing = this.#ongoingAborted.get(producerId)
    this.#ongoingAborted.delete(producerId)
    return !(ongoing?.hasBatches ?? false)
  }

  #advance(offset: number): void {
    for (; this.#nextIndex < this.#aborted.length; this.#nextIndex++) {
      const { producerId, firstOffset, lastOffset } = this.#aborted[this.#nextIndex]!
      if (firstOffset > offset) return
      this.#ongoingAborted.set(producerId, { markerOffset: lastOffset, hasBatches: false })
    }
  }
}
