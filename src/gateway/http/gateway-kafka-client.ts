import type { Environment } from '../../base/environment.ts'
import { findOrAutoCreateTopic } from '../../kafka-client/admin/topic-admin.ts'
import {
  ConnectionError,
  InvalidOperationError,
  isKafkaError,
  type KafkaError,
  unknownPartitionMessage,
} from '../../kafka-client/client-error.ts'
import { Cluster } from '../../kafka-client/cluster.ts'
import type { Address } from '../../kafka-client/connection/address.ts'
import type { ClusterAccess } from '../../kafka-client/connection/sasl-client.ts'
import { resolveOffsets } from '../../kafka-client/consume/offset-lookup.ts'
import { Producer } from '../../kafka-client/produce/producer.ts'
import type { OutgoingRecord, ProduceReceipt } from '../../kafka-client/record.ts'
import type { RetryPolicy } from '../../kafka-client/retry.ts'
import type { TopicMetadata } from '../../kafka-client/topic-metadata.ts'
import { partitionKey } from '../../kafka-client/topic-partition.ts'
import { GATEWAY_CLIENT_ID } from '../../model/broker/user-traffic.ts'
import type { FetchedRecordPage, ReadPositions } from './record-page.ts'
import { type PageLimits, RecordReader } from './record-reader.ts'

/** The broker in this process, with the address at which clients on the same host reach it. */
export interface LocalBrokerAddress extends Address {
  readonly nodeId: number
  /** The security settings for connecting to the cluster, or null if no authentication is required. */
  readonly access: ClusterAccess | null
  /** Creates `topic` if it is the input topic of a built-in service. Resolves to whether it is one, and now exists. */
  createInputTopic(topic: string): Promise<boolean>
}

interface Client {
  readonly cluster: Cluster
  readonly producer: Producer
  readonly reader: RecordReader
}

/** The retry policy for unresponsive brokers. It is short because an HTTP client is waiting. */
const RETRY: RetryPolicy = { timeoutMs: 5_000, backoffMs: 20, backoffMsMax: 500 }
const DELIVERY_TIMEOUT_MS = 10_000
/** Topic metadata is refreshed at this age, to discover new partitions. */
const METADATA_AGE_MS_MAX = 5_000
const UNKNOWN_TOPIC = 'UNKNOWN_TOPIC_OR_PARTITION'

/**
 * The Kafka client shared by all HTTP produce and consume requests. It connects on first use and talks to the
 * partition leaders, which may include the broker in this process.
 */
export class GatewayKafkaClient {
  readonly #environment: Environment
  readonly #localBroker: LocalBrokerAddress
  readonly #metadataFetchedMs = new Map<string, number>()
  /**
   * The abort callbacks of the reads in progress. With `AbortSignal.any`, Node.js 20 would retain memory for
   * every past read.
   */
  readonly #reads = new Set<() => void>()
  #isDraining = false
  #opening: Promise<Client> | null = null

  constructor(localBroker: LocalBrokerAddress, environment: Environment) {
    this.#localBroker = localBroker
    this.#environment = environment
  }

  /** Aborts all reads, for shutdown. Writes continue. */
  drain(): void {
    this.#isDraining = true
    for (const abort of this.#reads) abort()
  }

  /** Closes the broker connections, which aborts all reads and writes in progress. */
  close(): void {
    this.#opening?.then(
      ({ cluster }) => cluster.close(),
      () => {},
    )
  }

  /**
   * Produces records concurrently, and returns a separate result for each.
   * @throws ClientError if the topic does not exist, and auto-creation is disabled or `canCreate` returns
   * false
   */
  async write(
    topic: string,
    records: readonly OutgoingRecord[],
    canCreate: () => boolean,
  ): Promise<readonly PromiseSettledResult<ProduceReceipt>[]> {
    await this.ensureTopic(topic, canCreate)
    const { producer } = await this.#open()
    return Promise.allSettled(records.map((record) => producer.send(topic, record)))
  }

