import type { RebalanceBroker, RebalancePartition } from '../../broker/metadata/rebalance-plan.ts'
import { describeBrokerStates } from '../../sdk/kafka/broker-state-admin.ts'
import { describeBrokers, describeLogDirectories, type LogDirectory } from '../../sdk/kafka/cluster-admin.ts'
import { describeConfigs } from '../../sdk/kafka/config-admin.ts'
import { listOngoingReassignments } from '../../sdk/kafka/reassignments.ts'
import { partitionKey } from '../../sdk/kafka/topic-partition.ts'
import { LOW_SPACE_BYTES_MAX } from '../../storage/files/disk-space-monitor.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { listAllPartitions, targetReplicas } from '../common/names/resolve-partitions.ts'

/**
 * Fetches the brokers and partitions that the rebalance planner needs. A partition's size is the size of its
 * largest replica.
 * @throws KafkaError if a broker rejects a request
 */
export async function fetchBalanceInput(session: CliSession): Promise<{
  readonly brokers: readonly RebalanceBroker[]
  readonly partitions: readonly RebalancePartition[]
}> {
  const { cluster } = session
  const [{ brokers }, brokerStates, moves, allPartitions, directories] = await Promise.all([
    cluster.withRetries({}, () => describeBrokers(cluster)),
    describeBrokerStates(cluster),
    listOngoingReassignments(cluster),
    listAllPartitions(session, true),
    describeLogDirectories(cluster),
  ])
  const sizes = new Map<string, number>()
  for (const { topic, partition, bytes } of directories.flatMap(({ logs }) => logs)) {
    const key = partitionKey(topic, partition)
    sizes.set(key, Math.max(bytes, sizes.get(key) ?? 0))
  }
  const headroomByBroker = new Map(
    await Promise.all(
      directories.map(async (entry) => [entry.brokerId, await fetchDiskHeadroom(session, entry)] as const),
    ),
  )
  const moving = new Set(moves.map(({ topic, partition }) => partitionKey(topic, partition)))
  return {
    brokers: brokers.map(({ brokerId: id, rack, fenced }) => ({
      id,
      rack,
      isEligible: !fenced && !brokerStates.has(id),
      headroomBytes: headroomByBroker.get(id),
    })),
    partitions: allPartitions.map((entry) => {
      const key = partitionKey(entry.topic, entry.index)
      const isFixed = entry.leaderId < 0 || moving.has(key)
      const replicas = targetReplicas(entry, isFixed ? moves : [])
      return { topic: entry.topic, partition: entry.index, replicas, bytes: sizes.get(key) ?? 0, isFixed }
    }),
  }
}

/**
 * Returns how many bytes a log directory can grow before its broker reports low disk space, or undefined if
 * the disk size is unknown.
 */
async function fetchDiskHeadroom(
  { cluster }: CliSession,
  { brokerId, totalBytes, usableBytes }: LogDirectory,
): Promise<number | undefined> {
  if (totalBytes === null || usableBytes === null) return undefined
  const [lowSpacePercent] = await describeConfigs(cluster, { kind: 'broker', name: String(brokerId) }, [
    'log.free.low.percent',
  ])
  return usableBytes - Math.min((totalBytes * Number(lowSpacePercent?.value ?? 0)) / 100, LOW_SPACE_BYTES_MAX)
}
