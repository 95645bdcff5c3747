import { Kafka, type KafkaMessage, logLevel, Partitioners } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { delayedService } from '../../src/extensions/delayed/service.ts'
import { startTopology, type Topology } from '../support/brokers/topology.ts'
import { clientProgram, findKcat, findPythonWith } from '../support/clients/external-clients.ts'
import { uniqueName } from '../support/data/unique-names.ts'
import { run } from '../support/runtime/child-process.ts'

const kcat = findKcat()
const kafkaPython = findPythonWith('kafka', 'python3-kafka')
const confluent = findPythonWith('confluent_kafka', 'python3-confluent-kafka')
let broker: Topology
let kafka: Kafka

beforeAll(async () => {
  broker = await startTopology({ 'http.listener': '127.0.0.1:0' }, [delayedService.clone()])
  kafka = new Kafka({ brokers: [`127.0.0.1:${broker.port}`], logLevel: logLevel.NOTHING })
})
afterAll(() => broker.stop())

/** Creates a target topic and its delay topic. */
async function newTopics(): Promise<{ topic: string; delayTopic: string }> {
  const topic = uniqueName('delayed')
  const delayTopic = `${topic}.delay`
  const admin = kafka.admin()
  await admin.connect()
  const configEntries = [{ name: 'delayed.target', value: topic }]
  await admin.createTopics({
    topics: [
      { topic, numPartitions: 3 },
      { topic: delayTopic, numPartitions: 3, configEntries },
    ],
  })
  await admin.disconnect()
  return { topic, delayTopic }
}

type ReceivedMessage = KafkaMessage & { readonly partition: number; readonly atMs: number }

async function consume(topic: string, count: number): Promise<ReceivedMessage[]> {
  const consumer = kafka.consumer({ groupId: uniqueName('group'), maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const received: ReceivedMessage[] = []
  await new Promise<void>((resolve) => {
    void consumer.run({
      eachMessage: async ({ message, partition }) => {
        received.push({ ...message, partition, atMs: Date.now() })
        if (received.length === count) resolve()
      },
    })
  })
  await consumer.disconnect()
  return received
}

it('delayed records from committed kafkajs transactions are delivered in due-time order', async () => {
  const { topic, delayTopic } = await newTopics()
  const options = {
    createPartitioner: Partitioners.DefaultPartitioner,
    transactionalId: uniqueName('writer'),
  }
  const producer = kafka.producer({ ...options, maxInFlightRequests: 1, idempotent: true })
  await producer.connect()
  const timesMs = [900, 300, 600].map((afterMs) => Date.now() + afterMs)
  for (const isCommitted of [false, true]) {
    const transaction = await producer.transaction()
    const messages = timesMs.map((dueMs) => {
      return { key: 'a', value: `${isCommitted} ${dueMs}`, headers: { 'deliver-at': String(dueMs) } }
    })
    await transaction.send({ topic: delayTopic, messages })
    await (isCommitted ? transaction.commit() : transaction.abort())
  }
  await producer.disconnect()
  const received = await consume(topic, 3)
  const sorted = [...timesMs].sort((a, b) => a - b)
  expect(received.map(({ value }) => String(value))).toEqual(sorted.map((dueMs) => `true ${dueMs}`))
  for (const [index, { atMs, timestamp }] of received.entries()) {
    expect(Number(timestamp)).toBeGreaterThanOrEqual(sorted[index]!)
    expect(atMs).toBeGreaterThanOrEqual(sorted[index]!)
  }
})

it.skipIf(kcat.missing)(
  'delayed records from kcat keep the partition that its partitioner chose',
  async () => {
    const { topic, delayTopic } = await newTopics()
    const address = `127.0.0.1:${broker.port}`
    const args = [
      kcat.command ?? 'kcat',
      '-P',
      '-b',
      address,
      '-t',
      delayTopic,
      '-K:',
      '-H',
      'deliver-after=PT0.2S',
    ]
    await run('bash', ['-ec', `printf 'a:1\\nb:1\\nc:1\\nd:1\\n' | ${args.join(' ')}`])
    const written = await consume(delayTopic, 4)
    const received = await consume(topic, 4)
    const keyPartitions = (messages: readonly ReceivedMessage[]) =>
      messages.map(({ key, partition }) => `${key} ${partition}`).sort()
    expect(keyPartitions(received)).toEqual(keyPartitions(written))
  },
)

/**
 * Runs a program that produces two records per codec, and checks the deliveries against
 * docs/guides/delayed-records.md.
 */
async function expectDelayedDelivery(
  program: string,
  python: string | null,
  ...extraArgs: string[]
): Promise<void> {
  const { topic, delayTopic } = await newTopics()
  const writtenMs = Date.now()
  const bootstrap = `127.0.0.1:${broker.port}`
  const args = [clientProgram(program), bootstrap, delayTopic, String(writtenMs), ...extraArgs]
  const { stdout } = await run(python ?? 'python3', args)
  const codecs = stdout.trim().split('\n')
  expect(codecs.slice(0, 2)).toEqual(['none', 'gzip'])
  const received = await consume(topic, 2 * codecs.length)
  const actual = received.map(({ key, value, partition, timestamp, headers }) => {
    const texts = Object.entries(headers!).map(([name, text]) => [name, String(text)])
    const { 'scheduled-in': origin, 'fired-at': firedAt, ...others } = Object.fromEntries(texts)
    expect(origin).toMatch(new RegExp(`^${delayTopic}/1/\\d+$`))
    expect(firedAt).toBe(new Date(Number(timestamp)).toISOString())
    expect(Number(timestamp)).toBeGreaterThanOrEqual(Date.parse(others['scheduled-for']))
    return { key: String(key), value: String(value), partition, headers: others }
  })
  const expected = codecs.flatMap((codec) =>
    Object.entries({ at: 300, after: 500 }).map(([value, afterMs]) => {
      const scheduledFor = new Date(writtenMs + afterMs).toISOString()
      const headers = { colour: 'red', 'schedule-id': `${codec} ${value}`, 'scheduled-for': scheduledFor }
      return { key: codec, value, partition: 1, headers }
    }),
  )
  expect(actual).toHaveLength(expected.length)
  expect(actual).toEqual(expect.arrayContaining(expected))
}

it.skipIf(kafkaPython.missing)(`${kafkaPython.title}: produces delayed records with every codec`, () =>
  expectDelayedDelivery('kafka-python-delayed.py', kafkaPython.command),
)

describe.skipIf(confluent.missing)(confluent.title, () => {
  it('produces delayed records with every codec', () =>
    expectDelayedDelivery('confluent-delayed.py', confluent.command))

  it('produces delayed records in transactions, and aborted ones are not delivered', () =>
    expectDelayedDelivery('confluent-delayed.py', confluent.command, uniqueName('writer')))
})
