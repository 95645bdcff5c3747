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

/** Surviving batches of one producer with neither a marker nor a lost range between them. They share one outcome. */
export interface TransactionPart {
  readonly producerId: number
  readonly producerEpoch: number
  readonly firstOffset: number
  lastOffset: number
  recordCount: number
  /** Each batch as a byte range in the segment with the base offset `segment`. */
  readonly batches: { readonly segment: number; readonly start: number; readonly end: number }[]
}

/** A part of a transaction whose marker may have been in a lost range. */
export interface InterruptedPart extends TransactionPart {
  /** The end of the last lost range before the producer's next surviving marker. */
  readonly gapEnd: number
  /** Whether that marker is a commit. Null if there is none. */
  readonly isNextCommit: boolean | null
}

/** The transactions of a log, as far as its surviving batches show them. */
export interface ScannedTransactions {
  readonly hasTransactions: boolean
  readonly interrupted: readonly InterruptedPart[]
  /** The parts that no marker follows. */
  readonly open: readonly TransactionPart[]
}

/** Follows the transactions of a damaged log. Batches and lost ranges must be added in offset order. */
export class TransactionScan {
  readonly #open = new Map<number, TransactionPart[]>()
  readonly #interrupted: InterruptedPart[] = []
  #gapEnd = 0
  #hasTransactions = false

  /** Adds the valid batch at `at`, which is stored at `position` of a segment. */
  addBatch(buffer: Buffer, at: number, segment: number, position: number): void {
    if (!batchIsTransactional(buffer, at)) return
    this.#hasTransactions = true
    const producerId = batchProducerId(buffer, at)
    if (batchIsControl(buffer, at)) {
      const marker = readEndTransactionMarker(buffer, at)
      if (marker !== null) this.#end(producerId, marker.committed)
      return
    }
    const parts = this.#open.get(producerId) ?? []
    this.#open.set(producerId, parts)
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

  /** Adds a lost range that may have held markers. */
  addGap(endOffset: number): void {
    this.#gapEnd = endOffset
  }

  /** Ends the scan at the end of the log. */
  finish(): ScannedTransactions {
    const open = [...this.#open.values()].flat()
    for (const producerId of this.#open.keys()) this.#end(producerId, null)
    const interrupted = this.#interrupted.sort((a, b) => a.firstOffset - b.firstOffset)
    return { hasTransactions: this.#hasTransactions, interrupted, open }
  }

  #end(producerId: number, isNextCommit: boolean | null): void {
    const gapEnd = this.#gapEnd
    for (const part of this.#open.get(producerId) ?? [])
      if (part.firstOffset < gapEnd) this.#interrupted.push({ ...part, gapEnd, isNextCommit })
    this.#open.delete(producerId)
  }
}
