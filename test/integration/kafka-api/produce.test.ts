import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { loadCompression } from '../../../src/protocol/compression.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { writeBatchCrc } from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

let broker: MemoryBroker
let client: WireClient

beforeAll(async () => {
  await loadCompression()
  broker = await MemoryBroker.start()
  client = await broker.connect()
  await broker.createTopic(client, 'plain')
})

afterAll(() => broker.stop())

describe('Produce', () => {
  it('D10: returns the base offset of the batch', async () => {
    await broker.createTopic(client, 'offsets')
    expect((await produce(client, 'offsets', batchOf(['a', 'b', 'c']))).baseOffset).toBe(0)
    expect((await produce(client, 'offsets', batchOf(['d']))).baseOffset).toBe(3)
  })

  it('D1, D15: rejects two batches for one partition, and message formats before v2', async () => {
    const two = Buffer.concat([batchOf(['a']), batchOf(['b'])])
    expect((await produce(client, 'plain', two)).errorCode).toBe(ERROR_CODES.INVALID_RECORD)
    for (const magic of [0, 1]) {
      const old = batchOf(['a'])
      old[16] = magic
      expect((await produce(client, 'plain', old)).errorCode).toBe(ERROR_CODES.INVALID_RECORD)
    }
  })

  it('D3: rejects a batch with a wrong CRC', async () => {
    const batch = batchOf(['a'])
    batch[batch.length - 1]! ^= 1
    expect((await produce(client, 'plain', batch)).errorCode).toBe(ERROR_CODES.CORRUPT_MESSAGE)
  })

  it('D4: rejects non-consecutive offset deltas and control batches', async () => {
    const gap = batchOf(['a', 'b'])
    gap.writeInt32BE(5, 23)
    writeBatchCrc(gap, 0)
    expect((await produce(client, 'plain', gap)).errorCode).toBe(ERROR_CODES.INVALID_RECORD)
    const control = batchOf(['a'], { isControl: true })
    expect((await produce(client, 'plain', control)).errorCode).toBe(ERROR_CODES.INVALID_RECORD)
  })

  it('D5: rejects a batch larger than max.message.bytes', async () => {
    await broker.createTopic(client, 'narrow', { 'max.message.bytes': '200' })
    expect((await produce(client, 'narrow', batchOf(['x'.repeat(300)]))).errorCode).toBe(
      ERROR_CODES.MESSAGE_TOO_LARGE,
    )
    expect((await produce(client, 'narrow', batchOf(['x']))).errorCode).toBe(0)
  })

  it('D6: accepts zstd only from version 7', async () => {
    const batch = (): Buffer => batchOf(['a'], { compression: 'zstd' })
    expect((await produce(client, 'plain', batch(), { version: 6 })).errorCode).toBe(
      ERROR_CODES.UNSUPPORTED_COMPRESSION_TYPE,
    )
    expect((await produce(client, 'plain', batch(), { version: 7 })).errorCode).toBe(0)
  })

  it('D7: rejects keyless records on a compacted topic and reports their indexes', async () => {
    await broker.createTopic(client, 'compacted', { 'cleanup.policy': 'compact' })
    const key = Buffer.from('k')
    const value = Buffer.from('v')
    const batch = batchOf([], {
      records: [
        { key, value },
        { key: null, value },
      ],
      compression: 'gzip',
    })
    const rejected = await produce(client, 'compacted', batch)
    expect(rejected.errorCode).toBe(ERROR_CODES.INVALID_RECORD)
    expect(rejected.recordErrors.map(({ batchIndex }) => batchIndex)).toEqual([1])
    const keyed = batchOf([], { records: [{ key, value: null }] })
    expect((await produce(client, 'compacted', keyed)).errorCode).toBe(0)
  })

  it('D8: rejects a timestamp more than an hour in the future', async () => {
    const timestamp = Date.now() + 2 * 3_600_000
    const batch = batchOf([], { records: [{ timestamp, key: null, value: null }] })
    expect((await produce(client, 'plain', batch)).errorCode).toBe(ERROR_CODES.INVALID_TIMESTAMP)
  })

  it('D8: stamps the batch and returns the timestamp with LogAppendTime', async () => {
    await broker.createTopic(client, 'stamped', { 'message.timestamp.type': 'LogAppendTime' })
    const before = Date.now()
    const batch = batchOf([], { records: [{ timestamp: 5, key: null, value: Buffer.from('v') }] })
    const { logAppendTimeMs } = await produce(client, 'stamped', batch)
    expect(logAppendTimeMs).toBeGreaterThanOrEqual(before)
    const { records } = await fetchOne(client, 'stamped', { fetchOffset: 0 })
    expect(decodeRecords(records!)[0]!.timestamp).toBe(logAppendTimeMs)
  })

  it('B4: rejects acks other than 0, 1 and all', async () => {
    expect((await produce(client, 'plain', batchOf(['a']), { acks: 2 })).errorCode).toBe(
      ERROR_CODES.INVALID_REQUIRED_ACKS,
    )
  })

  it('B3: sends no response for acks=0, and closes the connection on an error', async () => {
    await broker.createTopic(client, 'quiet')
    const other = await broker.connect()
    const request = (topic: string) => ({
      transactionalId: null,
      acks: 0,
      timeoutMs: 1000,
      topicData: [
        {
          name: topic,
          topicId: ZERO_UUID,
          partitionData: [{ index: 0, records: batchOf(['q']) }],
        },
      ],
    })
    other.sendOneWay('Produce', 9, request('quiet'))
    // A response to the Produce request would fail this call with a mismatched correlation ID.
    await other.call('ApiVersions', 0, { clientSoftwareName: '', clientSoftwareVersion: '' })
    const read = await fetchOne(client, 'quiet', { fetchOffset: 0 }, { maxWaitMs: 5000 })
    expect(decodeRecords(read.records!)[0]!.value!.toString()).toBe('q')
    const third = await broker.connect()
    third.sendOneWay('Produce', 9, request('no-such-topic'))
    await third.closed
  })

  it('D12: min.insync.replicas is capped at the number of replicas', async () => {
    await broker.createTopic(client, 'wide', { 'min.insync.replicas': '2' })
    expect(await produce(client, 'wide', batchOf(['a']))).toMatchObject({ errorCode: 0, baseOffset: 0 })
  })

  it('D9: returns a separate result for exactly the requested partitions', async () => {
    await broker.createTopic(client, 'several', {}, 3)
    const partition = (index: number) => ({ index, records: batchOf(['a']) })
    const { responses } = await client.call('Produce', 9, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 30_000,
      topicData: [
        { name: 'several', topicId: ZERO_UUID, partitionData: [partition(2), partition(7), partition(0)] },
        { name: 'nowhere', topicId: ZERO_UUID, partitionData: [partition(1)] },
      ],
    })
    const results = responses.map(({ name, partitionResponses }) => [
      name,
      partitionResponses.map(({ index, errorCode }) => [index, errorCode]),
    ])
    expect(results).toEqual([
      [
        'several',
        [
          [2, 0],
          [7, ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION],
          [0, 0],
        ],
      ],
      ['nowhere', [[1, ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION]]],
    ])
  })

  it('rejects writes to internal topics', async () => {
    await client.call('FindCoordinator', 3, { key: 'g', keyType: 0, coordinatorKeys: [] })
    expect((await produce(client, '__consumer_offsets', batchOf(['a']))).errorCode).toBe(
      ERROR_CODES.INVALID_TOPIC_EXCEPTION,
    )
  })

  it('returns UNKNOWN_TOPIC_OR_PARTITION for an unknown topic or partition', async () => {
    expect((await produce(client, 'nowhere', batchOf(['a']))).errorCode).toBe(
      ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
    )
    expect((await produce(client, 'plain', batchOf(['a']), { index: 9 })).errorCode).toBe(
      ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
    )
  })
})

