import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import { systemEnvironment } from '../../base/environment.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { keyIdOf, listWrappedKeys, rotateKey } from '../../storage/objects/data-encryption-key.ts'
import { DirectoryStore } from '../../storage/objects/directory-store.ts'
import type { ObjectStore } from '../../storage/objects/object-store.ts'
import type { BackupManifest } from './manifest.ts'
import { Repository } from './repository.ts'

const OLD = randomBytes(32)
const NEW = randomBytes(32)
const THIRD = randomBytes(32)
const BACKUP: BackupManifest = {
  sequence: 1,
  clusterId: 'cluster',
  repositoryId: 'repository',
  takenAtMs: 1,
  sweep: { atMs: 1, spentBytes: [0, 0, 0] },
  featureLevel: 1,
  partitionCount: 0,
  byteLength: 0,
  newBytes: 0,
  behindCount: 0,
  behind: [],
  partitions: [],
  packs: [],
}

const open = (store: ObjectStore, key: Buffer | null, isForBackup = false) =>
  Repository.open(store, { key, isForBackup, randomBytes })

async function withBackup(key: Buffer | null, fileSystem = new MemoryFileSystem()): Promise<ObjectStore> {
  const store = new DirectoryStore('/backups', fileSystem, systemEnvironment)
  await (await open(store, key, true)).commit(BACKUP)
  return store
}

/** Returns the names of the keys that can decrypt the backup. */
async function workingKeys(store: ObjectStore): Promise<string[]> {
  const names: string[] = []
  for (const [name, key] of Object.entries({ OLD, NEW, THIRD })) {
    const repository = await open(store, key).catch(() => null)
    if ((await repository?.latest())?.sequence === 1) names.push(name)
  }
  return names
}

it('reports both key IDs for a wrong key, and requires a key for an encrypted repository', async () => {
  const store = await withBackup(OLD)
  await expect(open(store, NEW, true)).rejects.toThrow(
    `the given key has ID ${keyIdOf(NEW)}, but the repository requires key ${keyIdOf(OLD)}`,
  )
  await expect(open(store, null, true)).rejects.toThrow('is encrypted; pass its key')
})

it('does not accept unencrypted backups when a key is given', async () => {
  const plain = await withBackup(null)
  for (const isForBackup of [false, true])
    await expect(open(plain, OLD, isForBackup)).rejects.toThrow('is not encrypted')
  const store = await withBackup(OLD)
  await store.delete('backups/0000000001')
  await store.put('backups/0000000001', await plain.get('backups/0000000001', 0, 10_000))
  await expect((await open(store, OLD)).latest()).rejects.toThrow('failed authentication')
})

it('does not report a backup as stored after the wrapped key was deleted', async () => {
  const store = await withBackup(OLD)
  const repository = await open(store, OLD, true)
  for (const name of await listWrappedKeys(store)) await store.delete(name)
  await expect(repository.commit({ ...BACKUP, sequence: 2 })).rejects.toThrow('cannot be decrypted')
})

it("does not rotate to another repository's data key", async () => {
  const store = await withBackup(OLD)
  const other = await withBackup(OLD)
  for (const name of await listWrappedKeys(other)) await store.put(name, await other.get(name, 0, 1_000))
  await expect(rotateKey(store, OLD, NEW, randomBytes)).rejects.toThrow('more than one repository')
})

it('keeps a working key if a rotation stops at any file operation, and completes when repeated', async () => {
  const outcomes = new Set<string>()
  for (let stopAt = 0, isDone = false; !isDone; stopAt++) {
    const fileSystem = new MemoryFileSystem()
    const store = await withBackup(OLD, fileSystem)
    let count = 0
    fileSystem.delay = async () => {
      if (count++ >= stopAt) throw new Error('crashed')
    }
    isDone = await rotateKey(store, OLD, NEW, randomBytes).then(
      () => true,
      () => false,
    )
    fileSystem.delay = async () => {}
    outcomes.add((await workingKeys(store)).join())
    await rotateKey(store, OLD, NEW, randomBytes)
    expect(await workingKeys(store)).toEqual(['NEW'])
    expect(await listWrappedKeys(store)).toHaveLength(1)
  }
  expect([...outcomes]).toEqual(['OLD', 'OLD,NEW', 'NEW'])
})

it('keeps a working key when two rotations run at once', async () => {
  const store = await withBackup(OLD)
  await Promise.all([NEW, THIRD].map((key) => rotateKey(store, OLD, key, randomBytes)))
  expect(await workingKeys(store)).toEqual(['NEW', 'THIRD'])
})
