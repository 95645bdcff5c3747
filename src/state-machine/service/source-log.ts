import type { RecordCursor } from '../../protocol/records.ts'
import type { PartitionId } from './service-machine.ts'

/** Read access to an input partition of the built-in services, on the broker that leads the partition. */
export interface SourceLog {
  readonly id: PartitionId
  readonly topic: string
  /** The log start offset. */
  readonly startOffset: number
  /** The last stable offset: all earlier records are replicated and belong to no open transaction. */
  readonly lastStableOffset: number
  /**
   * Passes committed records from `offset` to `visitor`, until it returns false or a few hundred KB have been
   * read. Resolves to the next offset to read, and rejects on a read error.
   *
   * `offset` must be between `startOffset` and `lastStableOffset`. A record is valid only during the
   * callback.
   */
  visit(offset: number, visitor: (record: RecordCursor) => boolean): Promise<number>
  /** Registers a callback that runs when new records can be read. Returns a function that unsubscribes. */
  onReadable(callback: () => void): () => void
}
