import { getOrCreate } from '../../base/collections.ts'
import { readEndTransactionMarker } from '../../protocol/control-record.ts'
import {
  batchBaseOffset,
  batchBytes,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
} from '../../protocol/record-batch.ts'

/**
 * One producer's surviving transactional batches in a corrupt log, with no transaction marker or lost offset
 * range between them. They commit or abort together.
 */
export interface TransactionPart {
  readonly producerId: number
  readonly producerEpoch: number
  readonly firstOffset: number
  lastOffset: number
  recordCount: number
  /** Each batch as a byte range in the segment with the base offset `segment`. */
  readonly batches: { readonly segment: number; readonly start: number; readonly end: number }[]
}

/** Batches of a transaction whose commit or abort marker may have been in a lost offset range. */
export interface InterruptedTransactionPart extends TransactionPart {
  /** The end of the last lost range before the producer's next surviving marker. */
  readonly gapEnd: number
  /** Whether the producer's next surviving marker is a commit, or null if there is no such marker. */
  readonly isNextCommit: boolean | null
}

/** The transactions of a log, as far as its surviving batches show them. */
export interface ScannedTransactions {
  readonly hasTransactions: boolean
  readonly interrupted: readonly InterruptedTransactionPart[]
  /** The transactional batches that no commit or abort marker follows. */
  readonly open: readonly TransactionPart[]
}

/** Follows the transactions of a damaged log. Batches and lost ranges must be added in offset order. */
export class TransactionScanner {
  readonly #open = new Map<number, TransactionPart[]>()
  readonly #interrupted: InterruptedTransactionPart[] = []
  #gapEnd = 0
  #hasTransactions = false

  /** Adds the valid batch at `at`, which is stored at `position` of a segment. */
  addBatch(buffer: Buffer, at: number, segment: number, position: number): void {
    if (!batchIsTransactional(buffer, at)) return
    this.#hasTransactions = true
    const producerId = batchProducerId(buffer, at)
    if (batchIsControl(buffer, at)) {
      const marker = readEndTransactionMarker(buffer, at)
      if (marker !== null) this.#endTransaction(producerId, marker.committed)
      return
    }
    const parts = getOrCreate(this.#open, producerId, () => [])
    const producerEpoch = batchProducerEpoch(buffer, at)
    let part = parts.at(-1)
    if (part === undefined || part.firstOffset < this.#gapEnd || part.producerEpoch !== producerEpoch) {
      const firstOffset = batchBaseOffset(buffer, at)
      part = { producerId, producerEpoch, firstOffset, lastOffset: firstOffset, recordCount: 0, batches: [] }
      parts.push(part)
    }
    part.lastOffset = batchLastOffset(buffer, at)
    part.recordCount += batchRecordCount(buffer, at)
    part.batches.push({ segment, start: position, end: position + batchBytes(buffer, at) })
  }

  /** Records a lost offset range that may have held transaction markers. */
  addGap(endOffset: number): void {
    this.#gapEnd = endOffset
  }

  /** Ends the scan at the end of the log. */
  finish(): ScannedTransactions {
    const open = [...this.#open.values()].flat()
    for (const producerId of this.#open.keys()) this.#endTransaction(producerId, null)
    const interrupted = this.#interrupted.sort((a, b) => a.firstOffset - b.firstOffset)
    return { hasTransactions: this.#hasTransactions, interrupted, open }
  }

  #endTransaction(producerId: number, isNextCommit: boolean | null): void {
    const gapEnd = this.#gapEnd
    for (const part of this.#open.get(producerId) ?? [])
      if (part.firstOffset < gapEnd) this.#interrupted.push({ ...part, gapEnd, isNextCommit })
    this.#open.delete(producerId)
  }
}
