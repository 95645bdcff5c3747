import { randomBytes } from 'node:crypto'
import { mkdtempSync, readSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { expect, it, onTestFinished } from 'vitest'
import { withFile, writeFully } from '../files/file-system.ts'
import { nodeFileSystem } from '../files/node-file-system.ts'
import { encryptSegments } from './encrypted-file-system.ts'

it('decrypts a synchronous read from the page cache', async () => {
  const directory = mkdtempSync(`${tmpdir()}/millrace-`)
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const key = randomBytes(32)
  const content = randomBytes(9000)
  const target = Buffer.alloc(5000)
  const fileSystem = encryptSegments(nodeFileSystem, { currentId: 1, get: () => key }, randomBytes)
  await withFile(fileSystem, `${directory}/00000000000000000000.log`, 'create', async (file) => {
    await writeFully(file, [content], 0)
    const read = (fd: number, bytes: Buffer, position: number) =>
      readSync(fd, bytes, 0, bytes.length, position) === bytes.length
    expect(file.decodeCached!(read, target, 1001)).toBe(true)
    expect(target).toEqual(content.subarray(1001, 6001))
    expect(file.decodeCached!(read, target, 4001)).toBe(false)
  })
})
