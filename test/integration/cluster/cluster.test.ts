import { Kafka, logLevel, Partitioners, type Producer } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { uniqueName } from '../../support/data/unique-names.ts'

const brokers: MemoryBroker[] = []
let kafka: Kafka
let producer: Producer

beforeAll(async () => {
  const settings = { 'peer.listener': '127.0.0.1:0', 'offsets.topic.num.partitions': '3' }
  const first = await MemoryBroker.start(settings)
  brokers.push(first)
  for (let count = 1; count < 3; count++)
    brokers.push(await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${first.peerPort}` }))
  kafka = new Kafka({
    brokers: brokers.map(({ port }) => `127.0.0.1:${port}`),
    logLevel: logLevel.NOTHING,
    retry: { initialRetryTime: 50, retries: 30 },
  })
  producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, idempotent: true })
  await producer.connect()
})

afterAll(async () => {
  await producer.disconnect()
  await Promise.all(brokers.map((broker) => broker.stop()))
})

/** Consumes `count` records in a new consumer group and returns their sorted values. */
async function consumeValues(topic: string, count: number): Promise<string[]> {
  const consumer = kafka.consumer({ groupId: uniqueName('group'), maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const values: string[] = []
  await new Promise<void>((resolve) => {
    void consumer.run({
      eachMessage: async ({ message }) => {
        values.push(message.value!.toString())
        if (values.length === count) resolve()
      },
    })
  })
  await consumer.disconnect()
  return values.sort()
}

async function createTopic(replicationFactor: number): Promise<string> {
  const topic = uniqueName('cluster')
  const admin = kafka.admin()
  await admin.connect()
  await admin.createTopics({ topics: [{ topic, numPartitions: 3, replicationFactor }] })
  await admin.disconnect()
  return topic
}

describe('a three-broker cluster', () => {
  it('has one cluster ID and lists all brokers', async () => {
    expect(brokers.map(({ broker }) => broker.nodeId)).toEqual([1, 2, 3])
    expect(new Set(brokers.map(({ broker }) => broker.clusterId)).size).toBe(1)
    const admin = kafka.admin()
    await admin.connect()
    expect((await admin.describeCluster()).brokers).toHaveLength(3)
    await admin.disconnect()
  })

  it('immediately rejects a joining broker with a different peer.secret', async () => {
    const { peerPort } = brokers[0]!
    const settings = { 'peer.listener': '127.0.0.1:0', 'peer.join': `127.0.0.1:${peerPort}` }
    await expect(MemoryBroker.start({ ...settings, 'peer.secret': 'another secret' })).rejects.toThrow(
      'peer.secret differs',
    )
  })

  it('G10: ends a transaction across partitions with different leaders', async () => {
    const topic = await createTopic(1)
    const createPartitioner = Partitioners.DefaultPartitioner
    const writer = kafka.producer({ createPartitioner, transactionalId: topic, maxInFlightRequests: 1 })
    await writer.connect()
    for (const outcome of ['abort', 'commit'] as const) {
      const transaction = await writer.transaction()
      const messages = [0, 1, 2].map((partition) => ({ partition, value: `${outcome} ${partition}` }))
      await transaction.send({ topic, messages })
      await transaction[outcome]()
    }
    await writer.disconnect()
    expect(await consumeValues(topic, 3)).toEqual(['commit 0', 'commit 1', 'commit 2'])
  })

  it('keeps acknowledged records through a rolling restart', async () => {
    const topic = await createTopic(3)
    const sent: string[] = []
    const send = async (): Promise<void> => {
      for (const partition of [0, 1, 2]) {
        // One partition at a time: kafkajs drops records if only some of the leaders have changed.
        const messages = Array.from({ length: 4 }, (_, index) => ({
          value: `${sent.length + index}`,
          partition,
        }))
        await producer.send({ topic, acks: -1, messages })
        sent.push(...messages.map(({ value }) => value))
      }
    }
    await send()
    for (const broker of brokers) {
      const restarted = broker.restartInPlace()
      await send()
      await restarted
      await send()
    }
    expect(await consumeValues(topic, sent.length)).toEqual(sent.sort())
  })
})