  /**
   * Creates a topic if it is missing.
   * @throws ClientError if it is missing, and auto-creation is disabled or `canCreate` returns false
   */
  async ensureTopic(topic: string, canCreate: () => boolean): Promise<void> {
    const client = await this.#open()
    try {
      await this.#partitionCount(client, topic)
    } catch (error) {
      if (!isKafkaError(error, UNKNOWN_TOPIC) || !canCreate()) throw error
      const { cluster } = client
      if (!(await this.#localBroker.createInputTopic(topic))) return autoCreateTopic(cluster, topic)
      // The broker that responds may not have the new topic yet.
      await cluster.withRetries({ topics: [topic] }, () => findOrAutoCreateTopic(cluster, topic))
    }
  }

  /**
   * Returns a start offset for every partition of a topic. Partitions missing from `existing` get their
   * earliest or latest offset.
   * @throws ClientError if the lookup fails
   */
  async positions(
    topic: string,
    kind: 'earliest' | 'latest',
    existing: ReadPositions = new Map(),
  ): Promise<ReadPositions> {
    const client = await this.#open()
    const count = await this.#partitionCount(client, topic)
    const remaining = Array.from({ length: count }, (_, index) => index).filter(
      (index) => !existing.has(index),
    )
    return new Map([...existing, ...(await positionsAt(client.cluster, topic, kind, remaining))])
  }

  /**
   * Returns the earliest or latest offset of one partition.
   * @throws ClientError if the lookup fails
   */
  async position(topic: string, partition: number, kind: 'earliest' | 'latest'): Promise<ReadPositions> {
    const client = await this.#open()
    await this.#checkPartitionsExist(client, topic, [partition])
    return positionsAt(client.cluster, topic, kind, [partition])
  }

  /**
   * Reads one page of records, starting at the given offsets. Returns an empty page if the request is aborted
   * or `drain` has been called.
   * @throws ClientError if the fetch fails
   */
  async read(topic: string, positions: ReadPositions, limits: PageLimits): Promise<FetchedRecordPage> {
    const controller = new AbortController()
    const aborted = controller.signal
    const abort = (): void => controller.abort()
    if (this.#isDraining || limits.aborted.aborted) abort()
    this.#reads.add(abort)
    limits.aborted.addEventListener('abort', abort)
    try {
      const client = await this.#open()
      await this.#checkPartitionsExist(client, topic, positions.keys())
      return await client.reader.read(topic, positions, { ...limits, aborted })
    } catch (error) {
      if (aborted.aborted) return { records: [], next: positions, jsonBytes: 0 }
      throw error
    } finally {
      this.#reads.delete(abort)
      limits.aborted.removeEventListener('abort', abort)
    }
  }

  /** Whether reads have been stopped for shutdown. */
  get isDraining(): boolean {
    return this.#isDraining
  }

  #open(): Promise<Client> {
    this.#opening ??= openClient(this.#localBroker, this.#environment).catch((error: unknown) => {
      this.#opening = null
      throw error
    })
    return this.#opening
  }

  /**
   * Throws immediately for an unknown topic or partition, which the Kafka client would otherwise keep
   * retrying.
   */
  async #checkPartitionsExist(client: Client, topic: string, partitions: Iterable<number>): Promise<void> {
    const count = await this.#partitionCount(client, topic)
    for (const partition of partitions)
      if (partition >= count)
        throw new InvalidOperationError(unknownPartitionMessage(topic, count, partition))
  }

  async #partitionCount({ cluster, producer }: Client, topic: string): Promise<number> {
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - (this.#metadataFetchedMs.get(topic) ?? Number.NEGATIVE_INFINITY) > METADATA_AGE_MS_MAX) {
      cluster.invalidateTopic(topic)
      producer.invalidateTopic(topic)
      this.#metadataFetchedMs.set(topic, nowMs)
    }
    try {
      const { partitions } = await fetchTopicMetadata(cluster, topic)
      return partitions.length
    } catch (error) {
      this.#metadataFetchedMs.delete(topic)
      throw error
    }
  }
}

async function openClient(localBroker: LocalBrokerAddress, environment: Environment): Promise<Client> {
  const options = {
    bootstrap: [localBroker],
    localBroker,
    environment,
    clientId: GATEWAY_CLIENT_ID,
    retry: RETRY,
  }
  const cluster = await Cluster.open({ ...options, ...localBroker.access })
  const producer = new Producer(cluster, {
    idempotent: true,
    lingerMs: 0,
    deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
    requestTimeoutMs: DELIVERY_TIMEOUT_MS,
  })
  return { cluster, producer, reader: new RecordReader(cluster) }
}

/**
 * Returns a topic's metadata. Retries only on connection errors, which idle connections get after a cluster
 * key rotation. Other errors, such as an unknown topic, are thrown immediately.
 */
async function fetchTopicMetadata(cluster: Cluster, topic: string): Promise<TopicMetadata> {
  const result = await cluster.withRetries({ topics: [topic] }, () =>
    cluster.topic(topic).catch((error: unknown) => {
      if (error instanceof ConnectionError) throw error
      return { error }
    }),
  )
  if ('error' in result) throw result.error
  return result
}

async function positionsAt(
  cluster: Cluster,
  topic: string,
  kind: 'earliest' | 'latest',
  partitions: readonly number[],
): Promise<ReadPositions> {
  const queries = partitions.map((partition) => ({ topic, partition, start: { kind } }))
  const offsets = await resolveOffsets(cluster, queries, 1)
  return new Map(partitions.map((partition) => [partition, offsets.get(partitionKey(topic, partition))!]))
}

/**
 * Triggers automatic creation of a topic.
 * @throws KafkaError if auto-creation is disabled on the broker
 */
async function autoCreateTopic(cluster: Cluster, topic: string): Promise<void> {
  const rejection = await cluster.withRetries({ topics: [topic] }, async (): Promise<KafkaError | null> => {
    try {
      await findOrAutoCreateTopic(cluster, topic)
      return null
    } catch (error) {
      // Returning this error stops the retries. Other errors may be retried.
      if (isKafkaError(error, UNKNOWN_TOPIC)) return error
      throw error
    }
  })
  if (rejection !== null) throw rejection
}
