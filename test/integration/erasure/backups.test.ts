import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import type { BackupManifest } from '../../../src/backup/repository/manifest.ts'
import { Repository } from '../../../src/backup/repository/repository.ts'
import { verifyRepository } from '../../../src/backup/verify-repository.ts'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { erasureOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { readRestoreMarker, writeRestoreMarker } from '../../../src/storage/directory/restore-marker.ts'
import { listErasures } from '../../../src/storage/erasure/erasure-objects.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { confinedFileSystem, nodeFileSystem } from '../../../src/storage/files/node-file-system.ts'
import { DirectoryStore } from '../../../src/storage/objects/directory-store.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { jsonOf, runCli } from '../../support/clients/run-cli.ts'
import { ArchiveFixture, TIERED } from '../../support/fixtures/archive-fixture.ts'
import { requestErasure, untilErased } from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { MemoryStandby } from '../../support/fixtures/memory-standby.ts'
import { containsMarker, filesWithMarker } from '../../support/runtime/find-marker.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const MARKER = 'x-personal-data'
const markedFiles = (disk: MemoryFileSystem) => filesWithMarker(disk, '/data', MARKER)

/** Starts a cluster whose topic `t` has the marker, and an encrypted repository unless `backups` is given. */
async function start(configs = {}, given?: MemoryBackups) {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic(configs)
  await fixture.write('a', MARKER)
  const plain = new DirectoryStore('/backups', new MemoryFileSystem(), systemEnvironment)
  const { store } = await Repository.open(plain, { key: randomBytes(32), isForBackup: true, randomBytes })
  const backups = given ?? new MemoryBackups(store)
  const backUp = () => fixture.cluster.done(backups.takeFrom(fixture.running[0]!.broker))
  const hasMarker = async ({ packs }: BackupManifest) => {
    for (const { name, byteLength } of packs)
      if (await containsMarker(await backups.store.get(`packs/${name}`, 0, byteLength), MARKER)) return true
    return false
  }
  /** Creates a backup that has used up the hour's budget for erasing deleted records. */
  const backUpWithoutBudget = async () => {
    const backup = await backUp()
    const sweep = { atMs: Date.now(), spentBytes: [2 ** 30, 2 ** 30, 2 ** 30] }
    await backups.repository.commit({ ...backup, sequence: backup.sequence + 1, sweep })
    return backup
  }
  const startRestored = async (disk: MemoryFileSystem) => {
    const restored = await ArchiveFixture.start(0, {}, fixture.store)
    restored.cluster.environment.advance(120_000)
    await restored.join({}, disk)
    return restored
  }
  return { fixture, backups, backUp, backUpWithoutBudget, hasMarker, startRestored }
}

it('leaves the records out of new backups, restores of older ones and the standby', async () => {
  const { fixture, backups, backUp, backUpWithoutBudget, hasMarker, startRestored } = await start()
  for (const compression of ['gzip', 'snappy', 'lz4'] as const) {
    const records = [{ timestamp: Date.now(), key: Buffer.from('x'), value: Buffer.from(MARKER) }]
    await fixture.cluster.done(
      produce(fixture.running[0]!.client, 't', encodeBatch({ records, compression })),
    )
  }
  const old = await backUpWithoutBudget()
  const standby = new MemoryStandby(backups.repository)
  await standby.catchUp()
  expect([await hasMarker(old), (await markedFiles(standby.disk)).length]).toEqual([true, 1])
  await fixture.write('b', MARKER)
  const id = await requestErasure(fixture, ['x'])
  await fixture.write('x-later')
  await untilErased(fixture, id)
  const clean = await backUp()
  expect([await hasMarker(clean), clean.erasures?.[0]]).toEqual([false, [id, 3]])
  expect((await backUp()).newBytes).toBe(0)
  expect((await verifyRepository(backups.repository, false)).errors).toEqual([])

  await standby.catchUp()
  expect(await markedFiles(standby.disk)).toEqual([])
  await standby.promote(true)
  expect(await (await startRestored(standby.disk)).read()).toEqual(['a', 'b', 'x-later'])
  const disk = await backups.restore(old)
  expect(await markedFiles(disk)).toEqual([])
  expect(await (await startRestored(disk)).read()).toEqual(['a'])
})

it('erases the write-ahead log of a standby that keeps running', async () => {
  const { fixture, backups, backUp } = await start()
  await backUp()
  const standby = new MemoryStandby(backups.repository)
  standby.walLimits = { writeRateMin: 0, fileBytes: 2 ** 24 }
  const fileCounts: number[] = []
  await standby.follow(async () => {
    if (fileCounts.push((await markedFiles(standby.disk)).length) === 3) return true
    if (fileCounts.length === 1) await fixture.write(MARKER)
    else await untilErased(fixture, await requestErasure(fixture, ['x']))
    await backUp()
    return false
  })
  expect(fileCounts).toEqual([1, 2, 0])
})

it('erases an open request on the standby, despite power failures', async () => {
  const { fixture, backups, backUp, hasMarker, startRestored } = await start()
  await backUp()
  const applied = new MemoryStandby(backups.repository)
  await applied.catchUp()
  // The request stays open, because the broker does not get to its pass.
  const { replicas } = await fixture.running[0]!.broker.broker.erasures.load()
  replicas.run = async () => {}
  const id = await requestErasure(fixture, ['x'])
  await fixture.write('x-later')
  const open = await backUp()
  expect([await hasMarker(open), open.erasures]).toEqual([true, [[id, null]]])
  let standby = applied
  for (let count = 1, hasCrashed = true; hasCrashed; count += 5) {
    const copy = await applied.copy()
    hasCrashed = await copy.crashDuring(
      () => copy.catchUp(),
      count,
      () => (count % 3) / 2.1,
    )
    standby = copy
    if (hasCrashed) await standby.catchUp()
    expect(await markedFiles(standby.disk)).toEqual([])
  }
  await standby.promote()
  const promoted = await startRestored(standby.disk)
  await untilErased(promoted, id)
  expect(await promoted.read()).toEqual(['a', 'x-later'])
})

it('drops trimmed records after a request without keys, but not from older backups', async () => {
  const { fixture, backups, backUp, backUpWithoutBudget, hasMarker } = await start()
  const standby = new MemoryStandby(backups.repository)
  const id = await requestErasure(fixture, null)
  await fixture.write('b')
  const old = await backUpWithoutBudget()
  await standby.catchUp()
  await fixture.deleteRecords(2)
  await untilErased(fixture, id)
  expect(await hasMarker(await backUp())).toBe(false)
  await standby.catchUp()
  expect(await markedFiles(standby.disk)).toEqual([])
  expect(await markedFiles(await backups.restore(old))).toHaveLength(1)
})

it('drops what the cluster deleted before the request from the files of the standby', async () => {
  const { fixture, backups, backUp, backUpWithoutBudget, hasMarker } = await start({ 'segment.ms': '1' })
  await fixture.write('b')
  await backUpWithoutBudget()
  const standby = new MemoryStandby(backups.repository)
  await standby.catchUp()
  await fixture.deleteRecords(2)
  await untilErased(fixture, await requestErasure(fixture, ['x']))
  expect(await hasMarker(await backUp())).toBe(false)
  await standby.catchUp()
  expect(await markedFiles(standby.disk)).toEqual([])
})

it('gives a restored cluster the requests for its archive, and never erases its new records', async () => {
  const { fixture, backups, backUp, startRestored } = await start(TIERED)
  await fixture.untilArchived()
  const old = await backUp()
  await fixture.write('b', 'c')
  const id = await requestErasure(fixture, ['x'])
  await untilErased(fixture, id)
  await backUp()
  const restored = await startRestored(await backups.restore(old))
  await restored.write('x-new')
  await untilErased(restored, id)
  const { context } = await restored.running[0]!.broker.broker.erasures.load()
  expect(erasureOf(context.metadata.image, id)!.topics[0]!.endOffsets).toEqual([2])
  expect(await restored.read()).toEqual(['a', 'x-new'])
})

it('reports, verifies and keeps a request as long as an older backup exists', async () => {
  const path = testDirectory()
  const store = new DirectoryStore(path, confinedFileSystem(path), systemEnvironment)
  const { fixture, backups, backUp } = await start({}, new MemoryBackups(store))
  const { repository } = backups
  const old = await backUp()
  const standby = new MemoryStandby(repository)
  await standby.catchUp()
  const id = await requestErasure(fixture, ['x'])
  const status = (options = '') => runCli(1, `backup erasures ${path} --id ${id} --json ${options}`)
  expect((await status()).exitCode).toBe(3)
  await untilErased(fixture, id)
  await backUp()
  const older_backups_expire_at = new Date(old.takenAtMs + 2 * 86_400_000).toJSON()
  expect(jsonOf(await status('--keep-daily 2'))).toEqual([
    {
      id,
      new_backups: 'done',
      first_clean_backup: 2,
      older_backups: 1,
      older_backups_expire_at,
      standby: 'unknown',
    },
  ])
  for (const state of ['pending', 'done']) {
    const directory = testDirectory()
    await writeRestoreMarker(nodeFileSystem, directory, (await readRestoreMarker(standby.disk, '/data'))!)
    expect(jsonOf(await status(`--standby ${directory}`))).toMatchObject([{ standby: state }])
    await standby.catchUp()
  }
  await repository.delete([], () => true)
  const key = `erasures/${id}`
  const bytes = await store.get(key, 0, 10_000)
  await store.delete(key)
  expect((await verifyRepository(repository, true)).errors).toEqual([expect.stringMatching(/is missing/)])
  await store.put(key, bytes.subarray(1))
  expect((await verifyRepository(repository, true)).errors).toEqual([expect.stringMatching(/is corrupt/)])
  await expect(backups.restore(old)).rejects.toThrow(/is corrupt/)
  await repository.delete([old], () => true)
  expect((await listErasures(store)).size).toBe(0)
  expect((await verifyRepository(repository, true)).errors).toEqual([])
})
