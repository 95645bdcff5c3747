import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { keyIdOf } from '../../../src/storage/objects/data-encryption-key.ts'
import type { Member } from '../../support/brokers/memory-cluster.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import { ENCRYPTED, failPower, NEW, OLD, withKeys } from '../../support/fixtures/encryption.ts'
import { requestErasure, untilErased } from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { MemoryStandby } from '../../support/fixtures/memory-standby.ts'
import { filesWithMarker } from '../../support/runtime/find-marker.ts'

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
