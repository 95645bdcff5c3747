import { describe, expect, it, vi } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { READ_BUDGET_BYTES } from '../../../src/broker/archive/block-cache.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../src/protocol/generated/produce-fetch.ts'
import { writeFileAndSync } from '../../../src/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { StoreError } from '../../../src/storage/objects/object-store.ts'
import { startWithFollower } from '../../support/brokers/lagging-metadata.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { FaultyStore, isRecordObject, OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, OFFSETS, TIERED } from '../../support/fixtures/archive-fixture.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { releaseRetention } from '../../support/fixtures/retention-hold.ts'
import { deferred } from '../../support/runtime/wait.ts'

const STORAGE_ERROR = 'KAFKA_STORAGE_ERROR'

/** Starts brokers whose topic has one archived object for each list of values. */
async function startWith(
  objects: readonly (readonly string[])[],
  ...args: Parameters<typeof ArchiveFixture.start>
) {
  const fixture = await ArchiveFixture.start(...args)
  expect(await fixture.createTopic()).toBe('NONE')
  const timestamps: number[] = []
  for (const values of objects) timestamps.push(await fixture.archive(...values))
  return Object.assign(fixture, { timestamps })
}

/** Restarts the only broker on its disk. */
async function restart(fixture: ArchiveFixture, settings: Record<string, string> = {}): Promise<void> {
  const [member] = fixture.running
  await fixture.stop(member!)
  await fixture.join(settings, member!.broker.fileSystem)
}

