import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { API_TABLE, type ApiName, encodeRequest, type OutgoingRequestOf } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  defaultMetadataRequest,
  defaultMetadataRequestTopic,
} from '../../../src/protocol/generated/metadata.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../src/protocol/generated/produce-fetch.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, offsetAt, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { nextTurn } from '../../support/runtime/wait.ts'

let broker: MemoryBroker
let normalClient: WireClient
let lines: string[]
let baselineIterations = 0
const sockets: Socket[] = []

async function start(settings: Record<string, string> = {}): Promise<void> {
  const log = recordingLogger('warn')
  lines = log.lines
  broker = await MemoryBroker.start(settings, { logger: log.logger })
  normalClient = await broker.connect()
  await broker.createTopic(normalClient, 'topic')
  baselineIterations = 0
  for (let count = 0; count < 3; count++)
    baselineIterations = Math.max(baselineIterations, await iterationsPerFetch())
}

beforeEach(() => start())

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  await broker.stop()
})

async function restartWith(settings: Record<string, string>): Promise<void> {
  await broker.stop()
  await start(settings)
}

async function dial(): Promise<Socket> {
  const socket = connect({ port: broker.port, host: '127.0.0.1', noDelay: true })
  sockets.push(socket)
  socket.on('error', () => {})
  await once(socket, 'connect')
  return socket
}

/** Sends the bytes and waits until the broker has closed the connection. */
async function sendAndAwaitClose(bytes: Buffer): Promise<void> {
  const socket = await dial()
  const closed = once(socket, 'close')
  socket.resume()
  socket.write(bytes)
  await closed
}

/** Counts the event loop iterations that the well-behaved client waits for a fetch. */
async function iterationsPerFetch(): Promise<number> {
  let iterations = 0
  let hasResponse = false
  const response = fetchOne(normalClient, 'topic', { fetchOffset: 0 }).then(() => {
    hasResponse = true
  })
  for (; !hasResponse; iterations++) await nextTurn()
  await response
  return iterations
}

/** Checks that the well-behaved client waits at most twice its baseline, plus a margin. */
async function expectServed(): Promise<void> {
  expect(await iterationsPerFetch()).toBeLessThanOrEqual(2 * baselineIterations + 20)
}

function frameOf<Name extends ApiName>(
  name: Name,
  version: number,
  request: OutgoingRequestOf<Name>,
): Buffer {
  return Buffer.concat(encodeRequest(API_TABLE[name], version, 1, 'hostile', request).pieces as Buffer[])
}

/** The size field and the first bytes of a request. */
function requestPrefix(size: number, apiKey = API_TABLE.Produce.key): Buffer {
  const bytes = Buffer.alloc(12)
  bytes.writeInt32BE(size, 0)
  bytes.writeInt16BE(apiKey, 4)
  bytes.writeInt16BE(9, 6)
  return bytes
}

function expectLogged(text: string): void {
  expect(lines.some((line) => line.includes(text))).toBe(true)
}

describe('invalid frames', () => {
  test.each([
    ['HTTP', Buffer.from('GET /metrics HTTP/1.1\r\nHost: broker\r\n\r\n'), 'HTTP on the Kafka port'],
    ['TLS', Buffer.from('16030100f1010000ed0303', 'hex'), 'TLS on the Kafka port'],
    ['a negative size', Buffer.from('ffffffff', 'hex'), 'invalid request size'],
    ['a size of 2 GB', Buffer.from('7fffffff0000', 'hex'), 'invalid request size'],
    ['an unknown API key', Buffer.from('0000000a270f000000000001ffff', 'hex'), 'unsupported request'],
    ['a truncated header', Buffer.from('000000020003', 'hex'), 'malformed request header'],
  ])('closes the connection and logs the reason for %s', async (_name, bytes, line) => {
    await sendAndAwaitClose(bytes)
    expectLogged(line)
    await expectServed()
  })

  test('serves other clients while 100 connections send garbage', async () => {
    const garbage = Array.from({ length: 100 }, (_, index) => Buffer.alloc(40 + index, 0x80 + index))
    const closed = Promise.all(garbage.map(sendAndAwaitClose))
    await expectServed()
    await closed
    await expectServed()
    expect(lines.length).toBeLessThanOrEqual(20)
  })
})

describe('oversized requests', () => {
  test('rejects a request that is too large for its API before reading the body', async () => {
    await sendAndAwaitClose(requestPrefix(5000, API_TABLE.ApiVersions.key))
    expectLogged('request too large for its API')
    await sendAndAwaitClose(requestPrefix(17 * 1024 * 1024, API_TABLE.Metadata.key))
    expect(lines.filter((line) => line.includes('request too large')).length).toBe(2)
  })

  test('rejects an array length that exceeds the frame before allocating', async () => {
    const body = Buffer.from('00000014' + '0003000100000001ffff' + '7ffffffe' + '000000000000', 'hex')
    await sendAndAwaitClose(body)
    expectLogged('malformed request')
  })

  test('limits the number of array elements to prevent memory amplification', async () => {
    // Metadata v1 with empty topic names, which take two bytes each.
    const count = 250_000
    const body = Buffer.alloc(10 + 4 + count * 2)
    body.set(Buffer.from('0003000100000001ffff', 'hex'))
    body.writeInt32BE(count, 10)
    const size = Buffer.alloc(4)
    size.writeInt32BE(body.length)
    await sendAndAwaitClose(Buffer.concat([size, body]))
    expectLogged('more array elements would exceed the limit')
    await expectServed()
  })

  test('returns metadata for 10,000 unknown topics but auto-creates at most 100', async () => {
    const topics = Array.from({ length: 10_000 }, (_, index) => ({
      ...defaultMetadataRequestTopic(),
      name: `asked-${index}`,
    }))
    const request = { ...defaultMetadataRequest(), topics, allowAutoTopicCreation: true }
    const client = await broker.connect()
    const response = client.call('Metadata', 9, request)
    await expectServed()
    expect((await response).topics.length).toBe(10_000)
    const all = await normalClient.call('Metadata', 9, { ...defaultMetadataRequest(), topics: null })
    expect(all.topics.length).toBeLessThanOrEqual(101)
  })

  test('serves other clients while huge requests remain incomplete', async () => {
    await restartWith({ 'queued.max.request.bytes': String(128 * 1024 * 1024) })
    for (let count = 0; count < 3; count++) (await dial()).write(requestPrefix(100 * 1024 * 1024 - 100))
    await nextTurn()
    await expectServed()
    expect((await produce(normalClient, 'topic', batchOf(['small']))).errorCode).toBe(0)
  })
})

