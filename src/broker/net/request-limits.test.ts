import { expect, test } from 'vitest'
import type { NetFixture } from '../../../test/support/fixtures/net-fixture.ts'
import {
  frameOf,
  HEARTBEAT_RESPONSE,
  heartbeatFrame,
  PRODUCE_RESPONSE,
  produceFrame,
  startNetFixture,
} from '../../../test/support/fixtures/net-fixture.ts'
import { deferred, nextTurn, until } from '../../../test/support/runtime/wait.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { API_NAMES, API_TABLE } from '../../protocol/api.ts'
import { defaultMetadataResponse } from '../../protocol/generated/index.ts'
import { defaultMetadataRequestTopic } from '../../protocol/generated/metadata.ts'
import { ELEMENT_BYTES, REQUEST_ELEMENTS_MAX, requestBytesMax } from './request-limits.ts'

let fixture: NetFixture

test('every API except Produce has its own request size limit', async () => {
  fixture = await startNetFixture({ Heartbeat: () => HEARTBEAT_RESPONSE })
  const unlimited = API_NAMES.filter(
    (name) => requestBytesMax(API_TABLE[name].key) === Number.POSITIVE_INFINITY,
  )
  expect(unlimited).toEqual(['Produce'])
  expect(requestBytesMax(API_TABLE.ApiVersions.key)).toBe(4096)
  expect(requestBytesMax(32_000)).toBe(16 * 1024 * 1024)
})

function metadataFrame(topics: number, name = ''): Buffer {
  const named = Array.from({ length: topics }, () => ({ ...defaultMetadataRequestTopic(), name }))
  return frameOf(
    'Metadata',
    5,
    {
      topics: named,
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    },
    8,
  )
}

test('charges the decoded size of a request until the response is sent', async () => {
  const response = deferred<ReturnType<typeof defaultMetadataResponse>>()
  fixture = await startNetFixture({ Metadata: () => response.promise })
  const client = await fixture.connect()
  const frame = metadataFrame(10_000)
  client.write(frame)
  await until(() => fixture.counters[0]!.requests === 1)
  expect(fixture.budget.usedBytes).toBe(frame.length + 10_000 * ELEMENT_BYTES)
  response.resolve(defaultMetadataResponse())
  await client.next()
  await until(() => fixture.budget.usedBytes === 0)
})

test.each([
  ['array elements', REQUEST_ELEMENTS_MAX + 1, '', 'more array elements would exceed the limit'],
  ['long strings', 65, 'x'.repeat(16_001), 'too many strings of over 16000 bytes'],
])('closes the connection if a request has too many %s', async (_, count, name, reason) => {
  let handled = 0
  fixture = await startNetFixture({
    Metadata: () => {
      handled++
      return defaultMetadataResponse()
    },
  })
  const client = await fixture.connect()
  client.write(metadataFrame(count, name))
  await client.closed
  expect(handled).toBe(0)
  expect(fixture.lines.at(-1)).toContain(reason)
  await until(() => fixture.budget.usedBytes === 0)
})

test.each(['DescribeProducers', 'DeleteRecords'] as const)(
  'limits the large partition numbers of %s, which can collide in a set',
  async (api) => {
    const respond = () => ({ throttleTimeMs: 0, topics: [] })
    fixture = await startNetFixture({ DescribeProducers: respond, DeleteRecords: respond })
    const client = await fixture.connect()
    const send = (largeCount: number): void => {
      const partitionIndexes = Array.from(
        { length: 1_000 + largeCount },
        (_, index) => 2 ** 17 - 1_000 + index,
      )
      const partitions = partitionIndexes.map((partitionIndex) => ({ partitionIndex, offset: 0 }))
      const topic = { name: 'orders', partitionIndexes, partitions }
      client.write(frameOf(api, 1, { topics: [topic, topic], timeoutMs: 0 }, 0))
    }
    send(256)
    await client.next()
    send(257)
    await client.closed
    expect(fixture.lines.at(-1)).toContain('too many partition numbers')
  },
)

test('disconnects a stalled large request after 5 s if others are waiting for memory', async () => {
  const environment = new ManualEnvironment()
  const budget = new ByteBudget(1_000_000)
  fixture = await startNetFixture(
    { Produce: () => PRODUCE_RESPONSE, Heartbeat: () => HEARTBEAT_RESPONSE },
    { environment, budget },
  )
  const holder = await fixture.connect()
  holder.write(produceFrame(1, Buffer.alloc(900_000)).subarray(0, 100))
  await until(() => budget.usedBytes > 800_000)
  const other = await fixture.connect()
  other.write(produceFrame(2, Buffer.alloc(500_000)))
  await until(() => budget.waitingCount === 1)
  const third = await fixture.connect()
  // Small requests do not wait for the budget.
  third.write(heartbeatFrame(3, ''))
  expect(await third.nextId()).toBe(3)
  environment.advance(5000)
  environment.advance(5000)
  await holder.closed
  expect(await other.nextId()).toBe(2)
  expect(fixture.lines.some((line) => line.includes('stalled in the middle of a request'))).toBe(true)
})

test('allows a stalled request 30 s if no other request is waiting for memory', async () => {
  const environment = new ManualEnvironment()
  fixture = await startNetFixture({ Produce: () => PRODUCE_RESPONSE }, { environment })
  const holder = await fixture.connect()
  holder.write(produceFrame(1, Buffer.alloc(900_000)).subarray(0, 100))
  await until(() => fixture.budget.usedBytes > 800_000)
  environment.advance(25_000)
  expect(fixture.listener.connectionCount).toBe(1)
  environment.advance(15_000)
  await holder.closed
})

test('disconnects a client that sends a request one byte at a time', async () => {
  const environment = new ManualEnvironment()
  fixture = await startNetFixture({ Produce: () => PRODUCE_RESPONSE }, { environment })
  const slowClient = await fixture.connect()
  let isClosed = false
  slowClient.closed.then(() => {
    isClosed = true
  })
  const frame = produceFrame(1, Buffer.alloc(100_000))
  slowClient.write(frame.subarray(0, 100))
  for (let round = 0; round < 30 && !isClosed; round++) {
    slowClient.write(frame.subarray(100 + round, 101 + round))
    for (let turns = 0; turns < 20; turns++) await nextTurn()
    environment.advance(5000)
  }
  await slowClient.closed
  expect(fixture.lines.at(-1)).toContain('client is sending a request too slowly')
  expect(fixture.budget.usedBytes).toBe(0)
})