describe('reads', () => {
  it('serves offsets and timestamps across both tiers, also after a restart', async () => {
    const fixture = await startWith([['a', 'b'], ['c'], ['d']])
    const [first, second, third] = fixture.timestamps as [number, number, number]
    expect(await fixture.offset(OFFSETS.maxTimestamp)).toBe(3)
    await fixture.alter({ 'local.retention.bytes': '-2' })
    const last = await fixture.write('e')
    for (const _ of ['before', 'after']) {
      expect(await fixture.read()).toEqual(['a', 'b', 'c', 'd', 'e'])
      expect(await fixture.read(2, 1)).toEqual(['c', 'd', 'e'])
      const offsets = []
      for (const timestamp of [
        ...Object.values(OFFSETS),
        first,
        first + 1,
        second,
        third,
        third + 1,
        last + 1,
      ])
        offsets.push(await fixture.offset(timestamp))
      expect(offsets).toEqual([5, 0, 4, 4, 3, 4, 0, 2, 2, 3, 4, -1])
      await restart(fixture)
    }
  })

  it('hides aborted transactions that span objects and the local log, and uploads no open one', async () => {
    const fixture = await startWith([['a']])
    const { cluster } = fixture
    const [aborter, committer] = ['aborter', 'committer'].map(
      (id) => new TransactionalClient(fixture.running[0]!.client, id),
    ) as [TransactionalClient, TransactionalClient]
    for (const producer of [aborter, committer]) {
      await cluster.done(producer.findCoordinators('g'))
      await fixture.eventually(
        async () => (await producer.init(undefined, { timeoutMs: 900_000 })).error,
        'NONE',
      )
      await cluster.done(producer.addPartitions({ t: [0] }))
    }
    const large = (value: string) => value.padEnd(900_000)
    await fixture.alter({
      'local.retention.bytes': '1000000',
      'segment.ms': '600000',
      // A segment has 21 batches, which are several blocks of one object.
      'segment.bytes': '19000000',
    })
    for (let sequence = 0; sequence < 22; sequence++) {
      await cluster.done(aborter.write('t', sequence, { value: large('aborted') }))
      await cluster.done(committer.write('t', sequence, { value: large(`${sequence}`) }))
    }
    await cluster.pass(3_000)
    expect(await fixture.offset(OFFSETS.tiered)).toBe(0)
    await cluster.done(Promise.all([aborter.end(false), committer.end(true)]))
    await fixture.eventually(() => fixture.offset(OFFSETS.local), 43)
    expect(await fixture.store.recordKeys()).toHaveLength(3)
    const expected = ['a', ...Array.from({ length: 22 }, (_, index) => `${index}`)]
    expect((await fixture.read()).map((value) => value.trim())).toEqual(expected)
    expect((await fixture.read(41)).map((value) => value.trim())).toEqual(expected.slice(-2))
    expect(fixture.running[0]!.broker.broker.archive.loaded!.context.cache.usedBytes).toBeLessThanOrEqual(
      READ_BUDGET_BYTES / 4,
    )
  })

  it('skips the gaps of a topic that was once compacted', async () => {
    const fixture = await ArchiveFixture.start(1, { 'log.cleaner.backoff.ms': '200' })
    await fixture.createTopic({
      'cleanup.policy': 'compact',
      'segment.ms': '1',
      'min.cleanable.dirty.ratio': '0',
    })
    for (const value of ['a1', 'b1', 'a2', 'a3', 'c1']) await fixture.write(value)
    await fixture.eventually(() => fixture.read(), ['b1', 'a3', 'c1'])
    expect(await fixture.alter({ ...TIERED, 'cleanup.policy': 'delete' })).toBe('NONE')
    await fixture.untilArchived()
    expect(await fixture.read(0, 1)).toEqual(['b1', 'a3', 'c1'])
  })

  it('returns the other partitions of a fetch while a download stalls, and then a storage error', async () => {
    const fixture = await startWith([['a']])
    const { cluster, store } = fixture
    const { client } = fixture.running[0]!
    await cluster.done(createTopics(client, ['live']))
    await cluster.done(produce(client, 'live', batchOf(['b'])))
    store.fault = () => new Promise(() => {})
    const partitions = [{ ...defaultFetchRequestTopicPartition(), partitionMaxBytes: 1000 }]
    const topics = ['t', 'live'].map((topic) => ({ topic, topicId: ZERO_UUID, partitions }))
    // The clock stands still, so the fetch cannot have waited.
    const { responses } = await client.call('Fetch', 12, {
      ...defaultFetchRequest(),
      maxWaitMs: 500,
      minBytes: 1,
      topics,
    })
    expect(responses.map(({ partitions: [read] }) => [read!.errorCode, read!.records!.length > 0])).toEqual([
      [0, false],
      [0, true],
    ])
    expect(await fixture.read()).toEqual([STORAGE_ERROR])
    store.fault = null
    await fixture.eventually(() => fixture.read(), ['a'])
  })

  it.each([0, 1, 2])('never skips the missing object %i, and recovers when it is put back', async (index) => {
    const fixture = await startWith([['a'], ['b'], ['c']])
    const key = (await fixture.store.recordKeys())[index]!
    const bytes = await fixture.store.take(key)
    for (const _ of ['before', 'after']) {
      expect(await fixture.read()).toEqual([...['a', 'b'].slice(0, index), STORAGE_ERROR])
      expect(await fixture.offset(OFFSETS.earliest)).toBe(0)
      expect(await fixture.offset(fixture.timestamps[index]!)).toBe(STORAGE_ERROR)
      await restart(fixture)
    }
    await fixture.archive('d')
    await fixture.store.direct.put(key, bytes)
    await fixture.eventually(() => fixture.read(), ['a', 'b', 'c', 'd'])
  })

  it.each<[string, (bytes: Buffer, other: Buffer) => Buffer]>([
    ['a changed header', (bytes) => bytes.fill(1, 30, 31)],
    ['a changed base offset', (bytes) => bytes.fill(9, 519, 520)],
    ['a truncation', (bytes) => bytes.subarray(0, -1)],
    ['the content of another object', (_, other) => other],
  ])('returns a storage error for %s', async (_, corrupt) => {
    const fixture = await startWith([['a'], ['b'], ['c']])
    const { store } = fixture
    const [first, second] = (await store.recordKeys()) as [string, string]
    await store.direct.put(
      second,
      corrupt(await store.take(second), await store.direct.get(first, 0, 10_000)),
    )
    expect(await fixture.read()).toEqual(['a', STORAGE_ERROR])
    expect(await fixture.read(2)).toEqual(['c'])
  })
})

