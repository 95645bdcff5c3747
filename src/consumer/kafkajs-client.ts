import type { Environment } from '../base/environment.ts'
import { faultFields, type Logger } from '../base/logger.ts'
import { partitionOfKey } from '../client/partitioner.ts'
import { partitionKey } from '../client/position.ts'
import type { OutgoingRecord, RecordHeader } from '../client/record.ts'
import { delay } from '../client/retry.ts'
import type { TopicSpecification } from '../client/topic-specification.ts'
import type { GroupClient, GroupReading } from './group-client.ts'
import type { Kafkajs, KafkajsBatch, KafkajsConsumer, KafkajsHeaders } from './kafkajs.ts'
import { KafkajsDelivery } from './kafkajs-delivery.ts'

/** kafkajs sends a heartbeat, or commits, when one is due and it is asked to. */
const BEAT_MS = 1_000
const COMMIT_MS = 5_000
/** A partition that waited for a retry is fetched again when the fetch before it is over: so late may a retry be. */
const FETCH_WAIT_MS = 200
/** More than most members have: no partition is to wait for a free hand in kafkajs, since the handlers have their own limit. */
const PARTITIONS_AT_A_TIME = 100

/** The port to Kafka over a program's own kafkajs. */
export class KafkajsClient implements GroupClient {
  readonly #kafka: Kafkajs
  readonly #admin: ReturnType<Kafkajs['admin']>
  readonly #producer: ReturnType<Kafkajs['producer']>
  readonly #environment: Environment
  readonly #logger: Logger
  /** The deliveries under way, by partitionKey. */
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

  async write(topic: string, { key = null, value, headers = [], partition }: OutgoingRecord): Promise<void> {
    const place = partition === undefined ? {} : { partition }
    const message = { key, value, headers: kafkajsHeaders(headers), ...place }
    await this.#producer.send({ topic, acks: -1, messages: [message] })
  }

  async read({ group, topics, work }: GroupReading): Promise<void> {
    const consumer = this.#kafka.consumer({ groupId: group, maxWaitTimeInMs: FETCH_WAIT_MS })
    this.#consumer = consumer
    consumer.on('consumer.crash', ({ payload: { error, restart } }) =>
      this.#logger.error(
        restart ? 'kafkajs consumer crashed; restarting it' : 'kafkajs consumer crashed and will not restart',
        faultFields(error),
      ),
    )
    // What only waits does not keep kafkajs from joining again: others may have its partition now.
    consumer.on('consumer.group_join', () => {
      for (const delivery of this.#deliveries.values()) delivery.forsake()
    })
    await consumer.connect()
    await consumer.subscribe({ topics: [...topics], fromBeginning: true })
    await consumer.run({
      autoCommitInterval: COMMIT_MS,
      eachBatchAutoResolve: false,
      partitionsConsumedConcurrently: PARTITIONS_AT_A_TIME,
      eachBatch: (batch) => this.#workOff(batch, work),
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const delivery of this.#deliveries.values()) delivery.end()
    await this.#consumer?.disconnect()
    await this.#producer.disconnect()
    await this.#admin.disconnect()
  }

  async #workOff(batch: KafkajsBatch, work: GroupReading['work']): Promise<void> {
    const { topic, partition, messages } = batch.batch
    if (this.#isClosed || messages.length === 0) return
    const key = partitionKey(topic, partition)
    const known = this.#deliveries.get(key)
    const delivery = known ?? new KafkajsDelivery(batch)
    const held = delivery.hold(batch)
    if (known === undefined) {
      this.#deliveries.set(key, delivery)
      void work(delivery).then(() => {
        this.#deliveries.delete(key)
        delivery.giveBack()
      })
    }
    const failure = await this.#beatUntil(held, batch, delivery)
    if (failure !== null && !this.#isClosed) throw failure
  }

  /** Says that the member lives, and commits, while a batch is held. Ends the delivery where the group goes on without it, and resolves to why. */
  async #beatUntil(held: Promise<void>, batch: KafkajsBatch, delivery: KafkajsDelivery): Promise<unknown> {
    let isHeld = true
    let failure: unknown = null
    const beat = async (): Promise<void> => {
      while (isHeld)
        try {
          await batch.heartbeat()
          await batch.commitOffsetsIfNecessary()
          await delay(this.#environment, BEAT_MS)
        } catch (error) {
          failure = error
          delivery.end()
          return
        }
    }
    void beat()
    await held
    isHeld = false
    return failure
  }
}

function kafkajsHeaders(headers: readonly RecordHeader[]): KafkajsHeaders {
  const found = new Map<string, Buffer[]>()
  // kafkajs writes null as it is, whatever its types say.
  for (const { key, value } of headers) found.set(key, [...(found.get(key) ?? []), value as Buffer])
  return Object.fromEntries(found)
}
