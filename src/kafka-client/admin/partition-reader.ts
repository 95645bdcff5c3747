import { chunksOf, groupBy, sumBy } from '../../base/collections.ts'
import { sleep, withTimeout } from '../../base/timing.ts'
import { ignoreClientError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { fetchPartitions, withoutWait } from '../consume/fetch-request.ts'
import { listOffsetsOnBroker } from '../consume/offset-lookup.ts'
import { type TopicMetadata, toTopicMetadata } from '../topic-metadata.ts'
import {
  indexesByTopic,
  type PartitionOffset,
  partitionKey,
  type TopicPartition,
} from '../topic-partition.ts'

/** The number of topics or partitions per Kafka request, which bounds how long it blocks the event loop. */
const CHUNK_SIZE = 200
const BROKER_TIMEOUT_MS = 2_000

/** The size of a partition or topic in bytes. A size is null if it is unknown. */
export interface LogSize {
  readonly local: number | null
  /** Undefined unless a leader has reported that the topic is tiered. */
  readonly archived: number | null | undefined
}

/** Adds up the sizes of a topic's partitions. An entry is undefined if its leader did not respond. */
export function totalSize(sizes: readonly (LogSize | undefined)[]): LogSize {
  const total = (tier: keyof LogSize) =>
    sizes.every((size) => typeof size?.[tier] === 'number') ? sumBy(sizes, (size) => size![tier]!) : null
  const isTiered = sizes.some((size) => size?.archived !== undefined)
  return { local: total('local'), archived: isTiered ? total('archived') : undefined }
}

/**
 * Reads offsets and sizes for one response, keyed by `partitionKey`. Omits unavailable partitions instead of
 * retrying, and skips a broker after its first failure.
 */
export class PartitionReader {
  readonly cluster: Cluster
  readonly #timeoutMs: number
  readonly #topics = new Map<string, TopicMetadata>()
  readonly #failedNodeIds = new Set<number>()

  constructor(cluster: Cluster, topics: readonly TopicMetadata[] = [], timeoutMs = BROKER_TIMEOUT_MS) {
    this.#timeoutMs = timeoutMs
    this.cluster = cluster
    for (const topic of topics) this.#topics.set(topic.name, topic)
  }

  /** Returns the result of a request to one broker, or null if the broker fails or is too slow. */
  async tryBroker<Result>(nodeId: number, send: () => Promise<Result>): Promise<Result | null> {
    if (nodeId < 0 || this.#failedNodeIds.has(nodeId)) return null
    const { environment } = this.cluster
    await sleep(environment, 0)
    const result = await withTimeout(environment, this.#timeoutMs, send().catch(ignoreClientError), null)
    if (result === null) this.#failedNodeIds.add(nodeId)
    return result
  }

  /** Returns the metadata of those topics that exist and that the caller may describe. */
  async topics(names: readonly string[]): Promise<TopicMetadata[]> {
    const missing = names.filter((name) => !this.#topics.has(name))
    for (const chunk of chunksOf(missing, CHUNK_SIZE))
      for (const topic of await this.cluster.withRetries({}, () => this.cluster.describeTopics(chunk)))
        if (topic.errorCode === 0) this.#topics.set(topic.name!, toTopicMetadata(topic))
    return names.flatMap((name) => this.#topics.get(name) ?? [])
  }

  /** Returns the first or end offsets, or the first offsets at or after a Unix time, which are -1 if there is none. */
  offsets(
    partitions: readonly TopicPartition[],
    kind: 'earliest' | 'latest' | number,
  ): Promise<Map<string, number>> {
    return this.#fromLeaders(partitions, async (nodeId, chunk) => {
      const offsets = await listOffsetsOnBroker(this.cluster, nodeId, chunk, kind)
      return offsets.map(({ topic, partition, offset }) => [partitionKey(topic, partition), offset])
    })
  }

  /** Returns the size of each leader's log in bytes. Requires permission to describe the cluster. */
  sizes(partitions: readonly TopicPartition[]): Promise<Map<string, LogSize>> {
    return this.#fromLeaders(partitions, async (nodeId, chunk) => {
      const { results } = await this.cluster.sendToNode(nodeId, 'DescribeLogDirs', {
        includeArchivedSizes: true,
        topics: indexesByTopic(chunk),
      })
      return results
        .flatMap(({ topics }) => topics)
        .flatMap(({ name, partitions }) =>
          partitions.map(({ partitionIndex, partitionSize: local, archivedSize }) => {
            const archived = archivedSize === -1 ? undefined : archivedSize < 0 ? null : archivedSize
            return [partitionKey(name, partitionIndex), { local, archived }] as const
          }),
        )
    })
  }

  /** Returns the record batch at an offset, or null if it is unavailable. */
  async batchAt(position: PartitionOffset): Promise<Buffer | null> {
    const [topic] = await this.topics([position.topic])
    if (topic === undefined) return null
    const entries = [{ ...position, topicId: topic.id }]
    const nodeId = this.#leaderOf(position)
    const response = await this.tryBroker(nodeId, () =>
      fetchPartitions({ cluster: this.cluster, nodeId }, entries, withoutWait(1, 0)),
    )
    const [outcome] = response?.outcomes.values() ?? []
    return outcome?.bytes.length ? outcome.bytes : null
  }

  #leaderOf({ topic, partition }: TopicPartition): number {
    return this.#topics.get(topic)?.partitions[partition]?.leaderId ?? -1
  }

  async #fromLeaders<Value>(
    partitions: readonly TopicPartition[],
    read: (nodeId: number, chunk: readonly TopicPartition[]) => Promise<(readonly [string, Value])[]>,
  ): Promise<Map<string, Value>> {
    await this.topics([...new Set(partitions.map(({ topic }) => topic))])
    const values = new Map<string, Value>()
    // ListOffsets rejects a partition that appears twice.
    const distinct = new Map(partitions.map((entry) => [partitionKey(entry.topic, entry.partition), entry]))
    const byLeader = groupBy(distinct.values(), (entry) => this.#leaderOf(entry))
    await Promise.all(
      Array.from(byLeader, async ([nodeId, led]) => {
        for (const chunk of chunksOf(led, CHUNK_SIZE))
          for (const [key, value] of (await this.tryBroker(nodeId, () => read(nodeId, chunk))) ?? [])
            values.set(key, value)
      }),
    )
    return values
  }
}
