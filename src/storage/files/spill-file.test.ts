import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import type { FileSystem } from './file-system.ts'
import { type DiskOperation, MemoryFileSystem } from './memory-file-system.ts'
import { nodeFileSystem } from './node-file-system.ts'
import { SpillFile } from './spill-file.ts'

const BLOCK_BYTES = 4096
const tempDirectories: string[] = []

afterEach(async () => {
  for (const path of tempDirectories.splice(0)) await rm(path, { recursive: true, force: true })
})

function createSpillFile(fileSystem: FileSystem, directory: string) {
  const { logger, lines } = recordingLogger('debug')
  const path = `${directory}/.timer-spill`
  return { file: new SpillFile({ fileSystem, path, blockBytes: BLOCK_BYTES, logger }), lines }
}

async function createInMemory() {
  const fileSystem = new MemoryFileSystem()
  await fileSystem.makeDirectory('/d')
  return { fileSystem, ...createSpillFile(fileSystem, '/d') }
}

function blockOf(value: number): Buffer {
  return Buffer.alloc(BLOCK_BYTES, value)
}

/** Returns the byte value that fills a block, or null if the block cannot be read. */
async function readFillByte(file: SpillFile, slot: number | null): Promise<number | null> {
  const block = Buffer.alloc(BLOCK_BYTES)
  if (!(await file.read(slot!, block))) return null
  expect(block).toEqual(blockOf(block[0]!))
  return block[0]!
}

describe('SpillFile', () => {
  it('stores blocks in an unlinked file and reuses freed slots', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'millrace-blocks-'))
    tempDirectories.push(directory)
    const { file } = createSpillFile(nodeFileSystem, directory)
    const slots = await Promise.all([1, 2, 3].map((value) => file.write(blockOf(value))))
    expect(await readdir(directory)).toEqual([])
    expect(await Promise.all(slots.map((slot) => readFillByte(file, slot)))).toEqual([1, 2, 3])
    file.free(slots[1]!)
    expect(await file.write(blockOf(4))).toBe(slots[1])
    expect(await Promise.all(slots.map((slot) => readFillByte(file, slot)))).toEqual([1, 4, 3])
    for (const slot of slots) file.free(slot!)
    await file.close()
  })

  it('opens the file on the first write and closes it when the last block is freed', async () => {
    const { fileSystem, file } = await createInMemory()
    const operations: DiskOperation[] = []
    fileSystem.onOperation = (operation) => {
      operations.push(operation)
      return null
    }
    await file.close()
    expect(operations).toEqual([])
    for (const value of [1, 2]) {
      const slot = await file.write(blockOf(value))
      expect(await readFillByte(file, slot)).toBe(value)
      expect(await fileSystem.list('/d')).toEqual([])
      file.free(slot!)
      await file.close()
    }
    expect(operations.filter(({ kind }) => kind === 'open')).toHaveLength(2)
  })

  it('overwrites a file that an earlier process failed to unlink', async () => {
    const { fileSystem, file } = await createInMemory()
    fileSystem.poke('/d/.timer-spill', 0, Buffer.alloc(3 * BLOCK_BYTES, 9))
    const slot = await file.write(blockOf(1))
    expect(await readFillByte(file, slot)).toBe(1)
    expect(await fileSystem.list('/d')).toEqual([])
  })

  it('rejects writes while the disk is full and recovers afterwards', async () => {
    const { fileSystem, file, lines } = await createInMemory()
    const first = await file.write(blockOf(1))
    fileSystem.onOperation = ({ kind }) => (kind === 'write' ? 'no-space' : null)
    expect(await Promise.all([file.write(blockOf(2)), file.write(blockOf(3))])).toEqual([null, null])
    expect(lines).toHaveLength(1)
    fileSystem.onOperation = null
    const second = await file.write(blockOf(4))
    expect([await readFillByte(file, first), await readFillByte(file, second)]).toEqual([1, 4])
  })

  it.each(['open', 'truncate', 'unlink', 'write'])('recovers after a failed %s', async (kind) => {
    const { fileSystem, file } = await createInMemory()
    let isBroken = true
    fileSystem.onOperation = (operation) => (isBroken && operation.kind === kind ? 'io' : null)
    expect(await Promise.all([file.write(blockOf(1)), file.write(blockOf(2))])).toEqual([null, null])
    isBroken = false
    expect(await readFillByte(file, await file.write(blockOf(3)))).toBe(3)
  })

  it('fails a read of an unreadable, corrupt or truncated block', async () => {
    const { fileSystem, file } = await createInMemory()
    const opened = vi.spyOn(fileSystem, 'open')
    const slot = await file.write(blockOf(1))
    fileSystem.onOperation = ({ kind }) => (kind === 'read' ? 'io' : null)
    expect(await readFillByte(file, slot)).toBe(null)
    fileSystem.onOperation = null
    expect(await readFillByte(file, slot)).toBe(1)
    const underlyingFile = await opened.mock.results[0]!.value
    await underlyingFile.write([Buffer.from([2])], 100)
    expect(await readFillByte(file, slot)).toBe(null)
    await underlyingFile.write([Buffer.from([1])], 100)
    expect(await readFillByte(file, slot)).toBe(1)
    await underlyingFile.truncate(100)
    expect(await readFillByte(file, slot)).toBe(null)
  })

  it('waits for pending writes on close', async () => {
    const { file } = await createInMemory()
    const writing = file.write(blockOf(1))
    let isClosed = false
    const closing = file.close().then(() => {
      isClosed = true
    })
    const slot = await writing
    expect(isClosed).toBe(false)
    file.free(slot!)
    await closing
  })
})
