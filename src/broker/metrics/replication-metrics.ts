import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { type MetricSource, scalarMetric } from './metric-family.ts'

/**
 * Returns the replication and leader election metrics. `assignedCount` returns how many replicas the metadata
 * assigns to a partition.
 */
export function replicationMetrics(
  registry: PartitionRegistry,
  assignedCount: (partition: Partition) => number,
): MetricSource {
  let electionCount = 0
  registry.onLeadership((_partition, isLeading) => {
    if (isLeading) electionCount++
  })
  const count = (matches: (partition: Partition) => boolean) => (): number => {
    let total = 0
    for (const partition of registry.partitions()) if (matches(partition)) total++
    return total
  }
  const isUnderReplicated = (partition: Partition): boolean => {
    const { isActiveLeader, inSync, consensus } = partition.replica
    const assigned = assignedCount(partition)
    // The metadata log has no assignment and keeps no in-sync list.
    return (
      isActiveLeader && assigned > 0 && inSync.length < Math.max(assigned, consensus.voters.current.length)
    )
  }
  return {
    families: [
      scalarMetric(
        'gauge',
        'millrace_partitions_under_replicated',
        'Number of partitions led by this broker that have fewer in-sync replicas than their replication factor.',
        count(isUnderReplicated),
      ),
      scalarMetric(
        'gauge',
        'millrace_partitions_leaderless',
        'Number of replicas on this broker that have no known leader, including its replica of the metadata log.',
        count(({ replica }) => replica.consensus.leader === null),
      ),
      scalarMetric(
        'counter',
        'millrace_leader_elections_total',
        'Number of leader elections that this broker has won, including leadership transfers and new partitions.',
        () => electionCount,
      ),
    ],
  }
}
