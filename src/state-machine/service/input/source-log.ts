import { type RecordCursor, readRecord, type StoredRecord } from '../../../protocol/records.ts'
import type { PartitionId } from '../service-machine.ts'

/** Read access to an input partition of the built-in services, on the broker that leads the partition. */
export interface SourceLog {
  readonly id: PartitionId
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

/**
 * Returns a deep copy of a record. Without the copy, retaining a few bytes of the record would retain the
 * entire read buffer.
 */
export function cloneRecord(cursor: RecordCursor): StoredRecord {
  const { offset, timestamp, key, value, headers } = readRecord(cursor)
  return {
    offset,
    timestamp,
    leaderEpoch: cursor.leaderEpoch,
    key: key && Buffer.from(key),
    value: value && Buffer.from(value),
    headers: headers.map((header) => ({ key: header.key, value: header.value && Buffer.from(header.value) })),
  }
}
