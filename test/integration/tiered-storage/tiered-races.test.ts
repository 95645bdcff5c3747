import { expect, it } from 'vitest'
import { buildObject } from '../../../src/broker/archive/build-object.ts'
import { formatFileOffset } from '../../../src/storage/files/file-names.ts'
import type { Member } from '../../support/brokers/memory-cluster.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { isRecordObject, OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, TIERED } from '../../support/fixtures/archive-fixture.ts'
import { objectsWithMarker, requestErasure, untilErased } from '../../support/fixtures/erasure.ts'

async function partitionOf({ broker }: Member) {
  return (await broker.broker.erasures.load()).context.registry.get('t', 0)!
}

it('continues to upload after a failover to a replica that had to keep what the old leader had deleted', async () => {
  const fixture = await ArchiveFixture.start(3)
  const { cluster, store } = fixture
  await fixture.createTopic()
  const leader = await fixture.leader()
  const { log } = await partitionOf(leader)
  store.fault = (operation, key, send) => (log.startOffset > 0 ? OUTAGE(operation, key, send) : send())
  await fixture.write('a')
  await cluster.until(() => log.startOffset > 0)
  await cluster.pass(2_000)
  await fixture.stop(leader)
  await fixture.write('b')
  expect((await partitionOf(await fixture.leader())).log.startOffset).toBe(0)
  store.fault = null
  await fixture.untilArchived()
  expect(await fixture.read()).toEqual(['a', 'b'])
}, 60_000)

it.each([
  { start: 1, later: [] },
  { start: 1, later: ['e'] },
  { start: 2, later: ['e'] },
])(
  'keeps and reads an object in which a late upload starts and ends: %j',
  async ({ start, later }) => {
    const fixture = await ArchiveFixture.start(3)
    const { cluster, store } = fixture
    await fixture.createTopic({ 'remote.storage.enable': 'true' })
    const values = ['a', 'b', 'c', 'd']
    for (const value of values) await fixture.write(value)
    await fixture.alter({ 'segment.ms': '1' })
    for (const value of later) await fixture.write(value)
    const leader = await fixture.leader()
    const partition = await partitionOf(leader)
    await cluster.done(partition.log.rollSegment())
    await fixture.untilObjectCount(1 + later.length)
    // A leader with shorter segments sends this after a DeleteRecords, if the first object has not arrived yet.
    const key = (await store.recordKeys())[0]!.replace(/[^/]+$/, `${formatFileOffset(1)}.0`)
    const context = {
      environment: cluster.environment,
      erasures: { latestStartOf: async () => 0 } as never,
    }
    const late = await cluster.done(buildObject(partition, { key, firstOffset: 1 }, 2, context))
    await fixture.alter(TIERED)
    await fixture.untilArchived()
    await cluster.pass(2_000)
    await fixture.deleteRecords(start)
    await store.direct.put(key, late)
    await fixture.stop(leader)
    await cluster.pass(20_000)
    expect.soft(await store.recordKeys()).toContainEqual(expect.stringMatching(/\/0{20}\.0$/))
    await fixture.archive('f')
    expect(await fixture.read(start)).toEqual([...values.slice(start), ...later, 'f'])
    await fixture.deleteRecords(4)
    await fixture.untilObjectCount(1 + later.length)
  },
  60_000,
)

