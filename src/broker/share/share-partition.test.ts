import { setImmediate as settle } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { EMPTY_SOURCE } from '../../base/byte-source.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { fixedLimits, MemoryPool } from '../../base/memory-pool.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { staticGroupSettings } from '../options/group-settings.ts'
import { DelayedFetch } from '../partition/purgatory.ts'
import { ACKNOWLEDGE_TYPE } from './acknowledgements.ts'
import { ShareCounters } from './share-counters.ts'
import { type ShareLog, SharePartition } from './share-partition.ts'
import { type ShareStateWrite, type ShareWriteResult, STORED_STATE } from './state/share-state-store.ts'

const { accept, release, reject } = ACKNOWLEDGE_TYPE

function setUp(configs = {}, passBarrier = async () => true) {
  const environment = new ManualEnvironment()
  const memory = new MemoryPool(fixedLimits(1000)).of('alice')
  const writes: (ShareStateWrite & { resolve(result: ShareWriteResult): void })[] = []
  const log: ShareLog = {
    isLeader: true,
    startOffset: 0,
    readEndOffset: 10,
    listBatches: async (range) => [{ ...range, kind: 'records', byteLength: 100 }],
    read: async ({ endOffset }) => ({ source: EMPTY_SOURCE, endOffset }),
    copyRecords: async () => [],
  }
  const share = new SharePartition(
    {
      log,
      environment,
      memory,
      counters: new ShareCounters(),
      settings: () => staticGroupSettings({}, configs)('group').share,
      passBarrier,
      write: (write) => new Promise((resolve) => writes.push({ ...write, resolve })),
      canRouteDeadLetters: async () => true,
      onClosed: () => {},
    },
    { stateEpoch: 1, startOffset: 0, runs: [] },
  )
  const acquire = () =>
    share.acquire({ owner: 'a', recordsMax: 10, batchSize: 10, isRecordLimit: false }, 1000)
  const acknowledge = (...acknowledgeTypes: number[]) =>
    share.acknowledge('a', [{ firstOffset: 0, lastOffset: acknowledgeTypes.length - 1, acknowledgeTypes }])
  const complete = (result: ShareWriteResult) => {
    writes.shift()!.resolve(result)
    return settle()
  }
  return { share, log, environment, memory, writes, acquire, acknowledge, complete }
}

it.each(['fenced', 'unavailable'] as const)(
  'closes and frees its resources if a write is %s',
  async (result) => {
    const { share, environment, memory, acquire, acknowledge, complete } = setUp()
    await acquire()
    const acknowledged = acknowledge(accept)
    await complete(result)
    expect(await acknowledged).toMatchObject({ errorCode: ERROR_CODES.NOT_LEADER_OR_FOLLOWER })
    expect([share.isOpen, memory.usedBytes, environment.pendingTimers]).toEqual([false, 0, 0])
  },
)

it('reports a lost lock for offsets that were delivered before the state was reloaded', async () => {
  const { share, acquire } = setUp()
  await acquire()
  const batches = [{ firstOffset: 10, lastOffset: 12, acknowledgeTypes: [accept] }]
  expect((await share.acknowledge('b', batches, 12))?.errorCode).toBe(ERROR_CODES.INVALID_RECORD_STATE)
  expect((await share.acknowledge('b', batches, 11))?.errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
})

it('is blocked by a lock owner only if the window is full and another consumer waits', async () => {
  const { share, log, acquire } = setUp({ 'share.partition.max.record.locks': '100' })
  Object.assign(log, { readEndOffset: 200 })
  new DelayedFetch(1, () => {}).watch(share.waiters)
  for (let count = 0; count < 100; count += 10) {
    expect(share.isBlockedBy('a')).toBe(false)
    await acquire()
  }
  expect(share.isBlockedBy('a')).toBe(false)
  new DelayedFetch(1, () => {}).watch(share.waiters)
  expect([share.isBlockedBy('a'), share.isBlockedBy('b')]).toEqual([true, false])
})

it('wakes a waiting fetch once an expiry is stored', async () => {
  const { share, environment, acquire, complete } = setUp()
  await acquire()
  new DelayedFetch(1, () => {}).watch(share.waiters)
  environment.advance(30_000)
  expect(share.waiters.count).toBe(1)
  await complete('stored')
  expect(share.waiters.count).toBe(0)
})

it('counts no delivery for records that could not be read', async () => {
  const { log, acquire } = setUp()
  log.read = async () => null
  expect((await acquire()).errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
  log.read = async ({ baseOffset }) => ({ source: EMPTY_SOURCE, endOffset: baseOffset + 5 })
  for (const firstOffset of [0, 5])
    expect((await acquire()).ranges).toEqual([{ firstOffset, lastOffset: firstOffset + 4, deliveryCount: 1 }])
})

it('retries a blocked dead letter until it is stored', async () => {
  const { environment, writes, acquire, acknowledge, complete } = setUp({
    'errors.deadletterqueue.topic.name': 'dlq.a',
  })
  await acquire()
  void acknowledge(accept, reject)
  await complete('stored')
  await complete('blocked')
  environment.advance(1000)
  await settle()
  expect(writes).toMatchObject([{ startOffset: 1, deadLetters: [{ offset: 1, cause: 'rejected' }] }])
  await complete('stored')
  expect(writes).toEqual([])
})

it('closes if its window outgrows the memory limit', async () => {
  const { share, memory, acquire, acknowledge } = setUp()
  await acquire()
  void acknowledge(release, accept, release, accept, release, accept, release)
  expect([share.isOpen, memory.usedBytes]).toEqual([false, 0])
})

it.each([
  ['archived', 'has no dead-letter topic', true, {}],
  ['rejected', 'was stale', true, { 'errors.deadletterqueue.topic.name': 'dlq.a' }],
  ['rejected', 'cannot be confirmed', false, {}],
] as const)('stores a rejection as %s if the config %s', async (state, _, isCurrent, currentConfigs) => {
  const configs = {}
  const { writes, acquire, acknowledge } = setUp(configs, async () => {
    Object.assign(configs, currentConfigs)
    return isCurrent
  })
  await acquire()
  void acknowledge(reject)
  await settle()
  expect(writes).toMatchObject([{ runs: [[0, 0, STORED_STATE[state], 1]] }])
})

it('writes the dead letter of a record that is deleted while its rejection is being stored', async () => {
  const { log, writes, acquire, acknowledge, complete } = setUp({
    'errors.deadletterqueue.topic.name': 'dlq.a',
  })
  await acquire()
  void acknowledge(reject)
  Object.assign(log, { startOffset: 1 })
  await acquire()
  await complete('stored')
  expect(writes).toMatchObject([{ startOffset: 0, deadLetters: [{ offset: 0 }] }])
})

it('delivers nothing if leadership is lost while it lists batches', async () => {
  const { log, acquire } = setUp()
  const { listBatches } = log
  log.listBatches = (...args) => listBatches(...args).finally(() => Object.assign(log, { isLeader: false }))
  expect((await acquire()).ranges).toEqual([])
})
