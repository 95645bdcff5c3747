import { decodeFetched, type FetchedBytes, usesZstd } from '../../client/fetched-records.ts'
import type { ConsumedRecord } from '../../client/record.ts'
import { loadCompression } from '../../protocol/compression.ts'
import type { RecordCursor } from '../../protocol/records.ts'
import { httpProblem } from './problem.ts'

/** The offset to go on with in each partition that is read, by index. */
export type Positions = ReadonlyMap<number, number>

/** Records of a topic, and where the next ones begin. */
export interface Page {
  readonly records: readonly ConsumedRecord[]
  readonly next: Positions
  /** The estimated size of the records as JSON. */
  readonly jsonBytes: number
}

/** A page ends with the record that reaches this size. */
export const PAGE_BYTES_MAX = 1024 * 1024
/** The size as JSON that a record can always have, however well it is compressed. */
const RECORD_BYTES_MAX = 8 * 1024 * 1024
/** JSON writes a control character as `\u0000`. */
const ESCAPE_BYTES = 6
const HEADER_BYTES = 64

/**
 * Builds a page from fetched batches. Each partition has its share of it, beginning with another one from page to page. A
 * batch of some kilobytes can decompress to 64 MiB, so only the records of the page are decoded.
 * @throws ProblemError if the page would start with a record that is too large
 */
export async function pageOf(
  fetched: readonly FetchedBytes[],
  positions: Positions,
  recordsMax: number,
): Promise<Page> {
  const next = new Map(positions)
  const records: ConsumedRecord[] = []
  const share = Math.max(1, Math.floor(recordsMax / Math.max(1, fetched.length)))
  const first = [...positions.values()].reduce((sum, offset) => sum + offset, 0) % Math.max(1, fetched.length)
  let jsonBytes = 0
  for (const outcome of [...fetched.slice(first), ...fetched.slice(0, first)]) {
    let countLeft = Math.min(share, recordsMax - records.length)
    if (countLeft === 0 || jsonBytes >= PAGE_BYTES_MAX) break
    if (usesZstd(outcome.bytes)) await loadCompression()
    const bytesMax = Math.max(RECORD_BYTES_MAX, ESCAPE_BYTES * outcome.bytes.length)
    let isFirst = records.length === 0
    const decoded = decodeFetched(outcome, positions.get(outcome.partition)!, (record) => {
      if (countLeft-- === 0 || jsonBytes >= PAGE_BYTES_MAX) return false
      const bytes = jsonBytesOf(record, bytesMax)
      if (bytes > bytesMax && isFirst) throw tooLarge(outcome, record.offset, bytesMax)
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

/** Stops counting above `bytesMax`. */
function jsonBytesOf(record: RecordCursor, bytesMax: number): number {
  const { bytes, keyPosition, recordEnd, headerCount } = record
  let total = recordEnd - keyPosition + HEADER_BYTES * headerCount
  for (let at = keyPosition; at < recordEnd && total <= bytesMax; at++)
    if (bytes[at]! < 0x20) total += ESCAPE_BYTES - 1
  return total
}

function tooLarge({ topic, partition }: FetchedBytes, offset: number, bytesMax: number): Error {
  return httpProblem(
    'record-rejected',
    `the record at offset ${offset} of ${topic} [${partition}] exceeds ${bytesMax} bytes as JSON: read it with a Kafka client, or continue at offset ${offset + 1}`,
  )
}
