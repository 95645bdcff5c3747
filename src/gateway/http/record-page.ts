import { decodeFetched, type FetchedBytes, usesZstd } from '../../kafka-client/consume/fetched-records.ts'
import type { ConsumedRecord } from '../../kafka-client/record.ts'
import { loadCompression } from '../../protocol/compression.ts'
import type { RecordCursor } from '../../protocol/records.ts'
import { httpProblemError } from './problem.ts'

/** The next offset to read, by partition index. */
export type ReadPositions = ReadonlyMap<number, number>

/** One page of a topic's records, with the offsets at which the next page starts. */
export interface FetchedRecordPage {
  readonly records: readonly ConsumedRecord[]
  readonly next: ReadPositions
  /** The estimated size of the records as JSON. */
  readonly jsonBytes: number
}

/** The soft size limit of a page of records, as JSON. The record that reaches the limit is still included. */
export const PAGE_BYTES_MAX = 1024 * 1024
/** A record up to this size as JSON is always allowed, regardless of its compression ratio. */
const RECORD_BYTES_MAX = 8 * 1024 * 1024
/** JSON writes a control character as `\u0000`. */
const ESCAPE_BYTES = 6
const HEADER_BYTES = 64

/**
 * Builds a page from fetched batches. Each partition gets an equal share of the page, and the first partition
 * varies between pages. A batch of a few kilobytes can decompress to 64 MiB, so only the records in the page
 * are decoded.
 * @throws ProblemError if the page would start with a record that is too large
 */
export async function buildRecordPage(
  fetched: readonly FetchedBytes[],
  positions: ReadPositions,
  recordsMax: number,
): Promise<FetchedRecordPage> {
  const next = new Map(positions)
  const records: ConsumedRecord[] = []
  const recordsPerPartition = Math.max(1, Math.floor(recordsMax / Math.max(1, fetched.length)))
  const firstIndex =
    [...positions.values()].reduce((sum, offset) => sum + offset, 0) % Math.max(1, fetched.length)
  let jsonBytes = 0
  for (const outcome of [...fetched.slice(firstIndex), ...fetched.slice(0, firstIndex)]) {
    let countLeft = Math.min(recordsPerPartition, recordsMax - records.length)
    if (countLeft === 0 || jsonBytes >= PAGE_BYTES_MAX) break
    if (usesZstd(outcome.bytes)) await loadCompression()
    const bytesMax = Math.max(RECORD_BYTES_MAX, ESCAPE_BYTES * outcome.bytes.length)
    let isFirst = records.length === 0
    const decoded = decodeFetched(outcome, positions.get(outcome.partition)!, (record) => {
      if (countLeft-- === 0 || jsonBytes >= PAGE_BYTES_MAX) return false
      const bytes = jsonBytesOf(record, bytesMax)
      if (bytes > bytesMax && isFirst) throw recordTooLargeError(outcome, record.offset, bytesMax)
      if (bytes > bytesMax) return false
      isFirst = false
      jsonBytes += bytes
      return true
    })
    records.push(...decoded.records)
    next.set(outcome.partition, decoded.nextOffset)
  }
  return { records, next, jsonBytes }
}

/** Estimates the size of a record as JSON. Stops counting once the size exceeds `bytesMax`. */
function jsonBytesOf(record: RecordCursor, bytesMax: number): number {
  const { bytes, keyPosition, recordEnd, headerCount } = record
  let total = recordEnd - keyPosition + HEADER_BYTES * headerCount
  for (let at = keyPosition; at < recordEnd && total <= bytesMax; at++)
    if (bytes[at]! < 0x20) total += ESCAPE_BYTES - 1
  return total
}

function recordTooLargeError({ topic, partition }: FetchedBytes, offset: number, bytesMax: number): Error {
  return httpProblemError(
    'record-rejected',
    `the record at offset ${offset} of ${topic} [${partition}] exceeds ${bytesMax} bytes as JSON: read it with a Kafka client, or continue at offset ${offset + 1}`,
  )
}