describe('lingering connections', () => {
  test('keeps serving after half-closed and reset connections', async () => {
    const request = frameOf('Fetch', 12, {
      ...defaultFetchRequest(),
      maxWaitMs: 60_000,
      minBytes: 1,
    })
    for (let count = 0; count < 20; count++) {
      const socket = await dial()
      socket.write(request)
      if (count % 2 === 0) socket.end()
      else socket.resetAndDestroy()
    }
    await expectServed()
  })

  test('bounds memory for a client that does not read its responses', async () => {
    const value = 'x'.repeat(900_000)
    for (let count = 0; count < 8; count++) await produce(normalClient, 'topic', batchOf([value]))
    const request = frameOf('Fetch', 11, {
      ...defaultFetchRequest(),
      maxWaitMs: 0,
      minBytes: 1,
      maxBytes: 50_000_000,
      topics: [
        {
          topic: 'topic',
          topicId: '\0'.repeat(16) as never,
          partitions: [
            {
              ...defaultFetchRequestTopicPartition(),
              partition: 0,
              fetchOffset: 0,
              partitionMaxBytes: 50_000_000,
            },
          ],
        },
      ],
    })
    const before = process.memoryUsage()
    const reader = await dial()
    reader.pause()
    for (let count = 0; count < 200; count++) reader.write(request)
    for (let iterations = 0; iterations < 300; iterations++) await nextTurn()
    await expectServed()
    const after = process.memoryUsage()
    // The client requested 200 responses of 7 MB each.
    expect(after.arrayBuffers - before.arrayBuffers).toBeLessThan(200 * 1024 * 1024)
  })

  test('rejects and logs a connection above max.connections.per.ip, and keeps the others', async () => {
    await restartWith({ 'max.connections.per.ip': '5' })
    const socketsBefore = await Promise.all(Array.from({ length: 4 }, dial))
    await expectServed()
    const rejected = await dial()
    await once(rejected.resume(), 'close')
    expectLogged('max.connections.per.ip reached')
    expect(socketsBefore.every((socket) => !socket.destroyed)).toBe(true)
  })
})

describe('decompression bombs', () => {
  const bomb = encodeBatch({
    compression: 'gzip',
    records: [{ timestamp: 1000, key: Buffer.from('k'), value: Buffer.alloc(60 * 1024 * 1024) }],
  })
  const manyRecords = encodeBatch({
    compression: 'gzip',
    records: Array.from({ length: 250_000 }, () => ({ timestamp: 1000, key: Buffer.from('k'), value: null })),
  })

  test('rejects an oversized batch for a compacted topic with MESSAGE_TOO_LARGE', async () => {
    await broker.createTopic(normalClient, 'compacted', { 'cleanup.policy': 'compact' })
    for (const batch of [bomb, manyRecords]) {
      const { errorCode, errorMessage } = await produce(normalClient, 'compacted', Buffer.from(batch))
      expect(errorCode).toBe(ERROR_CODES.MESSAGE_TOO_LARGE)
      expect(errorMessage).toContain('limited to 200000 records')
    }
    await expectServed()
  })

  test('returns at most 1,000 record errors for a batch without keys', async () => {
    await broker.createTopic(normalClient, 'compacted', { 'cleanup.policy': 'compact' })
    const keyless = encodeBatch({
      compression: 'gzip',
      records: Array.from({ length: 20_000 }, () => ({ timestamp: 1000, key: null, value: null })),
    })
    const { errorCode, recordErrors } = await produce(normalClient, 'compacted', keyless, { version: 9 })
    expect(errorCode).toBe(ERROR_CODES.INVALID_RECORD)
    expect(recordErrors.length).toBe(1000)
  })

  test('returns the base offset for a timestamp lookup in an oversized batch', async () => {
    const large = encodeBatch({
      compression: 'gzip',
      records: [
        { timestamp: 500, key: null, value: null },
        { timestamp: 1000, key: null, value: Buffer.alloc(60 * 1024 * 1024) },
      ],
    })
    const small = encodeBatch({ records: [{ timestamp: 100, key: null, value: null }] })
    for (const batch of [small, large])
      expect((await produce(normalClient, 'topic', Buffer.from(batch))).errorCode).toBe(0)
    expect(await offsetAt(normalClient, 'topic', 1000)).toMatchObject({ errorCode: 0, offset: 1 })
    expect(await offsetAt(normalClient, 'topic', 100)).toMatchObject({ errorCode: 0, offset: 0 })
    // -3 is MAX_TIMESTAMP: the last record with the highest timestamp.
    expect(await offsetAt(normalClient, 'topic', -3)).toMatchObject({ errorCode: 0, offset: 2 })
    await expectServed()
  })
})
