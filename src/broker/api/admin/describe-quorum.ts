import { ZERO_UUID } from '../../../base/uuid.ts'
import { apiError, ERROR_CODES, standardError } from '../../../protocol/error-codes.ts'
import {
  type DescribeQuorumResponseTopicPartition,
  defaultDescribeQuorumResponse,
  defaultDescribeQuorumResponseTopicPartition,
} from '../../../protocol/generated/index.ts'
import { directoryOfReplica, nodeOfReplica } from '../../../raft/model/replica-id.ts'
import { KAFKA_METADATA_TOPIC } from '../../metadata/internal-topics.ts'
import type { QuorumReplica, QuorumState } from '../../metadata/quorum-state.ts'
import type { ConnectionInfo, Handler } from '../../net/handler.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { brokersOnListener } from './reachable-brokers.ts'
import { partitionLimitError } from './request-limits.ts'

/** The first DescribeQuorum version that includes directory IDs and voter addresses. */
const NODES_SINCE = 2

/**
 * Handles DescribeQuorum: returns the voters and observers of the metadata log with their replication
 * progress. Only the metadata leader has this state, so other brokers query the leader.
 *
 * Clients address the log by Kafka's topic name. As in Kafka, if a request includes any other partition, all
 * partitions get the same error.
 *
 * Versions:
 * - 2: the response includes the addresses of the voters (KIP-853).
 */
export function describeQuorumHandler(ports: AdminPorts): Handler<'DescribeQuorum'> {
  return async ({ topics }, { apiVersion, connection }) => {
    const limitError = partitionLimitError(topics)
    if (limitError !== null)
      return { ...defaultDescribeQuorumResponse(), ...apiError('POLICY_VIOLATION', limitError) }
    const [topic] = topics
    const isSingleMetadataPartition =
      topics.length === 1 && topic?.topicName === KAFKA_METADATA_TOPIC && topic.partitions.length === 1
    const isMetadataLog = isSingleMetadataPartition && topic.partitions[0]!.partitionIndex === 0
    const quorum = isMetadataLog ? await ports.describeQuorum() : null
    const errorCode = isMetadataLog
      ? ERROR_CODES.LEADER_NOT_AVAILABLE
      : ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
    const topicResults = topics.map(({ topicName, partitions }) => ({
      topicName,
      partitions: partitions.map(({ partitionIndex }) =>
        quorum === null ? errorResult(partitionIndex, errorCode) : quorumResult(quorum, apiVersion),
      ),
    }))
    return {
      ...defaultDescribeQuorumResponse(),
      topics: topicResults,
      nodes: quorum === null || apiVersion < NODES_SINCE ? [] : nodesOf(ports, quorum, connection),
    }
  }
}

/** Returns the addresses of the metadata quorum voters on the connection's listener. */
function nodesOf(ports: AdminPorts, { voters }: QuorumState, connection: ConnectionInfo) {
  const ids = new Set(voters.map(({ replica }) => nodeOfReplica(replica)))
  return brokersOnListener(ports, connection)
    .filter(({ nodeId }) => ids.has(nodeId))
    .map(({ nodeId, host, port }) => ({ nodeId, listeners: [{ name: connection.listenerName, host, port }] }))
}

function replicaStateOf(
  { replica, endOffset, lastContactMs, caughtUpMs }: QuorumReplica,
  apiVersion: number,
) {
  const directory = apiVersion < NODES_SINCE ? null : directoryOfReplica(replica)
  return {
    replicaId: nodeOfReplica(replica),
    replicaDirectoryId: directory ?? ZERO_UUID,
    logEndOffset: endOffset,
    lastFetchTimestamp: lastContactMs,
    lastCaughtUpTimestamp: caughtUpMs,
  }
}

function quorumResult(quorum: QuorumState, apiVersion: number): DescribeQuorumResponseTopicPartition {
  const { leader, leaderEpoch, highWatermark, voters, observers } = quorum
  return {
    ...defaultDescribeQuorumResponseTopicPartition(),
    leaderId: nodeOfReplica(leader),
    leaderEpoch,
    highWatermark,
    currentVoters: voters.map((voter) => replicaStateOf(voter, apiVersion)),
    observers: observers.map((observer) => replicaStateOf(observer, apiVersion)),
  }
}

function errorResult(partitionIndex: number, errorCode: number): DescribeQuorumResponseTopicPartition {
  return { ...defaultDescribeQuorumResponseTopicPartition(), partitionIndex, ...standardError(errorCode) }
}
