import { afterEach, beforeEach, expect, it } from 'vitest'
import { until } from '../../test/support/turns.ts'
import { recordsOf, WaitingRoomRig } from '../../test/support/waiting-rooms.ts'
import { silentLogger } from '../base/logger.ts'
import { Cluster } from '../client/cluster.ts'
import { addPartitions } from '../client/partition-admin.ts'
import type { DecodedRecord } from '../protocol/records.ts'
import { type ClientFactory, Consumer, type ConsumerOptions } from './consumer.ts'
import { redrivenRecord } from './dead-letter.ts'
import type { Handler } from './handler.ts'
import { OwnClient } from './own-client.ts'

let rig: WaitingRoomRig
let consumers: Consumer[]
beforeEach(async () => {
  consumers = []
  rig = await WaitingRoomRig.start()
  await rig.done(rig.broker.createTopic(rig.client, 'orders', {}, 2))
})
afterEach(async () => {
  await rig.done(Promise.all(consumers.map((consumer) => consumer.close())))
  await rig.stop()
})

async function start(handler: Handler, options: Partial<ConsumerOptions> = {}): Promise<Consumer> {
  const brokers = `127.0.0.1:${rig.broker.port}`
  const consumer = await rig.done(
    Consumer.start({ brokers, group: 'billing', topics: ['orders'], handler, ...options }, rig.environment),
  )
  consumers.push(consumer)
  return consumer
}

/** Lets time go on until it is so. */
function eventually(condition: () => boolean): Promise<void> {
  return until(condition, { environment: rig.environment, stepMs: 5 })
}

/** Lets time go on until there are so many. */
async function deadLetters(count: number): Promise<DecodedRecord[]> {
  for (;;) {
    const letters = await rig.done(recordsOf(rig.client, 'billing.dlq'))
    if (letters.length >= count) return letters
    await rig.pass(10)
  }
}

function textsOf(headers: readonly { readonly key: string; readonly value: Buffer | null }[]) {
  return Object.fromEntries(headers.map(({ key, value }) => [key, String(value)]))
}

it('a record that fails twice comes again after its delays, as it was', async () => {
  const seen: [attempt: number, atMs: number, record: object][] = []
  await start(
    (record, { attempt }) => {
      seen.push([attempt, rig.nowMs, { ...record, headers: textsOf(record.headers) }])
      if (attempt < 3) throw new Error('not now')
    },
    { retries: ['1s', '5s'] },
  )
  const written = { key: Buffer.from('a'), value: Buffer.from('tea') }
  const timestampMs = rig.nowMs
  await rig.write('orders', [{ ...written, headers: { colour: 'red', 'schedule-id': 'mine' } }], 1)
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

it('a record that always fails is a dead letter, with headers that tell where it was and why', async () => {
  let calls = 0
  await start(
    () => {
      calls++
      throw new TypeError('no such customer')
    },
    { retries: ['1s'] },
  )
  const timestampMs = rig.nowMs
  await rig.write('orders', [{ value: Buffer.from('tea'), headers: { colour: 'red' } }], 1)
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

it('a dead letter that is written back comes to its group again, as it was, also in the order of keys', async () => {
  const seen: string[] = []
  const handler: Handler = ({ topic, partition, offset, headers }, { attempt }) => {
    seen.push(`${topic}/${partition}/${offset} at attempt ${attempt}`)
    if (headers.length === 0) throw new Error('not now')
  }
  await start(handler, { order: 'key', retries: ['1s'] })
  await rig.write('orders', [{ key: Buffer.from('a'), value: Buffer.from('tea') }], 1)
  const [letter] = await deadLetters(1)
  const read = { ...letter!, topic: 'billing.dlq', partition: 0, timestampMs: rig.nowMs, leaderEpoch: 0 }
  const { topic, record } = redrivenRecord(read, null)!
  const client = await rig.done(
    OwnClient.open({ brokers: `127.0.0.1:${rig.broker.port}` }, rig.environment, silentLogger),
  )
  await rig.done(client.write(topic, record))
  await eventually(() => seen.length === 3)
  await rig.done(client.close())
  expect(seen).toEqual([1, 2, 1].map((attempt) => `orders/1/0 at attempt ${attempt}`))
})

it('a record is not lost where the consumer dies before it hears that the record waits: it is handled again, twice at most', async () => {
  const brokers = `127.0.0.1:${rig.broker.port}`
  let isWritten = false
  const dying: ClientFactory = async (environment, logger) => {
    const client = await OwnClient.open({ brokers }, environment, logger)
    return {
      partitionCount: (topic) => client.partitionCount(topic),
      ensureTopic: (topic) => client.ensureTopic(topic),
      read: (reading) => client.read(reading),
      close: () => client.close(),
      async write(topic, record) {
        await client.write(topic, record)
        isWritten = true
        await new Promise(() => {})
      },
    }
  }
  const fail: Handler = () => {
    throw new Error('not now')
  }
  const first = await start(fail, { brokers: dying, retries: ['1m'] })
  await rig.write('orders', [{ value: Buffer.from('tea') }])
  await eventually(() => isWritten)
  await rig.done(Promise.all([first.close(), rig.pass(11_000)]))
  const attempts: number[] = []
  await start((_record, { attempt }) => void attempts.push(attempt))
  await eventually(() => attempts.length === 2)
  expect(attempts).toEqual([1, 2])
})

it('what was handled is not handled again by the next consumer, nor what another one has taken over', async () => {
  const seen: string[] = []
  const handler: Handler = ({ value }) => void seen.push(String(value))
  const first = await start(handler)
  await rig.write('orders', [{ value: Buffer.from('1') }], 0)
  await eventually(() => seen.length === 1)
  await start(handler)
  await rig.pass(10_000)
  for (const [index, value] of ['2', '3'].entries())
    await rig.write('orders', [{ value: Buffer.from(value) }], index)
  await eventually(() => seen.length === 3)
  await rig.done(first.close())
  await rig.write('orders', [{ value: Buffer.from('4') }], 0)
  await rig.write('orders', [{ value: Buffer.from('5') }], 1)
  await eventually(() => seen.length >= 5)
  await rig.pass(10_000)
  expect(seen.toSorted()).toEqual(['1', '2', '3', '4', '5'])
})

it('partitions that a topic gets later are read too', async () => {
  const seen: string[] = []
  await start(({ value }) => void seen.push(String(value)))
  await rig.write('orders', [{ value: Buffer.from('1') }])
  await eventually(() => seen.length === 1)
  const bootstrap = [{ host: '127.0.0.1', port: rig.broker.port }]
  const cluster = await rig.done(Cluster.open({ bootstrap, environment: rig.environment }))
  await rig.done(addPartitions(cluster, 'orders', 3))
  cluster.close()
  await rig.write('orders', [{ value: Buffer.from('2') }], 2)
  await eventually(() => seen.length === 2)
  expect(seen).toEqual(['1', '2'])
})

it('a consumer of a topic that is not there does not start', async () => {
  await expect(start(() => {}, { topics: ['nowhere'] })).rejects.toMatchObject({
    name: 'UNKNOWN_TOPIC_OR_PARTITION',
  })
})
