import { expect, it } from 'vitest'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { readFiles } from '../../../test/support/fixtures/read-files.ts'
import { type FileSystem, readFileIfExists, withFile, writeFully } from '../files/file-system.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import type { StorageError } from '../files/storage-error.ts'
import { overlayFileSystem } from './overlay-file-system.ts'

function createDisk(): MemoryFileSystem {
  const disk = new MemoryFileSystem()
  for (const path of ['/d/a/0', '/d/a/1', '/d/b/0']) disk.poke(path, 0, Buffer.alloc(10_000, path))
  return disk
}

it.each([1, 2, 3, 4, 5])(
  'behaves like a copy of the disk, and leaves the disk unchanged: seed %i',
  async (seed) => {
    const disk = createDisk()
    const copy = createDisk()
    const random = seededRandom(seed)
    const overlay = overlayFileSystem(disk)
    const below = (end: number) => Math.floor(random() * end)
    for (let step = 0; step < 60; step++) {
      const directory = `/d/${'abc'[below(3)]}`
      const path = `${directory}/${below(3)}`
      const other = `${directory}/${below(3)}`
      const position = below(14_000)
      const bytes = Buffer.alloc(1 + below(9000), below(2) * step)
      const write = (mode: 'update' | 'create' | 'append-or-create') => (each: FileSystem) =>
        withFile(each, path, mode, (file) => writeFully(file, [bytes.subarray(0, 9), bytes], position))
      const operations = [
        ...(['update', 'update', 'create', 'append-or-create'] as const).map(write),
        (each: FileSystem) => withFile(each, path, 'update', (file) => file.truncate(position)),
        (each: FileSystem) => each.rename(path, other),
        (each: FileSystem) => each.unlink(path),
        (each: FileSystem) =>
          step % 4 === 0 ? each.removeDirectory(directory) : each.makeDirectory(directory),
      ]
      const operation = operations[below(operations.length)]!
      const run = (each: FileSystem) => operation(each).catch(({ kind }: StorageError) => kind)
      expect(await run(overlay)).toBe(await run(copy))
      expect(await readFiles(overlay, '/d')).toEqual(await readFiles(copy, '/d'))
    }
    expect(await readFiles(disk, '/d')).toEqual(await readFiles(createDisk(), '/d'))
  },
)

it('stores nothing for a write of the bytes that a file has', async () => {
  const disk = createDisk()
  const overlay = overlayFileSystem(disk)
  await withFile(overlay, '/d/a/0', 'update', (file) => writeFully(file, [disk.peek('/d/a/0')], 0))
  disk.poke('/d/a/0', 0, Buffer.from('x'))
  expect(await readFileIfExists(overlay, '/d/a/0')).toEqual(disk.peek('/d/a/0'))
})
