import { getOrCreate, partitionPoint } from '../../base/collections.ts'
import { decodeFetched } from '../../kafka-client/consume/fetched-records.ts'
import { readEndTransactionMarker } from '../../protocol/control-record.ts'
import {
  batchIsControl,
  batchIsTransactional,
  batchMaxTimestamp,
  batchProducerId,
  batchRecordCount,
} from '../../protocol/record-batch.ts'
import type { Cursor, HistoryItem, TopicHistory } from './topic-history.ts'

/** The transactions of one partition that have no commit marker in the scanned range. */
export class UncommittedTransactions {
  /** How many of them had no marker at all. */
  undecidedCount = 0
  /** The first offset of each producer's open transaction. */
  readonly #open = new Map<number, number>()
  /** For each producer, the first offset and the end of each transaction, in one ascending list. */
  readonly #bounds = new Map<number, number[]>()

  add({ batch, from }: HistoryItem): void {
    if (batch === null) this.endAll(from)
    if (batch === null || !batchIsTransactional(batch, 0) || batchRecordCount(batch, 0) === 0) return
    const producerId = batchProducerId(batch, 0)
    if (!batchIsControl(batch, 0)) getOrCreate(this.#open, producerId, () => from)
    else if (readEndTransactionMarker(batch, 0)?.committed) this.#open.delete(producerId)
    else this.#exclude(producerId, from)
  }

  /** Counts the open transactions as not committed, because the log is unknown from `offset` on. */
  endAll(offset: number): void {
    this.undecidedCount += this.#open.size
    for (const producerId of this.#open.keys()) this.#exclude(producerId, offset)
  }

  #exclude(producerId: number, end: number): void {
    const firstOffset = this.#open.get(producerId)
    if (firstOffset !== undefined) getOrCreate(this.#bounds, producerId, () => []).push(firstOffset, end)
    this.#open.delete(producerId)
  }

  /** Returns whether one of the transactions has the batch, which ends at offset `to`. */
  has(batch: Buffer, to: number): boolean {
    const bounds = batchIsTransactional(batch, 0) ? this.#bounds.get(batchProducerId(batch, 0)) : undefined
    return bounds !== undefined && partitionPoint(bounds, (offset) => offset < to) % 2 === 1
  }
}

/**
 * Finds the uncommitted transactions in the given ranges. A partition ends early where its history does, or at the
 * first timestamp after `untilMs` that the backup before that time does not have. Older archived records are not
 * read, because their blocks list their aborted transactions.
 */
export async function scanHistory(
  history: TopicHistory,
  { topic, untilMs }: { readonly topic: string; readonly untilMs: number },
  ranges: readonly Readonly<Cursor>[],
  onProgress: (item: HistoryItem, offsetCount: number) => void,
): Promise<{ readonly end: number; readonly uncommitted: UncommittedTransactions }[]> {
  const cursors = ranges.map(({ offset, end }, partition) => ({
    offset: Math.min(end, Math.max(offset, history.partitions[partition]?.copiedStart ?? 0)),
    end,
  }))
  const offsetCount = cursors.reduce((sum, { offset, end }) => sum + end - offset, 0)
  const transactions = cursors.map(() => new UncommittedTransactions())
  for await (const item of history.read(cursors)) {
    const { partition, batch, from, to } = item
    let end = to
    if (
      batch !== null &&
      to > history.partitions[partition]!.copiedEnd &&
      batchMaxTimestamp(batch, 0) > untilMs
    ) {
      const fetched = { topic, partition, bytes: batch, aborted: null }
      const { nextOffset } = decodeFetched(fetched, from, ({ timestamp }) => timestamp <= untilMs)
      end = batchIsControl(batch, 0) ? from : Math.min(to, nextOffset)
    }
    if (end < to) Object.assign(cursors[partition]!, { offset: end, end })
    if (end > from) transactions[partition]!.add(item)
    onProgress(item, offsetCount)
  }
  return cursors.map(({ offset: end }, partition) => {
    transactions[partition]!.endAll(end)
    return { end, uncommitted: transactions[partition]! }
  })
}
