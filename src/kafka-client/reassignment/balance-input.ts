import { chunksOf } from '../../base/collections.ts'
import { LOW_SPACE_BYTES_MAX } from '../../base/disk-space.ts'
import type { RebalanceBroker, RebalancePartition } from '../../model/broker/rebalance-plan.ts'
import { describeBrokerStates } from '../admin/broker-state-admin.ts'
import { describeBrokers, describeLogDirectories, type LogDirectory } from '../admin/cluster-admin.ts'
import { describeConfigs } from '../admin/config-admin.ts'
import type { Cluster } from '../cluster.ts'
import { partitionKey } from '../topic-partition.ts'
import { PARTITIONS_PER_REQUEST, type Placement } from './partition-placement.ts'
import { listOngoingReassignments } from './reassignments.ts'

/**
 * Fetches the brokers and partitions that the rebalance planner needs. A partition's size is the size of its
 * largest replica.
 * @throws KafkaError if a broker rejects a request
 */
export async function fetchBalanceInput(
  cluster: Cluster,
  placements: readonly Placement[],
): Promise<{
  readonly brokers: readonly RebalanceBroker[]
  readonly partitions: readonly RebalancePartition[]
}> {
  const [{ brokers }, brokerStates, moves, directories] = await Promise.all([
    cluster.withRetries({}, () => describeBrokers(cluster)),
    describeBrokerStates(cluster),
    listOngoingReassignments(cluster),
    describeLogDirectories(cluster, null, []),
  ])
  const headroomByBroker = new Map(
    await Promise.all(
      directories.map(async (entry) => [entry.brokerId, await fetchDiskHeadroom(cluster, entry)] as const),
    ),
  )
  const removals = new Map(moves.map((move) => [partitionKey(move.topic, move.partition), move.removing]))
  const partitions: RebalancePartition[] = []
  for (const chunk of chunksOf(placements, PARTITIONS_PER_REQUEST)) {
    const sizes = new Map<string, number>()
    for (const { logs } of await describeLogDirectories(cluster, null, chunk))
      for (const { topic, partition, bytes } of logs) {
        const key = partitionKey(topic, partition)
        sizes.set(key, Math.max(bytes, sizes.get(key) ?? 0))
      }
    for (const { topic, partition, leaderId, replicas: current } of chunk) {
      const key = partitionKey(topic, partition)
      const replicas = current.filter((id) => !removals.get(key)?.includes(id))
      const isFixed = leaderId < 0 || removals.has(key)
      partitions.push({ topic, partition, replicas, bytes: sizes.get(key) ?? 0, isFixed })
    }
  }
  return {
    brokers: brokers.map(({ brokerId: id, rack, hostId, fenced }) => ({
      id,
      rack,
      hostId,
      isEligible: !fenced && !brokerStates.has(id),
      headroomBytes: headroomByBroker.get(id),
    })),
    partitions,
  }
}

/**
 * Returns how many bytes a log directory can grow before its broker reports low disk space, or undefined if
 * the disk size is unknown.
 */
async function fetchDiskHeadroom(
  cluster: Cluster,
  { brokerId, totalBytes, usableBytes }: LogDirectory,
): Promise<number | undefined> {
  if (totalBytes === null || usableBytes === null) return undefined
  const [lowSpacePercent] = await describeConfigs(cluster, { kind: 'broker', name: String(brokerId) }, [
    'log.free.low.percent',
  ])
  return usableBytes - Math.min((totalBytes * Number(lowSpacePercent?.value ?? 0)) / 100, LOW_SPACE_BYTES_MAX)
}
