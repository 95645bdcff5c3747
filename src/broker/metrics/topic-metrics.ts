import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { countBy, type MetricFamily, type MetricSource, type Sample, single } from './metric-family.ts'

/** The topic name in the series that sums up all topics without one of their own. */
export const OTHER = '__other'

/** Limits on the number of series about things that clients make. */
export interface SeriesLimits {
  readonly topicsMax: number
  /** The most series of partitions; and again of what groups have committed. */
  readonly partitionsMax: number
  readonly groupsMax: number
}

/** The sums over the partitions of a topic. */
class TopicTotals {
  partitions = 0
  producedBytes = 0
  producedRecords = 0
  fetchedBytes = 0
  fetchedRecords = 0
  sizeBytes = 0
  segments = 0

  add({ log, traffic }: Partition): void {
    this.partitions++
    this.producedBytes += traffic.producedBytes
    this.producedRecords += traffic.producedRecords
    this.fetchedBytes += traffic.fetchedBytes
    this.fetchedRecords += traffic.fetchedRecords
    this.sizeBytes += log.sizeBytes
    this.segments += log.segmentCount
  }
}

/**
 * The metrics of topics and partitions. The oldest topics have series of their own; the sum of the rest is the topic
 * `__other`, so that a series never changes what it stands for but when a topic is deleted.
 */
export function topicMetrics(registry: PartitionRegistry, limits: SeriesLimits): MetricSource {
  const totals = new Map<string, TopicTotals>()
  const own: Partition[] = []
  const prepare = (): void => {
    totals.clear()
    own.length = 0
    for (const partition of registry.partitions()) {
      if (own.length < limits.partitionsMax) own.push(partition)
      const isNamed = totals.has(partition.topic) || totals.size < limits.topicsMax
      totalsOf(totals, isNamed ? partition.topic : OTHER).add(partition)
    }
  }
  return {
    families: [...topicFamilies(totals), ...partitionFamilies(own), ...queueFamilies(registry)],
    prepare,
  }
}

function totalsOf(totals: Map<string, TopicTotals>, topic: string): TopicTotals {
  const known = totals.get(topic)
  if (known !== undefined) return known
  const made = new TopicTotals()
  totals.set(topic, made)
  return made
}

function topicFamilies(totals: ReadonlyMap<string, TopicTotals>): readonly MetricFamily[] {
  const family = (
    type: 'counter' | 'gauge',
    name: string,
    help: string,
    value: (topic: TopicTotals) => number,
  ): MetricFamily => ({
    name,
    type,
    labels: ['topic'],
    help,
    read: () => Array.from(totals, ([topic, sums]) => ({ labels: { topic }, value: value(sums) })),
  })
  return [
    family(
      'counter',
      'millrace_topic_produced_bytes_total',
      'Bytes of record batches accepted from producers.',
      (topic) => topic.producedBytes,
    ),
    family(
      'counter',
      'millrace_topic_produced_records_total',
      'Number of records accepted from producers.',
      (topic) => topic.producedRecords,
    ),
    family(
      'counter',
      'millrace_topic_fetched_bytes_total',
      'Bytes of record batches returned in fetch responses.',
      (topic) => topic.fetchedBytes,
    ),
    family(
      'counter',
      'millrace_topic_fetched_records_total',
      'Number of records returned in fetch responses. Counted by offset range, so it includes records removed by compaction.',
      (topic) => topic.fetchedRecords,
    ),
    family(
      'gauge',
      'millrace_topic_partitions',
      'Number of partitions of the topic that have a replica on this broker.',
      (topic) => topic.partitions,
    ),
    family(
      'gauge',
      'millrace_topic_size_bytes',
      'Size of the topic on this broker, including data that is waiting to be written.',
      (topic) => topic.sizeBytes,
    ),
    family(
      'gauge',
      'millrace_topic_segments',
      'Number of log segments of the topic on this broker.',
      (topic) => topic.segments,
    ),
  ]
}

function partitionFamilies(partitions: readonly Partition[]): readonly MetricFamily[] {
  const gauge = (name: string, help: string, value: (partition: Partition) => number): MetricFamily => ({
    name,
    type: 'gauge',
    labels: ['topic', 'partition'],
    help,
    read: () =>
      partitions.map((partition) => ({
        labels: { topic: partition.topic, partition: partition.index },
        value: value(partition),
      })),
  })
  return [
    gauge(
      'millrace_partition_start_offset',
      'Log start offset of the partition.',
      ({ log }) => log.startOffset,
    ),
    gauge(
      'millrace_partition_end_offset',
      'Log end offset of the partition, including records that are not durable yet.',
      ({ log }) => log.endOffset,
    ),
    gauge(
      'millrace_partition_high_watermark',
      'High watermark of the partition. Consumers can read up to this offset.',
      ({ replica }) => replica.highWatermark,
    ),
    gauge(
      'millrace_partition_size_bytes',
      'Size of the partition on this broker, including data that is waiting to be written.',
      ({ log }) => log.sizeBytes,
    ),
    gauge(
      'millrace_partition_segments',
      'Number of log segments of the partition on this broker.',
      ({ log }) => log.segmentCount,
    ),
  ]
}

function queueFamilies(registry: PartitionRegistry): readonly MetricFamily[] {
  const sum = (value: (partition: Partition) => number): number => {
    let total = 0
    for (const partition of registry.partitions()) total += value(partition)
    return total
  }
  return [
    single('gauge', 'millrace_partitions', 'Number of partition replicas on this broker.', () =>
      sum(() => 1),
    ),
    single(
      'gauge',
      'millrace_waiting_requests',
      'Number of per-partition waits in progress: produce requests that wait for a commit, and fetch requests that wait for records.',
      () => sum(({ replica }) => replica.waitingCount),
    ),
    single(
      'gauge',
      'millrace_log_queued_bytes',
      'Bytes of record batches that are waiting to be written to disk.',
      () => sum(({ log }) => log.queuedBytes),
    ),
    single(
      'gauge',
      'millrace_log_queued_partitions',
      'Number of partitions with record batches that are waiting to be written to disk.',
      () => sum(({ log }) => (log.queuedBytes > 0 ? 1 : 0)),
    ),
    {
      name: 'millrace_partitions_unwritable',
      type: 'gauge',
      labels: ['reason'],
      help: 'Number of partitions that reject writes, by reason: full, no-descriptors, stalled, failed, damaged or closed.',
      read: () => refusals(registry),
    },
  ]
}

function refusals(registry: PartitionRegistry): readonly Sample[] {
  const reasons = [...registry.partitions()].flatMap(({ log }) => log.refusal() ?? [])
  return Array.from(countBy(reasons), ([reason, value]) => ({ labels: { reason }, value }))
}