describe('uploads', () => {
  it('keeps local records during an outage, while produce, reads and DeleteRecords go on', async () => {
    const fixture = await startWith([['a'], ['b']])
    fixture.store.fault = OUTAGE
    await restart(fixture)
    await fixture.alter({ 'retention.ms': '1' })
    for (const value of ['c', 'd']) await fixture.write(value)
    await fixture.cluster.pass(5_000)
    expect([await fixture.offset(OFFSETS.earliest), await fixture.read(2)]).toEqual([0, ['c', 'd']])
    expect(await fixture.deleteRecords(1)).toBe(1)
    await fixture.alter({ 'retention.ms': '-1' })
    fixture.store.fault = null
    await fixture.untilArchived()
    expect(await fixture.read(1)).toEqual(['b', 'c', 'd'])
  })

  it('continues after a PUT that succeeded but timed out', async () => {
    const fixture = await startWith([['a']])
    fixture.store.fault = async (operation, key, send) => {
      const result = await send()
      if (operation === 'put' && isRecordObject(key)) throw new StoreError('unavailable', 'timed out')
      return result
    }
    for (const value of ['b', 'c']) await fixture.archive(value)
    expect([await fixture.read(), (await fixture.store.recordKeys()).length]).toEqual([['a', 'b', 'c'], 3])
  })

  it('uploads again what disappears from the bucket before the local deletion', async () => {
    const fixture = await startWith([['a']])
    await fixture.alter({ 'local.retention.bytes': '-2' })
    for (const value of ['b', 'c']) await fixture.write(value)
    await fixture.untilObjectCount(2)
    await fixture.store.take((await fixture.store.recordKeys())[1]!)
    await fixture.alter(TIERED)
    await fixture.untilArchived()
    expect(await fixture.read()).toEqual(['a', 'b', 'c'])
  })

  it.each<[string, (fixture: ArchiveFixture) => Promise<unknown>, RegExp]>([
    [
      'an empty bucket',
      async ({ cluster }) => Object.assign(cluster, { archiveStore: new FaultyStore() }),
      /not the archive of this cluster/,
    ],
    ['no URL', async (fixture) => fixture.cluster.unset('remote.storage.url'), /has no remote.storage.url/],
  ])('a broker that starts with %s deletes and skips nothing', async (_, slip, message) => {
    const fixture = await startWith([['a']])
    await slip(fixture)
    await restart(fixture)
    await fixture.write('b')
    await fixture.cluster.pass(5_000)
    expect([await fixture.read(), await fixture.read(1)]).toEqual([[STORAGE_ERROR], ['b']])
    expect(fixture.running[0]!.lines.join('\n')).toMatch(message)
    fixture.cluster.archiveStore = fixture.store
    await restart(fixture, { 'remote.storage.url': '/archive' })
    await fixture.untilArchived()
    expect(await fixture.read()).toEqual(['a', 'b'])
  })

  it('does not use a store that fails the probe', async () => {
    const store = new FaultyStore()
    store.refusal = new StoreError('rejected', 'the store does not support If-None-Match')
    const fixture = await startWith([], 1, {}, store)
    await fixture.write('a')
    await fixture.cluster.pass(5_000)
    expect([await fixture.offset(OFFSETS.local), await store.recordKeys()]).toEqual([0, []])
    expect(fixture.running[0]!.lines.join('\n')).toMatch(/does not support If-None-Match/)
  })

  it('encrypts the archive, and rejects a broker without the key', async () => {
    const fixture = await ArchiveFixture.start(0)
    const disk = new MemoryFileSystem()
    await writeFileAndSync(disk, '/key', Buffer.from('ab'.repeat(32)))
    await fixture.join({ 'remote.storage.key.file': '/key' }, disk)
    await fixture.createTopic()
    await fixture.archive('top secret')
    expect(await fixture.read()).toEqual(['top secret'])
    const [key] = await fixture.store.recordKeys()
    expect((await fixture.store.direct.get(key!, 0, 10_000)).includes('secret')).toBe(false)
    await restart(fixture)
    expect(await fixture.read()).toEqual([STORAGE_ERROR])
    expect(fixture.running[0]!.lines.join('\n')).toMatch(/is encrypted: specify its key file/)
  })
})

