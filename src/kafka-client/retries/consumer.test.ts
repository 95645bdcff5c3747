import { afterEach, beforeEach, expect, it } from 'vitest'
import { DelayTopicFixture, recordsOf } from '../../../test/support/fixtures/delay-topic-fixture.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { silentLogger } from '../../base/logger.ts'
import type { DecodedRecord } from '../../protocol/records.ts'
import { addPartitions } from '../admin/partition-admin.ts'
import { Cluster } from '../cluster.ts'
import { BuiltInClient } from './built-in-client.ts'
import { type ClientFactory, Consumer, type ConsumerOptions } from './consumer.ts'
import { toRedriveRecord } from './dead-letter.ts'
import type { Handler } from './handler.ts'

let fixture: DelayTopicFixture
let consumers: Consumer[]
beforeEach(async () => {
  consumers = []
  fixture = await DelayTopicFixture.start()
  await fixture.done(fixture.broker.createTopic(fixture.client, 'orders', {}, 2))
})
afterEach(async () => {
  await fixture.done(Promise.all(consumers.map((consumer) => consumer.close())))
  await fixture.stop()
})

async function start(handler: Handler, options: Partial<ConsumerOptions> = {}): Promise<Consumer> {
  const brokers = `127.0.0.1:${fixture.broker.port}`
  const consumer = await fixture.done(
    Consumer.start(
      { brokers, group: 'billing', topics: ['orders'], handler, ...options },
      fixture.environment,
    ),
  )
  consumers.push(consumer)
  return consumer
}

/** Advances the clock until `condition` is true. */
function eventually(condition: () => boolean): Promise<void> {
  return until(condition, { environment: fixture.environment, stepMs: 5 })
}

/** Advances the clock until the dead-letter topic has at least `count` records, and returns them. */
async function deadLetters(count: number): Promise<DecodedRecord[]> {
  for (;;) {
    const letters = await fixture.done(recordsOf(fixture.client, 'billing.dlq'))
    if (letters.length >= count) return letters
    await fixture.pass(10)
  }
}

function textsOf(headers: readonly { readonly key: string; readonly value: Buffer | null }[]) {
  return Object.fromEntries(headers.map(({ key, value }) => [key, String(value)]))
}

it('redelivers a failed record unchanged after each retry delay', async () => {
  const seen: [attempt: number, atMs: number, record: object][] = []
  await start(
    (record, { attempt }) => {
      seen.push([attempt, fixture.nowMs, { ...record, headers: textsOf(record.headers) }])
      if (attempt < 3) throw new Error('not now')
    },
    { retries: ['1s', '5s'] },
  )
  const written = { key: Buffer.from('a'), value: Buffer.from('tea') }
  const timestampMs = fixture.nowMs
  await fixture.write('orders', [{ ...written, headers: { colour: 'red', 'schedule-id': 'mine' } }], 1)
  await eventually(() => seen.length === 3)
  const record = {
    ...written,
    topic: 'orders',
    partition: 1,
    offset: 0,
    timestampMs,
    headers: { colour: 'red', 'schedule-id': 'mine' },
  }
  expect(seen.map(([attempt, , found]) => [attempt, found])).toEqual([
    [1, expect.objectContaining(record)],
    [2, expect.objectContaining(record)],
    [3, expect.objectContaining(record)],
  ])
  const [first, second, third] = seen.map(([, atMs]) => atMs)
  expect(second! - first!).toBeGreaterThanOrEqual(1_000)
  expect(third! - second!).toBeGreaterThanOrEqual(5_000)
})

it('dead-letters a record after its last retry, with origin and error headers', async () => {
  let calls = 0
  await start(
    () => {
      calls++
      throw new TypeError('no such customer')
    },
    { retries: ['1s'] },
  )
  const timestampMs = fixture.nowMs
  await fixture.write('orders', [{ value: Buffer.from('tea'), headers: { colour: 'red' } }], 1)
  const [letter, ...others] = await deadLetters(1)
  expect(calls).toBe(2)
  expect(others).toEqual([])
  expect(String(letter!.value)).toBe('tea')
  expect(textsOf(letter!.headers)).toEqual({
    colour: 'red',
    '__connect.errors.topic': 'orders',
    '__connect.errors.partition': '1',
    '__connect.errors.offset': '0',
    '__connect.errors.connector.name': 'billing',
    '__connect.errors.exception.class.name': 'TypeError',
    '__connect.errors.exception.message': 'no such customer',
    '__connect.errors.exception.stacktrace': expect.stringContaining('consumer.test.ts'),
    'retry.attempts': '2',
    'retry.first-failed-at': expect.stringMatching(/^\d{4}-\d\d-\d\dT\S+Z$/),
    'retry.timestamp': String(timestampMs),
    'retry.topic': 'billing.retry',
  })
})

