import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { PartitionRegistry } from '../../../src/broker/partition/partition-registry.ts'
import type { RequestOf } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultShareFetchRequest } from '../../../src/protocol/generated/share-groups.ts'
import { batchBaseOffset } from '../../../src/protocol/record-batch.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

const ACCEPT = 1
const RELEASE = 2
const WAIT = { maxWaitMs: 600_000 }

let broker: MemoryBroker
let admin: WireClient
let queueCount = 0

beforeAll(async () => {
  broker = await MemoryBroker.start({
    'offsets.topic.num.partitions': '1',
    'transaction.state.log.num.partitions': '1',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
    'http.listener': '127.0.0.1:0',
    'log.cleaner.backoff.ms': '20',
  })
  admin = await broker.connect()
})

afterAll(() => broker.stop())

/** Creates a topic and a share group with the same name. The group has no start offset yet. */
async function createQueue(groupConfigs: Record<string, string> = {}, topicConfigs = {}) {
  const name = `queue-${queueCount++}`
  await broker.createTopic(admin, name, topicConfigs)
  const configs = Object.entries({ 'share.auto.offset.reset': 'earliest', ...groupConfigs }).map(
    ([name, value]) => ({ name, value, configOperation: 0 }),
  )
  const resources = [{ resourceType: 32, resourceName: name, configs }]
  await admin.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false })
  const producer = new TransactionalClient(admin, name)
  await producer.findCoordinators(name)
  const reset = (startOffset: number) =>
    admin.call('AlterShareGroupOffsets', 0, {
      groupId: name,
      topics: [{ topicName: name, partitions: [{ partitionIndex: 0, startOffset }] }],
    })
  await expect.poll(async () => (await reset(-1)).errorCode).toBe(0)
  const { topicId } = (await reset(-1)).responses[0]!
  const write = (count: number, bytes = 1) =>
    produce(admin, name, batchOf(Array(count).fill('x'.repeat(bytes))))
  const consumer = async (memberId = 'a') => {
    const client = await broker.connect()
    let epoch = 0
    /** Fetches, and returns the acquired ranges as `first-last#count` with the other response fields. */
    const fetch = async (overrides: Partial<RequestOf<'ShareFetch'>> = {}, ...acknowledged: number[][]) => {
      const acknowledgementBatches = acknowledged.map(([first, last, ...acknowledgeTypes]) => ({
        firstOffset: first!,
        lastOffset: last!,
        acknowledgeTypes,
      }))
      const response = await client.call('ShareFetch', 2, {
        ...defaultShareFetchRequest(),
        groupId: name,
        memberId,
        shareSessionEpoch: epoch++,
        maxRecords: 500,
        batchSize: 500,
        topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
        ...overrides,
      })
      const partition = response.responses[0]?.partitions[0]
      const ranges = partition?.acquiredRecords.map(
        (range) => `${range.firstOffset}-${range.lastOffset}#${range.deliveryCount}`,
      )
      return { ...response, ...partition, ranges: ranges?.join(' ') ?? '' }
    }
    return Object.assign(fetch, { client })
  }
  return { name, topicId, producer, reset, write, consumer }
}

async function restart(): Promise<void> {
  await broker.restart()
  admin = await broker.connect()
}

it('delivers no records if a quorum does not confirm the leader', async () => {
  const queue = await createQueue()
  const fetch = await queue.consumer()
  const get = vi.spyOn(PartitionRegistry.prototype, 'get')
  await queue.write(1)
  const registry = get.mock.contexts[0] as PartitionRegistry
  get.mockRestore()
  vi.spyOn(registry.get(queue.name, 0)!.replica, 'confirmLeadership').mockResolvedValue(false)
  expect(await fetch()).toMatchObject({ errorCode: ERROR_CODES.NOT_LEADER_OR_FOLLOWER, ranges: '' })
})

