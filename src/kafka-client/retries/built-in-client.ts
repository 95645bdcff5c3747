import type { Environment } from '../../base/environment.ts'
import { errorFields, type Logger } from '../../base/logger.ts'
import { sleep } from '../../base/timing.ts'
import { createTopic, findTopic } from '../admin/topic-admin.ts'
import type { TopicSpecification } from '../admin/topic-specification.ts'
import { ClientError, InvalidOperationError, isKafkaError } from '../client-error.ts'
import { Cluster } from '../cluster.ts'
import { parseBootstrap } from '../connection/address.ts'
import type { ClientSecurity } from '../connection/client-security.ts'
import { GroupConsumer } from '../consume/group-consumer.ts'
import { Producer } from '../produce/producer.ts'
import type { ConsumedRecord, OutgoingRecord } from '../record.ts'
import { type PartitionOffset, partitionKey } from '../topic-partition.ts'
import type { GroupClient, GroupSubscription } from './group-client.ts'

const KAFKA_PORT = 9092
/** The timeout of each poll, which bounds how long `close` waits for the poll loop. */
const POLL_TIMEOUT_MS = 200
const ERROR_BACKOFF_MS = 1_000
/** The interval between checks for newly added partitions. */
const METADATA_REFRESH_MS = 60_000

/** A batch of records that is being processed. */
interface ActiveDelivery {
  readonly stopController: AbortController
  readonly finished: Promise<void>
}

/** A `GroupClient` that uses Millrace's built-in Kafka client. */
export class BuiltInClient implements GroupClient {
  readonly #cluster: Cluster
  readonly #producer: Producer
  readonly #logger: Logger
  readonly #deliveries = new Map<string, ActiveDelivery>()
  readonly #unprocessedOffsets = new Map<string, PartitionOffset>()
  #consumer: GroupConsumer | null = null
  #pollLoop: Promise<void> = Promise.resolve()
  #isClosed = false

  private constructor(cluster: Cluster, logger: Logger) {
    this.#cluster = cluster
    this.#producer = new Producer(cluster, { idempotent: true })
    this.#logger = logger
  }

  /**
   * Connects to a cluster. `brokers` is a comma-separated list of `HOST:PORT` addresses.
   * @throws ClientError if an address is invalid or no broker is reachable
   */
  static async open(
    { brokers, ...security }: ClientSecurity & { readonly brokers: string },
    environment: Environment,
    logger: Logger,
  ): Promise<BuiltInClient> {
    const bootstrap = parseBootstrap(brokers, KAFKA_PORT)
    if (bootstrap === null)
      throw new InvalidOperationError(
        `invalid broker address '${brokers}': use HOST:PORT, with commas between several brokers`,
      )
    return new BuiltInClient(await Cluster.open({ bootstrap, environment, ...security }), logger)
  }

  async partitionCount(topic: string): Promise<number> {
    return (await findTopic(this.#cluster, topic)).partitions.length
  }

  async ensureTopic(topic: TopicSpecification): Promise<void> {
    try {
      await createTopic(this.#cluster, topic)
    } catch (error) {
      if (!isKafkaError(error, 'TOPIC_ALREADY_EXISTS')) throw error
    }
  }

  async produce(topic: string, record: OutgoingRecord): Promise<void> {
    await this.#producer.send(topic, record)
  }

  async subscribe({ group, topics, onDelivery }: GroupSubscription): Promise<void> {
    const partitions = await this.#fetchPartitionCounts(topics)
    const consumer = new GroupConsumer(this.#cluster, {
      groupId: group,
      topics,
      start: { kind: 'earliest' },
      unprocessedOffsets: () => this.#unprocessedOffsets.values(),
      onRebalance: () => this.#stopDeliveries(),
      onAssigned: () => this.#unprocessedOffsets.clear(),
    })
    this.#consumer = consumer
    this.#pollLoop = this.#runPollLoop(consumer, { group, topics, onDelivery }, partitions)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#stopDeliveries()
    try {
      // Wait for the poll loop first, so that the final commit excludes records that were polled but not
      // started.
      await this.#pollLoop
      await this.#consumer?.close()
      await this.#producer.close()
    } finally {
      this.#cluster.close()
    }
  }

  async #runPollLoop(
    consumer: GroupConsumer,
    { topics, onDelivery }: GroupSubscription,
    initialCounts: string,
  ): Promise<void> {
    const { environment } = this.#cluster
    let lastCounts = initialCounts
    let lastRefreshMs = environment.monotonicMs()
    while (!this.#isClosed)
      try {
        if (environment.monotonicMs() - lastRefreshMs >= METADATA_REFRESH_MS) {
          lastRefreshMs = environment.monotonicMs()
          const partitions = await this.#fetchPartitionCounts(topics)
          if (partitions !== lastCounts) consumer.rejoin()
          lastCounts = partitions
        }
        const records = await consumer.poll(POLL_TIMEOUT_MS)
        if (records.length > 0) this.#startDelivery(consumer, records, onDelivery)
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        if (this.#isClosed) return
        this.#logger.warn('consumer failed to read records; retrying', errorFields(error))
        await sleep(environment, ERROR_BACKOFF_MS)
      }
  }

  /** Returns the topics' partition counts as one string, for change detection. */
  async #fetchPartitionCounts(topics: readonly string[]): Promise<string> {
    const metadata = await this.#cluster.describeTopics([...topics].sort())
    return metadata.map(({ name, partitions }) => `${name} ${partitions.length}`).join()
  }

  #startDelivery(
    consumer: GroupConsumer,
    records: readonly ConsumedRecord[],
    onDelivery: GroupSubscription['onDelivery'],
  ): void {
    const { topic, partition, offset } = records[0]!
    const key = partitionKey(topic, partition)
    const stopController = new AbortController()
    const markProcessed = (next: number): void => {
      if (this.#deliveries.get(key)?.stopController === stopController)
        this.#unprocessedOffsets.set(key, { topic, partition, offset: next })
    }
    this.#unprocessedOffsets.set(key, { topic, partition, offset })
    if (this.#isClosed) return
    consumer.pause({ topic, partition })
    const finished = onDelivery({ records, stopSignal: stopController.signal, markProcessed }).then(() => {
      this.#deliveries.delete(key)
      // Keep the offset of a stopped delivery, so that only its processed records are committed.
      if (stopController.signal.aborted) return
      this.#unprocessedOffsets.delete(key)
      consumer.resume({ topic, partition })
    })
    this.#deliveries.set(key, { stopController, finished })
  }

  async #stopDeliveries(): Promise<void> {
    const deliveries = [...this.#deliveries.values()]
    for (const { stopController } of deliveries) stopController.abort()
    await Promise.all(deliveries.map(({ finished }) => finished))
  }
}
