import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { HEADER_BYTES } from '../../../src/storage/encryption/segment-header.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { nodeFileSystem } from '../../../src/storage/files/node-file-system.ts'
import { keyIdOf } from '../../../src/storage/objects/data-encryption-key.ts'
import type { Member } from '../../support/brokers/memory-cluster.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import { ENCRYPTED, failPower, NEW, OLD, withKeys } from '../../support/fixtures/encryption.ts'
import { requestErasure, untilErased } from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { copyDirectory, MemoryStandby } from '../../support/fixtures/memory-standby.ts'
import { filesWithMarker } from '../../support/runtime/find-marker.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const MARKER = 'x-personal-data'
const RETIRING = { ...ENCRYPTED, 'log.encryption.retire.old.keys': 'true' }
const TIMEOUT_MS = 600_000

const encryptionOf = ({ broker }: Member) => broker.broker.encryption!

function isRetired(member: Member): boolean {
  const { ring, reencryptor } = encryptionOf(member)
  return ring.operatorKeyId === keyIdOf(NEW) && ring.dataKeyCount === 1 && reencryptor?.outdated?.size === 0
}

/** Starts a broker that has a plain segment and one with the old data key, and gives it a new key. */
async function startRotation() {
  const fixture = await ArchiveFixture.start(0)
  const disk = await withKeys(new MemoryFileSystem(), OLD)
  await disk.syncDirectory('/')
  const plain = await fixture.join({}, disk)
  await fixture.createTopic({})
  await fixture.write(MARKER)
  await fixture.stop(plain)
  const member = await fixture.join(RETIRING, disk)
  await fixture.write('b')
  await withKeys(disk, NEW, OLD)
  return { fixture, member, disk }
}

it.each(['power failure', 'full disk'])(
  'finishes re-encryption and a rotation after a %s at any point',
  async (fault) => {
    const environment = new ManualEnvironment()
    for (let count = 0, isHit = true; isHit; count += 3) {
      const { fixture, member, disk } = await startRotation()
      let changes = 0
      disk.onOperation = ({ kind, path }) => {
        const isChange = /write|sync|rename|unlink/.test(kind)
        if (isChange && /key-ring|\/t-0|^\/data$/.test(path)) changes++
        if (changes <= count) return null
        return fault === 'power failure' ? 'io' : kind === 'write' ? 'no-space' : null
      }
      await fixture.eventually(async () => changes > count || isRetired(member), true)
      isHit = changes > count
      let next = member
      if (fault === 'power failure')
        next = await fixture.join(RETIRING, await failPower(fixture, member, () => environment.random()))
      else {
        await fixture.cluster.pass(6000)
        disk.onOperation = null
      }
      await fixture.eventually(async () => isRetired(next), true)
      const last = await withKeys(await failPower(fixture, next), NEW)
      const restarted = await fixture.join(ENCRYPTED, last)
      expect(await fixture.read(), `after ${count} changes`).toEqual([MARKER, 'b'])
      expect(await filesWithMarker(last, '/data', MARKER)).toEqual([])
      await fixture.stop(restarted)
    }
  },
  TIMEOUT_MS,
)

it(
  'erases records on an encrypted broker and standby, which restarts often, rotates and is promoted',
  async () => {
    const fixture = await ArchiveFixture.start(0)
    const member = await fixture.join(ENCRYPTED, await withKeys(new MemoryFileSystem(), OLD))
    await fixture.createTopic({})
    await fixture.write(MARKER)
    const backups = new MemoryBackups()
    const standby = new MemoryStandby(backups.repository)
    const catchUp = async () => {
      await fixture.cluster.done(backups.takeFrom(member.broker))
      await standby.catchUp()
    }
    standby.keys = [OLD]
    // More restarts than a segment has key streams.
    const values = Array.from({ length: 70 }, (_, index) => `a${index}`)
    for (const value of values) {
      await fixture.write(value)
      await catchUp()
    }
    expect(await filesWithMarker(standby.disk, '/data', MARKER)).toEqual([])
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    expect(await filesWithMarker(encryptionOf(member).fileSystem, '/data', MARKER)).toEqual([])
    standby.keys = [NEW, OLD]
    await catchUp()
    standby.keys = [NEW]
    await standby.promote()
    const restored = await ArchiveFixture.start(0)
    restored.cluster.environment.advance(600_000)
    const promoted = await restored.join(ENCRYPTED, await withKeys(standby.disk, NEW))
    expect(await restored.read()).toEqual(values)
    expect(await filesWithMarker(encryptionOf(promoted).fileSystem, '/data', MARKER)).toEqual([])
  },
  TIMEOUT_MS,
)

it(
  'repairs and recovers the last encrypted broker of a cluster',
  async () => {
    const fixture = await ArchiveFixture.start(0)
    for (let count = 0; count < 3; count++)
      await fixture.join(ENCRYPTED, await withKeys(new MemoryFileSystem(), OLD))
    await fixture.createTopic({})
    for (const value of ['a', MARKER, 'b']) await fixture.write(value)
    await fixture.cluster.pass(10_000)
    const disk = fixture.running[0]!.broker.fileSystem
    for (const member of [...fixture.running]) await fixture.stop(member)
    const segment = '/data/t-0/00000000000000000000.log'
    // Damages the second batch.
    disk.poke(segment, HEADER_BYTES + 100, Buffer.from('damage'))
    const path = testDirectory()
    const copyOut = async (name: string): Promise<void> => {
      if (!(await disk.stat(`/data${name}`))!.isDirectory)
        return writeFileSync(path + name, disk.peek(`/data${name}`))
      mkdirSync(path + name, { recursive: true })
      for (const child of await disk.list(`/data${name}`))
        if (child !== '.reserve') await copyOut(`${name}/${child}`)
    }
    await copyOut('')
    expect((await runCli(1, `unsafe-recover ${path} --yes`)).notes.join()).toContain('is encrypted')
    for (const command of ['log repair --accept-loss', 'unsafe-recover']) {
      const result = await runCli(
        1,
        `${command} ${path} --yes --data-key-command 'echo ${OLD.toString('hex')}'`,
      )
      expect(result.exitCode, JSON.stringify(result)).toBe(0)
    }
    const recovered = await withKeys(await copyDirectory(nodeFileSystem, path, '/data'), OLD)
    expect((await recovered.list('/data/t-0')).join()).toContain('.torn')
    expect(await filesWithMarker(recovered, '/data', MARKER)).toEqual([])
    await fixture.join(ENCRYPTED, recovered)
    await fixture.write('c')
    expect(await fixture.read()).toEqual(['a', 'b', 'c'])
  },
  TIMEOUT_MS,
)