describe('an idempotent producer', () => {
  it('G1: gets the original offset for a duplicate batch, which is stored once', async () => {
    await broker.createTopic(client, 'idempotent')
    const identity = { producerId: 7000, producerEpoch: 0 }
    for (let baseSequence = 0; baseSequence < 5; baseSequence++)
      await produce(client, 'idempotent', batchOf(['a'], { ...identity, baseSequence }))
    const duplicate = await produce(client, 'idempotent', batchOf(['a'], { ...identity, baseSequence: 2 }))
    expect([duplicate.errorCode, duplicate.baseOffset]).toEqual([0, 2])
    expect((await fetchOne(client, 'idempotent', { fetchOffset: 0 })).highWatermark).toBe(5)
  })

  it('G1, G4: is rejected for a sequence gap or a stale epoch', async () => {
    const batch = (producerEpoch: number, baseSequence: number): Buffer =>
      batchOf(['a'], { producerId: 7001, producerEpoch, baseSequence })
    expect((await produce(client, 'plain', batch(1, 0))).errorCode).toBe(0)
    expect((await produce(client, 'plain', batch(1, 5))).errorCode).toBe(
      ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER,
    )
    expect((await produce(client, 'plain', batch(0, 1))).errorCode).toBe(ERROR_CODES.INVALID_PRODUCER_EPOCH)
  })

  it('G5: has its state restored from the snapshot and the log after a restart', async () => {
    const restarted = await MemoryBroker.start()
    let ownClient = await restarted.connect()
    await restarted.createTopic(ownClient, 't')
    const batch = (baseSequence: number): Buffer =>
      batchOf(['a'], { producerId: 7002, producerEpoch: 0, baseSequence })
    await produce(ownClient, 't', batch(0))
    await produce(ownClient, 't', batch(1))
    await restarted.restart()
    ownClient = await restarted.connect()
    expect((await produce(ownClient, 't', batch(1))).baseOffset).toBe(1)
    expect((await produce(ownClient, 't', batch(3))).errorCode).toBe(ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER)
    expect((await produce(ownClient, 't', batch(2))).baseOffset).toBe(2)
    await restarted.stop()
  })

  it('G7: gets a unique producer ID, even after a restart', async () => {
    const restarted = await MemoryBroker.start()
    const request = { transactionalId: null, transactionTimeoutMs: 1000, producerId: -1, producerEpoch: -1 }
    const ids = new Set<number>()
    for (let round = 0; round < 2; round++) {
      const ownClient = await restarted.connect()
      for (let index = 0; index < 3; index++) {
        const { errorCode, producerId } = await ownClient.call('InitProducerId', 4, request as never)
        expect(errorCode).toBe(0)
        expect(ids.has(producerId)).toBe(false)
        ids.add(producerId)
      }
      await restarted.restart()
    }
    await restarted.stop()
  })
})
