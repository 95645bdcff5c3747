import { type DecodedRecord, readRecord } from '../../protocol/records.ts'
import type { SourceRecord } from './service-machine.ts'
import type { SourceLog } from './source-log.ts'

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
