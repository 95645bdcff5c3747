import { createDecipheriv, hkdfSync, randomBytes } from 'node:crypto'
import { expect, it } from 'vitest'
import { settled } from '../../../test/support/runtime/wait.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { readFileIfExists, withFile, writeFileAndSync, writeFully } from '../files/file-system.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { applyRepair } from '../inspection/log-repair.ts'
import { scanSegment } from '../recovery/segment-scan.ts'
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

const CONTENT = Buffer.alloc(9000, 'marker')

/** Returns a disk with one encrypted segment, and the file system of a process that has not opened it yet. */
async function restarted() {
  const disk = new MemoryFileSystem()
  await disk.makeDirectory('/d')
  await writeFileAndSync(encryptSegments(disk, keys, randomBytes), PATH, CONTENT)
  return { disk, fileSystem: encryptSegments(disk, keys, randomBytes) }
}

it('writes standard AES-256-CTR with a key from HKDF', async () => {
  const file = (await restarted()).disk.peek(PATH)
  const streamKey = Buffer.from(hkdfSync('sha256', key, file.subarray(44, 60), 'millrace segment', 32))
  const decipher = createDecipheriv('aes-256-ctr', streamKey, Buffer.alloc(16))
  expect(decipher.update(file.subarray(4096)).equals(CONTENT)).toBe(true)
})

it.each([0, 2048])('reads a file whose header is damaged at byte %i', async (position) => {
  const { disk, fileSystem } = await restarted()
  disk.poke(PATH, position, Buffer.alloc(512))
  expect((await readFileIfExists(fileSystem, PATH))!.equals(CONTENT)).toBe(true)
})

it('fails reads, but not the open, while the header is unreadable, and never reports too few bytes', async () => {
  const { disk, fileSystem } = await restarted()
  const plain = PATH.replace('0.log', '1.log')
  disk.poke(plain, 0, CONTENT)
  disk.onOperation = ({ kind }) => (kind === 'read' ? 'io' : null)
  expect((await fileSystem.stat(plain))!.byteLength).toBe(CONTENT.length)
  const file = await fileSystem.open(PATH, 'update')
  const bytes = Buffer.alloc(6)
  await expect(file.read(bytes, 0)).rejects.toMatchObject({ kind: 'unreadable' })
  disk.onOperation = null
  await file.read(bytes, 0)
  expect(String(bytes)).toBe('marker')
})

it('needs a file descriptor only for the first stat', async () => {
  const { disk, fileSystem } = await restarted()
  await fileSystem.stat(PATH)
  disk.onOperation = ({ kind }) => (kind === 'open' ? 'no-descriptors' : null)
  expect((await fileSystem.stat(PATH))!.byteLength).toBe(CONTENT.length)
})

it('keeps the key streams of two files apart if an open overlaps their renames', async () => {
  const { disk, fileSystem } = await restarted()
  const replacement = await fileSystem.open(`${PATH}.swap`, 'create')
  await writeFully(replacement, [Buffer.from('newer!')], 0)
  const open = disk.open.bind(disk)
  disk.open = (path, mode) => open(path, mode).then((file) => settled().then(() => file))
  const opening = fileSystem.open(PATH, 'read')
  await fileSystem.rename(PATH, `${PATH}.deleted`)
  await fileSystem.rename(`${PATH}.swap`, PATH)
  const bytes = Buffer.alloc(12)
  await (await opening).read(bytes.subarray(0, 6), 0)
  await replacement.read(bytes.subarray(6), 0)
  expect(String(bytes)).toBe('markernewer!')
})

it('encrypts a file in which a full disk ended the first write', async () => {
  const { disk, fileSystem } = await restarted()
  await fileSystem.unlink(PATH)
  const write = () => withFile(fileSystem, PATH, 'append-or-create', (file) => writeFully(file, [CONTENT], 0))
  disk.capacityBytes = 5
  await expect(write()).rejects.toMatchObject({ kind: 'no-space' })
  disk.capacityBytes = Infinity
  await write()
  expect(disk.peek(PATH).includes('marker')).toBe(false)
})

it('appends without a sync after a rewrite has reached the end of the file', async () => {
  const { disk, fileSystem } = await restarted()
  const file = await fileSystem.open(PATH, 'update')
  let syncCount = 0
  disk.onOperation = ({ kind }) => {
    if (kind === 'sync') syncCount++
    return null
  }
  for (let position = 0; position < 30_000; position += 3000) {
    await writeFully(file, [CONTENT.subarray(0, 3000)], position)
    const stored = (await readFileIfExists(encryptSegments(disk, keys, randomBytes), PATH))!
    expect(stored.equals(Buffer.alloc(Math.max(9000, position + 3000), 'marker'))).toBe(true)
  }
  expect(syncCount).toBe(3)
})

it('does not let a failed fsync of the header be retried', async () => {
  const { disk, fileSystem } = await restarted()
  const file = await fileSystem.open(PATH, 'update')
  disk.onOperation = ({ kind }) => (kind === 'sync' ? 'no-space' : null)
  await expect(file.write([CONTENT], CONTENT.length)).rejects.toMatchObject({ kind: 'io' })
})

it('keeps the key streams when recovery writes batches back, even if it cannot read them again', async () => {
  const disk = new MemoryFileSystem()
  await disk.makeDirectory('/d')
  const batch = Buffer.from(encodeBatch({ records: [{ timestamp: 0, key: null, value: CONTENT }] }))
  await writeFileAndSync(encryptSegments(disk, keys, randomBytes), PATH, batch)
  const before = disk.peek(PATH)
  const operations: string[] = []
  const onValidBatch = () => {
    disk.onOperation = ({ kind }) => (operations.push(kind) && kind === 'read' ? 'io' : null)
  }
  const rules = { expectedOffset: 0, allowsGaps: false, isEpochValid: () => true, shouldRewrite: true }
  await withFile(encryptSegments(disk, keys, randomBytes), PATH, 'update', (file) =>
    scanSegment(file, 0, batch.length, { ...rules, onValidBatch }),
  )
  expect(operations).toContain('write')
  expect(disk.peek(PATH).equals(before)).toBe(true)
})

it('encrypts the bytes that a repair sets aside', async () => {
  const { disk, fileSystem } = await restarted()
  await applyRepair(fileSystem, { action: 'truncate', path: PATH, position: 6, byteLength: 0 })
  const saved = PATH.replace('.log', '.6.torn')
  expect(disk.peek(saved).includes('marker')).toBe(false)
  expect((await readFileIfExists(fileSystem, saved))!.equals(CONTENT.subarray(6))).toBe(true)
})
