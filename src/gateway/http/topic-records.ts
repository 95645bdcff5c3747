import type { Environment } from '../../base/environment.ts'
import { GATEWAY_CLIENT_ID } from '../../base/user-traffic.ts'
import type { Address } from '../../client/address.ts'
import { ConnectionError, isKafkaError, type KafkaError, RefusedError } from '../../client/client-error.ts'
import { Cluster } from '../../client/cluster.ts'
import type { ClusterAccess } from '../../client/login.ts'
import type { TopicMetadata } from '../../client/metadata-cache.ts'
import { resolveOffsets } from '../../client/offsets.ts'
import { noSuchPartition } from '../../client/partition-range.ts'
import { partitionKey } from '../../client/position.ts'
import { Producer } from '../../client/producer.ts'
import type { OutgoingRecord, Receipt } from '../../client/record.ts'
import type { RetryPolicy } from '../../client/retry.ts'
import { requestTopic } from '../../client/topic-admin.ts'
import type { Page, Positions } from './record-page.ts'
import { type PageLimits, RecordReader } from './record-reader.ts'

/** The broker of this process, and where clients of the same machine reach it. */
export interface OwnBroker extends Address {
  readonly nodeId: number
  /** null: nobody is asked who they are. */
  readonly access: ClusterAccess | null
}

interface Client {
  readonly cluster: Cluster
  readonly producer: Producer
  readonly reader: RecordReader
}

/** The patience with brokers that do not answer, for a client of HTTP that waits. */
const RETRY: RetryPolicy = { timeoutMs: 5_000, backoffMs: 20, backoffMsMax: 500 }
const DELIVERY_MS_MAX = 10_000
/** A topic is looked up again after so long: it may have more partitions. */
const TOPIC_MS_MAX = 5_000
const NO_TOPIC = 'UNKNOWN_TOPIC_OR_PARTITION'

/**
 * The records of all topics for those who have no Kafka client: this is one for all of them. It writes to and reads from the
 * leaders, the broker of this process among them, and is opened by the first who asks.
 */
export class TopicRecords {
  readonly #environment: Environment
  readonly #own: OwnBroker
  readonly #lookedUpMs = new Map<string, number>()
  /** The reads in progress. With `AbortSignal.any`, Node.js 20 would retain memory for every past read. */
  readonly #reads = new Set<() => void>()
  #isDraining = false
  #opening: Promise<Client> | null = null

  constructor(own: OwnBroker, environment: Environment) {
    this.#own = own
    this.#environment = environment
  }

  /** Ends what waits for records; what is written goes on. */
  drain(): void {
    this.#isDraining = true
    for (const abort of this.#reads) abort()
  }

  /** Ends everything that is under way. */
  close(): void {
    this.#opening?.then(
      ({ cluster }) => cluster.close(),
      () => {},
    )
  }

  /**
   * Writes records, all at once; each has its own outcome. Throws ClientError where there is no such topic, and the broker is
   * not set to create it, or the writer may not.
   */
  async write(
    topic: string,
    records: readonly OutgoingRecord[],
    mayCreate: () => boolean,
  ): Promise<readonly PromiseSettledResult<Receipt>[]> {
    const client = await this.#open()
    try {
      await this.#partitionCount(client, topic)
    } catch (error) {
      if (!isKafkaError(error, NO_TOPIC) || !mayCreate()) throw error
      await create(client.cluster, topic)
    }
    return Promise.allSettled(records.map((record) => client.producer.send(topic, record)))
  }

  /**
   * The positions where reading begins: those that are known, and the beginning or the end of all other partitions of the topic.
   * Throws ClientError.
   */
  async positions(
    topic: string,
    kind: 'earliest' | 'latest',
    known: Positions = new Map(),
  ): Promise<Positions> {
    const client = await this.#open()
    const count = await this.#partitionCount(client, topic)
    const others = Array.from({ length: count }, (_, index) => index).filter((index) => !known.has(index))
    return new Map([...known, ...(await positionsAt(client.cluster, topic, kind, others))])
  }

