import { uuidFromString } from '../base/uuid.ts'
import { METADATA_TOPIC } from '../broker/metadata/internal-topics.ts'
import { AnswerMemory } from '../client/answer-memory.ts'
import { ClientError, KafkaError, throwOnError } from '../client/client-error.ts'
import type { Cluster } from '../client/cluster.ts'
import { type FetchLimits, fetchOutcomes, fetchRequest } from '../client/fetch-request.ts'
import { partitionKey } from '../client/position.ts'
import { ERROR_CODES } from '../protocol/error-codes.ts'
import {
  defaultDescribeConfigsRequest,
  defaultDescribeConfigsRequestResource,
} from '../protocol/generated/configs.ts'
import {
  batchBaseOffset,
  batchBytes,
  batchLeaderEpoch,
  batchNextOffset,
  checkBatchCrc,
  checkBatchShape,
} from '../protocol/record-batch.ts'
import {
  type ClusterSource,
  type Compaction,
  type Cut,
  type CutPartition,
  type CutPort,
  MovedError,
  type ReadBatches,
} from './cluster-source.ts'

/** With what an answer has beside records they fill a buffer of 1 MiB: that stays in a processor's cache until it is checked, hashed and written. */
const READ_BYTES = 1020 * 1024
const ANSWER_MS = 60_000
const TOPIC_RESOURCE = 2
const LIMITS: FetchLimits = {
  maxWaitMs: 500,
  minBytes: 1,
  maxBytes: READ_BYTES,
  partitionBytesMax: READ_BYTES,
  isolationLevel: 0,
}
/** Answers without a record, where there are some: then another cut tells where they are. */
const EMPTY_MAX = 10

/** A cluster that is read by ordinary fetches from the leaders that its cut names, all that is committed as it lies there. */
export class ClientSource implements ClusterSource {
  readonly #cluster: Cluster
  readonly #memory = new AnswerMemory()
  readonly #port: CutPort

  constructor(cluster: Cluster, port: CutPort) {
    this.#cluster = cluster
    this.#port = port
  }

  async cut(isPartial: boolean): Promise<Cut> {
    const cut = await this.#port.cut(isPartial)
    // Brokers may have come, or be reached elsewhere.
    await this.#cluster.describeTopics([])
    return cut
  }

  compactions(): Promise<readonly Compaction[]> {
    return this.#port.compactions()
  }

  async *read(partition: CutPartition, from: number, lane: number): AsyncGenerator<ReadBatches> {
    let emptyCount = 0
    for (let at = from; at < partition.endOffset; ) {
      const bytes = await this.#fetch(partition, at, lane)
      const read = batchesWithin(partition, bytes, at)
      if (read === 'ended') return
      if (read === null) {
        emptyCount++
        if (emptyCount === EMPTY_MAX)
          throw new MovedError(`partition ${nameOf(partition)} returned no records at offset ${at}`)
        continue
      }
      emptyCount = 0
      at = read.to
      yield { ...read, release: () => this.#memory.give(bytes) }
    }
  }

  /** The bytes from an offset on. What another leader or another start may be the reason of is for another cut. */
  async #fetch(partition: CutPartition, offset: number, lane: number): Promise<Buffer> {
    const { topic, leader } = partition
    const entry = {
      topic,
      partition: partition.partition,
      offset,
      topicId: uuidFromString(partition.topicId)!,
    }
    const body = fetchRequest([entry], LIMITS)
    try {
      const options = { lane: `fetch:${lane}`, timeoutMs: ANSWER_MS, memory: this.#memory } as const
      const answer = await this.#cluster.onNode(leader, 'Fetch', body, options)
      throwOnError(answer.errorCode, 'fetch')
      const outcome = fetchOutcomes([entry], answer, 0).get(partitionKey(topic, entry.partition))
      if (outcome === undefined)
        throw new MovedError(`partition ${nameOf(partition)} is no longer on broker ${leader}`)
      throwOnError(outcome.errorCode, `read ${nameOf(partition)} at offset ${offset}`)
      return outcome.bytes
    } catch (error) {
      throw asMoved(error)
    }
  }

  async endOfEpoch(
    { topic, partition, leader, leaderEpoch }: CutPartition,
    epoch: number,
  ): Promise<number | null> {
    try {
      const partitions = [{ partition, currentLeaderEpoch: leaderEpoch, leaderEpoch: epoch }]
      const body = { replicaId: -1, topics: [{ topic, partitions }] }
      const answer = await this.#cluster.onNode(leader, 'OffsetForLeaderEpoch', body)
      const found = answer.topics[0]?.partitions[0]
      if (found === undefined || found.errorCode === ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION) return null
      throwOnError(found.errorCode, `find the end offset of a leader epoch of ${topic} [${partition}]`)
      return found.leaderEpoch === epoch ? found.endOffset : null
    } catch (error) {
      throw asMoved(error)
    }
  }

  async tombstoneMs(topics: readonly string[]): Promise<ReadonlyMap<string, number>> {
    const names = topics.filter((topic) => topic !== METADATA_TOPIC)
    if (names.length === 0) return new Map()
    const { results } = await this.#cluster.retrying({}, () =>
      this.#cluster.any('DescribeConfigs', {
        ...defaultDescribeConfigsRequest(),
        resources: names.map((resourceName) => ({
          ...defaultDescribeConfigsRequestResource(),
          ...{ resourceType: TOPIC_RESOURCE, resourceName },
          configurationKeys: ['cleanup.policy', 'delete.retention.ms'],
        })),
      }),
    )
    const found = new Map<string, number>()
    for (const { errorCode, resourceName, configs } of results) {
      // It was deleted meanwhile.
      if (errorCode === ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION) continue
      throwOnError(errorCode, `read the configuration of ${resourceName}`)
      const values = new Map(configs.map(({ name, value }) => [name, value]))
      if (values.get('cleanup.policy')?.includes('compact') === true)
        found.set(resourceName, Number(values.get('delete.retention.ms')))
    }
    return found
  }
}

function nameOf({ topic, partition }: CutPartition): string {
  return `${topic} [${partition}]`
}

/** An error that says that a partition is elsewhere, or has begun anew; any other as it is. */
function asMoved(error: unknown): unknown {
  const isMoved =
    error instanceof ClientError &&
    (error.retriable || (error instanceof KafkaError && error.code === ERROR_CODES.OFFSET_OUT_OF_RANGE))
  return isMoved ? new MovedError(error.message, { cause: error }) : error
}

/** The whole batches before the end of the cut; null: there are none in these bytes. 'ended': none before that end is left. */
function batchesWithin(partition: CutPartition, bytes: Buffer, from: number): ReadBatches | 'ended' | null {
  let position = 0
  let to = from
  let lastEpoch = 0
  while (position < bytes.length) {
    const fault = checkBatchShape(bytes, position, bytes.length)
    if (fault === 'truncated') break
    if (fault !== null || !checkBatchCrc(bytes, position))
      throw new MovedError(
        `received a corrupt record batch from partition ${nameOf(partition)} at offset ${to}`,
      )
    if (batchBaseOffset(bytes, position) >= partition.endOffset) {
      if (position === 0) return 'ended'
      break
    }
    to = batchNextOffset(bytes, position)
    lastEpoch = batchLeaderEpoch(bytes, position)
    position += batchBytes(bytes, position)
  }
  return position === 0 ? null : { bytes: bytes.subarray(0, position), to, lastEpoch }
}