describe('deletion', () => {
  it('applies DeleteRecords inside an object and beyond the archive, and removes objects after the delay', async () => {
    const fixture = await startWith([['a'], ['b', 'c'], ['d']])
    expect(await fixture.deleteRecords(2)).toBe(2)
    expect([await fixture.read(1), await fixture.offset(0)]).toEqual([['OFFSET_OUT_OF_RANGE'], 2])
    await fixture.cluster.pass(6_000)
    expect(await fixture.store.recordKeys()).toHaveLength(3)
    await fixture.untilObjectCount(2)
    expect(await fixture.read(2)).toEqual(['b', 'c', 'd'])

    fixture.store.fault = OUTAGE
    await fixture.write('e', 'f')
    expect(await fixture.deleteRecords(5)).toBe(5)
    fixture.store.fault = null
    await fixture.archive('g')
    await fixture.eventually(
      async () => (await fixture.store.recordKeys()).every((key) => /\/0+[56]\./.test(key)),
      true,
    )
    await restart(fixture)
    expect([await fixture.offset(OFFSETS.earliest), await fixture.read(5)]).toEqual([5, ['e', 'f', 'g']])
  })

  it('expires archived records by age', async () => {
    const fixture = await startWith([['a']])
    await fixture.cluster.pass(10_000)
    await fixture.archive('b')
    await fixture.alter({ 'retention.ms': '10000' })
    await fixture.eventually(() => fixture.offset(OFFSETS.earliest), 1)
    expect(await fixture.read(1)).toEqual(['b'])
    await fixture.untilObjectCount(0)
    await fixture.alter({ 'retention.ms': '-1' })
    await restart(fixture)
    await fixture.archive('c')
    expect([await fixture.offset(OFFSETS.earliest), await fixture.read(2)]).toEqual([2, ['c']])
  })

  it('deletes the archive of a deleted topic, but not that of its successor', async () => {
    const fixture = await startWith([['a'], ['b']])
    await fixture.deleteTopic()
    await fixture.createTopic()
    await fixture.archive('c')
    expect(await fixture.store.recordKeys()).toHaveLength(3)
    await fixture.untilObjectCount(1)
    expect(await fixture.read()).toEqual(['c'])
    const { clusterState } = fixture.running[0]!.broker.broker.archive.loaded!.context.metadata.image
    await fixture.eventually(
      async () => [...clusterState.keys()].filter((name) => name.startsWith('archive:')).length,
      1,
    )
  })

  it('turns tiering off only with a confirmation, and on again with an empty archive', async () => {
    const fixture = await startWith([['a']])
    const off = { 'remote.storage.enable': 'false' }
    expect(await fixture.alter(off)).toBe('INVALID_CONFIG')
    expect(await fixture.alter({ ...off, 'remote.log.delete.on.disable': 'true' })).toBe('NONE')
    expect(await fixture.read()).toEqual(['OFFSET_OUT_OF_RANGE'])
    await fixture.write('b')
    await fixture.alter(TIERED)
    await fixture.untilArchived()
    await fixture.untilObjectCount(1)
    expect([await fixture.offset(OFFSETS.earliest), await fixture.read(1)]).toEqual([1, ['b']])
  })

  it('keeps an archive readable with remote.log.copy.disable, and expires both tiers', async () => {
    const fixture = await startWith([['a']])
    expect(await fixture.alter({ 'remote.log.copy.disable': 'true' })).toBe('INVALID_CONFIG')
    await fixture.alter({ 'remote.log.copy.disable': 'true', 'local.retention.bytes': '-2' })
    for (const value of ['b', 'c']) await fixture.write(value)
    await fixture.cluster.pass(3_000)
    expect([await fixture.read(), (await fixture.store.recordKeys()).length]).toEqual([['a', 'b', 'c'], 1])
    await fixture.alter({ 'retention.ms': '1' })
    await fixture.eventually(() => fixture.offset(OFFSETS.earliest), 3)
  })

  it('rejects configs that would remove records from only one tier', async () => {
    const fixture = await startWith([])
    for (const configs of [
      { 'cleanup.policy': 'compact' },
      { 'retention.ms': '5', 'local.retention.ms': '6' },
      { 'remote.storage.epoch': '1' },
    ])
      expect(await fixture.alter(configs)).toBe('INVALID_CONFIG')
    await fixture.cluster.done(new TransactionalClient(fixture.running[0]!.client, 'x').findCoordinators('g'))
    expect(await fixture.alter({ 'remote.storage.enable': 'true' }, '__consumer_offsets')).toBe(
      'POLICY_VIOLATION',
    )
  })
})

