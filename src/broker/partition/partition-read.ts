import type { ByteSource } from '../../base/byte-source.ts'
import type { AbortedTransaction } from '../../storage/log/transaction-index.ts'

/** The result of reading one partition for a fetch. */
export interface PartitionRead {
  readonly errorCode: number
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly logStartOffset: number
  readonly source: ByteSource
  /** The offset after the last record in `source`, or the fetch offset if `source` is empty. */
  readonly endOffset: number
  /**
   * The aborted transactions that overlap the records, sorted by first offset (E11), or null for a
   * read_uncommitted fetch.
   */
  readonly abortedTransactions: readonly AbortedTransaction[] | null
  /** Set if the result is empty because the records are being downloaded. Resolves when it is worth reading again. */
  readonly download?: Promise<void>
}
