import { AbortedFilter, type AbortedTransaction } from '../protocol/aborted-filter.ts'
import {
  batchBytes,
  batchCompression,
  batchLeaderEpoch,
  batchNextOffset,
  checkBatchCrc,
  checkBatchShape,
} from '../protocol/record-batch.ts'
import { DecompressionError, MalformedRecordsError, RecordCursor, readRecord } from '../protocol/records.ts'
import { BadAnswerError } from './client-error.ts'
import type { TopicPartition } from './position.ts'
import type { ConsumedRecord } from './record.ts'

/** The bytes that a fetch gave for one partition. */
export interface FetchedBytes extends TopicPartition {
  /** Whole batches, the last perhaps cut off; the first may begin before the offset that was asked for. */
  readonly bytes: Buffer
  /** null: also what transactions wrote that were given up, or are still open, is wanted. */
  readonly aborted: readonly AbortedTransaction[] | null
}

type Accepts = (record: RecordCursor) => boolean

/** The records of a fetch, and the offset to go on with, which is beyond markers and gaps too. */
interface DecodedFetch {
  readonly records: ConsumedRecord[]
  readonly nextOffset: number
}

/**
 * Reads fetched batches from `offset` on: checks each (CRC too), leaves out control batches and, with `aborted`, what
 * was given up. Throws BadAnswerError, naming the partition and the offset of the damaged batch. Batches of zstd need
 * `loadCompression()` to have resolved once: see usesZstd.
 *
 * With `accepts`, decoding stops before the first record for which it returns false, and the records are copied out of
 * their batches.
 */
export function decodeFetched(fetched: FetchedBytes, offset: number, accepts?: Accepts): DecodedFetch {
  const { bytes, topic, partition } = fetched
  const filter = new AbortedFilter(fetched.aborted)
  const records: ConsumedRecord[] = []
  let nextOffset = offset
  for (let position = 0; position < bytes.length; position += batchBytes(bytes, position)) {
    const fault = checkBatchShape(bytes, position, bytes.length)
    if (fault === 'truncated') break
    const at = `${topic} [${partition}] at offset ${nextOffset}`
    if (fault !== null) throw new BadAnswerError(`a record batch in ${at} is corrupt (${fault})`)
    if (!checkBatchCrc(bytes, position))
      throw new BadAnswerError(`a record batch in ${at} is corrupt (CRC mismatch)`)
    const wanted = readable(at, () => filter.wants(bytes, position))
    if (batchNextOffset(bytes, position) <= offset) continue
    nextOffset = batchNextOffset(bytes, position)
    const rejected = wanted
      ? readable(at, () => takeRecords(records, fetched, position, offset, accepts))
      : null
    if (rejected !== null) return { records, nextOffset: rejected }
  }
  return { records, nextOffset }
}

/** Whether decoding these bytes needs the zstd codec. */
export function usesZstd(bytes: Buffer): boolean {
  for (let position = 0; position < bytes.length; position += batchBytes(bytes, position)) {
    if (checkBatchShape(bytes, position, bytes.length) !== null) return false
    if (batchCompression(bytes, position) === 'zstd') return true
  }
  return false
}

/** Returns the offset of the record that was not accepted, or null if the whole batch was read. */
function takeRecords(
  records: ConsumedRecord[],
  fetched: FetchedBytes,
  position: number,
  offset: number,
  accepts: Accepts | undefined,
): number | null {
  const { bytes, topic, partition } = fetched
  const leaderEpoch = batchLeaderEpoch(bytes, position)
  const cursor = new RecordCursor(bytes, position)
  while (cursor.next()) {
    if (cursor.offset < offset) continue
    if (accepts?.(cursor) === false) return cursor.offset
    const record = readRecord(cursor)
    const { key, value, headers, timestamp } = accepts === undefined ? record : copyOf(record)
    records.push({
      topic,
      partition,
      offset: record.offset,
      timestampMs: timestamp,
      leaderEpoch,
      key,
      value,
      headers,
    })
  }
  if (cursor.decompressionError !== null) throw cursor.decompressionError
  if (cursor.fault !== null) throw new MalformedRecordsError(cursor.fault)
  return null
}

function copyOf(record: ReturnType<typeof readRecord>): ReturnType<typeof readRecord> {
  const copy = (bytes: Buffer | null) => bytes && Buffer.from(bytes)
  const headers = record.headers.map(({ key, value }) => ({ key, value: copy(value) }))
  return { ...record, key: copy(record.key), value: copy(record.value), headers }
}

/** The result of `read` on a batch; throws BadAnswerError where that can't be read. */
function readable<Result>(at: string, read: () => Result): Result {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof MalformedRecordsError || error instanceof DecompressionError)) throw error
    throw new BadAnswerError(`cannot decode a record batch in ${at}: ${error.message}`)
  }
}
