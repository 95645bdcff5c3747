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
import type { Cursor, HistoryItem } from './source-reader.ts'
import type { TopicHistory } from './topic-history.ts'

/** The transactions of one partition that have no commit marker in the scanned range. */
class UncommittedTransactions {
  /** How many of them had no marker at all. */
  undecidedCount = 0
  /** The first offset of each producer's open transaction, and its outcome if the archive shows that. */
  readonly #open = new Map<number, { readonly firstOffset: number; isVisible: boolean | null }>()
  /** For each producer, the first offset and the end of each transaction, in one ascending list. */
  readonly #bounds = new Map<number, number[]>()

  add(item: HistoryItem): void {
    if (item.batch === null) this.endAll(item.from, true)
    if (item.batch === null || !batchIsTransactional(item.batch, 0) || batchRecordCount(item.batch, 0) === 0)
      return
    const { batch, from, isVisible } = item
    const producerId = batchProducerId(batch, 0)
    if (!batchIsControl(batch, 0))
      getOrCreate(this.#open, producerId, () => ({ firstOffset: from, isVisible })).isVisible ??= isVisible
    else if (readEndTransactionMarker(batch, 0)?.committed) this.#open.delete(producerId)
    else this.#exclude(producerId, from)
  }

  /**
   * Ends the open transactions at `offset`. They count as not committed, with one exception: if the log is unknown from
   * there on (`isLost`), a transaction is committed if the archive shows that. Only decided records are archived.
   */
  endAll(offset: number, isLost: boolean): void {
    for (const [producerId, { isVisible }] of this.#open) {
      if (isLost && isVisible) this.#open.delete(producerId)
      else if (isVisible !== false) this.undecidedCount++
      this.#exclude(producerId, offset)
    }
  }

  #exclude(producerId: number, end: number): void {
    const open = this.#open.get(producerId)
    if (open !== undefined) getOrCreate(this.#bounds, producerId, () => []).push(open.firstOffset, end)
    this.#open.delete(producerId)
  }

  /** Returns whether one of the transactions has the batch, which ends at offset `to`. */
  has(batch: Buffer, to: number): boolean {
    const bounds = batchIsTransactional(batch, 0) ? this.#bounds.get(batchProducerId(batch, 0)) : undefined
    return bounds !== undefined && partitionPoint(bounds, (offset) => offset < to) % 2 === 1
  }
}

/** The result of scanning one partition. */
export interface ScannedPartition {
  readonly end: number
  readonly uncommitted: UncommittedTransactions
  /** The number of offsets in gaps with the reason `deleted`. */
  readonly deletedCount: number
}

/**
 * Finds the uncommitted transactions in the given ranges. A partition ends early at the first timestamp after `untilMs`
 * that the backup before that time does not have. Older archived records are not read, because their blocks list their
 * aborted transactions.
 */
export async function scanHistory(
  history: TopicHistory,
  { topic, untilMs }: { readonly topic: string; readonly untilMs: number },
  ranges: readonly Readonly<Cursor & { isEndKnown: boolean }>[],
  onProgress: (item: HistoryItem, offsetCount: number) => void,
): Promise<ScannedPartition[]> {
  const cursors = ranges.map(({ offset, end }, partition) => ({
    offset: Math.min(end, Math.max(offset, history.partitions[partition]!.scanStart)),
    end,
  }))
  const offsetCount = cursors.reduce((sum, { offset, end }) => sum + end - offset, 0)
  const results = cursors.map(() => ({ uncommitted: new UncommittedTransactions(), deletedCount: 0 }))
  for await (const item of history.read(cursors)) {
    const { partition, batch, from, to } = item
    const { copiedEnd } = history.partitions[partition]!
    let end = to
    if (item.batch === null && item.reason === 'deleted') results[partition]!.deletedCount += to - from
    if (batch !== null && to > copiedEnd && batchMaxTimestamp(batch, 0) > untilMs) {
      const fetched = { topic, partition, bytes: batch, aborted: null }
      const { nextOffset } = decodeFetched(fetched, from, ({ timestamp }) => timestamp <= untilMs)
      end = batchIsControl(batch, 0) ? from : Math.min(to, nextOffset)
    }
    if (end < to) Object.assign(cursors[partition]!, { offset: end, end })
    if (end > from) results[partition]!.uncommitted.add(item)
    onProgress(item, offsetCount)
  }
  return cursors.map(({ end }, partition) => {
    const range = ranges[partition]!
    results[partition]!.uncommitted.endAll(end, end === range.end && !range.isEndKnown)
    return { ...results[partition]!, end }
  })
}