describe('a cluster', () => {
  it('loses nothing when a deposed leader finishes its upload late', async () => {
    const fixture = await startWith([['a']], 3)
    const late = deferred<() => Promise<unknown>>()
    fixture.store.fault = (operation, key, send) => {
      if (operation !== 'put' || !isRecordObject(key)) return send()
      fixture.store.fault = null
      late.resolve(send)
      return new Promise(() => {})
    }
    await fixture.write('b')
    const send = await fixture.cluster.done(late.promise)
    await fixture.write('c')
    await fixture.stop(await fixture.leader())
    await fixture.untilArchived()
    await expect(send()).rejects.toMatchObject({ kind: 'exists' })
    expect(await fixture.read()).toEqual(['a', 'b', 'c'])
  })

  it('counts each record once for retention.bytes, also under a new leader', async () => {
    const fixture = await ArchiveFixture.start(3)
    await fixture.createTopic({ ...TIERED, 'local.retention.bytes': '-2' })
    for (const [index, value] of ['a', 'b', 'c', 'd'].entries()) {
      await fixture.write(value.padEnd(1000))
      await fixture.untilObjectCount(index)
    }
    await fixture.stop(await fixture.leader())
    await fixture.alter({ 'retention.bytes': '3000' })
    await fixture.eventually(() => fixture.offset(OFFSETS.earliest), 1)
    await fixture.cluster.pass(3_000)
    expect((await fixture.read(1)).map((value) => value.trim())).toEqual(['b', 'c', 'd'])
  })

  it('copies only local records to a new replica, which can then serve the archive', async () => {
    const fixture = await startWith([['first record']], 1)
    const [first] = fixture.running
    const added = await fixture.join()
    const partitions = [{ partitionIndex: 0, replicas: [added.broker.broker.nodeId] }]
    const request = {
      timeoutMs: 30_000,
      allowReplicationFactorChange: true,
      topics: [{ name: 't', partitions }],
    }
    await fixture.cluster.done(first!.client.call('AlterPartitionReassignments', 0, request))
    await fixture.eventually(async () => (await fixture.leader()) === added, true)
    await fixture.eventually(() => fixture.offset(OFFSETS.local), 1)
    await fixture.archive('b')
    expect(await fixture.read()).toEqual(['first record', 'b'])
  })

  it.each([
    'that the topic is tiered',
    'that the topic is tiered, and has no quorum',
    'the first folder, and has no quorum',
  ])('a replica skips nothing if its metadata lacks %s', async (lacked) => {
    const fixture = await ArchiveFixture.start(2)
    const { cluster } = fixture
    const { started: stale, follower } = await startWithFollower(() => fixture.join())
    await fixture.createTopic({ 'segment.ms': '1' })
    const assign = (members: typeof fixture.running) => {
      const partitions = [{ partitionIndex: 0, replicas: members.map(({ broker }) => broker.broker.nodeId) }]
      const request = {
        timeoutMs: 30_000,
        allowReplicationFactorChange: true,
        topics: [{ name: 't', partitions }],
      }
      return cluster.done(fixture.running[0]!.client.call('AlterPartitionReassignments', 0, request))
    }
    await assign([fixture.running[1]!, stale])
    await fixture.eventually(
      async () => (await fixture.write('a')) > 0 && (await fixture.leader()) !== fixture.running[0],
      true,
    )
    if ((await fixture.leader()) === stale) await assign([fixture.running[1]!])
    await fixture.eventually(async () => (await fixture.leader()) === fixture.running[1], true)
    await assign([fixture.running[1]!, stale])
    await cluster.pass(3_000)
    if (lacked.includes('folder')) {
      fixture.store.fault = OUTAGE
      await fixture.alter(TIERED)
      await cluster.pass(1_000)
    }
    if (lacked.includes('quorum')) {
      const { barrier } = stale.broker.broker.archive.loaded!.context.metadata
      vi.spyOn(barrier, 'isQuorumLost', 'get').mockReturnValue(true)
    }
    follower.pause()
    fixture.store.fault = null
    await fixture.alter(TIERED)
    const { registry } = (await fixture.running[1]!.broker.broker.erasures.load()).context
    const { log } = registry.get('t', 0)!
    await fixture.eventually(async () => log.startOffset === log.endOffset, true)
    const fetchFromStale = async () => {
      const { errorCode, records } = await fetchOne(stale.client, 't', { fetchOffset: 0 }, { rackId: 'r' })
      return errorCode === 0 ? committedValues(records!, [])[0] : errorCode
    }
    // As a follower, it cannot confirm that the records are archived, so it keeps them.
    await cluster.pass(3_000)
    expect(await cluster.done(fetchFromStale())).toBe('a')
    await assign([stale, fixture.running[1]!])
    const election = { electionType: 0, topicPartitions: [{ topic: 't', partitions: [0] }], timeoutMs: 5000 }
    await cluster.done(fixture.running[0]!.client.call('ElectLeaders', 2, election))
    await fixture.eventually(async () => (await fixture.leader()) === stale, true)
    await cluster.pass(3_000)
    // A leader keeps them only if it knows that the topic is tiered.
    expect(await cluster.done(fetchFromStale())).toBe(lacked.includes('folder') ? 'a' : 78)
    expect(await fixture.offset(OFFSETS.earliest)).toBe('OFFSET_NOT_AVAILABLE')
    follower.resume()
    await fixture.eventually(async () => (await fixture.read())[0], 'a')
  })
})

it('a restored cluster reads the archive of the original, and never changes it', async () => {
  const original = await startWith([['a'], ['b']])
  const { store } = original
  await original.alter({ 'local.retention.bytes': '-2' })
  await original.write('c')
  const backups = new MemoryBackups()
  await original.cluster.done(backups.takeFrom(original.running[0]!.broker))
  await original.alter(TIERED)
  await original.archive('only in the original')
  const keys = await store.recordKeys()

  const restored = await ArchiveFixture.start(0, {}, store)
  restored.cluster.environment.advance(120_000)
  await restored.join({}, await backups.restore())
  await restored.cluster.done(releaseRetention(restored.running[0]!.broker.broker))
  await restored.alter(TIERED)
  await restored.archive('only in the copy')
  expect(await restored.read()).toEqual(['a', 'b', 'c', 'only in the copy'])
  await restored.deleteTopic()
  await restored.eventually(() => store.recordKeys(), keys)
  await restored.cluster.pass(10_000)
  expect(await original.read()).toEqual(['a', 'b', 'c', 'only in the original'])
})
