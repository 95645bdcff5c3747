import { describe, expect, it } from 'vitest'
import { type DiskSlots, diskSlots } from '../../../test/support/fakes/open-file-limit.ts'
import {
  append,
  appendFlushed,
  baseOffsets,
  openDirectory,
  readBytes,
  startTerm,
  TOPIC_ID,
} from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { type ByteSource, releaseSource } from '../../base/byte-source.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { DataDirectory } from '../directory/data-directory.ts'
import type { Log } from '../log/log.ts'
import { SegmentFile } from '../log/segment-file.ts'
import { TailCache } from '../log/tail-cache.ts'
import { MemoryFileSystem } from './memory-file-system.ts'
import { OpenFileCache } from './open-file-cache.ts'

const SLOTS = 8

async function opened(
  slots: DiskSlots,
  fileSystem = new MemoryFileSystem(),
  environment = new ManualEnvironment(),
) {
  // Disable the tail cache, so that every read needs a file.
  const directory = await openDirectory(fileSystem, {
    environment,
    fileSlots: slots,
    tailCache: new TailCache(0),
  })
  return { directory, fileSystem, environment }
}

function openLeaderLogs(directory: DataDirectory, count: number): Promise<Log[]> {
  const partitions = Array.from({ length: count }, (_, partition) => partition)
  return Promise.all(
    partitions.map(async (partition) => {
      const log =
        directory.get('t', partition) ??
        (await directory.createPartition({
          topic: 't',
          topicId: TOPIC_ID,
          partition,
          replicaId: '1',
          voters: ['1'],
        }))
      await directory.journal.durable(startTerm(log, log.replica.hardState.term + 1))
      return log
    }),
  )
}

describe('OpenFileCache with more logs than file descriptors', () => {
  it('writes, reads and reopens all logs within the limit', async () => {
    const slots = diskSlots(SLOTS)
    const { directory, fileSystem } = await opened(slots)
    const logs = await openLeaderLogs(directory, 40)
    for (let round = 0; round < 3; round++)
      for (const log of logs) {
        await appendFlushed(log)
      }
    for (const log of logs) expect(baseOffsets((await readBytes(log, 0)).bytes)).toEqual([0, 1, 2])
    expect(slots.peak).toBe(SLOTS)
    await directory.close()
    expect(slots.taken).toBe(0)
    const restarted = await opened(slots, fileSystem.kill())
    for (const log of await openLeaderLogs(restarted.directory, 40)) expect(log.endOffset).toBe(3)
    expect(slots.peak).toBe(SLOTS)
  })

  it('queues concurrent writers until a descriptor is free', async () => {
    const slots = diskSlots(SLOTS)
    const { directory } = await opened(slots)
    const logs = await openLeaderLogs(directory, 40)
    const flushed = logs.map((log) => {
      append(log)
      return log.flushAll()
    })
    await Promise.all(flushed)
    expect(directory.failure).toBeNull()
    expect(slots.peak).toBe(SLOTS)
  })

  it('copies records while descriptors are scarce, so that one fetch can read all logs', async () => {
    const { directory } = await opened(diskSlots(SLOTS))
    const logs = await openLeaderLogs(directory, 2 * SLOTS)
    for (const log of logs) await appendFlushed(log)
    for (let fetch = 0; fetch < 2; fetch++) {
      const sources: ByteSource[] = []
      for (const log of logs) {
        const read = await log.read(0, 1 << 20, 1, true)
        if ('source' in read) sources.push(read.source)
        expect(Buffer.isBuffer(sources.at(-1)!.parts[0])).toBe(sources.length > 6)
      }
      await appendFlushed(logs[SLOTS]!)
      for (const source of sources) releaseSource(source)
    }
  })

  it('closes the files of idle logs', async () => {
    const slots = diskSlots(100)
    const { directory } = await opened(slots)
    const [log] = await openLeaderLogs(directory, 40)
    await settled()
    await directory.checkpoint()
    await directory.checkpoint()
    expect(slots.taken).toBe(0)
    append(log!)
    await log!.flushAll()
    expect(slots.taken).toBe(1)
  })
})

it('keeps files open for readers, and fails other logs with no-descriptors until they are released', async () => {
  const slots = { ...diskSlots(SLOTS), cachedFilesMax: Number.POSITIVE_INFINITY }
  const { directory, environment } = await opened(slots)
  const logs = await openLeaderLogs(directory, SLOTS + 1)
  for (const log of logs) {
    await appendFlushed(log, 1, { valueBytes: 100_000 })
  }
  const reads = await Promise.all(logs.slice(0, SLOTS).map((log) => log.read(0, 1 << 20, 1, true)))
  const last = logs[SLOTS]!
  const readError = readBytes(last, 0).catch((error) => error)
  append(last)
  await settled()
  environment.advance(1000)
  expect(await readError).toMatchObject({ kind: 'no-descriptors' })
  await settled()
  expect([last.appendRejection(), directory.failure]).toEqual(['no-descriptors', null])
  for (const read of reads) if ('source' in read) releaseSource(read.source)
  environment.advance(1000)
  await last.flushAll()
  expect([last.appendRejection(), baseOffsets((await readBytes(last, 0)).bytes)]).toEqual([null, [0, 1]])
})

it('releases the descriptor if preallocation fails', async () => {
  const slots = diskSlots(SLOTS)
  const disk = new MemoryFileSystem()
  await disk.makeDirectory('/d')
  const openFiles = new OpenFileCache(disk, new ManualEnvironment(), slots)
  const file = new SegmentFile({ openFiles, path: '/d/0.log', isOnDisk: false, preallocatedBytes: 4096 })
  disk.onOperation = ({ kind }) => (kind === 'truncate' ? 'io' : null)
  await expect(file.acquire()).rejects.toMatchObject({ kind: 'io' })
  await expect(file.openTemporary('/d/0.log.cleaned')).rejects.toMatchObject({ kind: 'io' })
  expect([slots.taken, openFiles.count]).toEqual([0, 0])
})

it('checks only a few busy files per open', async () => {
  const disk = new MemoryFileSystem()
  await disk.makeDirectory('/d')
  const openFiles = new OpenFileCache(disk, new ManualEnvironment(), { ...diskSlots(0), cachedFilesMax: 100 })
  let busyChecks = 0
  const holders = Array.from({ length: 1000 }, () => ({
    isUsed: true,
    get isBusy() {
      busyChecks++
      return this.isUsed
    },
    closeFile() {
      openFiles.remove(this)
      openFiles.releaseSlot()
    },
  }))
  for (const holder of holders) openFiles.touch(holder)
  const opened = holders.map((_, index) =>
    openFiles.open(`/d/${index}`, 'append-or-create').catch(() => null),
  )
  expect(busyChecks).toBeLessThan(5 * holders.length)
  busyChecks = 0
  for (const holder of holders) {
    holder.isUsed = false
    openFiles.markIdle(holder)
    await settled()
  }
  expect(busyChecks).toBeLessThan(5 * holders.length)
  expect(opened.length).toBe(1000)
})
