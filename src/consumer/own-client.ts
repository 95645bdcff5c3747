import type { Environment } from '../base/environment.ts'
import { faultFields, type Logger } from '../base/logger.ts'
import { parseBootstrap } from '../client/address.ts'
import { ClientError, isKafkaError, RefusedError } from '../client/client-error.ts'
import type { ClientSecurity } from '../client/client-security.ts'
import { Cluster } from '../client/cluster.ts'
import { GroupConsumer } from '../client/group-consumer.ts'
import { partitionKey, type TopicPartition } from '../client/position.ts'
import { Producer } from '../client/producer.ts'
import type { ConsumedRecord, OutgoingRecord } from '../client/record.ts'
import { delay } from '../client/retry.ts'
import { createTopic, findTopic } from '../client/topic-admin.ts'
import type { TopicSpecification } from '../client/topic-specification.ts'
import type { GroupClient, GroupReading } from './group-client.ts'

const KAFKA_PORT = 9092
/** How long `close` waits for a look at what has come. */
const POLL_MS = 200
const PAUSE_MS = 1_000
/** How often is looked whether topics have more partitions. */
const LOOK_MS = 60_000

/** A delivery under way. */
interface Working {
  readonly ending: AbortController
  readonly over: Promise<void>
}

/** The port to Kafka over the client that is built in. */
export class OwnClient implements GroupClient {
  readonly #cluster: Cluster
  readonly #producer: Producer
  readonly #logger: Logger
  readonly #working = new Map<string, Working>()
  readonly #undone = new Map<string, TopicPartition & { offset: number }>()
  #consumer: GroupConsumer | null = null
  #reading: Promise<void> = Promise.resolve()
  #isClosed = false

  private constructor(cluster: Cluster, logger: Logger) {
    this.#cluster = cluster
    this.#producer = new Producer(cluster, { idempotent: true })
    this.#logger = logger
  }

  /** Connects to one of the brokers: `HOST:PORT`, or several with commas. Throws ClientError. */
  static async open(
    { brokers, ...security }: ClientSecurity & { readonly brokers: string },
    environment: Environment,
    logger: Logger,
  ): Promise<OwnClient> {
    const bootstrap = parseBootstrap(brokers, KAFKA_PORT)
    if (bootstrap === null)
      throw new RefusedError(
        `invalid broker address '${brokers}': use HOST:PORT, with commas between several brokers`,
      )
    return new OwnClient(await Cluster.open({ bootstrap, environment, ...security }), logger)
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

  async write(topic: string, record: OutgoingRecord): Promise<void> {
    await this.#producer.send(topic, record)
  }

  async read({ group, topics, work }: GroupReading): Promise<void> {
    const partitions = await this.#partitionsOf(topics)
    const consumer = new GroupConsumer(this.#cluster, {
      groupId: group,
      topics,
      start: { kind: 'earliest' },
      undone: () => this.#undone.values(),
      onRebalance: () => this.#endAll(),
      onAssigned: () => this.#undone.clear(),
    })
    this.#consumer = consumer
    this.#reading = this.#readOn(consumer, { group, topics, work }, partitions)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#endAll()
    try {
      // Before the last commit: what it has come to but did not begin is not done.
      await this.#reading
      await this.#consumer?.close()
      await this.#producer.close()
    } finally {
      this.#cluster.close()
    }
  }

  async #readOn(
    consumer: GroupConsumer,
    { topics, work }: GroupReading,
    partitionsAtFirst: string,
  ): Promise<void> {
    const { environment } = this.#cluster
    let known = partitionsAtFirst
    let lookedMs = environment.monotonicMs()
    while (!this.#isClosed)
      try {
        if (environment.monotonicMs() - lookedMs >= LOOK_MS) {
          lookedMs = environment.monotonicMs()
          const partitions = await this.#partitionsOf(topics)
          if (partitions !== known) consumer.rejoin()
          known = partitions
        }
        const records = await consumer.poll(POLL_MS)
        if (records.length > 0) this.#begin(consumer, records, work)
      } catch (error) {
        if (!(error instanceof ClientError)) throw error
        if (this.#isClosed) return
        this.#logger.warn('consumer failed to read records; retrying', faultFields(error))
        await delay(environment, PAUSE_MS)
      }
  }

  /** How many partitions each topic has, as one text. */
  async #partitionsOf(topics: readonly string[]): Promise<string> {
    const found = await this.#cluster.describeTopics([...topics].sort())
    return found.map(({ name, partitions }) => `${name} ${partitions.length}`).join()
  }

  #begin(consumer: GroupConsumer, records: readonly ConsumedRecord[], work: GroupReading['work']): void {
    const { topic, partition, offset } = records[0]!
    const key = partitionKey(topic, partition)
    const ending = new AbortController()
    const done = (next: number): void => {
      if (this.#working.get(key)?.ending === ending) this.#undone.set(key, { topic, partition, offset: next })
    }
    this.#undone.set(key, { topic, partition, offset })
    if (this.#isClosed) return
    consumer.pause({ topic, partition })
    const over = work({ records, ending: ending.signal, done }).then(() => {
      this.#working.delete(key)
      // Of one that was ended, what is done is committed yet.
      if (ending.signal.aborted) return
      this.#undone.delete(key)
      consumer.resume({ topic, partition })
    })
    this.#working.set(key, { ending, over })
  }

  async #endAll(): Promise<void> {
    const working = [...this.#working.values()]
    for (const { ending } of working) ending.abort()
    await Promise.all(working.map(({ over }) => over))
  }
}
