import type { IncomingResponseOf } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import { defaultCreateTopicsRequestTopic } from '../../../src/protocol/generated/topics.ts'
import { type ClusterClient, nullIfNoResponse } from './cluster-client.ts'

/** The properties of a new topic. Default: the broker's replication factor and configs. */
interface TopicSpec {
  readonly partitions: number
  readonly replicas?: number
  readonly configs?: Readonly<Record<string, string>>
}

/** Sends one CreateTopics request. Returns null if there was no response. */
export async function createTopic(
  client: ClusterClient,
  name: string,
  { partitions, replicas = -1, configs = {} }: TopicSpec,
): Promise<IncomingResponseOf<'CreateTopics'>['topics'][number] | null> {
  const canBeTiered = !('cleanup.policy' in configs || 'delayed.target' in configs)
  const allConfigs = { ...(canBeTiered && client.tieredConfigs), ...configs }
  const topic = {
    ...defaultCreateTopicsRequestTopic(),
    name,
    numPartitions: partitions,
    replicationFactor: replicas,
    configs: Object.entries(allConfigs).map(([option, value]) => ({ name: option, value })),
  }
  const request = { timeoutMs: 4_000, validateOnly: false, topics: [topic] }
  const response = await client.callAny('CreateTopics', 7, request, 5_000).catch(nullIfNoResponse)
  return response?.topics[0] ?? null
}

/** Creates a topic, retrying until it exists. */
export async function ensureTopic(
  client: ClusterClient,
  name: string,
  spec: TopicSpec,
  onError?: (errorCode: number) => void,
): Promise<void> {
  for (;;) {
    const errorCode = (await createTopic(client, name, spec))?.errorCode
    if (errorCode === 0 || errorCode === ERROR_CODES.TOPIC_ALREADY_EXISTS) return
    if (errorCode !== undefined) onError?.(errorCode)
    await client.process.sleep(200)
  }
}

/**
 * The metadata of all topics according to `host`, or to any broker. Returns null if there was no response.
 */
export function metadataOf(
  client: ClusterClient,
  host = client.anyHost(),
): Promise<IncomingResponseOf<'Metadata'> | null> {
  const request = { ...defaultMetadataRequest(), topics: null, allowAutoTopicCreation: false }
  return client.call(host, 'Metadata', 12, request).catch(nullIfNoResponse)
}

/** The leader and voters of the metadata log, or null if the queried broker does not know them. */
export async function quorumOf(
  client: ClusterClient,
): Promise<{ readonly leaderId: number; readonly voterIds: readonly number[] } | null> {
  const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
  const response = await client.callAny('DescribeQuorum', 2, { topics }).catch(nullIfNoResponse)
  const quorum = response?.topics[0]?.partitions[0]
  if (quorum?.errorCode !== 0) return null
  return { leaderId: quorum.leaderId, voterIds: quorum.currentVoters.map(({ replicaId }) => replicaId) }
}

/**
 * Returns why the cluster is not fully healthy, or null if it is. In a healthy cluster, every broker lists
 * all brokers, every partition has a leader and all replicas in sync, and no reassignment is in progress.
 */
export async function unhealthyReason(
  client: ClusterClient,
  hosts: readonly string[],
): Promise<string | null> {
  for (const host of hosts) {
    const metadata = await metadataOf(client, host)
    if (metadata === null) return `${host} does not respond`
    if (metadata.brokers.length < hosts.length) return `${host} lists ${metadata.brokers.length} brokers`
    for (const { name, partitions } of metadata.topics)
      for (const { partitionIndex, leaderId, replicaNodes, isrNodes } of partitions)
        if (leaderId < 0 || isrNodes.length < replicaNodes.length)
          return `${host} reports ${name}-${partitionIndex} with leader ${leaderId}, replicas ${replicaNodes}, in sync ${isrNodes}`
  }
  const moving = await client
    .callAny('ListPartitionReassignments', 0, { timeoutMs: 2_000, topics: null })
    .catch(nullIfNoResponse)
  if (moving?.errorCode !== 0) return 'reassignments cannot be listed'
  if (moving.topics.length > 0) return `a reassignment of ${moving.topics[0]!.name} is in progress`
  const voterIds = (await quorumOf(client))?.voterIds ?? []
  return voterIds.length < Math.min(3, hosts.length) ? `the metadata voters are [${voterIds}]` : null
}
