import type { Uuid } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { MetadataResponseTopic } from '../../protocol/generated/metadata.ts'
import { KafkaError, throwOnError } from './client-error.ts'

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

/** The leader of a partition. */
export interface Leader {
  readonly nodeId: number
  readonly epoch: number
}

/** Caches topic metadata until it is invalidated. Concurrent lookups of a topic share one request. */
export class MetadataCache {
  readonly #load: (topic: string) => Promise<TopicMetadata>
  readonly #topics = new Map<string, Promise<TopicMetadata>>()

  /** `load` fetches a topic's metadata from a broker. Failures are not cached. */
  constructor(load: (topic: string) => Promise<TopicMetadata>) {
    this.#load = load
  }

  topic(name: string): Promise<TopicMetadata> {
    const cached = this.#topics.get(name)
    if (cached !== undefined) return cached
    const loading = this.#load(name)
    this.#topics.set(name, loading)
    loading.catch(() => {
      if (this.#topics.get(name) === loading) this.#topics.delete(name)
    })
    return loading
  }

  /**
   * Returns a partition's leader.
   * @throws KafkaError with UNKNOWN_TOPIC_OR_PARTITION, or LEADER_NOT_AVAILABLE if there is no leader
   */
  async leader(topic: string, partition: number): Promise<Leader> {
    const metadata = await this.topic(topic)
    const found = metadata.partitions[partition]
    const operation = `find the leader of ${topic} [${partition}]`
    if (found === undefined) throw new KafkaError(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, operation)
    if (found.leaderId < 0) {
      this.invalidate(topic)
      throw new KafkaError(ERROR_CODES.LEADER_NOT_AVAILABLE, operation)
    }
    return { nodeId: found.leaderId, epoch: found.leaderEpoch }
  }

  /** Removes a topic from the cache, so the next lookup fetches its metadata from a broker. */
  invalidate(topic: string): void {
    this.#topics.delete(topic)
  }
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
