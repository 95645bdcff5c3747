import { expect, it } from 'vitest'
import { encryptionMetrics } from '../../../src/broker/encryption/encryption-metrics.ts'
import { readFileIfExists, writeFileAndSync } from '../../../src/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { keyIdOf } from '../../../src/storage/objects/data-encryption-key.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import type { Member } from '../../support/brokers/memory-cluster.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import { ENCRYPTED, failPower, NEW, OLD, withKeys } from '../../support/fixtures/encryption.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { MemoryStandby } from '../../support/fixtures/memory-standby.ts'
import { filesWithMarker } from '../../support/runtime/find-marker.ts'

const MARKER = 'x-personal-data'
const SEGMENT = '/data/t-0/00000000000000000000.log'

async function contents(disk: MemoryFileSystem, path = '/data'): Promise<Record<string, string>> {
  if (!(await disk.stat(path))!.isDirectory) return { [path]: disk.peek(path).toString('base64') }
  const entries = (await disk.list(path)).map((name) => contents(disk, `${path}/${name}`))
  return Object.assign({}, ...(await Promise.all(entries)))
}

function metric({ broker }: Member, name: string) {
  const family = encryptionMetrics(broker.broker.encryption).find(
    (each) => each.name === `millrace_encryption_${name}`,
  )!
  return async () =>
    [...family.read()].map((sample) => sample!.labels['key'] ?? (sample as { value: number }).value)
}

/** Returns the disk of a stopped broker that has one record. */
async function stoppedBroker(settings: Record<string, string>, skippedBytes = 0): Promise<MemoryFileSystem> {
  const fixture = await ArchiveFixture.start(0)
  // All simulated clusters have the same seed, and would have the same data key.
  fixture.cluster.environment.randomBytes(skippedBytes)
  const member = await fixture.join(settings, await withKeys(new MemoryFileSystem(), OLD))
  await fixture.createTopic({})
  await fixture.write(MARKER)
  await fixture.stop(member)
  return member.broker.fileSystem
}

it('changes no file if the key is missing or wrong, or the key ring is lost', async () => {
  const fileSystem = await stoppedBroker(ENCRYPTED)
  const expectRejection = async (settings: Record<string, string>, message: string | RegExp) => {
    const before = await contents(fileSystem)
    await expect(MemoryBroker.start(settings, { fileSystem })).rejects.toThrow(message)
    expect(await contents(fileSystem)).toEqual(before)
  }
  expect(await filesWithMarker(fileSystem, '/data', MARKER)).toEqual([])
  await fileSystem.unlink('/data/.lock')
  await expectRejection({}, 'the data directory is encrypted')
  await expectRejection({ 'log.encryption.key.file': '/etc/none' }, '/etc/none: the file does not exist')
  await expectRejection(
    { 'log.encryption.key.file': OLD.toString('hex') },
    /^encryption key file: the file does not/,
  )
  const command = (text: string) => ({ 'log.encryption.key.command': text })
  await expectRejection(command('echo secret; echo secret >&2; exit 3'), /^(?!.*secret).*exited with code 3/)
  await expectRejection(command('yes'), 'at most 4096 bytes')
  await expectRejection(command('true'), 'expected one key per line')
  await expectRejection(command(`echo ${NEW.toString('hex')}`), `requires key ${keyIdOf(OLD)}`)
  await writeFileAndSync(fileSystem, '/data/key-ring', Buffer.alloc(0))
  await fileSystem.unlink('/data/key-ring.copy')
  await expectRejection(ENCRYPTED, 'are damaged')
  await fileSystem.unlink('/data/key-ring')
  for (const settings of [ENCRYPTED, {}]) await expectRejection(settings, 'has no key-ring file')
})

it("does not take another broker's encrypted segment for corruption", async () => {
  const foreign = (await stoppedBroker(ENCRYPTED, 64)).peek(SEGMENT)
  for (const settings of [{}, ENCRYPTED]) {
    const fileSystem = await stoppedBroker(settings)
    await writeFileAndSync(fileSystem, SEGMENT, foreign)
    await expect(MemoryBroker.start(settings, { fileSystem })).rejects.toThrow('the segment is encrypted')
    expect(fileSystem.peek(SEGMENT).equals(foreign)).toBe(true)
  }
})

