import { expect, it } from 'vitest'
import { writeFileAndSync } from './file-system.ts'
import { MemoryFileSystem } from './memory-file-system.ts'
import { boundedFileSystem } from './open-file-limited-file-system.ts'

it('limits the number of open files and completes all queued operations', async () => {
  const disk = new MemoryFileSystem()
  await disk.makeDirectory('/d')
  let openCount = 0
  let openCountMax = 0
  disk.delay = async ({ kind }) => {
    if (kind === 'open' || kind === 'sync-directory') openCountMax = Math.max(openCountMax, ++openCount)
    await Promise.resolve()
    if (kind === 'sync-directory' || kind === 'sync') openCount--
  }
  const fileSystem = boundedFileSystem(disk, 3)
  const names = Array.from({ length: 20 }, (_, index) => `/d/${index}`)
  await Promise.all([
    ...names.map((name) => writeFileAndSync(fileSystem, name, Buffer.from(name))),
    ...names.map(() => fileSystem.syncDirectory('/d')),
  ])
  expect(await disk.list('/d')).toHaveLength(20)
  expect(openCountMax).toBe(3)
})

it('releases the slot of a failed open', async () => {
  const fileSystem = boundedFileSystem(new MemoryFileSystem(), 1)
  for (let attempt = 0; attempt < 3; attempt++)
    await expect(fileSystem.open('/none', 'read')).rejects.toMatchObject({ kind: 'missing' })
})
