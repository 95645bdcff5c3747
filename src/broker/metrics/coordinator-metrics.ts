import type { OverloadCounts } from '../../state-machine/pending-requests.ts'
import type { Rejection } from '../../state-machine/state-machine.ts'
import type { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import type { Group } from '../coordinator/groups/group.ts'
import type { TransactionCoordinator } from '../coordinator/transaction-coordinator.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import {
  countBy,
  type MetricFamily,
  type MetricSample,
  type MetricSource,
  scalarMetric,
} from './metric-family.ts'
import { OVERFLOW_LABEL, type SeriesLimits } from './topic-metrics.ts'

/** The partition states and overload counters that a coordinator or built-in service exposes for metrics. */
export interface HostStats {
  rejections(): Iterable<Rejection | null>
  readonly overloads: OverloadCounts
}

/**
 * Returns the metrics of the group coordinator, the transaction coordinator and the service hosts. All values
 * come from memory; no log is read.
 */
export function coordinatorMetrics(
  groups: GroupCoordinator,
  transactions: TransactionCoordinator,
  registry: PartitionRegistry,
  limits: SeriesLimits,
  services: ReadonlyMap<string, HostStats>,
): MetricSource {
  const hosts = new Map([['group', groups.host], ['transaction', transactions.host], ...services])
  return {
    families: [
      ...groupFamilies(groups, registry, limits),
      ...transactionFamilies(transactions),
      ...hostFamilies(hosts),
    ],
  }
}

function groupFamilies(
  coordinator: GroupCoordinator,
  registry: PartitionRegistry,
  limits: SeriesLimits,
): readonly MetricFamily[] {
  const reportedGroups = (): Group[] => {
    const groups: Group[] = []
    for (const group of coordinator.groups()) {
      if (groups.length >= limits.groupsMax) break
      groups.push(group)
    }
    return groups
  }
  return [
    {
      name: 'millrace_groups',
      type: 'gauge',
      labels: ['state'],
      help: 'Number of consumer groups that this broker coordinates, by state.',
      read: () => stateSamples(Array.from(coordinator.groups(), ({ state }) => state)),
    },
    scalarMetric(
      'gauge',
      'millrace_group_memory_bytes',
      'Memory used for consumer groups: members, pending member IDs and committed offsets.',
      () => coordinator.memory.total.usedBytes,
    ),
    scalarMetric(
      'gauge',
      'millrace_group_memory_limit_bytes',
      'Memory limit for consumer groups (group.coordinator.memory.max.bytes).',
      () => coordinator.memory.total.capacityBytes,
    ),
    {
      name: 'millrace_group_members',
      type: 'gauge',
      labels: ['group'],
      help: 'Number of members in the consumer group.',
      read: () => reportedGroups().map(({ id, members }) => ({ labels: { group: id }, value: members.size })),
    },
    {
      name: 'millrace_group_lag_records',
      type: 'gauge',
      labels: ['group', 'topic', 'partition'],
      help: 'Consumer lag: the high watermark minus the committed offset of the group.',
      read: () => lagSamples(coordinator, registry, limits),
    },
  ]
}

/**
 * Yields the consumer lag per group and partition, oldest group first. Lag beyond the series limits is summed
 * into one `__other` series.
 */
function* lagSamples(
  coordinator: GroupCoordinator,
  registry: PartitionRegistry,
  { groupsMax, partitionsMax }: SeriesLimits,
): Iterable<MetricSample> {
  let groupCount = 0
  let seriesCount = 0
  let overflowSum: number | null = null
  for (const group of coordinator.groups()) {
    const hasOwnSeries = groupCount++ < groupsMax
    for (const [topic, offsets] of group.offsets.committed) {
      for (const [partition, { offset }] of offsets) {
        const highWatermark = registry.get(topic, partition)?.replica.highWatermark
        if (highWatermark === undefined) continue
        const value = Math.max(0, highWatermark - offset)
        if (hasOwnSeries && seriesCount < partitionsMax) {
          seriesCount++
          yield { labels: { group: group.id, topic, partition }, value }
        } else overflowSum = (overflowSum ?? 0) + value
      }
    }
  }
  if (overflowSum !== null)
    yield {
      labels: { group: OVERFLOW_LABEL, topic: OVERFLOW_LABEL, partition: OVERFLOW_LABEL },
      value: overflowSum,
    }
}

function transactionFamilies(transactions: TransactionCoordinator): readonly MetricFamily[] {
  return [
    {
      name: 'millrace_transactions',
      type: 'gauge',
      labels: ['state'],
      help: 'Number of transactional IDs, by transaction state. Ongoing means that a transaction is open.',
      read: () => stateSamples(Array.from(transactions.records(), ({ state }) => state)),
    },
    scalarMetric(
      'gauge',
      'millrace_transaction_memory_bytes',
      'Memory used for transactional IDs and the partition lists of their transactions.',
      () => transactions.memory.usedBytes,
    ),
    scalarMetric(
      'gauge',
      'millrace_transaction_memory_limit_bytes',
      'Memory limit for transactional IDs (transaction.coordinator.memory.max.bytes).',
      () => transactions.memory.capacityBytes,
    ),
  ]
}

function hostFamilies(hosts: ReadonlyMap<string, HostStats>): readonly MetricFamily[] {
  return [
    {
      name: 'millrace_coordinator_partitions',
      type: 'gauge',
      labels: ['coordinator', 'state'],
      help: 'Number of internal topic partitions that each coordinator hosts, by state. Coordinators manage groups, transactions or a built-in service such as locks. The healthy state is serving. A partition in the state truncated has lost the start of its log and needs an operator.',
      *read() {
        for (const [name, host] of hosts) yield* partitionStateSamples(name, host.rejections())
      },
    },
    {
      name: 'millrace_coordinator_overloads_total',
      type: 'counter',
      labels: ['coordinator', 'reason'],
      help: 'Number of requests that a coordinator (of groups, transactions or a built-in service such as locks) rejected because too many were pending, either in total (queue) or from one client (client).',
      *read() {
        for (const [coordinator, { overloads }] of hosts) {
          yield { labels: { coordinator, reason: 'queue' }, value: overloads.queue }
          yield { labels: { coordinator, reason: 'client' }, value: overloads.share }
        }
      },
    },
  ]
}

function stateSamples(values: readonly string[]): readonly MetricSample[] {
  return Array.from(countBy(values), ([state, value]) => ({ labels: { state }, value }))
}

function partitionStateSamples(
  coordinator: string,
  rejections: Iterable<Rejection | null>,
): readonly MetricSample[] {
  const counts = countBy(Array.from(rejections, (rejection) => rejection ?? 'serving'))
  return Array.from(counts, ([state, value]) => ({ labels: { coordinator, state }, value }))
}
