import { ZERO_UUID } from '../../../base/uuid.ts'
import { validateTopicName } from '../../../model/formats/topic-name.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { ReachableBroker } from '../../fetch/leader-endpoints.ts'
import { hasLostVoter, isInCurrentDirectory } from '../../metadata/broker-image.ts'
import { isInternalTopic } from '../../metadata/internal-topics.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import { type PartitionImage, reassignmentOf } from '../../metadata/partition-image.ts'
import type { ConnectionInfo } from '../../net/handler.ts'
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

/**
 * Returns the leader ID and leader epoch of a partition. If no leader is known, `hasLeader` is false and the
 * ID is -1. This broker's own leadership is read from local state, which can be ahead of the cluster
 * metadata.
 */
export function partitionLeaderOf(
  { metadata, partitions }: Pick<AdminPorts, 'metadata' | 'partitions'>,
  topic: TopicImage,
  { index, replicas, isr, voters, leader, leaderEpoch }: PartitionImage,
): { readonly leaderId: number; readonly leaderEpoch: number; readonly hasLeader: boolean } {
  const { nodeId, brokers } = metadata.image
  const isLocal = leader === nodeId || replicas.includes(nodeId)
  const epoch = isLocal ? partitions.leaderEpochOf(topic.id, index) : null
  if (epoch !== null && (leader === nodeId || epoch > leaderEpoch))
    return { leaderId: nodeId, leaderEpoch: epoch, hasLeader: true }
  const remoteLeader = leader === nodeId ? undefined : brokers.get(leader)
  // A starting broker has not registered its endpoints yet. A broker with a replaced disk has lost the
  // replica that led.
  const isReachable =
    remoteLeader !== undefined && !remoteLeader.isFenced && remoteLeader.endpoints.length > 0
  const hasLeader = isReachable && isr.length > 0 && !hasLostVoter(remoteLeader, voters)
  return { leaderId: hasLeader ? leader : -1, leaderEpoch, hasLeader }
}

/** Returns the Metadata or DescribeTopicPartitions entry for a topic name that does not exist. */
export function unknownTopicResult(name: string, topicAuthorizedOperations: number) {
  const isValid = validateTopicName(name) === null
  const errorCode = isValid ? ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION : ERROR_CODES.INVALID_TOPIC_EXCEPTION
  const isInternal = isInternalTopic(name)
  return { errorCode, name, topicId: ZERO_UUID, isInternal, partitions: [], topicAuthorizedOperations }
}
