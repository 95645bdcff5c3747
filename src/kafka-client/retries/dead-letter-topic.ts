import { countBy } from '../../base/collections.ts'
import { DEAD_LETTER_TOPIC_NAME, redriveGroupId } from '../../model/formats/dead-letter-topics.ts'
import { RedrivenOffsets } from '../../model/formats/redriven-offsets.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { findTopic } from '../admin/topic-admin.ts'
import type { Cluster } from '../cluster.ts'
import { fetchCommittedOffsets } from '../consume/committed-offsets.ts'
import { READ_COMMITTED, resolveOffsetRanges } from '../consume/offset-lookup.ts'
import type { ConsumedRecord } from '../record.ts'
import type { Scanner } from '../search/record-scan.ts'
import { partitionKey, type TopicPartition } from '../topic-partition.ts'
import { isDeadLetter, parseDeadLetterInfo } from './dead-letter.ts'

/**
 * A partition of a dead-letter topic, with its offset range [`start`, `end`) and the offsets that were
 * already redriven.
 */
export interface DeadLetterPartition extends TopicPartition {
  readonly start: number
  readonly end: number
  readonly redriven: RedrivenOffsets
}

/** The number of newest records whose failure reasons a summary counts. */
const SAMPLE_SIZE = 100
const SAMPLE_BYTES_MAX = 2 * 1024 * 1024
/** A summary reads a topic with at most this many offsets, to count its records. */
const COUNTED_OFFSETS_MAX = 10_000

/** Returns whether a topic has a conventional dead-letter name, or its newest record is a dead letter. */
export async function isDeadLetterTopic(scan: Scanner, topic: string): Promise<boolean> {
  if (DEAD_LETTER_TOPIC_NAME.test(topic)) return true
  const { records } = await scan({ topic, direction: 'backward', recordsMax: 1 })
  return isDeadLetter(records[0]?.headers ?? [])
}

/**
 * Returns the offset range and redrive progress of each partition of a dead-letter topic. With `stable`,
 * waits for pending transactional offset commits and for leaders. Otherwise omits partitions without a
 * leader. With `none`, treats all records as pending.
 */
export async function describeDeadLetterPartitions(
  cluster: Cluster,
  topic: string,
  progressMode: 'stable' | 'current' | 'none',
): Promise<DeadLetterPartition[]> {
  const isExact = progressMode === 'stable'
  const partitions = (await findTopic(cluster, topic)).partitions
    .filter(({ leaderId }) => isExact || leaderId >= 0)
    .map(({ index }) => ({ topic, partition: index }))
  const [[starts, ends], progress] = await Promise.all([
    resolveOffsetRanges(cluster, partitions, READ_COMMITTED),
    progressMode === 'none' ? [] : fetchRedriveProgress(cluster, topic, partitions, isExact),
  ])
  return partitions.map(({ partition }, index) => {
    const key = partitionKey(topic, partition)
    const redriven = progress[index] ?? new RedrivenOffsets(0)
    return { topic, partition, start: starts.get(key)!, end: ends.get(key)!, redriven }
  })
}

/** Returns the committed redrive progress of each of `partitions`, in the same order. */
export async function fetchRedriveProgress(
  cluster: Cluster,
  topic: string,
  partitions: readonly TopicPartition[],
  requireStable: boolean,
): Promise<RedrivenOffsets[]> {
  const committed = await fetchCommittedOffsets(cluster, redriveGroupId(topic), partitions, requireStable)
  const byPartition = new Map(committed.map((entry) => [entry.partition, entry]))
  return partitions.map(({ partition }) => {
    const entry = byPartition.get(partition)
    return new RedrivenOffsets(entry?.offset ?? 0, entry?.metadata)
  })
}

/** Returns the record counts of a dead-letter topic, and the failure reasons of its newest records. */
export async function summarizeDeadLetters(
  scan: Scanner,
  topic: string,
  ranges: readonly DeadLetterPartition[],
) {
  const { records: samples, unavailable } = await scan({
    topic,
    direction: 'backward',
    recordsMax: SAMPLE_SIZE,
    bytesMax: SAMPLE_BYTES_MAX,
  })
  return {
    /** The partitions that the counts may omit. */
    unavailable,
    ...(await countDeadLetters(scan, topic, ranges)),
    newestMs: samples[0]?.timestampMs ?? null,
    reasons: countReasons(samples.toReversed()),
  }
}

/** Counts the records of a small topic. In a large one it counts offsets, which include erased records. */
async function countDeadLetters(scan: Scanner, topic: string, ranges: readonly DeadLetterPartition[]) {
  const offsets = {
    records: ranges.reduce((sum, { start, end }) => sum + end - start, 0),
    pending: ranges.reduce((sum, { start, end, redriven }) => sum + redriven.countPending(start, end), 0),
  }
  const estimate = { ...offsets, isOffsetCount: true }
  if (offsets.records > COUNTED_OFFSETS_MAX) return estimate
  const progress = new Map(ranges.map(({ partition, redriven }) => [partition, redriven]))
  const counts = { records: 0, pending: 0, isOffsetCount: false }
  if (offsets.records === 0) return counts
  const matches = ({ partition, offset }: ConsumedRecord) => {
    counts.records++
    if (!progress.get(partition)?.has(offset)) counts.pending++
    return false
  }
  const page = await scan({ topic, direction: 'forward', matches, recordsMax: 1, bytesMax: SAMPLE_BYTES_MAX })
  return page.remainingCount + page.skipped.length === 0 ? counts : estimate
}

/** Counts the failure reasons in the headers of dead-lettered records, most frequent first. */
function countReasons(samples: readonly ConsumedRecord[]): { reason: string; count: number }[] {
  const counts = countBy(samples.flatMap((letter) => parseDeadLetterInfo(letter)?.reason ?? []))
  return [...counts].map(([reason, count]) => ({ reason, count })).sort((a, b) => b.count - a.count)
}

/**
 * Returns the redrive destinations that the name NAME.dlq implies. If NAME.retry exists, NAME is a consumer group,
 * whose members may have no access to a topic of the same name. A topic that the caller may not describe can exist.
 */
export async function impliedDestinations(cluster: Cluster, topic: string): Promise<string[]> {
  const name = topic.replace(DEAD_LETTER_TOPIC_NAME, '')
  if (name === topic) return []
  const retryTopic = `${name}.retry`
  const [retry] = await cluster.describeTopics([retryTopic])
  return retry?.errorCode === ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION ? [name, retryTopic] : [retryTopic]
}
