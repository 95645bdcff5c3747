import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { startTopology, type Topology } from '../support/brokers/topology.ts'
import { createTopic } from '../support/clients/create-topic.ts'
import { clientProgram, findPythonWith } from '../support/clients/external-clients.ts'
import { uniqueName } from '../support/data/unique-names.ts'
import { runJson } from '../support/runtime/child-process.ts'

let broker: Topology

beforeAll(async () => {
  broker = await startTopology()
})

afterAll(async () => {
  await broker.stop()
})

const confluent = findPythonWith('confluent_kafka', 'python3-confluent-kafka')

describe.skipIf(confluent.missing)(`transactions with ${confluent.title}`, () => {
  it('G10, E11: consume-transform-produce is atomic and exactly-once', async () => {
    const source = uniqueName('source')
    const target = uniqueName('target')
    for (const topic of [source, target]) await createTopic(broker.bootstrap, topic, 1)
    const args = [
      clientProgram('confluent-transactions.py'),
      broker.bootstrap,
      source,
      target,
      uniqueName('copy'),
    ]
    const [results] = await runJson<Record<string, unknown>>(confluent.command ?? 'python3', args)
    expect(results).toEqual({
      fenced: [expect.stringMatching(/^_?FENCED$|INVALID_PRODUCER_EPOCH|PRODUCER_FENCED/), true],
      offset: 60,
      committed: Array.from({ length: 60 }, (_, index) => String(index)),
      uncommitted: 75,
    })
  })
})

describe('transactions with kafkajs', () => {
  const kafka = (): Kafka => new Kafka({ brokers: [broker.bootstrap], logLevel: logLevel.NOTHING })

  /** Consumes `count` values with read_committed isolation, in arrival order. */
  async function readCommitted(topic: string, count: number): Promise<string[]> {
    const consumer = kafka().consumer({
      groupId: uniqueName('group'),
      readUncommitted: false,
      maxWaitTimeInMs: 100,
    })
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    const values: string[] = []
    await new Promise<void>((resolve, reject) => {
      consumer.on('consumer.crash', ({ payload }) => reject(payload.error))
      consumer
        .run({
          eachMessage: async ({ message }) => {
            values.push(String(message.value))
            if (values.length === count) resolve()
          },
        })
        .catch(reject)
    })
    await consumer.disconnect()
    return values
  }

  it('commits and aborts across partitions, and hides aborted records', async () => {
    const topic = uniqueName('kafkajs')
    await createTopic(broker.bootstrap, topic, 3)
    const producer = kafka().producer({
      createPartitioner: Partitioners.DefaultPartitioner,
      transactionalId: uniqueName('transactional'),
      maxInFlightRequests: 1,
      idempotent: true,
    })
    await producer.connect()
    for (let round = 0; round < 8; round++) {
      const transaction = await producer.transaction()
      const messages = [0, 1, 2].map((partition) => ({ value: `${round}`, partition }))
      await transaction.send({ topic, messages })
      if (round % 2 === 0) await transaction.commit()
      else await transaction.abort()
    }
    await producer.disconnect()
    const values = await readCommitted(topic, 12)
    expect(values.sort()).toEqual(['0', '2', '4', '6'].flatMap((value) => [value, value, value]))
  })

  it('applies offsets on commit and discards them on abort', async () => {
    const topic = uniqueName('kafkajs')
    const groupId = uniqueName('group')
    await createTopic(broker.bootstrap, topic, 1)
    const admin = kafka().admin()
    await admin.connect()
    const producer = kafka().producer({
      createPartitioner: Partitioners.DefaultPartitioner,
      transactionalId: uniqueName('transactional'),
      maxInFlightRequests: 1,
      idempotent: true,
    })
    await producer.connect()
    const committed = async (): Promise<string> => {
      const [fetched] = await admin.fetchOffsets({ groupId, topics: [topic] })
      return fetched!.partitions[0]!.offset
    }
    const sendOffset = async (offset: string) => {
      const transaction = await producer.transaction()
      await transaction.sendOffsets({
        consumerGroupId: groupId,
        topics: [{ topic, partitions: [{ partition: 0, offset }] }],
      })
      return transaction
    }
    await (await sendOffset('7')).commit()
    await expect.poll(committed, { timeout: 10_000, interval: 20 }).toBe('7')
    const aborted = await sendOffset('9')
    expect(await committed()).toBe('7')
    await aborted.abort()
    await (await sendOffset('11')).commit()
    await expect.poll(committed, { timeout: 10_000, interval: 20 }).toBe('11')
    await producer.disconnect()
    await admin.disconnect()
  })
})
