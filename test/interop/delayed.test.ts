import { Kafka, type KafkaMessage, logLevel, Partitioners } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { delayed } from '../../src/extensions/delayed/system.ts'
import { run } from '../support/child.ts'
import { clientProgram, findKcat, findPythonWith } from '../support/clients.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { uniqueName } from '../support/names.ts'

const kcat = findKcat()
const kafkaPython = findPythonWith('kafka', 'python3-kafka')
const confluent = findPythonWith('confluent_kafka', 'python3-confluent-kafka')
let broker: MemoryBroker
let kafka: Kafka

beforeAll(async () => {
  broker = await MemoryBroker.hosting(delayed.another())
  kafka = new Kafka({ brokers: [`127.0.0.1:${broker.port}`], logLevel: logLevel.NOTHING })
})
afterAll(() => broker.stop())

/** A topic, and the waiting room of it. */
async function newTopics(): Promise<{ topic: string; room: string }> {
  const topic = uniqueName('delayed')
  const room = `${topic}.delay`
  const admin = kafka.admin()
  await admin.connect()
  const configEntries = [{ name: 'delayed.target', value: topic }]
  await admin.createTopics({
    topics: [
      { topic, numPartitions: 3 },
      { topic: room, numPartitions: 3, configEntries },
    ],
  })
  await admin.disconnect()
  return { topic, room }
}

type Arrived = KafkaMessage & { readonly partition: number; readonly atMs: number }

async function arriving(topic: string, count: number): Promise<Arrived[]> {
  const consumer = kafka.consumer({ groupId: uniqueName('group'), maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const arrived: Arrived[] = []
  await new Promise<void>((resolve) => {
    void consumer.run({
      eachMessage: async ({ message, partition }) => {
        arrived.push({ ...message, partition, atMs: Date.now() })
        if (arrived.length === count) resolve()
      },
    })
  })
  await consumer.disconnect()
  return arrived
}

it('kafkajs writes in a transaction what arrives later, in the order of the times', async () => {
  const { topic, room } = await newTopics()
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
    await transaction.send({ topic: room, messages })
    await (isCommitted ? transaction.commit() : transaction.abort())
  }
  await producer.disconnect()
  const arrived = await arriving(topic, 3)
  const sorted = [...timesMs].sort((one, other) => one - other)
  expect(arrived.map(({ value }) => String(value))).toEqual(sorted.map((dueMs) => `true ${dueMs}`))
  for (const [index, { atMs, timestamp }] of arrived.entries()) {
    expect(Number(timestamp)).toBeGreaterThanOrEqual(sorted[index]!)
    expect(atMs).toBeGreaterThanOrEqual(sorted[index]!)
  }
})

it.skipIf(kcat.missing)(
  'what kcat writes keeps the partition that its own partitioner has chosen',
  async () => {
    const { topic, room } = await newTopics()
    const address = `127.0.0.1:${broker.port}`
    const words = [
      kcat.command ?? 'kcat',
      '-P',
      '-b',
      address,
      '-t',
      room,
      '-K:',
      '-H',
      'deliver-after=PT0.2S',
    ]
    await run('bash', ['-ec', `printf 'a:1\\nb:1\\nc:1\\nd:1\\n' | ${words.join(' ')}`])
    const [written, arrived] = [await arriving(room, 4), await arriving(topic, 4)]
    const places = (messages: readonly Arrived[]) =>
      messages.map(({ key, partition }) => `${key} ${partition}`).sort()
    expect(places(arrived)).toEqual(places(written))
  },
)

/** Has a program write two records with each of its codecs, and compares what arrives with what docs/guides/delayed-records.md promises. */
async function expectArrivalOf(program: string, python: string | null, ...more: string[]): Promise<void> {
  const { topic, room } = await newTopics()
  const writtenMs = Date.now()
  const bootstrap = `127.0.0.1:${broker.port}`
  const words = [clientProgram(program), bootstrap, room, String(writtenMs), ...more]
  const { stdout } = await run(python ?? 'python3', words)
  const codecs = stdout.trim().split('\n')
  expect(codecs.slice(0, 2)).toEqual(['none', 'gzip'])
  const arrived = await arriving(topic, 2 * codecs.length)
  const told = arrived.map(({ key, value, partition, timestamp, headers }) => {
    const texts = Object.entries(headers!).map(([name, text]) => [name, String(text)])
    const { 'scheduled-in': place, 'fired-at': firedAt, ...others } = Object.fromEntries(texts)
    expect(place).toMatch(new RegExp(`^${room}/1/\\d+$`))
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
  expect(told).toHaveLength(expected.length)
  expect(told).toEqual(expect.arrayContaining(expected))
}

it.skipIf(kafkaPython.missing)(`${kafkaPython.title}: what it writes with every codec arrives later`, () =>
  expectArrivalOf('kafka-python-delayed.py', kafkaPython.command),
)

describe.skipIf(confluent.missing)(confluent.title, () => {
  it('writes with every codec what arrives later', () =>
    expectArrivalOf('confluent-delayed.py', confluent.command))

  it('writes in transactions what arrives later, and nothing of those that it aborts', () =>
    expectArrivalOf('confluent-delayed.py', confluent.command, uniqueName('writer')))
})