it('wakes a waiting fetch for new records, a release, a closed session and a lost connection', async () => {
  const queue = await createQueue()
  const a = await queue.consumer('a')
  const b = await queue.consumer('b')
  const after = async <Result>(waiting: Promise<Result>, event: () => unknown) => {
    await fetchOne(admin, queue.name, { fetchOffset: 0 })
    await event()
    return waiting
  }
  expect((await after(a(WAIT), () => queue.write(3))).ranges).toBe('0-2#1')
  expect((await after(b(WAIT), () => a({ maxRecords: 0 }, [0, 0, RELEASE]))).ranges).toBe('0-0#2')
  expect((await after(b(WAIT), () => a({ shareSessionEpoch: -1 }, [1, 1, ACCEPT]))).ranges).toBe('2-2#2')
  expect((await after(a({ ...WAIT, shareSessionEpoch: 0 }), () => b.client.close())).ranges).toBe(
    '0-0#3 2-2#3',
  )
  expect((await broker.broker.metrics!.scrape()).text).toMatch(
    /^millrace_share_redelivered_records_total [1-9]/m,
  )
})

it('waits for MinBytes without holding locks', async () => {
  const queue = await createQueue()
  await queue.write(1)
  const waiting = (await queue.consumer('a'))({ ...WAIT, minBytes: 1000 })
  expect((await (await queue.consumer('b'))()).ranges).toBe('0-0#1')
  await queue.write(1, 1000)
  expect((await waiting).ranges).toBe('1-1#1')
})

it.each(['latest', 'by_duration:PT1H'])('keeps the start offset from %s across a restart', async (reset) => {
  const queue = await createQueue({ 'share.auto.offset.reset': reset })
  const records = [{ timestamp: Date.now() - 7_200_000, key: null, value: null }]
  await produce(admin, queue.name, batchOf([], { records }))
  expect(await (await queue.consumer())()).toMatchObject({ errorCode: 0, ranges: '' })
  await queue.write(2)
  await restart()
  expect((await (await queue.consumer())()).ranges).toBe('1-2#1')
})

it.each([10, 1000, 100_000])(
  'sends exactly the acquired batches of %d-byte records from disk',
  async (bytes) => {
    const queue = await createQueue()
    for (let index = 0; index < 6; index++) await queue.write(5, bytes)
    await restart()
    const fetch = await queue.consumer()
    const first = await fetch({ maxBytes: 1 })
    const next = await fetch({ maxRecords: 12 }, [0, 4, ACCEPT])
    expect([first.ranges, next.ranges, batchBaseOffset(next.records!, 0)]).toEqual(['0-4#1', '5-19#1', 5])
    expect(next.records!.length).toBe(3 * first.records!.length)
  },
)

it('stores and reloads the largest window with a different state at every offset', async () => {
  const queue = await createQueue()
  await queue.write(11_000)
  const fetch = await queue.consumer()
  expect((await fetch()).ranges).toBe('0-9999#1')
  const types = Array.from({ length: 10_000 }, (_, offset) => (offset % 2 === 0 ? RELEASE : ACCEPT))
  expect((await fetch({ maxRecords: 0 }, [0, 9999, ...types])).acknowledgeErrorCode).toBe(0)
  await restart()
  expect((await (await queue.consumer())()).acquiredRecords).toHaveLength(5000)
})

it('follows a reset and DeleteRecords in an open session', async () => {
  const queue = await createQueue()
  const fetch = await queue.consumer()
  await queue.write(10)
  await fetch()
  await queue.reset(2)
  expect((await fetch({ ...WAIT, maxRecords: 1, shareAcquireMode: 1 })).ranges).toBe('2-2#1')
  const topics = [{ name: queue.name, partitions: [{ partitionIndex: 0, offset: 7 }] }]
  await admin.call('DeleteRecords', 2, { topics, timeoutMs: 5000 })
  expect(await fetch({}, [2, 2, ACCEPT])).toMatchObject({ acknowledgeErrorCode: 0, ranges: '7-9#1' })
})

