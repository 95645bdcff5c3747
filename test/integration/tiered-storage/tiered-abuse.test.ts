import { describe, expect, it, vi } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { archiveStateNames, updateArchiveState } from '../../../src/broker/archive/archive-state.ts'
import type { ArchiveStore } from '../../../src/broker/archive/archive-store.ts'
import { BlockCache } from '../../../src/broker/archive/block-cache.ts'
import { DownloadThrottle } from '../../../src/broker/archive/download-throttle.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { listObjects } from '../../../src/storage/objects/object-store.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { FaultyStore, isRecordObject, OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, OFFSETS, TIERED } from '../../support/fixtures/archive-fixture.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { releaseRetention } from '../../support/fixtures/retention-hold.ts'

const MIB = 1024 * 1024

const archiveOf = ({ running }: ArchiveFixture) => running[0]!.broker.broker.archive.loaded!

async function startWith(...values: string[]) {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic()
  const timestamps: number[] = []
  for (const value of values) timestamps.push(await fixture.archive(value))
  return Object.assign(fixture, { timestamps })
}

/** Takes a backup, and resolves to a function that starts a new cluster from it, with the same archive. */
async function backUp(original: ArchiveFixture) {
  const backups = new MemoryBackups()
  await original.cluster.done(backups.takeFrom(original.running[0]!.broker))
  return async (isReleased = true) => {
    const restored = await ArchiveFixture.start(0, {}, original.store)
    restored.cluster.environment.advance(120_000)
    await restored.join({}, await backups.restore())
    if (isReleased) await restored.cluster.done(releaseRetention(restored.running[0]!.broker.broker))
    return restored
  }
}

describe('a restored cluster', () => {
  it('keeps the records that the original deleted after the backup', async () => {
    const original = await startWith('a')
    const restore = await backUp(original)
    original.store.fault = (operation, key, send) =>
      (operation === 'put' ? OUTAGE : () => send())(operation, key, send)
    await original.write('b')
    await original.deleteRecords(2)
    original.store.fault = null
    await original.archive('c')
    await original.stop(original.running[0]!)

    const restored = await restore()
    await restored.leader()
    await restored.cluster.pass(3_000)
    expect([await restored.read(), await restored.offset(original.timestamps[0]!)]).toEqual([['a'], 0])
  })

  it('keeps new records during an outage, although its metadata has a start offset beyond its log', async () => {
    const original = await startWith('a')
    // A backup can have a DeleteRecords without the records that it has deleted.
    const { metadata } = archiveOf(original).context
    const [name] = archiveStateNames(metadata.image)
    await original.cluster.done(
      updateArchiveState(metadata, name!, (state) => ({ ...state!, startOffset: 5 })),
    )
    const restore = await backUp(original)
    await original.stop(original.running[0]!)
    original.store.fault = OUTAGE

    const restored = await restore()
    await restored.write('b')
    await restored.cluster.pass(3_000)
    expect(await restored.read(1)).toEqual(['b'])
    original.store.fault = null
    await restored.untilArchived()
    expect(await restored.read(1)).toEqual(['b'])
  })

  it('removes no objects until retention is released', async () => {
    const original = await startWith('a', 'b')
    const restored = await (await backUp(original))(false)
    await original.stop(original.running[0]!)
    await restored.cluster.done(archiveOf(restored).admin.adopt(false))
    await restored.deleteRecords(1)
    await restored.cluster.pass(10_000)
    expect(await original.store.recordKeys()).toHaveLength(2)
    await restored.cluster.done(releaseRetention(restored.running[0]!.broker.broker))
    await restored.untilObjectCount(1)
  })

  it('removes only expired objects after an adoption, and the original then removes none', async () => {
    const original = await startWith('a', 'b')
    const { store } = original
    const restored = await (await backUp(original))()
    await restored.archive('c')
    await restored.deleteRecords(1)
    await restored.cluster.pass(10_000)
    expect(await store.recordKeys()).toHaveLength(3)
    await restored.cluster.done(archiveOf(restored).admin.adopt(false))
    await restored.untilObjectCount(2)
    await original.deleteTopic()
    await original.cluster.pass(10_000)
    expect(await restored.read(1)).toEqual(['b', 'c'])
    await restored.deleteTopic()
    await restored.untilObjectCount(0)
  })
})

it('a broker without a URL ignores its missing key file when a topic becomes tiered', async () => {
  const fixture = await ArchiveFixture.start()
  fixture.cluster.unset('remote.storage.url')
  const { broker } = await fixture.join({ 'remote.storage.key.file': '/missing' })
  expect(broker.broker.archive.loaded).toBeNull()
  await fixture.createTopic()
  await fixture.cluster.until(() => broker.broker.archive.loaded !== null)
})

describe('memory', () => {
  it('ends an object with the batch that fills it', async () => {
    const fixture = await ArchiveFixture.start()
    await fixture.createTopic({ 'max.message.bytes': String(20 * MIB) })
    const batch = encodeBatch({ records: [{ key: null, value: Buffer.alloc(16 * MIB) }] })
    const { client } = await fixture.leader()
    for (let count = 0; count < 3; count++)
      await fixture.eventually(async () => (await produce(client, 't', batch)).errorCode, 0)
    await fixture.alter(TIERED)
    await fixture.untilArchived()
    const objects = (await listObjects(fixture.store.direct, '')).filter(({ key }) => isRecordObject(key))
    expect(objects.map(({ byteLength }) => Math.round(byteLength / MIB))).toEqual([32, 16])
  })

  it('copies only one batch for a timestamp lookup', async () => {
    const fixture = await ArchiveFixture.start()
    await fixture.createTopic({})
    await fixture.write('a'.repeat(500_000))
    const timestamp = await fixture.write('b')
    await fixture.alter(TIERED)
    await fixture.untilArchived()
    expect(await fixture.offset(OFFSETS.maxTimestamp)).toBe(1)
    const from = vi.spyOn(Buffer, 'from')
    const offset = await fixture.offset(timestamp)
    const largeCopies = from.mock.calls.filter(([bytes]) => Buffer.isBuffer(bytes) && bytes.length > 400_000)
    from.mockRestore()
    expect([offset, largeCopies.length]).toEqual([1, 0])
  })

  it('limits the headers that one reader downloads at once', () => {
    const bucket = new FaultyStore()
    bucket.fault = () => new Promise(() => {})
    const cache = new BlockCache(
      bucket as unknown as ArchiveStore,
      systemEnvironment,
      new DownloadThrottle(systemEnvironment, () => null),
      { versionOf: () => 0, recordsOf: () => null },
    )
    for (let firstOffset = 0; firstOffset < 5_000; firstOffset++)
      void cache.header({ key: `c/${firstOffset}`, firstOffset }, 'greedy')
    void cache.header({ key: 'c/other', firstOffset: 0 }, 'other')
    expect([bucket.requests.length, bucket.requests.at(-1)]).toEqual([17, ['get', 'c/other']])
  })
})
