import { pack } from 'msgpackr'
import { expect, it, onTestFinished, vi } from 'vitest'
import { encodeManifest, manifestKey } from '../../../src/backup/repository/manifest.ts'
import { PackWriter } from '../../../src/backup/repository/pack-file-writer.ts'
import {
  FORMAT_VERSION,
  MIGRATED_FORMAT_VERSION,
  RELEASE_LEVEL_MAX,
} from '../../../src/base/format-version.ts'
import { RELEASE_FEATURE } from '../../../src/broker/metadata/features.ts'
import { MetadataState } from '../../../src/broker/metadata/metadata-image.ts'
import { fileSystemForRestore } from '../../../src/cli/common/data-key.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { DataDirectory } from '../../../src/storage/directory/data-directory.ts'
import { encodeFormatFile } from '../../../src/storage/directory/directory-format.ts'
import { writeFileAndSync } from '../../../src/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { listObjects } from '../../../src/storage/objects/object-store.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { supportNextLevel } from '../../support/fakes/next-release.ts'
import { ENCRYPTED, OLD, withKeys } from '../../support/fixtures/encryption.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { openDirectory } from '../../support/fixtures/storage.ts'

const FORMAT_FILE = '/data/format-version'
const LEVEL_FILE = '/data/feature-level'
const NEXT_LEVEL = RELEASE_LEVEL_MAX + 1
const METADATA = '/data/__millrace_metadata-0'
const SEGMENT = `${METADATA}/00000000000000000000.log`

async function stoppedBrokerDisk(): Promise<MemoryFileSystem> {
  const broker = await MemoryBroker.start({})
  await broker.createTopic(await broker.connect(), 't')
  await broker.stop()
  return broker.fileSystem.kill()
}

async function contentsOf(disk: MemoryFileSystem, path = '/data'): Promise<unknown> {
  if (!(await disk.stat(path))!.isDirectory) return disk.peek(path).toString('base64')
  return Promise.all(
    (await disk.list(path)).map(async (name) => [name, await contentsOf(disk, `${path}/${name}`)]),
  )
}

async function expectRejected(fileSystem: MemoryFileSystem, message: RegExp): Promise<void> {
  const before = await contentsOf(fileSystem)
  await expect(MemoryBroker.start({}, { fileSystem })).rejects.toThrow(message)
  await expect(openDirectory(fileSystem)).rejects.toThrow(message)
  expect(await contentsOf(fileSystem)).toEqual(before)
}

it.each<[string, (disk: MemoryFileSystem) => unknown]>([
  ['is intact', () => {}],
  ['has no journal', (disk) => disk.unlink('/data/raft.journal')],
  ['has no meta.properties', (disk) => disk.unlink('/data/meta.properties')],
  ['has no metadata log', (disk) => disk.removeDirectory(METADATA)],
  ['has a corrupt metadata log', (disk) => disk.poke(SEGMENT, 30, Buffer.from('garbage'))],
])('rejects, without changes, a version 1 directory that %s', async (_label, damage) => {
  const disk = await stoppedBrokerDisk()
  await disk.unlink(FORMAT_FILE)
  const records = [{ timestamp: 1, key: null, value: pack([1, 'producer-ids-allocated', 1, 1000]) }]
  await writeFileAndSync(disk, SEGMENT, encodeBatch({ baseOffset: 0, leaderEpoch: 1, records }))
  await damage(disk)
  await expectRejected(
    disk,
    new RegExp(
      `has (format version 1, .* only versions 12 and ${FORMAT_VERSION}|an unknown format version).*empty --data directory`,
    ),
  )
})

it('rejects a directory of a newer version without changes', async () => {
  const disk = await stoppedBrokerDisk()
  await writeFileAndSync(disk, FORMAT_FILE, encodeFormatFile(FORMAT_VERSION + 1))
  await expectRejected(disk, new RegExp(`has format version ${FORMAT_VERSION + 1}, .*upgrade`))
})

it.each(['lost', 'corrupt'])('rewrites a %s format-version file', async (state) => {
  const fileSystem = await stoppedBrokerDisk()
  if (state === 'lost') await fileSystem.unlink(FORMAT_FILE)
  else fileSystem.poke(FORMAT_FILE, 0, Buffer.from('3'))
  await (await MemoryBroker.start({}, { fileSystem })).stop()
  expect(fileSystem.peek(FORMAT_FILE)).toEqual(encodeFormatFile(FORMAT_VERSION))
})

it.each([1, MIGRATED_FORMAT_VERSION - 1, FORMAT_VERSION + 1])(
  'does not skip, restore or prune a backup of format version %i',
  async (format) => {
    const backups = new MemoryBackups()
    const { store, repository } = backups
    const writer = new PackWriter(store, (count) => Buffer.alloc(count), {
      kind: 'plain',
      order: 1,
      level: 0,
    })
    await writer.finish()
    await store.put(manifestKey(1), Buffer.from(`${JSON.stringify({ format })}\n`))
    const error = { kind: 'rejected', message: expect.stringContaining(`has format version ${format}`) }
    await expect(repository.listHeaders(() => {})).rejects.toMatchObject(error)
    await expect(backups.restore()).rejects.toMatchObject(error)
    await expect(repository.delete([], () => true)).rejects.toMatchObject(error)
    expect(await listObjects(store, 'backups/')).toHaveLength(1)
    expect(await listObjects(store, 'packs/')).toHaveLength(1)
  },
)

