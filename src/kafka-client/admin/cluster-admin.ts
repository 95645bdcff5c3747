import type { DescribeLogDirsResponse } from '../../protocol/generated/log-dirs.ts'
import type { DescribeClusterResponse } from '../../protocol/generated/metadata.ts'
import { throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { Connection } from '../connection/connection.ts'
import { indexesByTopic, type TopicPartition } from '../topic-partition.ts'

/** The first DescribeCluster version that can include fenced brokers. */
const FENCED_SINCE = 2

/** A broker's entry in the cluster metadata. */
export interface BrokerDescription {
  readonly brokerId: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
  /** The value of `broker.host.id`, if the broker shares its machine. */
  readonly hostId?: string | undefined
  readonly controller: boolean
  /**
   * Whether the cluster has lost contact with the broker, so it leads no partitions. False if the cluster is
   * too old to report this.
   */
  readonly fenced: boolean
}

/** Fetches the cluster ID and the brokers, including fenced ones, sorted by ID. */
export async function describeBrokers(
  cluster: Cluster,
): Promise<{ clusterId: string | null; brokers: BrokerDescription[] }> {
  const connection = await cluster.anyConnection()
  const { clusterId, controllerId, brokers } = await (connection.supports('DescribeCluster')
    ? listViaDescribeCluster(connection)
    : listViaMetadata(connection))
  const described = brokers.map((broker) => ({ ...broker, controller: broker.brokerId === controllerId }))
  return { clusterId, brokers: described.sort((a, b) => a.brokerId - b.brokerId) }
}

type BrokerList = Pick<DescribeClusterResponse, 'clusterId' | 'controllerId'> & {
  readonly brokers: readonly Omit<BrokerDescription, 'controller'>[]
}

async function listViaDescribeCluster(connection: Connection): Promise<BrokerList> {
  const includeFencedBrokers = connection.versionOf('DescribeCluster') >= FENCED_SINCE
  const request = { includeFencedBrokers, includeHostIds: true }
  const response = await connection.request('DescribeCluster', request)
  throwOnError(response.errorCode, 'describe the cluster', response.errorMessage)
  const brokers = response.brokers.map(({ brokerId, host, port, rack, hostId, isFenced }) => {
    return { brokerId, host, port, rack, hostId: hostId ?? undefined, fenced: isFenced }
  })
  return { ...response, brokers }
}

/** Lists the brokers with a Metadata request. This is the fallback if DescribeCluster is not supported. */
async function listViaMetadata(connection: Connection): Promise<BrokerList> {
  const response = await connection.request('Metadata', { topics: [] })
  throwOnError(response.errorCode, 'describe the cluster')
  const brokers = response.brokers.map(({ nodeId: brokerId, host, port, rack }) => {
    return { brokerId, host, port, rack, fenced: false }
  })
  return { clusterId: response.clusterId ?? '', controllerId: response.controllerId, brokers }
}

/** The size and lag of one replica's log, from DescribeLogDirs. */
interface ReplicaLog extends TopicPartition {
  readonly bytes: number
}

/**
 * A broker's log directory. `totalBytes` and `usableBytes` are null if the broker is too old to report them.
 */
export interface LogDirectory {
  readonly brokerId: number
  readonly path: string
  readonly totalBytes: number | null
  readonly usableBytes: number | null
  readonly logs: readonly ReplicaLog[]
}

/**
 * Describes the log directories of one broker, or of all brokers if `brokerId` is null.
 * @param partitions the logs to include. Default: all.
 * @throws KafkaError if a directory is offline
 */
export async function describeLogDirectories(
  cluster: Cluster,
  brokerId: number | null = null,
  partitions: readonly TopicPartition[] | null = null,
): Promise<LogDirectory[]> {
  const nodeIds = brokerId === null ? [...cluster.nodeIds].sort((a, b) => a - b) : [brokerId]
  const responses = await Promise.all(
    nodeIds.map((nodeId) =>
      cluster.withRetries({}, async () => {
        const body = { topics: partitions && indexesByTopic(partitions) }
        const response = await cluster.sendToNode(nodeId, 'DescribeLogDirs', body)
        throwOnError(response.errorCode, `describe the log directories of broker ${nodeId}`)
        return response.results.map((result) => {
          throwOnError(result.errorCode, `describe the log directory ${result.logDir} of broker ${nodeId}`)
          return toLogDirectory(nodeId, result)
        })
      }),
    ),
  )
  return responses.flat()
}

function toLogDirectory(brokerId: number, result: DescribeLogDirsResponse['results'][number]): LogDirectory {
  const nullIfUnknown = (bytes: number): number | null => (bytes < 0 ? null : bytes)
  return {
    brokerId,
    path: result.logDir,
    totalBytes: nullIfUnknown(result.totalBytes),
    usableBytes: nullIfUnknown(result.usableBytes),
    logs: result.topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex, partitionSize }) => ({
        topic: name,
        partition: partitionIndex,
        bytes: partitionSize,
      })),
    ),
  }
}

/**
 * Returns the broker IDs of the leader and the voters of the metadata quorum (KIP-595). Does not retry.
 * @throws KafkaError if the quorum has no leader
 */
export async function describeMetadataQuorum(cluster: Cluster) {
  const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
  const response = await cluster.sendToController('DescribeQuorum', { topics })
  const quorum = response.topics[0]?.partitions[0]
  throwOnError(quorum?.errorCode ?? response.errorCode, 'describe the metadata quorum')
  return { leaderId: quorum?.leaderId, voters: quorum?.currentVoters.map(({ replicaId }) => replicaId) ?? [] }
}

/** Returns the broker IDs of the voters in the metadata quorum. Retries while the quorum has no leader. */
export async function describeMetadataVoters(cluster: Cluster): Promise<readonly number[]> {
  return (await cluster.withRetries({}, () => describeMetadataQuorum(cluster))).voters
}

/**
 * Removes a permanently stopped broker from the cluster metadata.
 * @throws KafkaError if the request fails
 */
export async function unregisterBroker(cluster: Cluster, brokerId: number): Promise<void> {
  await cluster.withRetries({}, async () => {
    const response = await cluster.sendToController('UnregisterBroker', { brokerId })
    throwOnError(response.errorCode, `unregister broker ${brokerId}`, response.errorMessage)
  })
}
