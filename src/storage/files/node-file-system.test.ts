import { promises, readdirSync, readlinkSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { nextTurn } from '../../../test/support/runtime/wait.ts'
import { confinedFileSystem, nodeFileSystem } from './node-file-system.ts'

const directory = testDirectory()

it('spreads a backlog of completions over several event loop iterations', async () => {
  let completedCount = 0
  const calls = Array.from({ length: 5000 }, async () => {
    await nodeFileSystem.stat(directory)
    completedCount++
  })
  for (let busy = 0; busy < 20_000; busy++) statSync(directory)
  let completionsPerIterationMax = 0
  while (completedCount < calls.length) {
    const before = completedCount
    await nextTurn()
    completionsPerIterationMax = Math.max(completionsPerIterationMax, completedCount - before)
  }
  expect(completionsPerIterationMax).toBeLessThan(500)
  await Promise.all(calls)
})

it.runIf(process.platform === 'linux')(
  'stores repeated synced writes and releases all descriptors on close',
  async () => {
    const path = join(directory, 'synced')
    const openCount = () => readdirSync('/proc/self/fd').filter((fd) => pathOfDescriptor(fd) === path).length
    const file = await nodeFileSystem.open(path, 'create')
    for (let index = 0; index < 40; index++)
      expect(await file.writeSynced([Buffer.of(index), Buffer.of(0)], 2 * index)).toBe(2)
    expect(openCount()).toBe(2)
    const content = Buffer.alloc(80)
    expect([await file.read(content, 0), content[78]]).toEqual([80, 39])
    await file.close()
    expect(openCount()).toBe(0)
  },
)

it('detects whether the file system ignores case', async () => {
  const folder = testDirectory()
  writeFileSync(join(folder, '.probe'), '')
  const ignoresCase = await nodeFileSystem.ignoresCase(join(folder, '.probe'))
  writeFileSync(join(folder, '.PROBE'), '')
  expect(readdirSync(folder)).toHaveLength(ignoresCase ? 1 : 2)
  expect(await nodeFileSystem.ignoresCase(join(folder, '.probe'))).toBe(true)
})

it('creates files and directories with owner-only permissions', async () => {
  const path = join(directory, 'own')
  await (await nodeFileSystem.open(path, 'create')).close()
  expect(statSync(path).mode & 0o077).toBe(0)
  await nodeFileSystem.makeDirectory(join(directory, 'above', 'logs'))
  expect(statSync(join(directory, 'above', 'logs')).mode & 0o777).toBe(0o700)
  expect(statSync(join(directory, 'above')).mode & 0o777).toBe(0o777 & ~process.umask())
})

/** Returns the path of a file descriptor of this process, or null if it is already closed. */
function pathOfDescriptor(fd: string): string | null {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`)
  } catch {
    return null
  }
}

it('runs queued calls after synchronous and asynchronous failures', async () => {
  const failedOpens = Array.from({ length: 1000 }, (_, index) =>
    nodeFileSystem
      .open(index % 2 === 0 ? join(directory, 'missing') : 'a name with a \0', 'read')
      .catch((error: Error) => error),
  )
  for (const outcome of await Promise.all(failedOpens)) expect(outcome).toBeInstanceOf(Error)
  expect((await nodeFileSystem.stat(directory))?.isDirectory).toBe(true)
})

it('counts disk space in fragments if the preferred transfer size is larger, as on virtiofs', async () => {
  const real = await promises.statfs(directory)
  const statfs = vi.spyOn(promises, 'statfs')
  onTestFinished(() => statfs.mockRestore())
  statfs.mockResolvedValue({ ...real, bsize: 256 * real.bsize, blocks: 30, bavail: 10 })
  const fragmentBytes = (await nodeFileSystem.freeBytes(directory)) / 10
  expect(fragmentBytes).toBeGreaterThanOrEqual(512)
  expect(fragmentBytes).toBeLessThanOrEqual(real.bsize)
  expect(await nodeFileSystem.totalBytes(directory)).toBe(30 * fragmentBytes)
})

it('accepts a repeated hard link, as NFS can send it, but not the link of another file', async () => {
  const root = testDirectory()
  const { link } = confinedFileSystem(root)
  for (const name of ['a', 'b']) writeFileSync(`${root}/${name}`, 'same')
  for (let attempt = 0; attempt < 2; attempt++) expect(await link(`${root}/a`, `${root}/c`)).toBe(true)
  await expect(link(`${root}/b`, `${root}/c`)).rejects.toMatchObject({ kind: 'exists' })
})
