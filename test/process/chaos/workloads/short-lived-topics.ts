import { createTopic, deleteTopic } from '../../../../src/kafka-client/admin/topic-admin.ts'
import type { TopicSpecification } from '../../../../src/kafka-client/admin/topic-specification.ts'
import { isKafkaError } from '../../../../src/kafka-client/client-error.ts'
import { Producer } from '../../../../src/kafka-client/produce/producer.ts'
import { defaultMetadataRequest } from '../../../../src/protocol/generated/metadata.ts'
import { readCommittedRecords } from '../../crash/committed-records.ts'
import { TransactionalWriter } from '../../crash/exactly-once/transactional-writer.ts'
import { eventually, WAIT_MS_MAX, type Workload, type WorkloadContext } from './workload.ts'

const PREFIX = 'chaos-short-'
const TRANSACTION_TIMEOUT_MS = 20_000
const CATCH_UP_MS = 60_000

/**
 * Creates a topic and a delay topic for it, writes to it in a transaction and through the delay topic, waits
 * for both records, and deletes the two topics. A broker whose metadata lags during a fault does not know
 * these topics.
 */
export class ShortLivedTopics implements Workload {
  readonly name = 'short-lived topics'
  readonly #context: WorkloadContext
  /** Topics that may exist. */
  readonly #created = new Set<string>()
  #count = 0

  constructor(context: WorkloadContext) {
    this.#context = context
  }

  async prepare(): Promise<void> {}

  async step(): Promise<void> {
    const { client, report } = this.#context
    await this.#deleteAll()
    const topic = `${PREFIX}${this.#count++}`
    const delayTopic = `${topic}.delay`
    await this.#create({ name: topic, configs: this.#context.tieredConfigs })
    await this.#create({ name: delayTopic, configs: { 'delayed.target': topic } })
    // Several transactional ids, so that several brokers coordinate.
    const writer = await TransactionalWriter.open(
      client,
      `${PREFIX}${this.#count % 4}`,
      TRANSACTION_TIMEOUT_MS,
    )
    await writer.write(topic, 0, [{ timestamp: Date.now(), value: 'committed' }])
    await writer.end(true)
    const producer = new Producer(client, { idempotent: true, requestTimeoutMs: 3_000 })
    const headers = [{ key: 'deliver-after', value: Buffer.from('100') }]
    await producer
      .send(delayTopic, { value: Buffer.from('delayed'), headers })
      .finally(() => producer.close())
    const failure = await eventually(async () => {
      const records = await readCommittedRecords(client, topic, ({ value }) => String(value))
      const values = records.get(0)!.join(', ')
      return values === 'committed, delayed' ? null : `${topic} holds [${values}]`
    }, WAIT_MS_MAX / 2)
    if (failure !== null) report('acknowledged-record-not-delivered', failure)
  }

  async verify(): Promise<void> {
    const { client, report } = this.#context
    await this.#deleteAll()
    for (const broker of client.nodeIds) {
      const failure = await eventually(async () => {
        const { topics } = await client.sendToNode(broker, 'Metadata', {
          ...defaultMetadataRequest(),
          topics: null,
        })
        const left = topics.filter(({ name }) => name?.startsWith(PREFIX)).map(({ name }) => name)
        return left.length === 0 ? null : `broker ${broker} lists ${left.join(', ')}`
      }, CATCH_UP_MS)
      if (failure !== null) report('deleted-topic-listed', failure)
    }
  }

  async #create(topic: TopicSpecification): Promise<void> {
    this.#created.add(topic.name)
    await this.#untilDone(
      () => createTopic(this.#context.client, { ...topic, partitions: 1 }),
      'TOPIC_ALREADY_EXISTS',
    )
  }

  async #deleteAll(): Promise<void> {
    for (const name of [...this.#created].reverse()) {
      await this.#untilDone(() => deleteTopic(this.#context.client, name), 'UNKNOWN_TOPIC_OR_PARTITION')
      this.#created.delete(name)
    }
  }

  /**
   * Repeats a change until it succeeds or fails with `doneError`, which shows that an earlier attempt was
   * applied.
   */
  async #untilDone(change: () => Promise<unknown>, doneError: string): Promise<void> {
    const failure = await eventually(async () => {
      await change().catch((error: unknown) => {
        if (!isKafkaError(error, doneError)) throw error
      })
      return null
    }, WAIT_MS_MAX)
    if (failure !== null) throw new Error(failure)
  }
}
