import { type DecodedRecord, type RecordCursor, readRecord } from '../../../protocol/records.ts'
import type { PartitionId, SourceRecord } from '../service-machine.ts'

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

/** The maximum number of records per read. Processing them takes about a millisecond. */
const RECORDS_MAX = 250

/** The committed records from the requested offset up to `endOffset` (exclusive). The list may be empty. */
interface SourceRecords {
  readonly endOffset: number
  readonly records: readonly SourceRecord[]
}

/**
 * Reads up to 250 committed records from an input partition, starting at `offset`. Rejects on a read error.
 */
export async function readSourceRecords(log: SourceLog, offset: number): Promise<SourceRecords> {
  const { id: source, topic } = log
  const records: SourceRecord[] = []
  const endOffset = await log.visit(offset, (cursor) => {
    if (records.length === RECORDS_MAX) return false
    records.push({ source, topic, ...cloneRecord(readRecord(cursor)) })
    return true
  })
  return { endOffset, records }
}

/**
 * Returns a deep copy of a record. Without the copy, retaining a few bytes of the record would retain the
 * entire read buffer.
 */
export function cloneRecord({ offset, timestamp, key, value, headers }: DecodedRecord): DecodedRecord {
  return {
    offset,
    timestamp,
    key: key && Buffer.from(key),
    value: value && Buffer.from(value),
    headers: headers.map((header) => ({ key: header.key, value: header.value && Buffer.from(header.value) })),
  }
}
