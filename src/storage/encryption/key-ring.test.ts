import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import { writeFileAndSync } from '../files/file-system.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { openEncryptedDirectory } from './encrypted-directory.ts'
import { KEY_RING_NAMES } from './unencrypted-directory.ts'

const OLD = randomBytes(32)
const NEW = randomBytes(32)

async function open(disk: MemoryFileSystem, ...keys: Buffer[]) {
  const { fileSystem, ring } = await openEncryptedDirectory(disk, '/d', keys, randomBytes)
  return { ring, lock: await fileSystem.lock('/d/.lock', '') }
}

async function create() {
  const disk = new MemoryFileSystem()
  await disk.makeDirectory('/d')
  await disk.syncDirectory('/')
  const { ring, lock } = await open(disk, OLD)
  return { disk, ring, lock, id: ring.currentId, dataKey: ring.get(ring.currentId)! }
}

it('keeps every data key in use after a kill or power failure at any step of a rotation', async () => {
  for (const stop of ['kill', 'crash'] as const)
    for (let step = 0, isDone = false; !isDone; step++) {
      const { disk, ring, id, dataKey } = await create()
      const failFrom = disk.operationCount + step
      disk.onOperation = ({ index }) => (index >= failFrom ? 'io' : null)
      isDone = await ring.update([NEW, OLD]).then(
        () => true,
        () => false,
      )
      expect(ring.currentId !== id).toBe(isDone)
      const restarted = disk[stop]()
      const reopened = await open(restarted, ...(isDone ? [NEW] : [NEW, OLD]))
      expect(reopened.ring.get(id)).toEqual(dataKey)
      expect(reopened.ring.get(ring.currentId)).toEqual(ring.get(ring.currentId))
      expect((await open(restarted.crash(), NEW)).ring.currentId).toBe(reopened.ring.currentId)
    }
})

it('repairs a damaged or deleted file at startup and at a reload', async () => {
  const { disk, lock, id, dataKey } = await create()
  lock.release()
  for (const name of [...KEY_RING_NAMES, ...KEY_RING_NAMES]) {
    const bytes = disk.peek(`/d/${name}`)
    expect(bytes.includes(dataKey)).toBe(false)
    bytes[20]! ^= 1
    await writeFileAndSync(disk, `/d/${name}`, bytes)
    const opened = await open(disk, OLD)
    expect(opened.ring.get(id)).toEqual(dataKey)
    opened.lock.release()
  }
  const { ring } = await open(disk, OLD)
  for (const name of KEY_RING_NAMES) await disk.unlink(`/d/${name}`)
  await ring.update([OLD])
  expect((await open(disk.crash(), OLD)).ring.get(id)).toEqual(dataKey)
})

it('does not let a second process change the key ring, and starts on a full disk', async () => {
  const { disk, lock, id } = await create()
  const before = disk.peek('/d/key-ring')
  await expect(open(disk, NEW, OLD)).rejects.toMatchObject({ kind: 'locked' })
  lock.release()
  disk.onOperation = ({ kind, path }) => (kind === 'write' && path.includes('key-ring') ? 'no-space' : null)
  expect((await open(disk, NEW, OLD)).ring.currentId).toBe(id)
  expect(disk.peek('/d/key-ring')).toEqual(before)
})