it('encrypts an existing cluster one broker at a time, and keeps the bytes of its batches', async () => {
  const fixture = await ArchiveFixture.start(3)
  await fixture.createTopic({ 'segment.ms': '1' })
  for (const value of ['a', MARKER, MARKER]) await fixture.write(value)
  await fixture.cluster.pass(500)
  const plain = Buffer.from(fixture.running[0]!.broker.fileSystem.peek(SEGMENT))
  for (const member of [...fixture.running]) {
    await fixture.stop(member)
    const disk = await withKeys(member.broker.fileSystem, OLD)
    const restarted = await fixture.join(ENCRYPTED, disk)
    expect(await metric(restarted, 'unencrypted_bytes')()).not.toEqual([0])
    await fixture.eventually(metric(restarted, 'unencrypted_bytes'), [0])
    expect(await filesWithMarker(disk, '/data', MARKER)).toEqual([])
    for (const path of Object.keys(await contents(disk)).filter((name) => name.includes('.log')))
      expect(disk.peek(path).toString('latin1', 0, 8), path).toMatch(/^(MILLRACE)?$/)
    expect(await readFileIfExists(restarted.broker.broker.encryption!.fileSystem, SEGMENT)).toEqual(plain)
  }
  await fixture.write('b')
  expect(await fixture.read()).toEqual(['a', MARKER, MARKER, 'b'])
})

it('rotates the key of a running broker, and retires old data keys only on request', async () => {
  const fixture = await ArchiveFixture.start(0)
  const disk = await withKeys(new MemoryFileSystem(), OLD)
  let member = await fixture.join(ENCRYPTED, disk)
  await fixture.createTopic({})
  await fixture.write('a')
  await withKeys(disk, NEW)
  await fixture.eventually(async () => (await metric(member, 'key_reload_failures')())[0] !== 0, true)
  expect(await metric(member, 'key_info')()).toEqual([keyIdOf(OLD)])
  await withKeys(disk, NEW, OLD)
  await fixture.eventually(metric(member, 'key_info'), [keyIdOf(NEW)])
  await fixture.write('b')
  await fixture.cluster.pass(15_000)
  expect(await metric(member, 'key_reload_failures')()).toEqual([0])
  expect((await metric(member, 'old_key_bytes')())[0]).toBeGreaterThan(0)
  await fixture.stop(member)
  // A file that is not part of a log keeps its data key.
  const leftover = '/data/t-0/00000000000000000000.log.damaged'
  await writeFileAndSync(disk, leftover, disk.peek(SEGMENT))
  member = await fixture.join(
    { ...ENCRYPTED, 'log.encryption.retire.old.keys': 'true' },
    await withKeys(disk, NEW),
  )
  await fixture.eventually(metric(member, 'old_key_bytes'), [disk.peek(leftover).length])
  await fixture.cluster.pass(20_000)
  expect(await metric(member, 'data_keys')()).toEqual([2])
  const deleted = '/data/gone-0.1-delete/00000000000000000000.log'
  await disk.makeDirectory('/data/gone-0.1-delete')
  await writeFileAndSync(disk, deleted, disk.peek(leftover))
  await disk.unlink(leftover)
  await fixture.cluster.pass(70_000)
  expect(await metric(member, 'data_keys')()).toEqual([2])
  expect(member.lines.join()).toContain(leftover)
  expect(member.lines.join()).not.toContain(deleted)
  await disk.unlink(deleted)
  await fixture.eventually(metric(member, 'data_keys'), [1])
  await fixture.stop(member)
  await fixture.join(ENCRYPTED, disk)
  expect(await fixture.read()).toEqual(['a', 'b'])
})

it("starts after a power failure that follows the drop of a deleted segment's data key", async () => {
  const fixture = await ArchiveFixture.start(0)
  // The write-ahead log has records with the old key too.
  fixture.cluster.alwaysUsesWal = true
  const disk = await withKeys(new MemoryFileSystem(), OLD)
  await disk.syncDirectory('/')
  const member = await fixture.join(ENCRYPTED, disk)
  await fixture.createTopic({ 'file.delete.delay.ms': '0' })
  await fixture.write('a')
  await withKeys(disk, NEW, OLD)
  await fixture.eventually(metric(member, 'key_info'), [keyIdOf(NEW)])
  await fixture.write('b')
  await fixture.deleteRecords(1)
  await fixture.eventually(
    async () => (await disk.list('/data/t-0')).some((name) => name.includes('00.log')),
    false,
  )
  const configs = [{ name: 'log.encryption.retire.old.keys', value: 'true', configOperation: 0 }]
  const request = { resources: [{ resourceType: 4, resourceName: '', configs }], validateOnly: false }
  await fixture.cluster.done(member.client.call('IncrementalAlterConfigs', 1, request))
  await fixture.eventually(metric(member, 'data_keys'), [1])
  await fixture.join(ENCRYPTED, await failPower(fixture, member))
  expect(await fixture.read(1)).toEqual(['b'])
})

it('writes no record unencrypted after a standby gets a key', async () => {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic({})
  const backups = new MemoryBackups()
  const standby = new MemoryStandby(backups.repository)
  for (const value of ['a', MARKER]) {
    await fixture.write(value)
    await fixture.cluster.done(backups.takeFrom(fixture.running[0]!.broker))
    await standby.catchUp()
    standby.keys = [OLD]
  }
  expect(await filesWithMarker(standby.disk, '/data', MARKER)).toEqual([])
})
