import { batchIsControl, batchIsTransactional, batchLastOffset, batchProducerId } from './record-batch.ts'
import { decodeRecords } from './records.ts'

/**
 * An aborted transaction. `read_committed` consumers skip the producer's records from `firstOffset` to the
 * abort marker.
 */
export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
}

const ABORT_MARKER = 0

/** Filters control batches and the batches of aborted transactions out of fetched data. */
export class AbortedTransactionFilter {
  /** In descending order, because `shift` takes linear time in a large array. */
  readonly #upcoming: AbortedTransaction[] | null
  readonly #abortedProducerIds = new Set<number>()

  /**
   * Creates a filter that hides control batches and aborted transactions in fetched data. If `aborted` is
   * null (`read_uncommitted`), it hides only control batches.
   */
  constructor(aborted: readonly AbortedTransaction[] | null) {
    this.#upcoming = aborted === null ? null : [...aborted].sort((a, b) => b.firstOffset - a.firstOffset)
  }

  /**
   * Returns whether the batch's records are visible to the consumer. Must be called for every batch, in
   * offset order.
   * @throws MalformedRecordsError if a transaction marker cannot be decoded
   */
  accepts(bytes: Buffer, position: number): boolean {
    this.#activateUpTo(batchLastOffset(bytes, position))
    const producerId = batchProducerId(bytes, position)
    if (batchIsControl(bytes, position)) {
      if (this.#abortedProducerIds.has(producerId) && markerType(bytes, position) === ABORT_MARKER)
        this.#abortedProducerIds.delete(producerId)
      return false
    }
    return !(batchIsTransactional(bytes, position) && this.#abortedProducerIds.has(producerId))
  }

  #activateUpTo(lastOffset: number): void {
    while ((this.#upcoming?.at(-1)?.firstOffset ?? Number.POSITIVE_INFINITY) <= lastOffset)
      this.#abortedProducerIds.add(this.#upcoming!.pop()!.producerId)
  }
}

/** Returns the control type from a control record's key, or -1 if the key has no type (E12). */
function markerType(bytes: Buffer, position: number): number {
  const key = decodeRecords(bytes, position)[0]?.key
  return key !== null && key !== undefined && key.length >= 4 ? key.readInt16BE(2) : -1
}
