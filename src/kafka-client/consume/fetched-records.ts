import {
  type AbortedTransaction,
  AbortedTransactionFilter,
} from '../../protocol/aborted-transaction-filter.ts'
import {
  batchBytes,
  batchCompression,
  batchLeaderEpoch,
  batchNextOffset,
  isBatchCrcValid,
  validateBatchHeader,
} from '../../protocol/record-batch.ts'
import {
  DecompressionError,
  MalformedRecordsError,
  RecordCursor,
  readRecord,
} from '../../protocol/records.ts'
import { InvalidResponseError } from '../client-error.ts'
import type { ConsumedRecord } from '../record.ts'
import type { TopicPartition } from '../topic-partition.ts'

/** The raw record batches fetched from one partition. */
export interface FetchedBytes extends TopicPartition {
  /**
   * Consecutive record batches. The first may start before the requested offset, and the last may be
   * truncated.
   */
  readonly bytes: Buffer
  /** The aborted transactions to filter out, or null for read_uncommitted. */
  readonly aborted: readonly AbortedTransaction[] | null
}

type RecordPredicate = (record: RecordCursor) => boolean

/** The decoded records of a fetch, and the next offset to fetch, past any transaction markers and gaps. */
interface DecodedFetch {
  readonly records: ConsumedRecord[]
  readonly nextOffset: number
}

/**
 * Decodes fetched records starting at `offset`. Validates each batch, including its CRC, and skips control
 * batches and the transactions in `fetched.aborted`. If `usesZstd` is true, await `loadCompression()` first.
 *
 * With `accepts`, decoding stops before the first record for which it returns false, and the records are
 * copied out of their batches.
 * @throws InvalidResponseError with the partition and offset if a batch is corrupt
 */
export function decodeFetched(
  fetched: FetchedBytes,
  offset: number,
  accepts?: RecordPredicate,
): DecodedFetch {
  const { bytes, topic, partition } = fetched
  const filter = new AbortedTransactionFilter(fetched.aborted)
  const records: ConsumedRecord[] = []
  let nextOffset = offset
  for (let position = 0; position < bytes.length; position += batchBytes(bytes, position)) {
    const formatError = validateBatchHeader(bytes, position, bytes.length)
    if (formatError === 'truncated') break
    const location = `${topic} [${partition}] at offset ${nextOffset}`
    if (formatError !== null)
      throw new InvalidResponseError(`a record batch in ${location} is corrupt (${formatError})`)
    if (!isBatchCrcValid(bytes, position))
      throw new InvalidResponseError(`a record batch in ${location} is corrupt (CRC mismatch)`)
    const isVisible = wrapDecodeErrors(location, () => filter.accepts(bytes, position))
    if (batchNextOffset(bytes, position) <= offset) continue
    nextOffset = batchNextOffset(bytes, position)
    const rejectedOffset = isVisible
      ? wrapDecodeErrors(location, () => collectRecords(records, fetched, position, offset, accepts))
      : null
    if (rejectedOffset !== null) return { records, nextOffset: rejectedOffset }
  }
  return { records, nextOffset }
}

/** Returns whether any of the record batches in `bytes` is compressed with zstd. */
export function usesZstd(bytes: Buffer): boolean {
  for (let position = 0; position < bytes.length; position += batchBytes(bytes, position)) {
    if (validateBatchHeader(bytes, position, bytes.length) !== null) return false
    if (batchCompression(bytes, position) === 'zstd') return true
  }
  return false
}

/**
 * Appends a batch's records to `records`. Returns the offset of the first record that `accepts` rejected, or
 * null if none was rejected.
 */
function collectRecords(
  records: ConsumedRecord[],
  fetched: FetchedBytes,
  position: number,
  offset: number,
  accepts: RecordPredicate | undefined,
): number | null {
  const { bytes, topic, partition } = fetched
  const leaderEpoch = batchLeaderEpoch(bytes, position)
  const cursor = new RecordCursor(bytes, position)
  while (cursor.next()) {
    if (cursor.offset < offset) continue
    if (accepts?.(cursor) === false) return cursor.offset
    const record = readRecord(cursor)
    const { key, value, headers, timestamp } = accepts === undefined ? record : copyRecord(record)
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
  if (cursor.error !== null) throw new MalformedRecordsError(cursor.error)
  return null
}

function copyRecord(record: ReturnType<typeof readRecord>): ReturnType<typeof readRecord> {
  const copy = (bytes: Buffer | null) => bytes && Buffer.from(bytes)
  const headers = record.headers.map(({ key, value }) => ({ key, value: copy(value) }))
  return { ...record, key: copy(record.key), value: copy(record.value), headers }
}

/** Calls `read`, and rethrows record decoding and decompression errors as `InvalidResponseError`. */
function wrapDecodeErrors<Result>(location: string, read: () => Result): Result {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof MalformedRecordsError || error instanceof DecompressionError)) throw error
    throw new InvalidResponseError(`cannot decode a record batch in ${location}: ${error.message}`)
  }
}
