import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { DelayTopicFixture, recordsOf } from '../../../test/support/fixtures/delay-topic-fixture.ts'
import { advanceUntilSettled, nextTurn, until } from '../../../test/support/runtime/wait.ts'
import type { DecodedRecord } from '../../protocol/records.ts'
import { addPartitions } from '../admin/partition-admin.ts'
import { Cluster } from '../cluster.ts'
import { fetchCommittedOffsets } from '../consume/committed-offsets.ts'
import { Producer } from '../produce/producer.ts'
import { Consumer, type ConsumerOptions } from './consumer.ts'
import { toRedriveRecord } from './dead-letter.ts'
import type { Handler } from './handler.ts'

const STEP_MS = 20

let fixture: DelayTopicFixture
let cluster: Cluster
let consumers: Consumer[]
beforeEach(async () => {
  consumers = []
  fixture = await DelayTopicFixture.start()
  await fixture.done(fixture.broker.createTopic(fixture.client, 'orders', {}, 2))
  const bootstrap = [{ host: '127.0.0.1', port: fixture.broker.port }]
  cluster = await fixture.done(Cluster.open({ bootstrap, environment: fixture.environment }))
})
afterEach(async () => {
  await close(...consumers)
  cluster.close()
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

async function close(...members: Consumer[]): Promise<void> {
  const closed = Promise.all(members.map((member) => member.close()))
  await advanceUntilSettled(fixture.environment, closed, { stepMs: STEP_MS })
}

/** Returns the group's committed offset for each partition of `orders`. */
async function committedOffsets(): Promise<number[]> {
  const partitions = [0, 1].map((partition) => ({ topic: 'orders', partition }))
  const committed = await fixture.done(fetchCommittedOffsets(cluster, 'billing', partitions))
  return [0, 1].map((index) => committed.find(({ partition }) => partition === index)?.offset ?? 0)
}

/** Advances the clock until `condition` is true. */
function eventually(condition: () => boolean): Promise<void> {
  return until(condition, { environment: fixture.environment, stepMs: STEP_MS })
}

/** Advances the clock until the dead-letter topic has at least `count` records, and returns them. */
async function deadLetters(count: number): Promise<DecodedRecord[]> {
  for (;;) {
    const letters = await fixture.done(recordsOf(fixture.client, 'billing.dlq'))
    if (letters.length >= count) return letters
    await fixture.pass(500)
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
    '__connect.errors.exception.stacktrace': expect.stringContaining('consumer.slow.test.ts'),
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
  await advanceUntilSettled(fixture.environment, new Producer(cluster).send(topic, record))
  await eventually(() => seen.length === 3)
  expect(seen).toEqual([1, 2, 1].map((attempt) => `orders/1/0 at attempt ${attempt}`))
})

it('handles a record twice rather than losing it if the consumer dies while scheduling a retry', async () => {
  let isWritten = false
  const send = vi.spyOn(Producer.prototype, 'send').mockImplementation(async function (
    this: Producer,
    ...args
  ) {
    send.mockRestore()
    await this.send(...args)
    isWritten = true
    return new Promise(() => {})
  })
  const fail: Handler = () => {
    throw new Error('not now')
  }
  const first = await start(fail, { retries: ['1m'] })
  await fixture.write('orders', [{ value: Buffer.from('tea') }])
  await eventually(() => isWritten)
  await close(first)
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
  await close(first)
  await fixture.write('orders', [{ value: Buffer.from('4') }], 0)
  await fixture.write('orders', [{ value: Buffer.from('5') }], 1)
  await eventually(() => seen.length >= 5)
  await fixture.pass(10_000)
  expect(seen.toSorted()).toEqual(['1', '2', '3', '4', '5'])
})

it('with key ordering, a pending retry does not block other partitions', async () => {
  const seen: string[] = []
  const handler: Handler = ({ value }) => {
    if (seen.push(String(value)) === 1) throw new Error('not now')
  }
  const consumer = await start(handler, { order: 'key', retries: ['1h'] })
  for (const [partition, value] of ['bad', 'tea'].entries()) {
    await fixture.write('orders', [{ value: Buffer.from(value) }], partition)
    await eventually(() => seen.includes(value))
  }
  await close(consumer)
  expect(await committedOffsets()).toEqual([0, 1])
})

it('with key ordering, records of each key stay in order across retries and rebalances', async () => {
  const keyCount = 3
  const handled = new Set<string>()
  const tooEarly: number[] = []
  const handler: Handler = async ({ partition, offset }, { attempt }) => {
    if (offset >= keyCount && !handled.has(`${partition}/${offset - keyCount}`)) tooEarly.push(offset)
    await nextTurn()
    if (attempt <= offset % 4) throw new Error('not now')
    handled.add(`${partition}/${offset}`)
  }
  const records = Array.from({ length: 30 }, (_, offset) => ({ key: Buffer.of(offset % keyCount) }))
  for (const partition of [0, 1]) await fixture.write('orders', records, partition)
  const options = { order: 'key', retries: ['1s', '1s', '1s'] } as const
  const first = await start(handler, options)
  await eventually(() => handled.size >= 10)
  const second = await start(handler, options)
  await eventually(() => handled.size >= 40)
  await close(first)
  await eventually(() => handled.size === 60)
  await close(second)
  expect(tooEarly).toEqual([])
  expect(await committedOffsets()).toEqual([30, 30])
})

it('consumes partitions that are added later', async () => {
  const seen: string[] = []
  await start(({ value }) => void seen.push(String(value)))
  await fixture.write('orders', [{ value: Buffer.from('1') }])
  await eventually(() => seen.length === 1)
  await fixture.done(addPartitions(cluster, 'orders', 3))
  await fixture.write('orders', [{ value: Buffer.from('2') }], 2)
  await eventually(() => seen.length === 2)
  expect(seen).toEqual(['1', '2'])
})

it('fails to start if a topic does not exist', async () => {
  await expect(start(() => {}, { topics: ['nowhere'] })).rejects.toMatchObject({
    name: 'UNKNOWN_TOPIC_OR_PARTITION',
  })
})
