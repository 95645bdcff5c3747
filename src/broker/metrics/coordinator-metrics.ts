import type { OverloadCounts } from '../../machine/answers.ts'
import type { Refusal } from '../../machine/machine.ts'
import type { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import type { Group } from '../coordinator/groups/group.ts'
import type { TransactionCoordinator } from '../coordinator/transaction-coordinator.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { countBy, type MetricFamily, type MetricSource, type Sample, single } from './metric-family.ts'
import { OTHER, type SeriesLimits } from './topic-metrics.ts'

/** The machines of one topic, as far as they are counted. */
export interface CountedHost {
  refusals(): Iterable<Refusal | null>
  readonly overloads: OverloadCounts
}

/** The metrics of coordinators, read from their machines' state: nothing is asked of a log. */
export function coordinatorMetrics(
  groups: GroupCoordinator,
  transactions: TransactionCoordinator,
  registry: PartitionRegistry,
  limits: SeriesLimits,
  systems: ReadonlyMap<string, CountedHost>,
): MetricSource {
  const hosts = new Map([['group', groups.host], ['transaction', transactions.host], ...systems])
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
  const own = (): Group[] => {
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
      read: () => states(Array.from(coordinator.groups(), ({ state }) => state)),
    },
    single(
      'gauge',
      'millrace_group_memory_bytes',
      'Memory used for consumer groups: members, pending member IDs and committed offsets.',
      () => coordinator.memory.all.usedBytes,
    ),
    single(
      'gauge',
      'millrace_group_memory_limit_bytes',
      'Memory limit for consumer groups (group.coordinator.memory.max.bytes).',
      () => coordinator.memory.all.capacityBytes,
    ),
    {
      name: 'millrace_group_members',
      type: 'gauge',
      labels: ['group'],
      help: 'Number of members in the consumer group.',
      read: () => own().map(({ id, members }) => ({ labels: { group: id }, value: members.size })),
    },
    {
      name: 'millrace_group_lag_records',
      type: 'gauge',
      labels: ['group', 'topic', 'partition'],
      help: 'Consumer lag: the high watermark minus the committed offset of the group.',
      read: () => lags(coordinator, registry, limits),
    },
  ]
}

/** Groups in the order in which they became known; what is beyond the limits is added up. */
function* lags(
  coordinator: GroupCoordinator,
  registry: PartitionRegistry,
  { groupsMax, partitionsMax }: SeriesLimits,
): Iterable<Sample> {
  let groupCount = 0
  let seriesCount = 0
  let rest: number | null = null
  for (const group of coordinator.groups()) {
    const isNamed = groupCount++ < groupsMax
    for (const [topic, offsets] of group.offsets.committed) {
      for (const [partition, { offset }] of offsets) {
        const end = registry.get(topic, partition)?.replica.highWatermark
        if (end === undefined) continue
        const value = Math.max(0, end - offset)
        if (isNamed && seriesCount < partitionsMax) {
          seriesCount++
          yield { labels: { group: group.id, topic, partition }, value }
        } else rest = (rest ?? 0) + value
      }
    }
  }
  if (rest !== null) yield { labels: { group: OTHER, topic: OTHER, partition: OTHER }, value: rest }
}

function transactionFamilies(transactions: TransactionCoordinator): readonly MetricFamily[] {
  return [
    {
      name: 'millrace_transactions',
      type: 'gauge',
      labels: ['state'],
      help: 'Number of transactional IDs, by transaction state. Ongoing means that a transaction is open.',
      read: () => states(Array.from(transactions.records(), ({ state }) => state)),
    },
    single(
      'gauge',
      'millrace_transaction_memory_bytes',
      'Memory used for transactional IDs and the partition lists of their transactions.',
      () => transactions.memory.usedBytes,
    ),
    single(
      'gauge',
      'millrace_transaction_memory_limit_bytes',
      'Memory limit for transactional IDs (transaction.coordinator.memory.max.bytes).',
      () => transactions.memory.capacityBytes,
    ),
  ]
}

function hostFamilies(hosts: ReadonlyMap<string, CountedHost>): readonly MetricFamily[] {
  return [
    {
      name: 'millrace_coordinator_partitions',
      type: 'gauge',
      labels: ['coordinator', 'state'],
      help: 'Number of internal topic partitions that each coordinator hosts, by state. Coordinators manage groups, transactions or a built-in service such as locks. The healthy state is serving. A partition in the state truncated has lost the start of its log and needs an operator.',
      *read() {
        for (const [name, host] of hosts) yield* servings(name, host.refusals())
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

function states(values: readonly string[]): readonly Sample[] {
  return Array.from(countBy(values), ([state, value]) => ({ labels: { state }, value }))
}

function servings(coordinator: string, refusals: Iterable<Refusal | null>): readonly Sample[] {
  const counts = countBy(Array.from(refusals, (refusal) => refusal ?? 'serving'))
  return Array.from(counts, ([state, value]) => ({ labels: { coordinator, state }, value }))
}
