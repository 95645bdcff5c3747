// Preloaded, because a lazy import would take real time.
import '../../../src/broker/startup/admin-backend.ts'
import { expect, it, vi } from 'vitest'
import { readHeader, readLatestBlock } from '../../../src/broker/archive/archive-object.ts'
import { selectTopics } from '../../../src/broker/erasure/erasure-preview.ts'
import { EffectWriter } from '../../../src/broker/service-host/effect-writer.ts'
import { MACHINE_PRODUCER_ID_MIN } from '../../../src/protocol/record-batch.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { StoreError } from '../../../src/storage/objects/object-store.ts'
import { type FaultyStore, isRecordObject, OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, OFFSETS, TIERED } from '../../support/fixtures/archive-fixture.ts'
import {
  objectsWithMarker,
  pendingCopies,
  requestErasure,
  untilErased,
} from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'

const MARKER = 'x-personal-data'
/** The partition's folders, and those that no state lists. */
const BOTH_ARCHIVE_COPIES = ['archive null', 'archive null']

async function start(brokers = 1): Promise<ArchiveFixture> {
  const fixture = await ArchiveFixture.start(brokers, { 'remote.delete.delay.ms': '86400000' })
  await fixture.createTopic()
  await fixture.archive('a', MARKER)
  await fixture.archive('b')
  return fixture
}

const recordRequests = ({ store }: ArchiveFixture, operation: string) =>
  store.requests.filter(([name, key]) => name === operation && isRecordObject(key)).map(([, key]) => key)

it('replaces only the matching objects, also expired ones, under readers with cached state', async () => {
  const fixture = await start()
  const { store, cluster } = fixture
  const timestamp = await fixture.archive(MARKER, 'c')
  await fixture.archive(MARKER)
  await fixture.deleteRecords(2)
  expect(await fixture.read(2)).toEqual(['b', MARKER, 'c', MARKER])
  const keys = await store.recordKeys()
  const staleHeader = await readHeader(store.direct, { key: keys[0]!, firstOffset: 0 })
  store.requests.length = 0
  await untilErased(fixture, await requestErasure(fixture, ['x']))
  const sealKey = keys[0]!.replace(/0\.0$/, '2.0')
  expect(recordRequests(fixture, 'put')).toEqual(keys.toSpliced(1, 1, sealKey))
  expect(await objectsWithMarker(store, MARKER)).toBe(0)
  expect(await fixture.offset(timestamp)).toBe(4)
  expect((await readLatestBlock(store.direct, staleHeader, 0)).positions).toHaveLength(1)
  expect(await fixture.read(2)).toEqual(['b', 'c'])
  await fixture.archive('x-later')
  expect(await fixture.read(2)).toEqual(['b', 'c', 'x-later'])
  const { archive } = (await fixture.running[0]!.broker.broker.erasures.load()).context
  const report = archive.loaded!.admin.startCheck(true)
  await cluster.pass(100)
  await fixture.eventually(async () => [report.isDone, report.error, report.damaged], [true, null, []])
})

it('deletes local records whose object has changed its size since the listing', async () => {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic({ ...TIERED, 'local.retention.bytes': '-1' })
  await fixture.write('a', MARKER)
  await untilErased(fixture, await requestErasure(fixture, ['unknown']))
  await fixture.write('b')
  await fixture.untilObjectCount(1)
  await untilErased(fixture, await requestErasure(fixture, ['x']))
  await fixture.alter(TIERED)
  await fixture.untilArchived()
  expect(fixture.running[0]!.lines.join('\n')).not.toMatch(/damage/)
  expect([await objectsWithMarker(fixture.store, MARKER), await fixture.read()]).toEqual([0, ['a', 'b']])
})

it('waits for an unreachable bucket and an upload in progress, and survives late writes', async () => {
  const fixture = await start()
  const { store } = fixture
  const late: (() => Promise<unknown>)[] = []
  const loseWrites: FaultyStore['fault'] = (operation, key, send) => {
    if (operation !== 'put' || !isRecordObject(key)) return send()
    late.push(send)
    return Promise.reject(new StoreError('unavailable', 'timeout'))
  }
  store.fault = loseWrites
  await fixture.write(MARKER, 'c')
  await fixture.eventually(async () => late.length > 0, true)
  store.fault = OUTAGE
  const first = await requestErasure(fixture, ['a'])
  await fixture.eventually(() => pendingCopies(fixture, first), BOTH_ARCHIVE_COPIES)
  await fixture.cluster.done(late[0]!())
  store.fault = loseWrites
  const count = late.length
  await fixture.eventually(async () => late.length > count, true)
  // Lets the upload find its own late object, and loses the first replacement.
  const [firstKey] = await store.recordKeys()
  store.fault = (operation, key, send) => (key === firstKey ? loseWrites(operation, key, send) : send())
  late.length = 0
  await fixture.eventually(async () => late.length > 0, true)
  store.fault = null
  await untilErased(fixture, await requestErasure(fixture, ['x']))
  await untilErased(fixture, first)
  await expect(late[0]!()).rejects.toMatchObject({ kind: 'exists' })
  expect([await objectsWithMarker(store, MARKER), await fixture.read()]).toEqual([0, ['b', 'c']])
})

