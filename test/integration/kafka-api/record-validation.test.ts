import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { loadCompression } from '../../../src/protocol/compression.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  BATCH_HEADER_BYTES,
  batchMaxTimestamp,
  isBatchCrcValid,
  writeBatchCrc,
} from '../../../src/protocol/record-batch.ts'
import { type BatchInput, decodeRecords, encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { fetchOne, offsetAt, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

let broker: MemoryBroker
let client: WireClient
let now: number

beforeAll(async () => {
  await loadCompression()
  broker = await MemoryBroker.start()
  client = await broker.connect()
  now = Date.now()
})

afterAll(() => broker.stop())

/** Builds a batch with one record per timestamp. `mutate` runs before the CRC is computed. */
function batchOf(
  times: readonly number[],
  overrides: Partial<BatchInput> = {},
  mutate?: (batch: Buffer) => void,
) {
  const batch = encodeBatch({
    records: times.map((timestamp, index) => ({
      timestamp,
      key: Buffer.from('k'),
      value: Buffer.from(`${index}`),
    })),
    ...overrides,
  })
  mutate?.(batch)
  writeBatchCrc(batch, 0)
  return batch
}

const MAX_TIMESTAMP = -3
const LATEST = -1

describe('a malformed batch', () => {
  const withRecordCount = (count: number) => (batch: Buffer) => {
    batch.writeInt32BE(count - 1, 23)
    batch.writeInt32BE(count, 57)
  }
  const truncated = batchOf([0, 0], { compression: 'gzip' })
  truncated.writeInt32BE(truncated.length - 12 - 9, 8)
  const short = Buffer.from(truncated.subarray(0, truncated.length - 9))
  writeBatchCrc(short, 0)

  it.each<[string, () => Buffer, number[]]>([
    ['with a record count that is too high', () => batchOf([now, now], {}, withRecordCount(3)), [2]],
    ['with a record count that is too low', () => batchOf([now, now], {}, withRecordCount(1)), []],
    ['with a record count of 2^31-1', () => batchOf([now, now], {}, withRecordCount(2 ** 31 - 1)), [2]],
    [
      'with a record longer than its declared length',
      () => batchOf([now], {}, (batch) => batch.writeInt8(6, 61)),
      [0],
    ],
    ['flagged as gzip but uncompressed', () => batchOf([now], {}, (batch) => batch.writeInt8(1, 22)), []],
    ['with truncated gzip data', () => short, []],
  ])('%s is rejected and leaves the log usable', async (name, batch, indexes) => {
    const topic = name.replaceAll(/[^a-z0-9]+/g, '-')
    await broker.createTopic(client, topic)
    expect((await produce(client, topic, batchOf([now]))).baseOffset).toBe(0)
    const rejected = await produce(client, topic, batch())
    expect(rejected).toMatchObject({ errorCode: ERROR_CODES.INVALID_RECORD, baseOffset: -1 })
    expect(rejected.recordErrors.map(({ batchIndex }) => batchIndex)).toEqual(indexes)
    expect((await produce(client, topic, batchOf([now]))).baseOffset).toBe(1)
    expect(await offsetAt(client, topic, LATEST)).toMatchObject({ errorCode: 0, offset: 2 })
  })

  it('that exceeds the decompression limit is rejected with MESSAGE_TOO_LARGE', async () => {
    await broker.createTopic(client, 'bomb')
    const bomb = batchOf([now])
    const block = gzipSync(Buffer.alloc(70 * 1024 * 1024))
    const batch = Buffer.concat([bomb.subarray(0, BATCH_HEADER_BYTES), block])
    batch[22] = 1
    batch.writeInt32BE(batch.length - 12, 8)
    writeBatchCrc(batch, 0)
    const rejected = await produce(client, 'bomb', batch)
    expect(rejected.errorCode).toBe(ERROR_CODES.MESSAGE_TOO_LARGE)
    expect(rejected.errorMessage).toContain('67108864')
  })
})

describe.each(['none', 'gzip', 'lz4'] as const)('the max timestamp of a batch (%s)', (compression) => {
  it.each([-1, 0, 1, 10 ** 12])(
    'is recomputed from the records if the header is off by %d',
    async (deltaMs) => {
      const topic = `latest-${compression}-${deltaMs}`
      await broker.createTopic(client, topic)
      const times = [now, now + 700, now + 200]
      const headerTimestamp = deltaMs < 0 ? -1 : now + deltaMs
      const batch = batchOf(times, { compression }, (it) => it.writeBigInt64BE(BigInt(headerTimestamp), 35))
      expect((await produce(client, topic, batch)).errorCode).toBe(0)
      const { records } = await fetchOne(client, topic, { fetchOffset: 0 })
      expect(batchMaxTimestamp(records!, 0)).toBe(now + 700)
      expect(isBatchCrcValid(records!, 0)).toBe(true)
      expect(await offsetAt(client, topic, MAX_TIMESTAMP)).toMatchObject({
        errorCode: 0,
        offset: 1,
        timestamp: now + 700,
      })
      expect(await offsetAt(client, topic, now + 1)).toMatchObject({
        errorCode: 0,
        offset: 1,
        timestamp: now + 700,
      })
      expect(await offsetAt(client, topic, now + 701)).toMatchObject({ errorCode: 0, offset: -1 })
    },
  )

  it('is -1 if all timestamps are negative, and records keep their own', async () => {
    const topic = `negative-${compression}`
    await broker.createTopic(client, topic)
    for (const time of [-1, -5000, 0])
      expect((await produce(client, topic, batchOf([time], { compression }))).errorCode).toBe(0)
    const { records } = await fetchOne(client, topic, { fetchOffset: 0, partitionMaxBytes: 1 })
    expect([batchMaxTimestamp(records!, 0), decodeRecords(records!)[0]!.timestamp]).toEqual([-1, -1])
    expect(await offsetAt(client, topic, 0)).toMatchObject({ errorCode: 0, offset: 2, timestamp: 0 })
  })

  it('is not trusted for validation: each out-of-range record is reported', async () => {
    const topic = `ranges-${compression}`
    await broker.createTopic(client, topic, { 'message.timestamp.before.max.ms': '1000000' })
    const ahead = now + 7_200_000
    const setValidHeader = (it: Buffer) => it.writeBigInt64BE(BigInt(now), 35)
    const rejected = await produce(
      client,
      topic,
      batchOf([now, ahead, now - 2_000_000, -1], { compression }, setValidHeader),
    )
    expect(rejected).toMatchObject({ errorCode: ERROR_CODES.INVALID_TIMESTAMP, baseOffset: -1 })
    expect(rejected.recordErrors.map(({ batchIndex }) => batchIndex)).toEqual([1, 2])
    expect(rejected.errorMessage).toContain('3600000 ms in the future')
  })

  it('is never out of range with LogAppendTime', async () => {
    const topic = `appended-${compression}`
    await broker.createTopic(client, topic, { 'message.timestamp.type': 'LogAppendTime' })
    expect((await produce(client, topic, batchOf([now + 10 ** 10], { compression }))).errorCode).toBe(0)
  })
})

it('G6: keeps producer order across batches decompressed on and off the event loop', async () => {
  await broker.createTopic(client, 'ordered', { 'max.message.bytes': '20000000' })
  const value = Buffer.alloc(3_000_000, 'some words that repeat, ')
  const sent = Array.from({ length: 12 }, (_, index) =>
    produce(
      client,
      'ordered',
      encodeBatch({
        compression: (['gzip', 'none', 'zstd', 'lz4'] as const)[index % 4]!,
        producerId: 5,
        producerEpoch: 0,
        baseSequence: index,
        records: [{ timestamp: now, key: null, value: index % 2 === 0 ? value : null }],
      }),
    ),
  )
  const responses = await Promise.all(sent)
  expect(responses.map(({ errorCode, baseOffset }) => [errorCode, baseOffset])).toEqual(
    sent.map((_, index) => [0, index]),
  )
})

describe('a request with many rejected batches', () => {
  it('gets at most 1000 record errors', async () => {
    await broker.createTopic(client, 'compacted-many', { 'cleanup.policy': 'compact' }, 20)
    const records = Array.from({ length: 1000 }, () => ({ timestamp: now, key: null, value: null }))
    const batch = encodeBatch({ records, compression: 'gzip' })
    const { responses } = await client.call('Produce', 9, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 30_000,
      topicData: [
        {
          name: 'compacted-many',
          topicId: ZERO_UUID,
          partitionData: Array.from({ length: 20 }, (_, index) => ({ index, records: Buffer.from(batch) })),
        },
      ],
    })
    const { partitionResponses } = responses[0]!
    const codes = new Set(partitionResponses.map(({ errorCode }) => errorCode))
    expect([...codes]).toEqual([ERROR_CODES.INVALID_RECORD])
    expect(partitionResponses.flatMap(({ recordErrors }) => recordErrors)).toHaveLength(1000)
  })
})
