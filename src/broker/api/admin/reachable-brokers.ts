import { ZERO_UUID } from '../../../base/uuid.ts'
import { validateTopicName } from '../../../model/formats/topic-name.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { ReachableBroker } from '../../fetch/leader-endpoints.ts'
import { hasLostVoter, isInCurrentDirectory, servesClients } from '../../metadata/broker-image.ts'
import { isInternalTopic } from '../../metadata/internal-topics.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import { type PartitionImage, reassignmentOf } from '../../metadata/partition-image.ts'
import { isReported } from '../../metadata/planning/replica-changes.ts'
import type { ConnectionInfo } from '../../net/handler.ts'
import type { KnownLeader } from '../../partition/replica.ts'
import type { AdminPorts } from './handler-dependencies.ts'

/**
 * Returns the unfenced brokers that have an address on the connection's listener. Always includes this broker
 * (C4).
 */
export function reachableBrokers(
  ports: Pick<AdminPorts, 'metadata' | 'options'>,
  connection: ConnectionInfo,
): ReachableBroker[] {
  const { brokers, nodeId } = ports.metadata.image
  return brokersOnListener(ports, connection).filter(
    (broker) => broker.nodeId === nodeId || brokers.get(broker.nodeId)?.isFenced === false,
  )
}

/** Returns all brokers, fenced or not, that have an address on the connection's listener, sorted by ID. */
export function brokersOnListener(
  { metadata, options }: Pick<AdminPorts, 'metadata' | 'options'>,
  connection: ConnectionInfo,
): ReachableBroker[] {
  const { nodeId, brokers } = metadata.image
  const localAddress = options.advertisedAddress(connection.listenerName, connection)
  const listed: ReachableBroker[] = [{ nodeId, ...localAddress, rack: options.get('broker.rack') }]
  for (const broker of brokers.values()) {
    if (broker.id === nodeId) continue
    const endpoint = broker.endpoints.find(({ listener }) => listener === connection.listenerName)
    if (endpoint !== undefined)
      listed.push({ nodeId: broker.id, host: endpoint.host, port: endpoint.port, rack: broker.rack })
  }
  return listed.sort((a, b) => a.nodeId - b.nodeId)
}

/**
 * Returns the IDs of the brokers with a replica: first the target assignment, then those that a reassignment
 * is removing.
 */
export function replicaBrokerIdsOf(partition: PartitionImage): number[] {
  return [...partition.replicas, ...(reassignmentOf(partition)?.removing ?? [])]
}

/**
 * Returns a partition's replicas, ISR and offline replicas as reported to clients.
 *
 * The local replica is offline if its log is damaged. A remote replica is offline if its broker is
 * unregistered, is fenced or has lost the replica. Offline replicas are excluded from the ISR, regardless of
 * the leader's last report.
 */
export function replicaStatesOf(
  { metadata, partitions }: Pick<AdminPorts, 'metadata' | 'partitions'>,
  topic: TopicImage,
  partition: PartitionImage,
): Record<'replicaNodes' | 'isrNodes' | 'offlineReplicas', number[]> {
  const { nodeId, brokers } = metadata.image
  const replicaNodes = replicaBrokerIdsOf(partition)
  const offlineReplicas = replicaNodes.filter((node, position) => {
    if (node === nodeId) return partitions.isDamaged(topic.id, partition.index)
    const broker = brokers.get(node)
    const id = partition.replicaIds[position]
    return broker === undefined || broker.isFenced || (id !== undefined && !isInCurrentDirectory(broker, id))
  })
  const isrNodes = partition.isr.filter((node) => {
    const broker = brokers.get(node)
    return (
      !offlineReplicas.includes(node) && (broker === undefined || !hasLostVoter(broker, partition.voters))
    )
  })
  return { replicaNodes, isrNodes, offlineReplicas }
}

/** How long a new partition can wait for its first election before that is an outage. Its logs are created first. */
export const FIRST_ELECTION_MS_MAX = 30_000

/** The leader of a partition as clients see it. If `hasLeader` is false, the ID is -1. */
interface NamedLeader extends KnownLeader {
  readonly hasLeader: boolean
  /** Whether the partition is new, and the broker is only expected to win the first election. */
  readonly isProvisional?: boolean
}

/**
 * Returns the leader that every API names for a partition. A partition has no leader only during an outage, and never
 * because of an election alone (ADR 126). The result is the first of these that is a live broker:
 *
 * 1. The leader that the local replica knows, if that is newer than the metadata.
 * 2. The leader in the metadata, which stays there until its successor reports.
 * 3. For a new partition with a live majority, the first of its replicas.
 *
 * If that broker is not the leader, it rejects requests with the retriable NOT_LEADER_OR_FOLLOWER.
 */
export function partitionLeaderOf(
  { metadata, partitions }: Pick<AdminPorts, 'metadata' | 'partitions'>,
  topic: TopicImage,
  partition: PartitionImage,
): NamedLeader {
  const { nodeId, brokers } = metadata.image
  const { index, replicas, isr, voters, leader, leaderEpoch } = partition
  const isLive = (id: number): boolean => {
    if (id === nodeId) return true
    const broker = brokers.get(id)
    // A broker with a replaced disk has lost its replica.
    return servesClients(broker) && !hasLostVoter(broker, voters)
  }
  const local = partitions.recentLeaderOf(topic.id, index)
  if (local !== null && (leader === nodeId || local.leaderEpoch > leaderEpoch) && isLive(local.leaderId))
    return { leaderId: local.leaderId, leaderEpoch: local.leaderEpoch, hasLeader: true }
  // This broker detects its own outage without the controller, unless a reassignment has removed its replica.
  const isLocalOutage = leader === nodeId && local === null && replicaBrokerIdsOf(partition).includes(nodeId)
  if (!isLocalOutage && isr.length > 0 && isLive(leader))
    return { leaderId: leader, leaderEpoch, hasLeader: true }
  const isNew = !isReported(partition) && partitions.ageMsOf(topic.id) < FIRST_ELECTION_MS_MAX
  const live = isNew ? replicas.filter(isLive) : []
  return live.length * 2 > replicas.length
    ? { leaderId: live[0]!, leaderEpoch, hasLeader: true, isProvisional: true }
    : { leaderId: -1, leaderEpoch, hasLeader: false }
}

/** Returns the Metadata or DescribeTopicPartitions entry for a topic name that does not exist. */
export function unknownTopicResult(name: string, topicAuthorizedOperations: number) {
  const isValid = validateTopicName(name) === null
  const errorCode = isValid ? ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION : ERROR_CODES.INVALID_TOPIC_EXCEPTION
  const isInternal = isInternalTopic(name)
  return { errorCode, name, topicId: ZERO_UUID, isInternal, partitions: [], topicAuthorizedOperations }
}
