import { TimeSlice } from '../../base/time-slice.ts'
import { type DecompressionLimits, EVENT_LOOP_LIMITS } from '../../protocol/compression.ts'
import { InvalidOperationError, ignoreClientError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { type IsolationLevel, offsetsAt, READ_COMMITTED } from '../consume/offset-lookup.ts'
import type { ConsumedRecord } from '../record.ts'
import { partitionKey, type StartPosition } from '../topic-partition.ts'
import { PartitionScan, type ScanContext, type SkippedRange } from './partition-scan.ts'
import type { RecordPredicate } from './record-filter.ts'

/** Selects the records of one page of `scanRecords`, and limits the work. */
export interface ScanOptions {
  readonly topic: string
  /** The partition to search for records. Default: all partitions. */
  readonly partition?: number | undefined
  /** A forward scan reads the records at and after `from`. A backward scan reads those before it. */
  readonly direction: 'forward' | 'backward'
  /**
   * Where the record search starts: a log position, or a cursor of an earlier page. Default: the start of the
   * topic for a forward scan, and its end for a backward scan.
   *
   * A cursor has one offset per partition, separated by dots, and is empty for a partition that was not
   * scanned. It lies between records, so it is valid in both directions.
   */
  readonly from?: StartPosition | string | undefined
  /** Treats each partition as if it began at this position. Default: its first offset. */
  readonly start?: StartPosition | undefined
  /**
   * Selects the records that the search returns. May also be called for records that the page does not
   * include. Default: all records match.
   */
  readonly matches?: RecordPredicate | null
  readonly recordsMax: number
  /** Ends the page after a record for which it returns true. Called once per included record, in order. */
  readonly isFullAfter?: (record: ConsumedRecord) => boolean
  /** The soft limit of the bytes to scan, after decompression. It also bounds memory. Default: 32 MiB. */
  readonly bytesMax?: number
  /** The soft time limit for scanning one page of records. Default: 1 s. */
  readonly durationMsMax?: number
  /** Batches beyond these limits are skipped. Default: limits that are safe inside a broker. */
  readonly limits?: DecompressionLimits
  /** Default: only committed records. */
  readonly isolationLevel?: IsolationLevel
  readonly aborted?: AbortSignal
}

/** One page of a scan. It has exactly the matching records between `previous` and `next`. */
export interface ScanPage {
  readonly records: readonly ConsumedRecord[]
  /** The cursor at which the page ended. */
  readonly next: string
  /** The cursor at which the page started. Scan from it in the other direction for the preceding page. */
  readonly previous: string
  /**
   * The number of offsets left to scan after this page of records. The scan is complete at 0, and not merely
   * if a page is empty.
   */
  readonly remainingCount: number
  /** The number of offsets that precede this page of records, in the direction of the scan. */
  readonly precedingCount: number
  /** The number of offsets in the scanned partitions. */
  readonly totalCount: number
  readonly scannedBytes: number
  readonly scannedRecordCount: number
  readonly skipped: readonly SkippedRange[]
  /** The partitions that were omitted because they have no reachable leader. */
  readonly unavailable: readonly number[]
}

/**
 * Reads one page of matching records from a topic: `scanRecords` bound to one cluster, with the caller's
 * limits applied.
 */
export type Scanner = (options: ScanOptions) => Promise<ScanPage>

/**
 * Reads one page of the committed records that match a predicate, and yields to the event loop meanwhile.
 * Each partition stays in offset order. Partitions are merged by timestamp, provided that the budget allows
 * reading one batch of each.
 * @throws ClientError if the topic or partition does not exist or cannot be read
 */
export async function scanRecords(cluster: Cluster, options: ScanOptions): Promise<ScanPage> {
  const {
    topic,
    recordsMax,
    matches = null,
    limits = EVENT_LOOP_LIMITS,
    isolationLevel = READ_COMMITTED,
  } = options
  const isForward = options.direction === 'forward'
  const { ranges, cursor, unavailable } = await resolveRanges(cluster, options, isolationLevel)
  const timeSlice = new TimeSlice(cluster.environment)
  const context: ScanContext = {
    cluster,
    topic,
    isForward,
    isolationLevel,
    recordsMax,
    matches,
    limits,
    timeSlice,
    skipped: [],
    scannedBytes: 0,
    scannedRecordCount: 0,
  }
  const scans = ranges.map(
    ({ partition, start, from, end }) => new PartitionScan(context, partition, from, isForward ? end : start),
  )
  const encodeCursor = (): string => {
    for (const scan of scans) cursor[scan.partition] = String(scan.boundary)
    return cursor.join('.')
  }
  const previous = encodeCursor()
  const totalCount = ranges.reduce((sum, { start, end }) => sum + end - start, 0)
  const precedingCount = totalCount - countRemaining(scans)
  const records = await merge(scans, context, options)
  const { scannedBytes, scannedRecordCount, skipped } = context
  return {
    records,
    next: encodeCursor(),
    previous,
    remainingCount: countRemaining(scans),
    precedingCount,
    totalCount,
    scannedBytes,
    scannedRecordCount,
    skipped,
    unavailable,
  }
}

/** Returns the offset of a scanned partition in a cursor. */
export function cursorOffset(cursor: string, partition: number): number {
  return Number(cursor.split('.')[partition])
}

function countRemaining(scans: readonly PartitionScan[]): number {
  return scans.reduce((sum, scan) => sum + scan.remainingCount, 0)
}

async function merge(
  scans: readonly PartitionScan[],
  context: ScanContext,
  options: ScanOptions,
): Promise<ConsumedRecord[]> {
  const { bytesMax = 32 * 1024 * 1024, durationMsMax = 1000 } = options
  const { timeSlice } = context
  const { environment } = context.cluster
  const deadlineMs = environment.monotonicMs() + durationMsMax
  const initialCount = countRemaining(scans)
  const records: ConsumedRecord[] = []
  // Ties are broken in opposite ways, so one direction gives the reverse order of the other.
  let candidates = context.isForward ? scans : scans.toReversed()
  let hasBudget = true
  let isDraining = false
  while (records.length < options.recordsMax && !options.aborted?.aborted) {
    if (timeSlice.isExpired) await timeSlice.next()
    candidates = candidates.filter((scan) => (isDraining ? scan.hasMatch : scan.remainingCount > 0))
    if (candidates.length === 0) break
    const scan = candidates.reduce((best, other) => (other.rank < best.rank ? other : best))
    if (scan.hasMatch) {
      records.push(scan.take())
      if (options.isFullAfter?.(records.at(-1)!)) break
    } else if (hasBudget) {
      const hasData = await scan.advance()
      hasBudget = hasData && context.scannedBytes < bytesMax && environment.monotonicMs() < deadlineMs
    } else if (countRemaining(scans) < initialCount) break
    // The cursor must advance, so return the known matches although other partitions may have earlier ones.
    else isDraining = true
  }
  return records
}

/** Returns the offset range of each partition to scan, and the offset in it at which the page starts. */
async function resolveRanges(cluster: Cluster, options: ScanOptions, isolationLevel: IsolationLevel) {
  const { topic, partition, direction, from, start: first = { kind: 'earliest' } } = options
  cluster.invalidateTopic(topic)
  const { partitions } = await cluster.topic(topic)
  const selected = partitions.filter(({ index }) => index === (partition ?? index))
  if (selected.length === 0)
    throw new InvalidOperationError(
      `topic ${topic} has no partition ${partition}: its last partition is ${partitions.length - 1}`,
    )
  const online = await reachableBrokers(cluster, new Set(selected.map(({ leaderId }) => leaderId)))
  const led = selected
    .filter(({ leaderId }) => online.has(leaderId))
    .map(({ index }) => ({ topic, partition: index }))
  const given = typeof from === 'string' ? from.split('.') : null
  // All records of a partition that was added later are newer than the cursor.
  const cursor = partitions.map(({ index }) => (given === null ? '' : (given[index] ?? '0')))
  // A later page must start a partition that has no leader now at the same position.
  if (given === null) for (const { index } of selected) cursor[index] = cursorEntryOf(from, direction)
  const resolve = (position: StartPosition) => offsetsAt(cluster, led, position, isolationLevel)
  const resolved = typeof from === 'object' ? await resolve(from) : null
  const [starts, ends] = await Promise.all([resolve(first), resolve({ kind: 'latest' })])
  const ranges = led.map((entry) => {
    const key = partitionKey(topic, entry.partition)
    const start = starts.get(key)!
    const end = Math.max(start, ends.get(key)!)
    const offset =
      resolved?.get(key) ?? Number(cursor[entry.partition] || (direction === 'forward' ? start : end))
    return { partition: entry.partition, start, end, from: Math.min(end, Math.max(start, offset)) }
  })
  return {
    ranges,
    cursor,
    unavailable: selected.filter(({ leaderId }) => !online.has(leaderId)).map(({ index }) => index),
  }
}

function cursorEntryOf(from: ScanOptions['from'], direction: ScanOptions['direction']): string {
  if (typeof from !== 'object') return direction === 'forward' ? '0' : ''
  return from.kind === 'offset' ? `${from.offset}` : ''
}

/**
 * Returns the brokers in `nodeIds` that accept a connection. Metadata is not enough, because it names a
 * failed broker as the leader for several seconds.
 */
async function reachableBrokers(cluster: Cluster, nodeIds: ReadonlySet<number>): Promise<Set<number>> {
  const reachable = new Set<number>()
  const connect = (id: number) =>
    cluster.connection(id, 'fetch').then(() => reachable.add(id), ignoreClientError)
  await Promise.all([...nodeIds].filter((id) => id >= 0).map(connect))
  return reachable
}
