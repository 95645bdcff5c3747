import { afterAll, beforeAll, expect, it } from 'vitest'
import { loadCompression } from '../../../src/protocol/compression.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { batchCompression } from '../../../src/protocol/record-batch.ts'
import { decodeRecords, encodeBatch } from '../../../src/protocol/records.ts'
import { type BrokerProcess, startBroker } from '../../support/brokers/broker-process.ts'
import { createTopic } from '../../support/clients/create-topic.ts'
import { createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../../support/clients/wire-client.ts'
import { uniqueName } from '../../support/data/unique-names.ts'

// Uses the built broker, because only that runs worker threads.

let broker: BrokerProcess
let client: WireClient
const topic = uniqueName('threads')

beforeAll(async () => {
  await loadCompression()
  broker = await startBroker()
  await createTopic(broker.bootstrap, topic, 2)
  client = await WireClient.open(broker.port)
})

afterAll(async () => {
  client.close()
  await broker.stop()
})

const CODECS = ['gzip', 'snappy', 'lz4', 'zstd'] as const
const LARGE = Buffer.alloc(6_000_000, 'some words that repeat, ')

it('G6: keeps producer order across batches decompressed on worker threads and on the event loop', async () => {
  const sent = Array.from({ length: 16 }, (_, index) =>
    produce(
      client,
      topic,
      encodeBatch({
        compression: CODECS[index % 4]!,
        producerId: 5,
        producerEpoch: 0,
        baseSequence: index,
        records: [{ timestamp: Date.now(), key: null, value: index % 3 === 0 ? null : LARGE }],
      }),
    ),
  )
  const responses = await Promise.all(sent)
  expect(responses.map(({ errorCode, baseOffset }) => [errorCode, baseOffset])).toEqual(
    sent.map((_, index) => [0, index]),
  )
})

it('G6: keeps producer order for pipelined small batches, whichever thread decompresses them', async () => {
  const value = Buffer.alloc(300_000, 'some words that repeat, ')
  const sent = Array.from({ length: 64 }, (_, index) => {
    const compression = (['none', ...CODECS] as const)[index % 5]!
    const records = [{ timestamp: Date.now(), key: null, value: index % 7 === 0 ? null : value }]
    const batch = encodeBatch({ compression, producerId: 6, producerEpoch: 0, baseSequence: index, records })
    return produce(client, topic, batch, { index: 1 })
  })
  const responses = await Promise.all(sent)
  expect(responses.map(({ errorCode, baseOffset }) => [errorCode, baseOffset])).toEqual(
    sent.map((_, index) => [0, index]),
  )
})

it.each(CODECS)('reports each invalid record that a worker thread finds (%s)', async (compression) => {
  const now = Date.now()
  const batch = encodeBatch({
    compression,
    records: [now, now + 7_200_000, now].map((timestamp) => ({ timestamp, key: null, value: LARGE })),
  })
  const { errorCode, recordErrors } = await produce(client, topic, batch, { index: 1 })
  expect(errorCode).toBe(ERROR_CODES.INVALID_TIMESTAMP)
  expect(recordErrors.map(({ batchIndex }) => batchIndex)).toEqual([1])
})

it('recompresses to the topic codec on a worker thread and keeps the timestamps', async () => {
  const lz4Topic = uniqueName('packed')
  expect(await createTopics(client, [lz4Topic], { 'compression.type': 'lz4' })).toBe(0)
  const now = Date.now()
  const records = [now, now + 9].map((timestamp) => ({ timestamp, key: null, value: LARGE }))
  expect((await produce(client, lz4Topic, encodeBatch({ compression: 'zstd', records }))).errorCode).toBe(0)
  const { records: read } = await fetchOne(client, lz4Topic, { fetchOffset: 0, partitionMaxBytes: 1 })
  expect(batchCompression(read!, 0)).toBe('lz4')
  expect(decodeRecords(read!).map(({ timestamp }) => timestamp)).toEqual([now, now + 9])
})
