import {
  type DescribeLogDirsResponse,
  defaultDescribeLogDirsRequest,
} from '../protocol/generated/log-dirs.ts'
import {
  type DescribeClusterResponse,
  defaultDescribeClusterRequest,
  defaultMetadataRequest,
} from '../protocol/generated/metadata.ts'
import { throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import type { Connection } from './connection.ts'
import type { TopicPartition } from './position.ts'

/** The first version of DescribeCluster that tells of fenced brokers. */
const FENCED_SINCE = 2

/** A broker as the cluster knows it. */
export interface BrokerDescription {
  readonly brokerId: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
  readonly controller: boolean
  /** Whether the others do not hear it, so that it leads nothing. False where they are too old to say. */
  readonly fenced: boolean
}

/** The cluster, and how its partitions are. */
interface ClusterDescription {
  readonly clusterId: string | null
  readonly brokers: readonly BrokerDescription[]
  readonly topics: number
  readonly partitions: number
  /** Partitions without a leader. */
  readonly leaderless: number
  /** Partitions that have fewer replicas in sync than replicas. */
  readonly underReplicated: number
}

/** Describes the cluster, by asking any broker. */
export async function describeCluster(cluster: Cluster): Promise<ClusterDescription> {
  return cluster.retrying({}, async () => {
    const shape = await brokersOf(cluster)
    const topics = (await cluster.describeTopics(null)).filter(({ errorCode }) => errorCode === 0)
    const partitions = topics.flatMap((topic) => topic.partitions)
    return {
      clusterId: shape.clusterId,
      brokers: shape.brokers,
      topics: topics.length,
      partitions: partitions.length,
      leaderless: partitions.filter(({ leaderId }) => leaderId < 0).length,
      underReplicated: partitions.filter(
        ({ isrNodes, replicaNodes }) => isrNodes.length < replicaNodes.length,
      ).length,
    }
  })
}

/** The brokers by number, those that are fenced among them, and the cluster's id. Asks any broker. */
export async function brokersOf(
  cluster: Cluster,
): Promise<{ clusterId: string | null; brokers: BrokerDescription[] }> {
  const connection = await cluster.anyConnection()
  const { clusterId, controllerId, brokers } = await (connection.supports('DescribeCluster')
    ? describedBy(connection)
    : listedBy(connection))
  const described = brokers.map((broker) => ({ ...broker, controller: broker.brokerId === controllerId }))
  return { clusterId, brokers: described.sort((a, b) => a.brokerId - b.brokerId) }
}

type BrokerList = Pick<DescribeClusterResponse, 'clusterId' | 'controllerId'> & {
  readonly brokers: readonly Omit<BrokerDescription, 'controller'>[]
}

async function describedBy(connection: Connection): Promise<BrokerList> {
  const includeFencedBrokers = connection.versionOf('DescribeCluster') >= FENCED_SINCE
  const request = { ...defaultDescribeClusterRequest(), includeFencedBrokers }
  const answer = await connection.request('DescribeCluster', request)
  throwOnError(answer.errorCode, 'describe the cluster', answer.errorMessage)
  const brokers = answer.brokers.map(({ brokerId, host, port, rack, isFenced }) => {
    return { brokerId, host, port, rack, fenced: isFenced }
  })
  return { ...answer, brokers }
}

/** For brokers without DescribeCluster. */
async function listedBy(connection: Connection): Promise<BrokerList> {
  const answer = await connection.request('Metadata', { ...defaultMetadataRequest(), topics: [] })
  throwOnError(answer.errorCode, 'describe the cluster')
  const brokers = answer.brokers.map(({ nodeId: brokerId, host, port, rack }) => {
    return { brokerId, host, port, rack, fenced: false }
  })
  return { clusterId: answer.clusterId ?? '', controllerId: answer.controllerId, brokers }
}

/** The log of one replica: how large it is. */
interface ReplicaLog extends TopicPartition {
  readonly bytes: number
  /** Offsets that it lacks to the high watermark, or, of a future one, to the log that it will replace. */
  readonly offsetLag: number
  /** Whether it is being moved here from another directory. */
  readonly isFuture: boolean
}

/** A directory of logs. Its size and room are null where the broker is too old to say. */
export interface LogDirectory {
  readonly brokerId: number
  readonly path: string
  readonly totalBytes: number | null
  readonly usableBytes: number | null
  readonly logs: readonly ReplicaLog[]
}

/** The directories of all brokers, or of one, with all logs in them. Throws KafkaError where a directory is offline. */
export async function describeLogDirectories(
  cluster: Cluster,
  brokerId: number | null = null,
): Promise<LogDirectory[]> {
  const nodeIds = brokerId === null ? [...cluster.nodeIds].sort((a, b) => a - b) : [brokerId]
  const answers = await Promise.all(
    nodeIds.map((nodeId) =>
      cluster.retrying({}, async () => {
        const body = { ...defaultDescribeLogDirsRequest(), topics: null }
        const answer = await cluster.onNode(nodeId, 'DescribeLogDirs', body)
        throwOnError(answer.errorCode, `describe the log directories of broker ${nodeId}`)
        return answer.results.map((result) => {
          throwOnError(result.errorCode, `describe the log directory ${result.logDir} of broker ${nodeId}`)
          return logDirectory(nodeId, result)
        })
      }),
    ),
  )
  return answers.flat()
}

function logDirectory(brokerId: number, result: DescribeLogDirsResponse['results'][number]): LogDirectory {
  const known = (bytes: number): number | null => (bytes < 0 ? null : bytes)
  return {
    brokerId,
    path: result.logDir,
    totalBytes: known(result.totalBytes),
    usableBytes: known(result.usableBytes),
    logs: result.topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex, partitionSize, offsetLag, isFutureKey }) => ({
        topic: name,
        partition: partitionIndex,
        bytes: partitionSize,
        offsetLag,
        isFuture: isFutureKey,
      })),
    ),
  }
}

/** The brokers that vote on the metadata (KIP-595). Throws KafkaError. */
export function metadataVoters(cluster: Cluster): Promise<readonly number[]> {
  return cluster.retrying({}, async () => {
    const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
    const answer = await cluster.controller('DescribeQuorum', { topics })
    const quorum = answer.topics[0]?.partitions[0]
    throwOnError(quorum?.errorCode ?? answer.errorCode, 'describe the metadata quorum')
    return quorum?.currentVoters.map(({ replicaId }) => replicaId) ?? []
  })
}

/** Makes the cluster forget a broker that has gone for good. Throws KafkaError. */
export async function unregisterBroker(cluster: Cluster, brokerId: number): Promise<void> {
  await cluster.retrying({}, async () => {
    const answer = await cluster.controller('UnregisterBroker', { brokerId })
    throwOnError(answer.errorCode, `unregister broker ${brokerId}`, answer.errorMessage)
  })
}