it.each([
  { stored: [1, 2], late: 0, fails: false },
  { stored: [0], late: 1, fails: false },
  { stored: [0, 1], late: 2, fails: false },
  { stored: [0, 1], late: 2, fails: true },
])(
  'blocks the late upload of each overlapping chain in an erasure: %j',
  async ({ stored, late, fails }) => {
    const fixture = await ArchiveFixture.start(1, { 'remote.delete.delay.ms': '86400000' })
    const { cluster, store } = fixture
    await fixture.createTopic({ 'remote.storage.enable': 'true' })
    await fixture.write('a')
    const timestamp = await fixture.write('x-personal')
    await fixture.write('x-personal', 'd')
    const leader = await fixture.leader()
    const partition = await partitionOf(leader)
    await cluster.done(partition.log.rollSegment())
    await fixture.untilObjectCount(1)
    const [firstKey] = await store.recordKeys()
    const build = async (firstOffset: number, previousMs: number, end: number) => {
      const key = firstKey!.replace(/[^/]+$/, `${formatFileOffset(firstOffset)}.${previousMs}`)
      const { context } = leader.broker.broker.archive.loaded!
      const parts = await cluster.done(buildObject(partition, { key, firstOffset }, end, context))
      return () => store.direct.put(key, parts)
    }
    // One leader sends the first upload. After the DeleteRecords, one with shorter segments sends the others.
    const uploads = [await build(0, 0, 4), await build(1, 0, 2), await build(2, timestamp, 4)]
    await fixture.deleteRecords(1)
    await fixture.stop(leader)
    await store.take(firstKey!)
    for (const index of stored) await uploads[index]!()
    await fixture.join({}, leader.broker.fileSystem)
    await fixture.write('e')
    // The upload arrives between the listing and the seal, so the pass fails and continues later.
    store.fault = async (operation, key, send) => {
      if (fails && operation === 'put' && key.endsWith(`2.${timestamp}`))
        await uploads[late]!().catch(() => {})
      return send()
    }
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    await uploads[late]!().catch(() => {})
    expect(await objectsWithMarker(store, 'x-personal')).toBe(0)
    await fixture.alter(TIERED)
    await fixture.archive('f')
    expect(await fixture.read(1)).toEqual(['d', 'e', 'f'])
    await fixture.stop(fixture.running[0]!)
    await fixture.join({ 'remote.delete.delay.ms': '8000' }, leader.broker.fileSystem)
    await fixture.archive('g')
    expect(await fixture.read(1)).toEqual(['d', 'e', 'f', 'g'])
    await fixture.deleteRecords(6)
    await fixture.untilObjectCount(1)
  },
  60_000,
)

it('keeps the downloaded blocks of a topic when a request erases another topic', async () => {
  const fixture = await ArchiveFixture.start()
  const { cluster, store, running } = fixture
  await fixture.createTopic()
  await cluster.done(createTopics(running[0]!.client, ['other']))
  await fixture.archive('a', 'x')
  await fixture.read()
  const erasures = await running[0]!.broker.broker.erasures.load()
  const erase = async (name: string) => {
    const topics = [erasures.context.metadata.image.topics.get(name)!]
    await cluster.done(
      erasures.submit(await cluster.done(erasures.prepare(topics, [Buffer.from('x')])), 'User:a'),
    )
  }
  await erase('other')
  store.requests.length = 0
  expect(await fixture.read()).toEqual(['a', 'x'])
  expect(
    store.requests.filter(([, key]) => isRecordObject(key)),
    'only the header',
  ).toHaveLength(1)
  await erase('t')
  expect(await fixture.read()).toEqual(['a'])
})

it('does not take an object for damaged if the log is erased while they are compared', async () => {
  const fixture = await ArchiveFixture.start(3)
  const { cluster, store } = fixture
  await fixture.createTopic({ ...TIERED, 'local.retention.bytes': '-2' })
  await fixture.write('a', 'x')
  await fixture.write('b')
  await fixture.untilObjectCount(1)
  const first = await fixture.leader()
  await fixture.stop(first)
  const leader = await fixture.leader()
  await cluster.pass(5_000)
  // The new leader has not uploaded the object, so it reads the header and then downloads the block.
  const download = { count: 0, finish: () => {} }
  store.fault = async (_, key, send) => {
    const result = await send()
    if (isRecordObject(key) && ++download.count === 2)
      await new Promise<void>((resolve) => {
        download.finish = resolve
      })
    return result
  }
  await fixture.alter({ 'local.retention.bytes': '0' })
  await cluster.until(() => download.count >= 2)
  const { replicas } = await leader.broker.broker.erasures.load()
  await requestErasure(fixture, ['x'])
  await cluster.until(() => replicas.counters.writtenBytes > 0)
  download.finish()
  await fixture.untilArchived()
  expect(leader.lines.filter((line) => /found (damage|archived records)/.test(line))).toEqual([])
  expect(await fixture.read()).toEqual(['a', 'b'])
}, 60_000)

it('reports that records stay on the local disk if the archive accepts objects but does not return them', async () => {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic()
  fixture.store.fault = (operation, key, send) =>
    operation === 'get' && isRecordObject(key) ? OUTAGE(operation, key, send) : send()
  await fixture.write('a')
  await fixture.untilObjectCount(1)
  await fixture.cluster.pass(5_000)
  const { archive } = await partitionOf(fixture.running[0]!)
  expect(archive!.error).toContain('503')
  fixture.store.fault = null
  await fixture.untilArchived()
  expect(archive!.error).toBeNull()
})