it('rejects a version 3 directory without changes', async () => {
  const disk = await stoppedBrokerDisk()
  await writeFileAndSync(disk, FORMAT_FILE, encodeFormatFile(3))
  await expectRejected(disk, /has format version 3, .*empty --data directory/)
})

it('rejects, without changes, a directory in which a newer release has stored its feature level', async () => {
  const disk = await stoppedBrokerDisk()
  const directory = await openDirectory(disk)
  await directory.raiseFeatureLevel(NEXT_LEVEL)
  await directory.raiseFeatureLevel(1)
  expect(directory.featureLevel).toBe(NEXT_LEVEL)
  await expectRejected(disk.crash(), new RegExp(`is at feature level ${NEXT_LEVEL}, .*No data was changed`))
})

it.each(['', '2 00000000\n'])('does not take the corrupt feature-level file %j for level 1', async (text) => {
  const disk = await stoppedBrokerDisk()
  await writeFileAndSync(disk, LEVEL_FILE, Buffer.from(text))
  expect((await openDirectory(disk)).featureLevel).toBe(2)
})

it("reports a newer feature level, and does not advise to replace that release's key ring", async () => {
  const fileSystem = await withKeys(await stoppedBrokerDisk(), OLD)
  await writeFileAndSync(fileSystem, LEVEL_FILE, encodeFormatFile(NEXT_LEVEL))
  await writeFileAndSync(fileSystem, '/data/key-ring', Buffer.from('a newer format'))
  const message = `is at feature level ${NEXT_LEVEL}`
  await expect(MemoryBroker.start(ENCRYPTED, { fileSystem })).rejects.toThrow(message)
  const restore = fileSystemForRestore(new FakeIo(), fileSystem, '/data', { dataKeyFile: '/etc/key' })
  await expect(restore).rejects.toThrow(message)
})

it("stores the cluster's feature level in a restored directory, before a broker has started there", async () => {
  const broker = await MemoryBroker.start({})
  const backups = new MemoryBackups()
  await backups.takeFrom(broker).finally(() => broker.stop())
  // The restore reads the metadata as the next release would after a finalization.
  const { apply } = MetadataState.prototype
  const spy = vi.spyOn(MetadataState.prototype, 'apply').mockImplementation(function (
    this: MetadataState,
    event,
  ) {
    const levels = [[RELEASE_FEATURE, NEXT_LEVEL] as const]
    return apply.call(this, event.kind === 'features-finalized' ? { ...event, levels } : event)
  })
  const disk = await backups.restore().finally(() => spy.mockRestore())
  await expectRejected(disk.crash(), new RegExp(`is at feature level ${NEXT_LEVEL}, .*No data was changed`))
})

it("raises the cluster's feature level to that of a directory with replicas", async () => {
  const fileSystem = await stoppedBrokerDisk()
  supportNextLevel()
  const spy = vi.spyOn(DataDirectory.prototype, 'featureLevel', 'get').mockReturnValue(NEXT_LEVEL)
  onTestFinished(() => spy.mockRestore())
  async function levelAfterStart(fileSystem: MemoryFileSystem): Promise<number> {
    const broker = await MemoryBroker.start({}, { fileSystem })
    const { lines } = await runCli(broker.port, 'cluster features').finally(() => broker.stop())
    return Number(lines.find((line) => line.startsWith(RELEASE_FEATURE))!.split(/ +/)[1])
  }
  expect(await levelAfterStart(fileSystem)).toBe(NEXT_LEVEL)
  expect(await levelAfterStart(new MemoryFileSystem())).toBe(RELEASE_LEVEL_MAX)
})

it('does not back up a cluster at a newer feature level', async () => {
  const broker = await MemoryBroker.start({})
  onTestFinished(() => broker.stop())
  const backups = new MemoryBackups()
  const backup = backups.takeFrom(broker, (source) => {
    const takeSnapshot = source.takeSnapshot.bind(source)
    source.takeSnapshot = async (isPartial) => ({
      ...(await takeSnapshot(isPartial)),
      featureLevel: NEXT_LEVEL,
    })
  })
  await expect(backup).rejects.toThrow(`the cluster is at feature level ${NEXT_LEVEL}`)
  expect(await listObjects(backups.store, 'packs/')).toEqual([])
})

it('restores its own backup from a repository that has one of a newer feature level, and changes nothing there', async () => {
  const broker = await MemoryBroker.start({})
  onTestFinished(() => broker.stop())
  const backups = new MemoryBackups()
  const { store, repository } = backups
  const own = await backups.takeFrom(broker)
  expect(own.featureLevel).toBe(RELEASE_LEVEL_MAX)
  const newer = { ...own, sequence: 2, featureLevel: NEXT_LEVEL, addedLater: true }
  await store.put(manifestKey(2), encodeManifest(newer))

  const headers = await repository.listHeaders()
  expect(headers.map(({ featureLevel }) => featureLevel)).toEqual([RELEASE_LEVEL_MAX, NEXT_LEVEL])
  await backups.restore((await repository.read(headers.slice(0, 1)))[0])

  const error = { kind: 'rejected', message: expect.stringContaining(`is at feature level ${NEXT_LEVEL}`) }
  await expect(backups.restore()).rejects.toMatchObject(error)
  await expect(backups.takeFrom(broker)).rejects.toMatchObject(error)
  await expect(repository.delete(headers.slice(0, 1), () => true)).rejects.toMatchObject(error)
  expect(await repository.listHeaders()).toEqual(headers)
})
