import { countBy, groupBy } from '../../base/collections.ts'
import type { OverloadCounts } from '../../state-machine/pending-requests.ts'
import type { Rejection } from '../../state-machine/state-machine.ts'
import type { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import type { TransactionCoordinator } from '../coordinator/transaction-coordinator.ts'
import type { Series } from './metric-family.ts'
import { counterBy, gauge, gaugeBy, type MetricFamily, prefixed } from './metric-family.ts'
import type { SeriesLimits } from './topic-metrics.ts'

/** The partition states and overload counters that a coordinator or built-in service exposes for metrics. */
interface HostStats {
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
  limits: SeriesLimits,
  services: ReadonlyMap<string, { readonly partitions: HostStats }>,
): MetricFamily[] {
  const hosts = new Map<string, HostStats>().set('group', groups.host).set('transaction', transactions.host)
  for (const [name, { partitions }] of services) hosts.set(name, partitions)
  return [...groupFamilies(groups, limits), ...transactionFamilies(transactions), ...hostFamilies(hosts)]
}

function groupFamilies(coordinator: GroupCoordinator, limits: SeriesLimits): readonly MetricFamily[] {
  return [
    gaugeBy(
      ['type', 'state'],
      'millrace_groups',
      'Number of groups that this broker coordinates, by type (classic, consumer, share or streams) and state.',
      () =>
        [...groupBy(coordinator.groups(), ({ type }) => type)].flatMap(([type, groups]) =>
          prefixed(type, countBy(groups.map(({ reportedState }) => reportedState))),
        ),
    ),
    gauge(
      'millrace_group_memory_bytes',
      'Memory used for consumer groups: members, pending member IDs and committed offsets.',
      () => coordinator.memory.total.usedBytes,
    ),
    gauge(
      'millrace_group_memory_limit_bytes',
      'Memory limit for consumer groups (group.coordinator.memory.max.bytes).',
      () => coordinator.memory.total.capacityBytes,
    ),
    gaugeBy(['group'], 'millrace_group_members', 'Number of members in the group.', () =>
      [...coordinator.groups()].slice(0, limits.groupsMax).map(({ id, memberCount }) => [id, memberCount]),
    ),
  ]
}

function transactionFamilies(transactions: TransactionCoordinator): readonly MetricFamily[] {
  return [
    gaugeBy(
      ['state'],
      'millrace_transactions',
      'Number of transactional IDs, by transaction state. Ongoing means that a transaction is open.',
      () => countBy(Array.from(transactions.records(), ({ state }) => state)),
    ),
    gauge(
      'millrace_transaction_memory_bytes',
      'Memory used for transactional IDs and the partition lists of their transactions.',
      () => transactions.memory.usedBytes,
    ),
    gauge(
      'millrace_transaction_memory_limit_bytes',
      'Memory limit for transactional IDs (transaction.coordinator.memory.max.bytes).',
      () => transactions.memory.capacityBytes,
    ),
  ]
}

function hostFamilies(hosts: ReadonlyMap<string, HostStats>): readonly MetricFamily[] {
  return [
    gaugeBy(
      ['coordinator', 'state'],
      'millrace_coordinator_partitions',
      'Number of internal topic partitions that each coordinator hosts, by state. Coordinators manage groups, transactions or a built-in service such as locks. The healthy state is serving. A partition in the state truncated has lost the start of its log and needs an operator.',
      () =>
        [...hosts].flatMap(([name, host]) =>
          prefixed(name, countBy(Array.from(host.rejections(), (rejection) => rejection ?? 'serving'))),
        ),
    ),
    counterBy(
      ['coordinator', 'reason'],
      'millrace_coordinator_overloads_total',
      'Number of requests that a coordinator (of groups, transactions or a built-in service such as locks) rejected because too many were pending, either in total (queue) or from one client (client).',
      () =>
        [...hosts].flatMap(([name, { overloads }]): Series[] => [
          [name, 'queue', overloads.queue],
          [name, 'client', overloads.share],
        ]),
    ),
  ]
}
