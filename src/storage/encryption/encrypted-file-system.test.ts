import { randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import { readFileIfExists, withFile, writeFully } from '../files/file-system.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { encryptSegments } from './encrypted-file-system.ts'

const PATH = '/d/00000000000000000000.log'
const key = randomBytes(32)
const keys = { currentId: 1, get: (id: number) => (id === 1 ? key : undefined) }

it('reads what was appended, overwritten and truncated, also after a restart', async () => {
  const disk = new MemoryFileSystem()
  await disk.makeDirectory('/d')
  let expected = Buffer.alloc(0)
  for (const [position, length, truncateTo] of [
    [0, 5000, 5000],
    [5000, 3_000_001, 7003],
    [7003, 9, 7012],
    [17, 600, 7012],
    [7000, 99, 0],
    [0, 7, 7],
  ] as const) {
    const fileSystem = encryptSegments(disk, keys, randomBytes)
    const bytes = Buffer.alloc(length, `marker-${position}`)
    await withFile(fileSystem, PATH, 'append-or-create', async (file) => {
      await writeFully(file, [bytes.subarray(0, 3), bytes.subarray(3)], position)
      expected = Buffer.concat([expected.subarray(0, position), bytes, expected.subarray(position + length)])
      expect((await readFileIfExists(fileSystem, PATH))!.equals(expected)).toBe(true)
      expect(disk.peek(PATH).includes('marker')).toBe(false)
      await file.truncate(truncateTo)
    })
    expected = expected.subarray(0, truncateTo)
    expect((await fileSystem.stat(PATH))!.byteLength).toBe(truncateTo)
  }
})
