import type { Uuid } from '../base/uuid.ts'
import { ERROR_CODES } from '../protocol/error-codes.ts'
import type { MetadataResponseTopic } from '../protocol/generated/metadata.ts'
import { throwOnError } from './client-error.ts'

/** A partition's leader and replicas from a Metadata response. `leaderId` is -1 if there is no leader. */
interface PartitionMetadata {
  readonly index: number
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  readonly inSync: readonly number[]
}

/** A topic from a Metadata response. `id` is all zeros if the broker does not support topic IDs. */
export interface TopicMetadata {
  readonly name: string
  readonly id: Uuid
  readonly internal: boolean
  /** The partitions by index, without gaps. */
  readonly partitions: readonly PartitionMetadata[]
}

/**
 * Converts a topic entry of a Metadata response to `TopicMetadata`.
 * @throws KafkaError if the entry has an error code
 */
export function toTopicMetadata(topic: MetadataResponseTopic): TopicMetadata {
  const name = topic.name ?? ''
  const verb = topic.errorCode === ERROR_CODES.TOPIC_AUTHORIZATION_FAILED ? 'access' : 'find'
  throwOnError(topic.errorCode, `${verb} topic ${name}`, null, { kind: 'topic', name })
  const partitions = [...topic.partitions]
    .sort((a, b) => a.partitionIndex - b.partitionIndex)
    .map((partition) => ({
      index: partition.partitionIndex,
      leaderId: partition.leaderId,
      leaderEpoch: partition.leaderEpoch,
      replicas: partition.replicaNodes,
      inSync: partition.isrNodes,
    }))
  return { name, id: topic.topicId, internal: topic.isInternal, partitions }
}
