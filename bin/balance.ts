import type { BalancedBroker, BalancedPartition } from '../src/broker/metadata/balance-plan.ts'
import { brokerDuties } from '../src/client/broker-duties.ts'
import { brokersOf, describeLogDirectories, type LogDirectory } from '../src/client/cluster-admin.ts'
import { describeConfigs } from '../src/client/config-admin.ts'
import { partitionKey } from '../src/client/position.ts'
import { movesUnderWay } from '../src/client/reassignments.ts'
import { LOW_BYTES_MAX } from '../src/storage/files/room-watch.ts'
import { everyPartition, wantedReplicas } from './named-partitions.ts'
import type { Session } from './session.ts'

/** The cluster as a plan to balance it needs it: sizes are those of the largest replica. Throws KafkaError. */
export async function balanceOf(session: Session): Promise<{
  readonly brokers: readonly BalancedBroker[]
  readonly partitions: readonly BalancedPartition[]
}> {
  const { cluster } = session
  const [{ brokers }, duties, moves, all, directories] = await Promise.all([
    cluster.retrying({}, () => brokersOf(cluster)),
    brokerDuties(cluster),
    movesUnderWay(cluster),
    everyPartition(session, true),
    describeLogDirectories(cluster),
  ])
  const sizes = new Map<string, number>()
  for (const { topic, partition, bytes } of directories.flatMap(({ logs }) => logs)) {
    const key = partitionKey(topic, partition)
    sizes.set(key, Math.max(bytes, sizes.get(key) ?? 0))
  }
  const rooms = new Map(
    await Promise.all(directories.map(async (one) => [one.brokerId, await roomOf(session, one)] as const)),
  )
  const moving = new Set(moves.map(({ topic, partition }) => partitionKey(topic, partition)))
  return {
    brokers: brokers.map(({ brokerId: id, rack, fenced }) => ({
      id,
      rack,
      isOpen: !fenced && !duties.has(id),
      roomBytes: rooms.get(id),
    })),
    partitions: all.map((one) => {
      const key = partitionKey(one.topic, one.index)
      const isFixed = one.leaderId < 0 || moving.has(key)
      const replicas = wantedReplicas(one, isFixed ? moves : [])
      return { topic: one.topic, partition: one.index, replicas, bytes: sizes.get(key) ?? 0, isFixed }
    }),
  }
}

/** The bytes that a directory may take before its broker says that it has little room; undefined: that is not known. */
async function roomOf(
  { cluster }: Session,
  { brokerId, totalBytes, usableBytes }: LogDirectory,
): Promise<number | undefined> {
  if (totalBytes === null || usableBytes === null) return undefined
  const [low] = await describeConfigs(cluster, { kind: 'broker', name: String(brokerId) }, [
    'log.free.low.percent',
  ])
  return usableBytes - Math.min((totalBytes * Number(low?.value ?? 0)) / 100, LOW_BYTES_MAX)
}