it.each(['read-only', 'deleted', 'trimmed'])(
  'rejects a late upload to a topic that is %s',
  async (change) => {
    const fixture = await start()
    const { store } = fixture
    let late: (() => Promise<unknown>) | undefined
    store.fault = (operation, key, send) => {
      if (operation !== 'put' || !isRecordObject(key)) return send()
      late ??= send
      return Promise.reject(new StoreError('unavailable', 'timeout'))
    }
    await fixture.write(MARKER, 'c')
    await fixture.eventually(async () => late !== undefined, true)
    if (change === 'read-only')
      await fixture.alter({ 'local.retention.bytes': '-2', 'remote.log.copy.disable': 'true' })
    if (change === 'trimmed') await fixture.deleteRecords(5)
    const id = await requestErasure(fixture, ['x'])
    if (change === 'deleted') await fixture.deleteTopic()
    store.fault = null
    await untilErased(fixture, id)
    await late!().catch(() => {})
    expect(await objectsWithMarker(store, MARKER)).toBe(0)
    if (change === 'deleted') return
    await fixture.alter({ ...TIERED, 'remote.log.copy.disable': 'false' })
    await fixture.archive('d')
    await untilErased(fixture, await requestErasure(fixture, ['a']))
    expect(await fixture.read(change === 'trimmed' ? 5 : 0)).toEqual(
      change === 'trimmed' ? ['d'] : ['b', 'c', 'd'],
    )
    expect(fixture.running[0]!.lines.join('\n')).not.toMatch(/damage/)
  },
)

/** Returns a function that writes one record as a service's output buffer does. All records have the current time. */
function effectWriterOf({ cluster }: ArchiveFixture) {
  const timestamp = cluster.environment.wallMs()
  return async (fixture: ArchiveFixture, producerEpoch: number, baseSequence: number, value: string) => {
    const { context } = await (await fixture.leader()).broker.broker.erasures.load()
    const records = [{ timestamp, key: Buffer.from(value[0]!), value: Buffer.from(value) }]
    const batch = encodeBatch({ records, producerId: MACHINE_PRODUCER_ID_MIN, producerEpoch, baseSequence })
    const target = { topicId: context.metadata.image.topics.get('t')!.id, partition: 0 }
    return fixture.cluster.done(new EffectWriter({ ...context, calls: null } as never).deliver(target, batch))
  }
}

async function startRestored({ store }: ArchiveFixture, backups: MemoryBackups): Promise<ArchiveFixture> {
  const restored = await ArchiveFixture.start(0, {}, store)
  restored.cluster.environment.advance(120_000)
  await restored.join({}, await backups.restore())
  return restored
}

it('does not let a restored service repeat an archived record that was erased', async () => {
  const original = await start()
  const deliver = effectWriterOf(original)
  for (const [sequence, value] of [MARKER, 'c'].entries()) await deliver(original, 0, sequence, value)
  await original.untilArchived()
  const erasedKey = (await original.store.recordKeys())[2]!
  await original.archive('b')
  const backups = new MemoryBackups()
  await original.cluster.done(backups.takeFrom(original.running[0]!.broker))
  await untilErased(original, await requestErasure(original, ['x']))

  const restored = await startRestored(original, backups)
  original.store.fault = OUTAGE
  expect(await deliver(restored, 0, 0, MARKER)).toEqual({ kind: 'unavailable' })
  const object = await original.store.take(erasedKey)
  await original.store.direct.put(erasedKey, Buffer.alloc(object.length))
  original.store.fault = null
  await restored.eventually(() => restored.read(5).then((values) => values.at(-1)), 'b')
  expect(await deliver(restored, 0, 0, MARKER)).toEqual({ kind: 'unavailable' })
  await original.store.take(erasedKey)
  await original.store.direct.put(erasedKey, object)
  await restored.eventually(() => deliver(restored, 0, 0, MARKER), { kind: 'out-of-order', lastSequence: 0 })
  expect(await deliver(restored, 0, 1, 'c')).toEqual({ kind: 'out-of-order', lastSequence: 1 })
  expect(await deliver(restored, 0, 2, 'd')).toEqual({ kind: 'out-of-order', lastSequence: null })
  expect(await deliver(restored, 1, 0, 'd')).toEqual({ kind: 'committed' })
  expect(await restored.read()).toEqual(['a', 'b', 'c', 'b', 'd'])
})

it.each(['upload', 'backup'])(
  'does not let a restored service repeat a record that was erased before its %s',
  async (copy) => {
    const original = await ArchiveFixture.start()
    await original.createTopic({})
    const deliver = effectWriterOf(original)
    await deliver(original, 0, 0, MARKER)
    await original.write('a')
    await untilErased(original, await requestErasure(original, ['x']))
    if (copy === 'upload') {
      await original.alter(TIERED)
      await original.archive('b')
    }
    const backups = new MemoryBackups()
    await original.cluster.done(backups.takeFrom(original.running[0]!.broker))
    const restored = await startRestored(original, backups)
    await restored.eventually(
      async () => (await deliver(restored, 0, 0, MARKER)).kind !== 'unavailable',
      true,
    )
    expect(await restored.read()).toEqual(copy === 'upload' ? ['a', 'b'] : ['a'])
  },
)