it('skips released and new offsets that compaction has removed', async () => {
  const compacted = {
    'cleanup.policy': 'compact',
    'segment.bytes': '1048576',
    'min.cleanable.dirty.ratio': '0',
  }
  const queue = await createQueue({}, compacted)
  const fetch = await queue.consumer()
  await queue.write(1, 600_000)
  await fetch()
  for (let index = 0; index < 3; index++) await queue.write(1, 600_000)
  const firstOffset = async () =>
    batchBaseOffset((await fetchOne(admin, queue.name, { fetchOffset: 0 })).records!, 0)
  await expect.poll(firstOffset, { timeout: 10_000 }).toBe(2)
  expect((await fetch(WAIT, [0, 0, RELEASE])).ranges).toBe('2-2#1')
  expect((await fetch(WAIT, [2, 2, ACCEPT])).ranges).toBe('3-3#1')
  // Only offsets below the start offset can be acknowledged twice.
  expect((await fetch({}, [0, 2, ACCEPT])).acknowledgeErrorCode).toBe(0)
})

it.each([
  ['read_committed', '0-1#1 3-5#1'],
  ['read_uncommitted', '0-6#1'],
])('delivers the same offsets as Kafka 4.3 with %s', async (level, ranges) => {
  const { name, producer, consumer } = await createQueue({ 'share.isolation.level': level })
  await producer.init()
  for (const [sequence, isCommit] of [true, false, true, null].entries()) {
    await expect.poll(() => producer.addPartitions({ [name]: [0] })).toEqual(['NONE'])
    await producer.write(name, sequence)
    if (isCommit !== null) await producer.end(isCommit)
  }
  expect((await (await consumer())()).ranges).toBe(ranges)
})

it('reports unknown topics, groups and acquire modes with specific errors', async () => {
  const { consumer } = await createQueue()
  const topics = [{ topicId: ZERO_UUID, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }]
  for (const [overrides, errorCode] of [
    [{ topics }, ERROR_CODES.UNKNOWN_TOPIC_ID],
    [{ groupId: 'unknown' }, ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION],
    [{ shareAcquireMode: 2 }, ERROR_CODES.INVALID_REQUEST],
  ] as const)
    expect((await (await consumer())({ ...WAIT, ...overrides })).errorCode).toBe(errorCode)
})

it.each([
  ['TOPIC_AUTHORIZATION_FAILED', 2],
  ['GROUP_AUTHORIZATION_FAILED', 3],
] as const)('ends a waiting fetch with %s after READ is revoked', async (error, resourceType) => {
  const queue = await createQueue()
  const fetch = await queue.consumer()
  await queue.write(1)
  await fetch()
  const waiting = fetch({ ...WAIT, topics: [] })
  const acl = {
    resourceType,
    resourceName: queue.name,
    resourcePatternType: 3,
    principal: 'User:*',
    host: '*',
  }
  const allowOnlyWrite = { ...acl, operation: 4, permissionType: 3 }
  await admin.call('CreateAcls', 3, { creations: [allowOnlyWrite] })
  await queue.write(1)
  expect(await waiting).toMatchObject({ errorCode: ERROR_CODES[error], ranges: '' })
  const denied = await fetch({}, [0, 0, ACCEPT])
  expect(denied.acknowledgeErrorCode ?? denied.errorCode).toBe(ERROR_CODES[error])
})

it('acquires nothing for a client that has exceeded its quota', async () => {
  const queue = await createQueue()
  const setQuota = (remove: boolean) =>
    admin.call('AlterClientQuotas', 1, {
      entries: [
        {
          entity: [{ entityType: 'client-id', entityName: null }],
          ops: [{ key: 'consumer_byte_rate', value: 100, remove }],
        },
      ],
      validateOnly: false,
    })
  for (let index = 0; index < 2; index++) await queue.write(1, 100_000)
  await setQuota(false)
  expect((await (await queue.consumer('a'))()).ranges).toBe('0-0#1')
  const throttled = await (await queue.consumer('b'))(WAIT)
  expect([throttled.ranges, throttled.throttleTimeMs > 0]).toEqual(['', true])
  await setQuota(true)
  expect((await (await queue.consumer('c'))()).ranges).toBe('1-1#1')
})
