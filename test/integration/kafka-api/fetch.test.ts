import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../src/protocol/generated/produce-fetch.ts'
import { batchBaseOffset, batchLeaderEpoch, batchNextOffset } from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

let broker: MemoryBroker
let client: WireClient
let writer: WireClient

beforeAll(async () => {
  broker = await MemoryBroker.start()
  client = await broker.connect()
  writer = await broker.connect()
  await broker.createTopic(client, 'three')
  for (const values of [['a', 'b'], ['c', 'd', 'e'], ['f']]) await produce(client, 'three', batchOf(values))
})

afterAll(() => broker.stop())

describe('Fetch', () => {
  it('E5: returns the batch that contains the fetch offset', async () => {
    const { records } = await fetchOne(client, 'three', { fetchOffset: 3 })
    expect(batchBaseOffset(records!, 0)).toBe(2)
  })

  it('E3: returns the entire first batch even if it exceeds every size limit', async () => {
    await broker.createTopic(client, 'large')
    const value = 'x'.repeat(100_000)
    await produce(client, 'large', batchOf([value]))
    const { records } = await fetchOne(
      client,
      'large',
      { fetchOffset: 0, partitionMaxBytes: 10 },
      { maxBytes: 10 },
    )
    expect(decodeRecords(records!)[0]!.value!.length).toBe(100_000)
  })

  it('E4: returns only complete batches within the limit after the first', async () => {
    const all = (await fetchOne(client, 'three', { fetchOffset: 0 })).records!
    const firstTwo = (await fetchOne(client, 'three', { fetchOffset: 0, partitionMaxBytes: all.length - 1 }))
      .records!
    expect(batchNextOffset(firstTwo, 0)).toBe(2)
    expect(firstTwo.equals(all.subarray(0, firstTwo.length))).toBe(true)
    expect(firstTwo.length).toBeLessThan(all.length)
  })

  it('keeps the order of the request if topics alternate', async () => {
    const order = [
      ['three', 1],
      ['other', 0],
      ['three', 0],
    ] as const
    const topics = order.map(([topic, partition]) => ({
      topic,
      topicId: ZERO_UUID,
      partitions: [{ ...defaultFetchRequestTopicPartition(), partition }],
    }))
    const { responses } = await client.call('Fetch', 12, { ...defaultFetchRequest(), topics })
    expect(responses).toMatchObject(
      order.map(([topic, partitionIndex]) => ({ topic, partitions: [{ partitionIndex }] })),
    )
  })

  it('E6, E7: returns empty, non-null records and no error at the log end', async () => {
    const { errorCode, records, highWatermark } = await fetchOne(client, 'three', { fetchOffset: 6 })
    expect([errorCode, records!.length, highWatermark]).toEqual([0, 0, 6])
  })

  it('E7: returns OFFSET_OUT_OF_RANGE with unknown watermarks beyond the log end', async () => {
    const response = await fetchOne(client, 'three', { fetchOffset: 7 })
    expect([response.errorCode, response.highWatermark, response.logStartOffset]).toEqual([
      ERROR_CODES.OFFSET_OUT_OF_RANGE,
      -1,
      -1,
    ])
  })

  it('E1, E2: completes a waiting fetch as soon as a batch is committed', async () => {
    await broker.createTopic(client, 'awaited')
    const waiting = fetchOne(client, 'awaited', { fetchOffset: 0 }, { maxWaitMs: 600_000 })
    await produce(writer, 'awaited', batchOf(['now']))
    const { records } = await waiting
    expect(decodeRecords(records!)[0]!.value!.toString()).toBe('now')
  })

  it('E1: returns errors without waiting', async () => {
    const response = await fetchOne(client, 'nowhere', { fetchOffset: 0 }, { maxWaitMs: 600_000 })
    expect(response.errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
  })

  it('E16: returns no preferred read replica', async () => {
    expect((await fetchOne(client, 'three', { fetchOffset: 0 }, { rackId: 'r1' })).preferredReadReplica).toBe(
      -1,
    )
  })

  it('H4, C6: returns batches with the epoch of the leader that appended them', async () => {
    const { records } = await fetchOne(client, 'three', { fetchOffset: 0 })
    expect(batchLeaderEpoch(records!, 0)).toBe(1)
  })

  it('E9: returns UNKNOWN_TOPIC_ID for an unknown topic ID', async () => {
    const topicId = '0123456789abcdef' as typeof ZERO_UUID
    const partition = { ...defaultFetchRequestTopicPartition(), partitionMaxBytes: 1000 }
    const response = await client.call('Fetch', 13, {
      ...defaultFetchRequest(),
      topics: [{ topic: '', topicId, partitions: [partition] }],
    })
    expect(response.responses[0]!.partitions[0]!.errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_ID)
  })

  it('E10: rejects newer leader epochs, and reports no divergence for an empty log', async () => {
    const at = (currentLeaderEpoch: number) =>
      fetchOne(client, 'three', { fetchOffset: 0, currentLeaderEpoch })
    expect((await at(0)).errorCode).toBe(0)
    expect((await at(1)).errorCode).toBe(0)
    expect((await at(9)).errorCode).toBe(ERROR_CODES.UNKNOWN_LEADER_EPOCH)
    await broker.createTopic(client, 'parted')
    const diverged = await fetchOne(client, 'parted', { fetchOffset: 0, lastFetchedEpoch: 0 })
    expect([diverged.errorCode, diverged.divergingEpoch]).toEqual([0, { epoch: -1, endOffset: -1 }])
  })

  it('C15: completes waiting fetches when the topic is deleted', async () => {
    await broker.createTopic(client, 'doomed')
    const waiting = fetchOne(client, 'doomed', { fetchOffset: 0 }, { maxWaitMs: 600_000 })
    await writer.call('DeleteTopics', 3, { topics: [], topicNames: ['doomed'], timeoutMs: 1000 })
    expect((await waiting).errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
  })

  it('E8: remembers the partitions of a session and returns only those that changed', async () => {
    await broker.createTopic(client, 'session', {}, 2)
    const targets = [0, 1].map((partition) => ({
      ...defaultFetchRequestTopicPartition(),
      partition,
      partitionMaxBytes: 1024,
    }))
    const full = { ...defaultFetchRequest(), sessionEpoch: 0 }
    const topic = { topic: 'session', topicId: ZERO_UUID }
    const opened = await client.call('Fetch', 11, { ...full, topics: [{ ...topic, partitions: targets }] })
    expect(opened.sessionId).toBeGreaterThan(0)
    expect(opened.responses[0]!.partitions.length).toBe(2)
    const next = (sessionEpoch: number) =>
      client.call('Fetch', 11, { ...full, sessionId: opened.sessionId, sessionEpoch, topics: [] })
    expect((await next(1)).responses).toEqual([])
    await produce(writer, 'session', batchOf(['news']), { index: 1 })
    const update = await next(2)
    expect(update.responses[0]!.partitions.map(({ partitionIndex }) => partitionIndex)).toEqual([1])
  })

  it('notices records, a seek and a deletion in the idle partitions of a large session', async () => {
    await broker.createTopic(client, 'wide', {}, 20)
    const session = { ...defaultFetchRequest(), sessionId: 0, sessionEpoch: 0, minBytes: 1 }
    const next = async (maxWaitMs: number, fetchOffset = 0, ...indexes: number[]) => {
      const partitions = indexes.map((partition) => ({
        ...defaultFetchRequestTopicPartition(),
        partition,
        fetchOffset,
      }))
      const topics = [{ topic: 'wide', topicId: ZERO_UUID, partitions }]
      const { sessionId, responses } = await client.call('Fetch', 11, { ...session, maxWaitMs, topics })
      Object.assign(session, { sessionId, sessionEpoch: session.sessionEpoch + 1 })
      return responses.flatMap((topic) => topic.partitions.map(({ partitionIndex }) => partitionIndex))
    }
    expect(await next(0, 0, ...Array(20).keys())).toHaveLength(20)
    expect(await next(0)).toEqual([])
    await produce(writer, 'wide', batchOf(['before']), { index: 3 })
    expect(await next(600_000)).toEqual([3])
    const waiting = next(600_000, 1, 3)
    await produce(writer, 'wide', batchOf(['during']), { index: 7 })
    expect(await waiting).toEqual([7])
    expect(await next(0, 1, 7)).toEqual([])
    expect(await next(600_000, 0, 3)).toEqual([3])
    const doomed = next(600_000, 1, 3)
    await writer.call('DeleteTopics', 3, { topics: [], topicNames: ['wide'], timeoutMs: 1000 })
    expect(await doomed).not.toEqual([])
  })

  it('E18: merges repeated entries for one topic in the response', async () => {
    await broker.createTopic(client, 'pair', {}, 2)
    const partitions = [0, 1].map((partition) => ({ ...defaultFetchRequestTopicPartition(), partition }))
    const topic = { topic: 'pair', topicId: ZERO_UUID }
    const { responses } = await client.call('Fetch', 11, {
      ...defaultFetchRequest(),
      topics: [
        { ...topic, partitions: [partitions[0]!] },
        { ...topic, partitions: [partitions[1]!] },
      ],
    })
    expect(responses.length).toBe(1)
    expect(responses[0]!.partitions.length).toBe(2)
  })

  it('rejects a fetch with a replica ID', async () => {
    for (const version of [11, 12]) {
      const response = await fetchOne(client, 'three', { fetchOffset: 0 }, { version, replicaId: 2 })
      expect(response.errorCode).toBe(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
    }
  })

  it('D14: preserves null and empty keys, values and headers', async () => {
    await broker.createTopic(client, 'bytes')
    const records = [
      {
        key: null,
        value: Buffer.alloc(0),
        headers: [
          { key: 'h', value: null },
          { key: 'h', value: Buffer.alloc(0) },
        ],
      },
      { key: Buffer.alloc(0), value: null, headers: [] },
    ]
    await produce(client, 'bytes', batchOf([], { records }))
    const read = decodeRecords((await fetchOne(client, 'bytes', { fetchOffset: 0 })).records!)
    expect(read.map(({ key, value, headers }) => ({ key, value, headers }))).toEqual(records)
  })
})

describe('ListOffsets', () => {
  const queryOffset = async (topic: string, timestamp: number, version = 9, partitionIndex = 0) => {
    const { topics } = await client.call('ListOffsets', version, {
      replicaId: -1,
      isolationLevel: 0,
      timeoutMs: 1000,
      topics: [{ name: topic, partitions: [{ partitionIndex, currentLeaderEpoch: -1, timestamp }] }],
    })
    return topics[0]!.partitions[0]!
  }

  it('E13: resolves timestamps, and special timestamps from the version that introduced them', async () => {
    await broker.createTopic(client, 'timed')
    const times = [1_700_000_000_000, 1_700_000_005_000, 1_700_000_003_000]
    for (const timestamp of times)
      await produce(client, 'timed', batchOf([], { records: [{ timestamp, key: null, value: null }] }))
    const offset = async (timestamp: number, version?: number) =>
      (await queryOffset('timed', timestamp, version)).offset
    expect(await offset(-1)).toBe(3)
    expect(await offset(-2)).toBe(0)
    expect(await offset(-4)).toBe(0)
    expect(await offset(-5)).toBe(-1)
    expect(await queryOffset('timed', -3)).toMatchObject({ offset: 1, timestamp: times[1], leaderEpoch: 1 })
    expect(await offset(times[0]! + 1)).toBe(1)
    expect(await queryOffset('timed', times[1]! + 1)).toMatchObject({
      errorCode: 0,
      offset: -1,
      timestamp: -1,
    })
    expect((await queryOffset('timed', -3, 6)).errorCode).toBe(ERROR_CODES.UNSUPPORTED_VERSION)
    expect((await queryOffset('timed', -6, 9)).errorCode).toBe(ERROR_CODES.UNSUPPORTED_VERSION)
    expect((await queryOffset('timed', -6, 11)).offset).toBe(-1)
    expect((await queryOffset('timed', -1, 1)).leaderEpoch).toBe(-1)
  })

  it('returns UNKNOWN_TOPIC_OR_PARTITION for an unknown partition', async () => {
    expect((await queryOffset('three', -1, 9, 4)).errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
  })
})

describe('OffsetForLeaderEpoch', () => {
  it('E15, C6: each restart begins a new epoch at the end offset of the previous one', async () => {
    const restarted = await MemoryBroker.start()
    let ownClient = await restarted.connect()
    await restarted.createTopic(ownClient, 't')
    await produce(ownClient, 't', batchOf(['a', 'b']))
    await restarted.restart()
    ownClient = await restarted.connect()
    await produce(ownClient, 't', batchOf(['c']))
    const queryOffset = async (leaderEpoch: number) => {
      const { topics } = await ownClient.call('OffsetForLeaderEpoch', 4, {
        replicaId: -1,
        topics: [{ topic: 't', partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch }] }],
      })
      const { leaderEpoch: epoch, endOffset } = topics[0]!.partitions[0]!
      return [epoch, endOffset]
    }
    expect(await queryOffset(1)).toEqual([1, 2])
    expect(await queryOffset(2)).toEqual([2, 3])
    expect(await queryOffset(7)).toEqual([-1, -1])
    await restarted.stop()
  })
})