it.each(['deleted', 'no longer tiered'])('erases the objects of a topic that is %s', async (change) => {
  const fixture = await start()
  fixture.store.fault = OUTAGE
  const id = await requestErasure(fixture, ['x'])
  if (change === 'deleted') await fixture.deleteTopic()
  else
    expect(
      await fixture.alter({ 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' }),
    ).toBe('NONE')
  await fixture.eventually(() => pendingCopies(fixture, id), BOTH_ARCHIVE_COPIES)
  fixture.store.fault = null
  await untilErased(fixture, id)
  expect([await objectsWithMarker(fixture.store, MARKER), (await fixture.store.recordKeys()).length]).toEqual(
    [0, 2],
  )
})

it('covers the objects of a deleted topic whose name is in use again, if the user may delete it', async () => {
  const fixture = await ArchiveFixture.start(1, {
    'remote.delete.delay.ms': '86400000',
    'http.listener': '127.0.0.1:0',
  })
  const {
    cluster,
    store,
    running: [member],
  } = fixture
  await fixture.createTopic()
  await fixture.archive('a', MARKER)
  await fixture.deleteTopic()
  const { metadata } = (await member!.broker.broker.erasures.load()).context
  const mayOnlyDescribe = (operation: string) => operation === 'describe'
  await expect(cluster.done(selectTopics(metadata, cluster.environment, mayOnlyDescribe))).rejects.toThrow(
    'matches no topic',
  )
  await fixture.createTopic({})
  await fixture.write('b')
  const body = JSON.stringify({ keys: ['x'], topics: ['t'], confirm: true })
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
  const { id } = (await cluster.done(
    fetch(`${member!.broker.httpUrl}/v1/erasures`, init).then((response) => response.json()),
  )) as { id: string }
  await untilErased(fixture, id)
  expect([await objectsWithMarker(store, MARKER), (await store.recordKeys()).length]).toEqual([0, 2])
})

it('uploads nothing from a replica that is behind the pass over the archive', async () => {
  const fixture = await start(3)
  const readOnly = { 'local.retention.bytes': '-2', 'remote.log.copy.disable': 'true' }
  expect(await fixture.alter(readOnly)).toBe('NONE')
  for (const value of [MARKER, 'c']) await fixture.write(value)
  const leader = await fixture.leader()
  const slow = fixture.running.filter((member) => member !== leader)
  const passes = []
  for (const { broker } of slow)
    passes.push(vi.spyOn((await broker.broker.erasures.load()).replicas, 'run').mockResolvedValue())
  const id = await requestErasure(fixture, ['x'])
  await fixture.eventually(async () => (await pendingCopies(fixture, id))!.length, slow.length)
  await fixture.stop(leader)
  await fixture.eventually(() => fixture.alter({ 'remote.log.copy.disable': 'false' }), 'NONE')
  await fixture.cluster.pass(3000)
  for (const pass of passes) pass.mockRestore()
  await fixture.join({}, leader.broker.fileSystem)
  await untilErased(fixture, id)
  await fixture.eventually(async () => ((await fixture.offset(OFFSETS.tiered)) as number) >= 3, true)
  expect(await objectsWithMarker(fixture.store, MARKER)).toBe(0)
})

it('never changes an object that another cluster owns', async () => {
  const fixture = await start()
  const adopterKey = `${fixture.running[0]!.broker.broker.clusterId}/adopted-by`
  await fixture.store.direct.put(adopterKey, Buffer.from('other'))
  const id = await requestErasure(fixture, ['x'])
  await fixture.eventually(
    async () => fixture.running[0]!.lines.join().includes('another cluster owns'),
    true,
  )
  // The cluster can neither erase the partition nor store the request in the archive.
  expect([await pendingCopies(fixture, id), await objectsWithMarker(fixture.store, MARKER)]).toEqual([
    ['archive null', 'archive null'],
    1,
  ])
})

it('does not download the objects again after a leader change', async () => {
  const fixture = await start(3)
  const leader = await fixture.leader()
  const { nodeId } = leader.broker.broker
  fixture.store.fault = OUTAGE
  const id = await requestErasure(fixture, ['x'])
  await fixture.stop(leader)
  fixture.store.fault = null
  await fixture.eventually(() => pendingCopies(fixture, id), [`disk ${nodeId}`, `replica ${nodeId}`])
  const [firstKey] = await fixture.store.recordKeys()
  const second = await fixture.leader()
  await fixture.join({}, leader.broker.fileSystem)
  fixture.store.requests.length = 0
  await fixture.stop(second)
  await fixture.join({}, second.broker.fileSystem)
  await untilErased(fixture, id)
  expect(recordRequests(fixture, 'get')).not.toContain(firstKey)
  expect([await objectsWithMarker(fixture.store, MARKER), await fixture.read()]).toEqual([0, ['a', 'b']])
})
