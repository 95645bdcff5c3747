import { type BackupStatus, backupAgeMsMax, mainBackup } from '../../model/broker/backup-status.ts'
import type { Capacity } from '../../model/broker/health-report.ts'
import type { BackupLags } from '../cluster/backup-lags.ts'
import type { ClusterClock } from '../cluster/cluster-clock.ts'
import type { ConfigComparison } from '../cluster/config-comparison.ts'
import { almostFull } from '../cluster/health-warnings.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { MetricFamily, MetricSource } from './metric-family.ts'
import { counter, gauge, gaugeBy, metricsPer } from './metric-family.ts'

/**
 * Returns the replication and leader election metrics. `assignedCount` returns how many replicas the metadata
 * assigns to a partition.
 */
export function replicationMetrics(
  registry: PartitionRegistry,
  assignedCount: (partition: Partition) => number,
): MetricFamily[] {
  let electionCount = 0
  registry.onLeadership((_partition, isLeading) => {
    if (isLeading) electionCount++
  })
  const count = (matches: (partition: Partition) => boolean) => (): number =>
    [...registry.partitions()].filter(matches).length
  const isUnderReplicated = (partition: Partition): boolean => {
    const { isReadyLeader, inSync, consensus } = partition.replica
    const assigned = assignedCount(partition)
    // The metadata log has no assignment and keeps no in-sync list.
    return (
      isReadyLeader && assigned > 0 && inSync.length < Math.max(assigned, consensus.voters.current.length)
    )
  }
  return [
    gauge(
      'millrace_partitions_under_replicated',
      'Number of partitions led by this broker that have fewer in-sync replicas than their replication factor.',
      count(isUnderReplicated),
    ),
    gauge(
      'millrace_cluster_fenced',
      '1 if the cluster is fenced, so that this broker rejects client writes and runs no services, otherwise 0.',
      () => (registry.isWriteFenced() ? 1 : 0),
    ),
    gauge(
      'millrace_partitions_leaderless',
      'Number of replicas on this broker that have no known leader, including its replica of the metadata log.',
      count(({ replica }) => replica.consensus.leader === null),
    ),
    counter(
      'millrace_leader_elections_total',
      'Number of leader elections that this broker has won, including leadership transfers and new partitions.',
      () => electionCount,
    ),
  ]
}

/** Returns the metric that shows a broker whose own series have vanished, as those of a pending pod do. */
export function downBrokersMetric(image: MetadataImage): MetricFamily {
  return gauge(
    'millrace_brokers_down',
    'Number of registered brokers that have stopped, or that the controller cannot reach.',
    () => [...image.brokers.values()].filter(({ isFenced }) => isFenced).length,
  )
}

/** Returns the metrics of the configs that differ. `compare` resolves to null on all brokers but the controller. */
export function configMetrics(compare: () => Promise<ConfigComparison | null>): MetricSource {
  let last: ConfigComparison | null = null
  return {
    async prepare() {
      last = await compare()
    },
    families: [
      gaugeBy(
        ['config'],
        'millrace_config_values',
        'Number of different values that the running brokers have for a config that must be the same on all. Only the controller reports it, and only if it is above 1.',
        () => last?.differences.map(({ name, groups }) => [name, groups.length] as const) ?? [],
      ),
      gaugeBy(
        [],
        'millrace_config_unchecked_brokers',
        'Number of running brokers whose configs could not be compared. Only the controller reports it.',
        () => (last === null ? [] : [[last.uncheckedIds.length]]),
      ),
    ],
  }
}

/** Returns the gauge of the capacities that `millrace cluster health` warns of. */
export function capacityMetric(capacities: () => Iterable<Capacity>): MetricFamily {
  return gaugeBy(
    ['capacity', 'setting'],
    'millrace_capacity_usage_ratio',
    "The part of a limit that is in use, such as a user's share of a service's memory. Reported only from 0.8.",
    () =>
      almostFull(capacities()).map(([label, used, max, setting]) => [label, setting, used / max] as const),
  )
}

/** Returns the metrics of the backup that `millrace cluster health` shows. */
export function backupMetrics(backups: () => readonly BackupStatus[]): MetricFamily[] {
  const ifBackedUp = metricsPer<BackupStatus>([], () => {
    const backup = mainBackup(backups())
    return backup === null ? [] : [[backup]]
  })
  return [
    gauge(
      'millrace_backup_age_seconds',
      'Age of the last complete backup, in seconds. +Inf if none is known.',
      () => (mainBackup(backups())?.ageMs ?? Number.POSITIVE_INFINITY) / 1000,
    ),
    ifBackedUp.gauge(
      'millrace_backup_age_limit_seconds',
      'Age above which the last backup counts as old: twice the interval of the schedule, or 2 days without one, plus 30 minutes.',
      (backup) => backupAgeMsMax(backup) / 1000,
    ),
    ifBackedUp.gauge(
      'millrace_backup_partitions_behind',
      'Number of partitions that are out of date in the last backup, because they were offline or unreadable.',
      ({ behindCount }) => behindCount,
    ),
  ]
}

/** Returns the metric of the repositories that were reported since this broker started. */
export function backupLagMetric(lags: BackupLags): MetricFamily {
  return gaugeBy(
    ['repository'],
    'millrace_repository_lag_seconds',
    'A failover to a standby of this backup repository now loses up to this many seconds of writes. +Inf while that is unknown.',
    () =>
      lags.list().map(({ repository, lagMs }) => [repository, (lagMs ?? Number.POSITIVE_INFINITY) / 1000]),
  )
}

/** Returns the metrics for the skew between this broker's clock and the cluster time. */
export function clockMetrics(clock: ClusterClock): MetricFamily[] {
  return [
    gauge(
      'millrace_clock_trusted',
      '1 if the system clock agrees with the cluster time, otherwise 0. While it is 0, a broker with peers deletes nothing by age.',
      () => (clock.isTrusted ? 1 : 0),
    ),
    gauge(
      'millrace_clock_skew_seconds',
      'How far the system clock is ahead of the cluster time, in seconds. Negative if it is behind. 0 if it is within 10 s, or if the cluster time is unknown.',
      () => clock.skewMs / 1000,
    ),
  ]
}
