import type { TimeSlice } from '../../base/time-slice.ts'
import { AbortedTransactionFilter } from '../../protocol/aborted-transaction-filter.ts'
import { type DecompressionLimits, loadCodecIfNeeded } from '../../protocol/compression.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  batchBaseOffset,
  batchBytes,
  batchCompression,
  batchLeaderEpoch,
  batchNextOffset,
  batchProducerId,
  isBatchCrcValid,
  MACHINE_PRODUCER_ID_MIN,
  validateBatchHeader,
} from '../../protocol/record-batch.ts'
import { isKeyedProducerId } from '../../protocol/record-batch-key.ts'
import { RecordCursor, readRecord } from '../../protocol/records.ts'
import { decompressBatchAsync, needsAsyncDecompression } from '../../protocol/records-body.ts'
import { InvalidResponseError, missingEntryError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { type FetchOutcome, fetchPartitions, withoutWait } from '../consume/fetch-request.ts'
import type { IsolationLevel } from '../consume/offset-lookup.ts'
import type { ConsumedRecord } from '../record.ts'
import { partitionKey } from '../topic-partition.ts'
import type { RecordPredicate } from './record-filter.ts'

/** The offsets [`offset`, `end`) of a partition, whose records a scan could not decode. */
export interface SkippedRange {
  readonly partition: number
  readonly offset: number
  readonly end: number
  readonly reason: string
}

/** The settings and totals that all partitions of one scan share. */
export interface ScanContext {
  readonly cluster: Cluster
  readonly topic: string
  readonly isForward: boolean
  readonly isolationLevel: IsolationLevel
  readonly recordsMax: number
  readonly matches: RecordPredicate | null
  readonly limits: DecompressionLimits
  readonly timeSlice: TimeSlice
  readonly skipped: SkippedRange[]
  /** The bytes fetched, plus the bytes that decompression added. */
  scannedBytes: number
  scannedRecordCount: number
}

const FETCH_BYTES_MIN = 4 * 1024
const FETCH_BYTES_MAX = 1024 * 1024
/**
 * The factor by which the fetches of a record search grow. They start small, because most result pages need
 * few records from each partition.
 */
const GROWTH = 4
/**
 * The fraction of the fetch size that a newest-first record search plans to fill. The rest allows for records
 * that are larger than estimated.
 */
const BACKWARD_FILL = 0.95
/** Decoding more headers than this for one record would block the event loop. */
const HEADERS_MAX = 10_000

/**
 * Scans the committed records of one partition in one direction. Kafka fetches only forward, so a backward
 * scan estimates how many offsets fit in a fetch, and then decodes the fetched batches in reverse.
 */
export class PartitionScan {
  readonly partition: number
  readonly #context: ScanContext
  readonly #stop: number
  /** The offset up to which this search has decoded the partition's records, in its scan direction. */
  #decodedTo: number
  #fetchedTo: number
  /** The fetched batches that are not decoded yet. The next one is last. */
  #batches: Buffer[] = []
  /** The records that match the search and have not been returned yet. The next one is last. */
  #matches: ConsumedRecord[] = []
  #decodedRank = Number.NEGATIVE_INFINITY
  #fetchBytes = FETCH_BYTES_MIN
  /** How many offsets the next backward fetch covers. A fetch of one offset always succeeds. */
  #span = 1
  /** Whether a backward scan is crossing offsets that compaction has removed. */
  #isInGap = false
  /** Whether a quota applied to the last fetch. The broker then delays the next one. */
  #isThrottled = false

  /** Scans the offsets between `from` and `stop`. The higher of the two is exclusive. */
  constructor(context: ScanContext, partition: number, from: number, stop: number) {
    this.#context = context
    this.partition = partition
    this.#decodedTo = from
    this.#fetchedTo = from
    this.#stop = stop
  }

  /**
   * The offset from which a later search of this partition continues, starting with the first matching record
   * not yet returned.
   */
  get boundary(): number {
    const match = this.#matches.at(-1)
    return match === undefined ? this.#decodedTo : match.offset + (this.#context.isForward ? 0 : 1)
  }

  get remainingCount(): number {
    return Math.abs(this.#stop - this.boundary)
  }

  get hasMatch(): boolean {
    return this.#matches.length > 0
  }

  /**
   * The sort key for merging partition scans: the record timestamp that this scan has reached, negated if it
   * runs backward. The lowest goes next.
   */
  get rank(): number {
    const match = this.#matches.at(-1)
    if (match === undefined) return this.#decodedRank
    return this.#context.isForward ? match.timestampMs : -match.timestampMs
  }

  take(): ConsumedRecord {
    return this.#matches.pop()!
  }

  /**
   * Scans up to about 1 MiB for the next match. Returns false if the leader returned no data because of a
   * failover or retention.
   */
  async advance(): Promise<boolean> {
    const context = this.#context
    if (this.#batches.length === 0 && !(await this.#fetchBatches())) return this.#isThrottled
    // The next page would restart with small steps, so finish crossing a gap. The steps grow exponentially.
    while (this.#isInGap && this.#fetchedTo > this.#stop)
      if (!(await this.#fetchBatches())) return this.#isThrottled
    const bytesEnd = context.scannedBytes + FETCH_BYTES_MAX
    while (this.#batches.length > 0 && !this.hasMatch && context.scannedBytes < bytesEnd)
      await this.#scanBatch(this.#batches.pop()!)
    if (this.#batches.length === 0) this.#decodedTo = this.#fetchedTo
    return true
  }

  async #fetchBatches(): Promise<boolean> {
    const { isForward } = this.#context
    const from = isForward ? this.#fetchedTo : Math.max(this.#stop, this.#fetchedTo - this.#span)
    const end = isForward ? this.#stop : this.#fetchedTo
    const fetched = await this.#fetch(from)
    this.#context.scannedBytes += fetched.bytes.length
    const { batches, first, reached, usedBytes } = splitBatches(fetched, from, end)
    if (reached === from) return false
    if (usedBytes > 0 && !this.#isInGap)
      this.#fetchBytes = Math.min(FETCH_BYTES_MAX, GROWTH * Math.max(usedBytes, this.#fetchBytes))
    if (isForward) {
      this.#batches = batches.reverse()
      this.#fetchedTo = reached
    } else if (reached < end) {
      // The fetch ended early. Its batches cannot be used before the newer ones.
      this.#span = Math.min(end - reached, Math.ceil((end - from) / 2))
    } else {
      this.#isInGap = usedBytes === 0
      if (this.#isInGap) this.#decodedTo = from
      this.#batches = batches
      this.#fetchedTo = Math.max(this.#stop, first)
      // A fetch starts up to one batch before its offset.
      const wantedBytes = Math.max(
        1,
        BACKWARD_FILL * this.#fetchBytes - usedBytes / Math.max(1, batches.length),
      )
      this.#span = Math.ceil((end - first) * Math.min(GROWTH ** 2, wantedBytes / usedBytes))
    }
    return true
  }

  #fetch(offset: number): Promise<FetchOutcome> {
    const { cluster, topic, isolationLevel } = this.#context
    const { partition } = this
    const limits = { ...withoutWait(this.#fetchBytes, isolationLevel), minBytes: 1 }
    return cluster.withRetries({ topics: [topic] }, async () => {
      const entries = [{ topic, partition, offset, topicId: (await cluster.topic(topic)).id }]
      const nodeId = await cluster.leader(topic, partition)
      const { outcomes, isThrottled } = await fetchPartitions(
        { cluster, nodeId, channel: 'fetch' },
        entries,
        limits,
      )
      const outcome = outcomes.get(partitionKey(topic, partition))
      this.#isThrottled = isThrottled
      if (outcome === undefined && !this.#isThrottled) throw missingEntryError(`${topic} [${partition}]`)
      if (outcome === undefined)
        return {
          topic,
          partition,
          errorCode: 0,
          highWatermark: -1,
          lastStableOffset: -1,
          logStartOffset: -1,
          bytes: Buffer.alloc(0),
          aborted: [],
        }
      if (outcome.errorCode !== ERROR_CODES.OFFSET_OUT_OF_RANGE)
        throwOnError(outcome.errorCode, `read ${topic} [${partition}] at offset ${offset}`)
      return outcome
    })
  }

  async #scanBatch(batch: Buffer): Promise<void> {
    const context = this.#context
    const { topic, isForward, recordsMax, matches, timeSlice } = context
    const { partition } = this
    const from = Math.max(batchBaseOffset(batch, 0), Math.min(this.#decodedTo, this.#stop))
    const end = Math.min(batchNextOffset(batch, 0), Math.max(this.#decodedTo, this.#stop))
    this.#decodedTo = isForward ? end : from
    const cursor = await openBatch(batch, context.limits)
    if (typeof cursor === 'string') {
      context.scannedBytes += context.limits.bytesMax
      context.skipped.push({ partition, offset: from, end, reason: cursor })
      return
    }
    context.scannedBytes += Math.max(0, cursor.bytes.length - batch.length)
    const leaderEpoch = batchLeaderEpoch(batch, 0)
    const producerId = batchProducerId(batch, 0)
    const isFromService = producerId >= MACHINE_PRODUCER_ID_MIN && !isKeyedProducerId(producerId)
    // Keeps more matches than a page can take, so `boundary` never passes a match that was dropped.
    const found: ConsumedRecord[] = []
    while (!(isForward && found.length > recordsMax) && cursor.next() && cursor.offset < end) {
      if (timeSlice.isExpired) await timeSlice.next()
      const { offset, timestamp: timestampMs } = cursor
      if (offset < from) continue
      if (cursor.headerCount > HEADERS_MAX) {
        context.skipped.push({
          partition,
          offset,
          end: offset + 1,
          reason: `the record has more than ${HEADERS_MAX} headers`,
        })
        continue
      }
      context.scannedRecordCount++
      this.#decodedRank = Math.max(this.#decodedRank, isForward ? timestampMs : -timestampMs)
      const { key, value, headers } = readRecord(cursor)
      const record = {
        topic,
        partition,
        offset,
        timestampMs,
        leaderEpoch,
        isFromService,
        key,
        value,
        headers,
      }
      if (matches === null || matches(record)) found.push(record)
      if (found.length > 2 * recordsMax) found.splice(0, recordsMax)
    }
    if (cursor.error !== null)
      context.skipped.push({ partition, offset: from, end, reason: `the batch is corrupt (${cursor.error})` })
    this.#matches = isForward ? found.reverse() : found
  }
}

/**
 * Returns the committed batches that overlap the offsets [`from`, `end`), and the offsets [`first`,
 * `reached`) that the fetch covers.
 */
function splitBatches({ topic, partition, bytes, aborted }: FetchOutcome, from: number, end: number) {
  const filter = new AbortedTransactionFilter(aborted)
  const batches: Buffer[] = []
  let first = from
  let reached = from
  let position = 0
  for (; position < bytes.length && reached < end; position += batchBytes(bytes, position)) {
    const error = validateBatchHeader(bytes, position, bytes.length)
    if (error === 'truncated') break
    if (error !== null)
      throw new InvalidResponseError(
        `a record batch in ${topic} [${partition}] at offset ${reached} is corrupt (${error})`,
      )
    const isCommitted = filter.accepts(bytes, position)
    if (batchNextOffset(bytes, position) <= from) continue
    reached = Math.min(end, batchNextOffset(bytes, position))
    if (batchBaseOffset(bytes, position) >= end) break
    first = Math.min(first, batchBaseOffset(bytes, position))
    if (isCommitted) batches.push(bytes.subarray(position, position + batchBytes(bytes, position)))
  }
  return { batches, first, reached, usedBytes: position }
}

/** Decompresses a batch within limits that stop decompression bombs. Returns the reason if that fails. */
async function openBatch(batch: Buffer, limits: DecompressionLimits): Promise<RecordCursor | string> {
  if (!isBatchCrcValid(batch, 0)) return 'the batch is corrupt (CRC mismatch)'
  await loadCodecIfNeeded(batchCompression(batch, 0))
  const plain = needsAsyncDecompression(batch) ? await decompressBatchAsync(batch, 0, limits) : batch
  if (plain instanceof Error) return plain.message
  const cursor = new RecordCursor(plain, 0, limits)
  return cursor.decompressionError?.message ?? cursor
}