it('delivers a redriven dead letter as the original record under key ordering', async () => {
  const seen: string[] = []
  const handler: Handler = ({ topic, partition, offset, headers }, { attempt }) => {
    seen.push(`${topic}/${partition}/${offset} at attempt ${attempt}`)
    if (headers.length === 0) throw new Error('not now')
  }
  await start(handler, { order: 'key', retries: ['1s'] })
  await fixture.write('orders', [{ key: Buffer.from('a'), value: Buffer.from('tea') }], 1)
  const [letter] = await deadLetters(1)
  const read = { ...letter!, topic: 'billing.dlq', partition: 0, timestampMs: fixture.nowMs, leaderEpoch: 0 }
  const { topic, record } = toRedriveRecord(read, null)!
  const client = await fixture.done(
    BuiltInClient.open({ brokers: `127.0.0.1:${fixture.broker.port}` }, fixture.environment, silentLogger),
  )
  await fixture.done(client.produce(topic, record))
  await eventually(() => seen.length === 3)
  await fixture.done(client.close())
  expect(seen).toEqual([1, 2, 1].map((attempt) => `orders/1/0 at attempt ${attempt}`))
})

it('handles a record twice rather than losing it if the consumer dies while scheduling a retry', async () => {
  const brokers = `127.0.0.1:${fixture.broker.port}`
  let isWritten = false
  const dying: ClientFactory = async (environment, logger) => {
    const client = await BuiltInClient.open({ brokers }, environment, logger)
    return {
      partitionCount: (topic) => client.partitionCount(topic),
      ensureTopic: (topic) => client.ensureTopic(topic),
      subscribe: (reading) => client.subscribe(reading),
      close: () => client.close(),
      async produce(topic, record) {
        await client.produce(topic, record)
        isWritten = true
        await new Promise(() => {})
      },
    }
  }
  const fail: Handler = () => {
    throw new Error('not now')
  }
  const first = await start(fail, { brokers: dying, retries: ['1m'] })
  await fixture.write('orders', [{ value: Buffer.from('tea') }])
  await eventually(() => isWritten)
  await fixture.done(Promise.all([first.close(), fixture.pass(11_000)]))
  const attempts: number[] = []
  await start((_record, { attempt }) => void attempts.push(attempt))
  await eventually(() => attempts.length === 2)
  expect(attempts).toEqual([1, 2])
})

it('does not redeliver handled records when consumers join or leave', async () => {
  const seen: string[] = []
  const handler: Handler = ({ value }) => void seen.push(String(value))
  const first = await start(handler)
  await fixture.write('orders', [{ value: Buffer.from('1') }], 0)
  await eventually(() => seen.length === 1)
  await start(handler)
  await fixture.pass(10_000)
  for (const [index, value] of ['2', '3'].entries())
    await fixture.write('orders', [{ value: Buffer.from(value) }], index)
  await eventually(() => seen.length === 3)
  await fixture.done(first.close())
  await fixture.write('orders', [{ value: Buffer.from('4') }], 0)
  await fixture.write('orders', [{ value: Buffer.from('5') }], 1)
  await eventually(() => seen.length >= 5)
  await fixture.pass(10_000)
  expect(seen.toSorted()).toEqual(['1', '2', '3', '4', '5'])
})

it('consumes partitions that are added later', async () => {
  const seen: string[] = []
  await start(({ value }) => void seen.push(String(value)))
  await fixture.write('orders', [{ value: Buffer.from('1') }])
  await eventually(() => seen.length === 1)
  const bootstrap = [{ host: '127.0.0.1', port: fixture.broker.port }]
  const cluster = await fixture.done(Cluster.open({ bootstrap, environment: fixture.environment }))
  await fixture.done(addPartitions(cluster, 'orders', 3))
  cluster.close()
  await fixture.write('orders', [{ value: Buffer.from('2') }], 2)
  await eventually(() => seen.length === 2)
  expect(seen).toEqual(['1', '2'])
})

it('fails to start if a topic does not exist', async () => {
  await expect(start(() => {}, { topics: ['nowhere'] })).rejects.toMatchObject({
    name: 'UNKNOWN_TOPIC_OR_PARTITION',
  })
})
