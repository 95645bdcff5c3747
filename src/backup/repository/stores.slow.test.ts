import { Readable } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { findMinio, MINIO_LOGIN, Minio } from '../../../test/support/runtime/minio.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { DirectoryStore } from '../../storage/objects/directory-store.ts'
import type { ObjectStore } from '../../storage/objects/object-store.ts'
import { listObjects } from '../../storage/objects/object-store.ts'
import { openObjectStore } from '../../storage/objects/open-store.ts'
import { claimPromotion, type PromotedError, readPromotion } from './promotion.ts'

const command = findMinio()
let minio: Minio | null = null

beforeAll(async () => {
  if (command === null) return
  for (const [name, value] of Object.entries(MINIO_LOGIN)) vi.stubEnv(name, value)
  minio = await Minio.start(command)
})

afterAll(async () => {
  await minio?.stop()
  vi.unstubAllEnvs()
})

let count = 0
const stores: Readonly<Record<string, () => Promise<ObjectStore>>> = {
  'a directory': () => openObjectStore(`${testDirectory()}/new/place`, {}, systemEnvironment),
  S3: () =>
    openObjectStore(`s3://backups/place-${count++}`, { endpoint: minio!.endpoint }, systemEnvironment),
}

async function* pieces(): AsyncGenerator<Buffer> {
  for (let index = 0; index < 40; index++) yield Buffer.alloc(1_000_000, index)
}

for (const [name, open] of Object.entries(stores)) {
  const isMissing = name === 'S3' && command === null
  const title = isMissing ? `${name} (MinIO not found: set MILLRACE_MINIO to its path)` : name
  describe.skipIf(isMissing)(`object store in ${title}`, () => {
    it('writes, lists, reads and deletes objects', async () => {
      const store = await open()
      expect(await listObjects(store, 'packs/')).toEqual([])
      await store.put('packs/b', pieces())
      await store.put('packs/a', Buffer.from('hello'))
      await store.put('backups/a', Buffer.from('other'))
      expect(await listObjects(store, 'packs/')).toEqual([
        { key: 'packs/a', byteLength: 5 },
        { key: 'packs/b', byteLength: 40_000_000 },
      ])
      expect((await store.get('packs/a', 1, 3)).toString()).toBe('ell')
      expect((await store.get('packs/a', 3, 30)).toString()).toBe('lo')
      expect([...(await store.get('packs/b', 24_999_999, 2))]).toEqual([24, 25])
      await store.delete('packs/a')
      await store.delete('packs/a')
      await expect(store.get('packs/a', 0, 1)).rejects.toMatchObject({ kind: 'missing' })
    })

    it('lets exactly one of several promotions win, also repeatedly', async () => {
      const store = await open()
      await store.put('backups/1', Buffer.from('first'))
      expect(await readPromotion(store)).toBeNull()
      const claim = (newClusterId: string) =>
        claimPromotion(store, { oldClusterId: 'old', newClusterId }, systemEnvironment).then(
          () => newClusterId,
          (error: PromotedError) => `lost to ${error.promotion.newClusterId}`,
        )
      const outcomes = await Promise.all([...'abcd'].map(claim))
      const { newClusterId } = (await readPromotion(store))!
      expect(outcomes.sort()).toEqual([newClusterId, ...new Array(3).fill(`lost to ${newClusterId}`)])
      expect(await claim(newClusterId)).toBe(newClusterId)
    })

    it('does not overwrite an existing object', async () => {
      const store = await open()
      await store.put('backups/1', Buffer.from('first'))
      await expect(store.put('backups/1', Buffer.from('second'))).rejects.toMatchObject({ kind: 'exists' })
      expect((await store.get('backups/1', 0, 9)).toString()).toBe('first')
    })

    it('writes large parts with one request, and only once', async () => {
      const store = await open()
      const parts = [1, 2, 3].map((value) => Buffer.alloc(4_000_000, value))
      await store.put('c/t/1', parts)
      await expect(store.put('c/t/1', parts.toReversed())).rejects.toMatchObject({ kind: 'exists' })
      expect([...(await store.get('c/t/1', 7_999_999, 2))]).toEqual([2, 3])
    })

    it.each([10, 20_000_000])(
      'does not overwrite an existing object with a stream of %i bytes',
      async (size) => {
        const store = await open()
        await store.put('packs/a', Buffer.from('first'))
        const stream = Readable.from([Buffer.alloc(size)])
        await expect(store.put('packs/a', stream)).rejects.toMatchObject({ kind: 'exists' })
        expect((await store.get('packs/a', 0, 9)).toString()).toBe('first')
      },
    )

    it('leaves no partial object if the source fails', async () => {
      const store = await open()
      async function* failing(): AsyncGenerator<Buffer> {
        yield Buffer.alloc(20_000_000)
        throw new Error('the source is gone')
      }
      await expect(store.put('packs/a', failing())).rejects.toThrow('the source is gone')
      expect(await listObjects(store, 'packs/')).toEqual([])
    })

    it('grants the lock to one writer at a time', async () => {
      const store = await open()
      const lock = await store.lock('the first', 0, () => {})
      expect(lock.isHeld).toBe(true)
      await expect(store.lock('the second', 0, () => {})).rejects.toMatchObject({
        kind: 'locked',
        message: expect.stringContaining('in use by the first'),
      })
      const second = store.lock('the second', 30_000, () => void lock.release())
      expect((await second).isHeld).toBe(true)
      expect(lock.isHeld).toBe(false)
      await (await second).release()
    })
  })
}

it('a directory store fsyncs a large object incrementally to avoid long disk stalls', async () => {
  const fileSystem = new MemoryFileSystem()
  let unsynced = 0
  let unsyncedMax = 0
  fileSystem.delay = async ({ kind }) => {
    unsynced = kind === 'write' ? unsynced + 1 : kind === 'sync' ? 0 : unsynced
    unsyncedMax = Math.max(unsyncedMax, unsynced)
  }
  await new DirectoryStore('/place', fileSystem, systemEnvironment).put('packs/a', pieces())
  expect(unsyncedMax).toBeLessThanOrEqual(17)
})

it('releases the lock of a directory if removing leftover files fails', async () => {
  const fileSystem = new MemoryFileSystem()
  fileSystem.poke('/repository/packs/a.tmp', 0, Buffer.from('x'))
  const store = new DirectoryStore('/repository', fileSystem, systemEnvironment)
  fileSystem.onOperation = ({ kind }) => (kind === 'unlink' ? 'io' : null)
  await expect(store.lock('first', 0, () => {})).rejects.toThrow('injected failure')
  fileSystem.onOperation = null
  expect((await store.lock('second', 0, () => {})).isHeld).toBe(true)
})
