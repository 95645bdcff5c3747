import type { Environment } from '../../base/environment.ts'
import { errorFields, type Logger } from '../../base/logger.ts'
import { sleep } from '../../base/timing.ts'
import type { TopicSpecification } from '../admin/topic-specification.ts'
import { partitionOfKey } from '../produce/partitioner.ts'
import type { OutgoingRecord, RecordHeader } from '../record.ts'
import { partitionKey } from '../topic-partition.ts'
import type { GroupClient, GroupSubscription } from './group-client.ts'
import { KafkajsDelivery } from './kafkajs-delivery.ts'
import type { Kafkajs, KafkajsBatch, KafkajsConsumer, KafkajsHeaders } from './kafkajs-types.ts'

/** How often to prompt kafkajs during a batch. It sends due heartbeats and commits only when prompted. */
const HEARTBEAT_INTERVAL_MS = 1_000
const COMMIT_INTERVAL_MS = 5_000
/**
 * The maximum fetch wait. A resumed partition is fetched only after the previous fetch returns, so a retry
 * can be this much late.
 */
const FETCH_WAIT_MS = 200
/**
 * The kafkajs partition concurrency. It is set above typical assignment sizes, because handler concurrency is
 * limited separately.
 */
const CONCURRENT_PARTITIONS_MAX = 100

/** A `GroupClient` that uses the application's kafkajs instance. */
export class KafkajsClient implements GroupClient {
  readonly #kafka: Kafkajs
  readonly #admin: ReturnType<Kafkajs['admin']>
  readonly #producer: ReturnType<Kafkajs['producer']>
  readonly #environment: Environment
  readonly #logger: Logger
  /** The active deliveries, keyed by `partitionKey`. */
  readonly #deliveries = new Map<string, KafkajsDelivery>()
  #consumer: KafkajsConsumer | null = null
  #isClosed = false

  private constructor(kafka: Kafkajs, environment: Environment, logger: Logger) {
    this.#kafka = kafka
    this.#admin = kafka.admin()
    this.#producer = kafka.producer({
      idempotent: true,
      allowAutoTopicCreation: false,
      createPartitioner:
        () =>
        ({ message: { key = null, partition }, partitionMetadata: { length } }) =>
          partition ??
          (key === null
            ? Math.floor(environment.random() * length)
            : partitionOfKey(Buffer.from(key), length)),
    })
    this.#environment = environment
    this.#logger = logger
  }

  static async open(kafka: Kafkajs, environment: Environment, logger: Logger): Promise<KafkajsClient> {
    const client = new KafkajsClient(kafka, environment, logger)
    await client.#admin.connect()
    await client.#producer.connect()
    return client
  }

  async partitionCount(topic: string): Promise<number> {
    const { topics } = await this.#admin.fetchTopicMetadata({ topics: [topic] })
    return topics[0]!.partitions.length
  }

  async ensureTopic({ name, partitions, configs = {} }: TopicSpecification): Promise<void> {
    const configEntries = Object.entries(configs).map(([key, value]) => ({ name: key, value }))
    const numPartitions = partitions === undefined ? {} : { numPartitions: partitions }
    await this.#admin.createTopics({ topics: [{ topic: name, configEntries, ...numPartitions }] })
  }

  async produce(
    topic: string,
    { key = null, value, headers = [], partition }: OutgoingRecord,
  ): Promise<void> {
    const partitionField = partition === undefined ? {} : { partition }
    const message = { key, value, headers: toKafkajsHeaders(headers), ...partitionField }
    await this.#producer.send({ topic, acks: -1, messages: [message] })
  }

  async subscribe({ group, topics, onDelivery }: GroupSubscription): Promise<void> {
    const consumer = this.#kafka.consumer({ groupId: group, maxWaitTimeInMs: FETCH_WAIT_MS })
    this.#consumer = consumer
    consumer.on('consumer.crash', ({ payload: { error, restart } }) =>
      this.#logger.error(
        restart ? 'kafkajs consumer crashed; restarting it' : 'kafkajs consumer crashed and will not restart',
        errorFields(error),
      ),
    )
    // Paused deliveries do not block a kafkajs rebalance, so their partitions may now belong to other
    // members.
    consumer.on('consumer.group_join', () => {
      for (const delivery of this.#deliveries.values()) delivery.revoke()
    })
    await consumer.connect()
    await consumer.subscribe({ topics: [...topics], fromBeginning: true })
    await consumer.run({
      autoCommitInterval: COMMIT_INTERVAL_MS,
      eachBatchAutoResolve: false,
      partitionsConsumedConcurrently: CONCURRENT_PARTITIONS_MAX,
      eachBatch: (batch) => this.#handleBatch(batch, onDelivery),
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const delivery of this.#deliveries.values()) delivery.stop()
    await this.#consumer?.disconnect()
    await this.#producer.disconnect()
    await this.#admin.disconnect()
  }

  async #handleBatch(batch: KafkajsBatch, onDelivery: GroupSubscription['onDelivery']): Promise<void> {
    const { topic, partition, messages } = batch.batch
    if (this.#isClosed || messages.length === 0) return
    const key = partitionKey(topic, partition)
    const existing = this.#deliveries.get(key)
    const delivery = existing ?? new KafkajsDelivery(batch)
    const released = delivery.holdBatch(batch)
    if (existing === undefined) {
      this.#deliveries.set(key, delivery)
      void onDelivery(delivery).then(() => {
        this.#deliveries.delete(key)
        delivery.releaseBatch()
      })
    }
    const failure = await this.#heartbeatUntil(released, batch, delivery)
    if (failure !== null && !this.#isClosed) throw failure
  }

  /**
   * Sends heartbeats and commits offsets until `released` resolves. If either fails, as in a rebalance, stops
   * the delivery and returns the error. Otherwise returns null.
   */
  async #heartbeatUntil(
    released: Promise<void>,
    batch: KafkajsBatch,
    delivery: KafkajsDelivery,
  ): Promise<unknown> {
    let isHeld = true
    let failure: unknown = null
    const heartbeatLoop = async (): Promise<void> => {
      while (isHeld)
        try {
          await batch.heartbeat()
          await batch.commitOffsetsIfNecessary()
          await sleep(this.#environment, HEARTBEAT_INTERVAL_MS)
        } catch (error) {
          failure = error
          delivery.stop()
          return
        }
    }
    void heartbeatLoop()
    await released
    isHeld = false
    return failure
  }
}

function toKafkajsHeaders(headers: readonly RecordHeader[]): KafkajsHeaders {
  const valuesByKey = new Map<string, Buffer[]>()
  // kafkajs supports null header values, although its types do not allow them.
  for (const { key, value } of headers)
    valuesByKey.set(key, [...(valuesByKey.get(key) ?? []), value as Buffer])
  return Object.fromEntries(valuesByKey)
}