  /** The position where reading one partition begins. Throws ClientError. */
  async position(topic: string, partition: number, kind: 'earliest' | 'latest'): Promise<Positions> {
    const client = await this.#open()
    await this.#check(client, topic, [partition])
    return positionsAt(client.cluster, topic, kind, [partition])
  }

  /** Reads on from these positions. Nothing is read for whoever is gone, or once it drains. Throws ClientError. */
  async read(topic: string, positions: Positions, limits: PageLimits): Promise<Page> {
    const controller = new AbortController()
    const aborted = controller.signal
    const abort = (): void => controller.abort()
    if (this.#isDraining || limits.aborted.aborted) abort()
    this.#reads.add(abort)
    limits.aborted.addEventListener('abort', abort)
    try {
      const client = await this.#open()
      await this.#check(client, topic, positions.keys())
      return await client.reader.read(topic, positions, { ...limits, aborted })
    } catch (error) {
      if (aborted.aborted) return { records: [], next: positions, jsonBytes: 0 }
      throw error
    } finally {
      this.#reads.delete(abort)
      limits.aborted.removeEventListener('abort', abort)
    }
  }

  /** Whether nothing more is read. */
  get isDraining(): boolean {
    return this.#isDraining
  }

  #open(): Promise<Client> {
    if (this.#opening === null) {
      const opening = openClient(this.#own, this.#environment)
      this.#opening = opening
      opening.catch(() => {
        if (this.#opening === opening) this.#opening = null
      })
    }
    return this.#opening
  }

  /** Throws at once for what a client would look for again and again. */
  async #check(client: Client, topic: string, partitions: Iterable<number>): Promise<void> {
    const count = await this.#partitionCount(client, topic)
    for (const partition of partitions)
      if (partition >= count) throw new RefusedError(noSuchPartition(topic, count, partition))
  }

  async #partitionCount({ cluster, producer }: Client, topic: string): Promise<number> {
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - (this.#lookedUpMs.get(topic) ?? Number.NEGATIVE_INFINITY) > TOPIC_MS_MAX) {
      cluster.forgetTopic(topic)
      producer.forgetTopic(topic)
      this.#lookedUpMs.set(topic, nowMs)
    }
    try {
      const { partitions } = await lookUp(cluster, topic)
      return partitions.length
    } catch (error) {
      this.#lookedUpMs.delete(topic)
      throw error
    }
  }
}

async function openClient(own: OwnBroker, environment: Environment): Promise<Client> {
  const options = { bootstrap: [own], own, environment, clientId: GATEWAY_CLIENT_ID, retry: RETRY }
  const cluster = await Cluster.open({ ...options, ...own.access })
  const producer = new Producer(cluster, {
    idempotent: true,
    lingerMs: 0,
    deliveryTimeoutMs: DELIVERY_MS_MAX,
    requestTimeoutMs: DELIVERY_MS_MAX,
  })
  return { cluster, producer, reader: new RecordReader(cluster) }
}

/**
 * Returns a topic's metadata. Retries only if the connection fails, as an idle one does after a rotation of the cluster key.
 * Other errors, such as an unknown topic, are thrown at once.
 */
async function lookUp(cluster: Cluster, topic: string): Promise<TopicMetadata> {
  const result = await cluster.retrying({ topics: [topic] }, () =>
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
): Promise<Positions> {
  const questions = partitions.map((partition) => ({ topic, partition, start: { kind } }))
  const offsets = await resolveOffsets(cluster, questions, 1)
  return new Map(partitions.map((partition) => [partition, offsets.get(partitionKey(topic, partition))!]))
}

/** Has the broker create the topic, if it is set to do so for whoever names one. Throws KafkaError where it is not. */
async function create(cluster: Cluster, topic: string): Promise<void> {
  const refusal = await cluster.retrying({ topics: [topic] }, async (): Promise<KafkaError | null> => {
    try {
      await requestTopic(cluster, topic)
      return null
    } catch (error) {
      // The others are worth another try.
      if (isKafkaError(error, NO_TOPIC)) return error
      throw error
    }
  })
  if (refusal !== null) throw refusal
}
