import { mkdirSync, readdirSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { DirectoryStore } from './directory-store.ts'
import { listObjects, type ObjectStore, type StoreError } from './object-store.ts'
import { openObjectStore } from './open-store.ts'

const open = (path: string) => openObjectStore(path, {}, systemEnvironment)
const inMemory = (fileSystem: MemoryFileSystem) => new DirectoryStore('/a', fileSystem, systemEnvironment)
const keysOf = async (store: ObjectStore) => (await listObjects(store, '')).map(({ key }) => key)
const outcomeOf = (work: Promise<unknown>) =>
  work.then(
    () => 'done',
    ({ kind }: StoreError) => kind,
  )
const X = Buffer.from('x')

it('lets one of several writers create an object, while another writer is frozen', async () => {
  const path = testDirectory()
  let resume = () => {}
  const resumed = new Promise<void>((resolve) => {
    resume = resolve
  })
  async function* frozen() {
    yield X
    await resumed
  }
  const late = outcomeOf((await open(path)).put('c/t/1', frozen()))
  const outcomes = await Promise.all(
    [...'012'].map(async (text) => outcomeOf((await open(path)).put('c/t/1', [Buffer.from(text)]))),
  )
  resume()
  expect([...outcomes.toSorted(), await late]).toEqual(['done', 'exists', 'exists', 'exists'])
  expect(`${await (await open(path)).get('c/t/1', 0, 9)}`).toBe(`${outcomes.indexOf('done')}`)
  expect(readdirSync(`${path}/uploads.tmp`)).toEqual([])
})

it.each([true, false])('writes an object durably and once (hard links: %s)', async (hasLinks) => {
  const fileSystem = new MemoryFileSystem()
  if (!hasLinks) fileSystem.link = async () => false
  await inMemory(fileSystem).put('c/t/1', [X, X])
  expect(await outcomeOf(inMemory(fileSystem).put('c/t/1', X))).toBe('exists')
  expect(`${await inMemory(fileSystem.crash()).get('c/t/1', 0, 9)}`).toBe('xx')
})

it('removes abandoned uploads and empty folders', async () => {
  const path = testDirectory()
  mkdirSync(`${path}/uploads.tmp`)
  for (const name of ['old', 'recent']) writeFileSync(`${path}/uploads.tmp/${name}`, '')
  utimesSync(`${path}/uploads.tmp/old`, 1, 1)
  const store = await open(path)
  for (const key of ['c/t/0/f/1', 'c/u/0/f/1', 'c/u/0/f/2']) await store.put(key, X)
  for (const key of ['c/t/0/f/1', 'c/u/0/f/1']) await store.delete(key)
  expect(readdirSync(`${path}/uploads.tmp`)).toEqual(['recent'])
  expect(readdirSync(`${path}/c`)).toEqual(['u'])
  expect(await keysOf(store)).toEqual(['c/u/0/f/2'])
})

it('lists in the order of the keys, as S3 does', async () => {
  const store = inMemory(new MemoryFileSystem())
  const keys = ['0', 'a-b.c', 'a-b/1', 'a.1', 'a/1', 'a/2/3', 'a0', 'b-c/1', 'b/1']
  for (const key of keys) await store.put(key, X)
  expect(await keysOf(store)).toEqual(keys)
})

it('does not list what a symbolic link points to', async () => {
  const path = testDirectory()
  const outside = testDirectory()
  writeFileSync(`${outside}/file`, '')
  symlinkSync(outside, `${path}/link`)
  symlinkSync('loop', `${path}/loop`)
  expect(await keysOf(await open(path))).toEqual(['link', 'loop'])
})

it('starts few operations on a hung mount, and drops the cancelled ones', async () => {
  const fileSystem = new MemoryFileSystem()
  fileSystem.delay = () => new Promise(() => {})
  const store = inMemory(fileSystem)
  const controller = new AbortController()
  const { signal } = controller
  for (let count = 0; count < 6; count++) void store.get('c/1', 0, 1)
  const queued = [store.put('c/1', X, signal), store.delete('c/1', signal), store.scan('', signal).next()]
  await setImmediate()
  controller.abort()
  expect(await Promise.all(queued.map(outcomeOf))).toEqual(new Array(3).fill('unavailable'))
  expect(fileSystem.operationCount).toBe(6)
})
