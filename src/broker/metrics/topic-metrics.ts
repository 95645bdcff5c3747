import { countBy, getOrCreate, sumBy } from '../../base/collections.ts'
import { isCorrupt } from '../cluster/replica-health.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { gauge, gaugeBy, type MetricFamily, type MetricSource, metricsPer } from './metric-family.ts'

/**
 * The label value of the series that sums all topics, groups or other resources beyond the cardinality limit.
 */
export const OVERFLOW_LABEL = '__other'

/** The cardinality limits for metrics that are labeled by topic, partition or consumer group. */
export interface SeriesLimits {
  readonly topicsMax: number
  /** The maximum number of series per partition metric. The same limit applies separately to consumer lag. */
  readonly partitionsMax: number
  readonly groupsMax: number
}

/** The traffic and size of a topic, summed over its replicas on this broker. */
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
 * Returns the per-topic and per-partition metrics. The oldest topics get their own series and the rest are
 * summed under `__other`, so a series changes its meaning only when a topic is deleted.
 */
export function topicMetrics(registry: PartitionRegistry, limits: SeriesLimits): MetricSource {
  const totals = new Map<string, TopicTotals>()
  const reportedPartitions: Partition[] = []
  const prepare = (): void => {
    totals.clear()
    reportedPartitions.length = 0
    for (const partition of registry.partitions()) {
      if (reportedPartitions.length < limits.partitionsMax) reportedPartitions.push(partition)
      const hasOwnSeries = totals.has(partition.topic) || totals.size < limits.topicsMax
      const label = hasOwnSeries ? partition.topic : OVERFLOW_LABEL
      getOrCreate(totals, label, () => new TopicTotals()).add(partition)
    }
  }
  return {
    families: [
      ...topicFamilies(totals),
      ...partitionFamilies(reportedPartitions),
      ...queueFamilies(registry),
    ],
    prepare,
  }
}

function topicFamilies(totals: ReadonlyMap<string, TopicTotals>): readonly MetricFamily[] {
  const perTopic = metricsPer(['topic'], () => totals)
  return [
    perTopic.counter(
      'millrace_topic_produced_bytes_total',
      'Bytes of record batches accepted from producers.',
      (topic) => topic.producedBytes,
    ),
    perTopic.counter(
      'millrace_topic_produced_records_total',
      'Number of records accepted from producers.',
      (topic) => topic.producedRecords,
    ),
    perTopic.counter(
      'millrace_topic_fetched_bytes_total',
      'Bytes of record batches returned in fetch responses.',
      (topic) => topic.fetchedBytes,
    ),
    perTopic.counter(
      'millrace_topic_fetched_records_total',
      'Number of records returned in fetch responses. Counted by offset range, so it includes records removed by compaction.',
      (topic) => topic.fetchedRecords,
    ),
    perTopic.gauge(
      'millrace_topic_partitions',
      'Number of partitions of the topic that have a replica on this broker.',
      (topic) => topic.partitions,
    ),
    perTopic.gauge(
      'millrace_topic_size_bytes',
      'Size of the topic on this broker, including data that is waiting to be written.',
      (topic) => topic.sizeBytes,
    ),
    perTopic.gauge(
      'millrace_topic_segments',
      'Number of log segments of the topic on this broker.',
      (topic) => topic.segments,
    ),
  ]
}

function partitionFamilies(partitions: readonly Partition[]): readonly MetricFamily[] {
  const perPartition = metricsPer<Partition>(['topic', 'partition'], () =>
    partitions.map((partition) => [partition.topic, partition.index, partition]),
  )
  return [
    perPartition.gauge(
      'millrace_partition_start_offset',
      'Log start offset of the partition.',
      ({ startOffset }) => startOffset,
    ),
    perPartition.gauge(
      'millrace_partition_end_offset',
      'Log end offset of the partition, including records that are not durable yet.',
      ({ log }) => log.endOffset,
    ),
    perPartition.gauge(
      'millrace_partition_high_watermark',
      'High watermark of the partition. Consumers can read up to this offset.',
      ({ replica }) => replica.highWatermark,
    ),
    perPartition.gauge(
      'millrace_partition_size_bytes',
      'Size of the partition on this broker, including data that is waiting to be written.',
      ({ log }) => log.sizeBytes,
    ),
    perPartition.gauge(
      'millrace_partition_segments',
      'Number of log segments of the partition on this broker.',
      ({ log }) => log.segmentCount,
    ),
  ]
}

function queueFamilies(registry: PartitionRegistry): readonly MetricFamily[] {
  const sum = (value: (partition: Partition) => number) => sumBy([...registry.partitions()], value)
  return [
    gauge('millrace_partitions', 'Number of partition replicas on this broker.', () => sum(() => 1)),
    gauge(
      'millrace_waiting_requests',
      'Number of per-partition waits in progress: produce requests that wait for a commit, and fetch requests that wait for records.',
      () => sum(({ replica }) => replica.waitingCount),
    ),
    gauge(
      'millrace_log_queued_bytes',
      'Bytes of record batches that are waiting to be written to disk.',
      () => sum(({ log }) => log.queuedBytes),
    ),
    gauge(
      'millrace_log_queued_partitions',
      'Number of partitions with record batches that are waiting to be written to disk.',
      () => sum(({ log }) => (log.queuedBytes > 0 ? 1 : 0)),
    ),
    gauge(
      'millrace_partitions_corrupt',
      'Number of local replicas with corrupt or lost records that have not been repaired yet.',
      () => [...registry.partitions()].filter(isCorrupt).length,
    ),
    gaugeBy(
      ['reason'],
      'millrace_partitions_unwritable',
      'Number of partitions that reject writes, by reason: full, no-descriptors, stalled, failed, damaged or closed.',
      () => countBy([...registry.partitions()].flatMap(({ log }) => log.appendRejection() ?? [])),
    ),
  ]
}

/** Returns the metrics of the idempotency keys of HTTP record writes. */
export function idempotencyKeyMetrics(keys: { readonly keyCount: number; readonly keysMax: number }) {
  return [
    gauge(
      'millrace_idempotency_keys',
      'Idempotency keys of HTTP record writes in all replicas on this broker.',
      () => keys.keyCount,
    ),
    gauge('millrace_idempotency_keys_max', 'The value of http.idempotency.keys.max.', () => keys.keysMax),
  ]
}
