import { describe, expect, it, vi } from 'vitest'
import { KeyStreamMonitor } from '../../../test/support/fakes/key-stream-monitor.ts'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import {
  append,
  appendFlushed,
  openAsLeader,
  openDirectory,
  readAll,
  startTerm,
  TOPIC_ID,
} from '../../../test/support/fixtures/storage.ts'
import { advanceUntilSettled, settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { uuidFromRandom, uuidToString } from '../../base/uuid.ts'
import { replicaIdOf } from '../../raft/model/replica-id.ts'
import { createPartitionDirectory } from '../directory/partition-directories.ts'
import { HEADER_BYTES, STREAMS_MAX } from '../encryption/segment-header.ts'
import { deletedPartitionName } from '../files/file-names.ts'
import {
  type FileSystem,
  withFile,
  wrapFile,
  wrapFileSystem,
  writeFileAndSync,
} from '../files/file-system.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { planLossyRepairs } from '../inspection/lossy-repair.ts'
import { recoverOffline } from '../inspection/offline-recovery.ts'
import { alignToPage, PAGE_BYTES, saltOf } from './wal-format.ts'
import { createWalMarker, listNeededWalFiles, removeWalMarker } from './wal-marker.ts'
import { listWalFiles } from './wal-replay.ts'
import { scanWalFile } from './wal-scan.ts'

const SEGMENT = '/data/t-0/00000000000000000000.log'
const JOURNAL = '/data/raft.journal'
const OTHER_ID = uuidFromRandom(Buffer.alloc(16, 9))
const walLimits = { writeRateMin: 0, fileBytes: 2 ** 24 }
const replayWalOffline = (disk: FileSystem, directory: string, acceptsLoss: boolean) =>
  recoverOffline(disk, directory, { acceptsLoss, includes: () => false })
const SMALL_FILES = { writeRateMin: 0, fileBytes: 4 * PAGE_BYTES }

/** Appends three records. The last two are durable only in the WAL. */
async function start(keyStreams?: KeyStreamMonitor) {
  const disk = new MemoryFileSystem()
  const directory = await openDirectory(keyStreams?.encrypt(disk) ?? disk, { walLimits })
  const log = await openAsLeader(directory)
  for (let count = 0; count < 3; count++) await appendFlushed(log)
  return { disk, directory, log }
}

describe.each([
  ['startup', (disk: MemoryFileSystem) => openDirectory(disk)],
  ['an offline replay', (disk: MemoryFileSystem) => replayWalOffline(disk, '/data', false)],
])('%s', (_, replay) => {
  async function expectRejected(disk: MemoryFileSystem, message: string): Promise<void> {
    const before = Buffer.from(disk.peek(SEGMENT))
    await expect(replay(disk)).rejects.toThrow(message)
    expect(disk.peek(SEGMENT).equals(before)).toBe(true)
    expect(await listWalFiles(disk, '/data')).toHaveLength(1)
  }

  it.each([
    ['topic u', 'u', OTHER_ID, 0],
    ['partition 1', 't', TOPIC_ID, 1],
  ])('does not write to the directory of %s', async (owner, topic, topicId, partition) => {
    const { disk, directory } = await start()
    const request = { topic, topicId, partition, replicaId: '1', voters: ['1'] }
    await appendFlushed(await directory.createPartition(request), 1, { valueBytes: 500 })
    const next = disk.crash()
    await next.rename('/data/t-0', '/aside')
    await next.rename(`/data/${topic}-${partition}`, '/data/t-0')
    await expectRejected(next, `belongs to ${owner}`)
  })

  it.each([0, 1])('waits for a file that was moved away, with %i spare files', async (spareCount) => {
    const first = new MemoryFileSystem()
    const log = await openAsLeader(await openDirectory(first, { walLimits: SMALL_FILES }))
    for (let count = 0; count < 3 + 4 * spareCount; count++) await appendFlushed(log)
    await settled()
    const disk = first.crash()
    const paths = await listWalFiles(disk, '/data')
    expect(paths).toHaveLength(1 + spareCount)
    const path = paths.find((path) => disk.peek(path).includes(saltOf(path)))!
    await disk.rename(path, '/aside')
    await expect(replay(disk).then(() => 'started')).rejects.toThrow(
      `${path}: the write-ahead log is missing`,
    )
    await disk.rename('/aside', path)
    expect((await openDirectory(disk)).get('t', 0)!.endOffset).toBe(log.endOffset)
  })

  it("does not write to another broker's encrypted segment", async () => {
    const disk = (await start()).disk.crash()
    await writeFileAndSync(disk, SEGMENT, (await start(new KeyStreamMonitor())).disk.peek(SEGMENT))
    await expectRejected(disk, 'the segment is encrypted')
  })

  it("does not use another broker's journal", async () => {
    const { disk, directory, log } = await start()
    const { journal } = directory
    const replicaId = replicaIdOf(2, OTHER_ID, 1)
    await journal.durable(journal.append({ type: 'replica-id', ref: log.group.ref, replicaId }))
    await expectRejected(disk.crash(), 'the journal belongs to')
  })
})

it('restores the records at startup if the journal was moved away', async () => {
  const disk = (await start()).disk.crash()
  await disk.rename(JOURNAL, '/aside')
  expect((await openDirectory(disk)).get('t', 0)!.endOffset).toBe(3)
})

it.each(['/data/t-0', SEGMENT])('does not rebuild the journal until %s is back', async (path) => {
  const disk = (await start()).disk.crash()
  await disk.rename(JOURNAL, '/journal')
  await disk.rename(path, '/aside')
  for (let count = 0; count < 2; count++)
    await expect(openDirectory(disk).then(() => 'started')).rejects.toThrow(
      `partition 0 of topic ID ${uuidToString(TOPIC_ID)} before offset 3`,
    )
  await disk.rename('/aside', path)
  expect((await openDirectory(disk)).get('t', 0)!.endOffset).toBe(3)
})

describe('the last round', () => {
  /** Flips a bit at `position` of the last round, unless that is null. */
  async function crashWithDamageAt(position: number | null) {
    const disk = (await start()).disk.crash()
    const path = (await listNeededWalFiles(disk, '/data'))[0]!
    const { end, last } = (await scanWalFile(disk, path, true)).spans.at(-1)!
    const roundStart = end - alignToPage(last.byteLength)
    const bytes = Buffer.from(disk.peek(path))
    if (position !== null) bytes[roundStart + position]! ^= 1
    await writeFileAndSync(disk, path, bytes)
    return { disk, path, roundStart }
  }

  it.each([0, 17, 30, 100, null])('is reported if it is discarded (damage at %s)', async (position) => {
    const { disk, path, roundStart } = await crashWithDamageAt(position)
    const { logger, lines } = recordingLogger('warn')
    await openDirectory(disk, { logger })
    const report = `discarded an incomplete write of the write-ahead log path=${path} position=${roundStart}`
    expect(lines.filter((line) => line.includes(report))).toHaveLength(position === null ? 0 : 1)
  })

  it('is reported to the offline tools too', async () => {
    const { disk, path, roundStart } = await crashWithDamageAt(100)
    const onTornWalWrite = vi.fn()
    await recoverOffline(disk, '/data', { acceptsLoss: false, includes: () => false, onTornWalWrite })
    expect(onTornWalWrite.mock.calls).toEqual([[path, roundStart]])
  })
})

it('keeps the WAL if only the descriptor that has written a segment reports the write error', async () => {
  const disk = (await start()).disk.crash()
  const failing = wrapFileSystem(disk, {
    async open(path, ...rest) {
      const file = await disk.open(path, ...rest)
      let hasWritten = false
      return path !== SEGMENT
        ? file
        : wrapFile(file, {
            write(buffers, position) {
              hasWritten = true
              return file.write(buffers, position)
            },
            sync: () => (hasWritten ? Promise.reject(new StorageError('io', path, 'EIO')) : file.sync()),
          })
    },
  })
  await expect(replayWalOffline(failing, '/data', false)).rejects.toThrow('EIO')
  expect(await listWalFiles(disk, '/data')).toHaveLength(1)
})

describe('a truncated WAL file', () => {
  async function crashAfter(recordCount: number, valueBytes: number, limits = walLimits) {
    const first = new MemoryFileSystem()
    const log = await openAsLeader(await openDirectory(first, { walLimits: limits }))
    for (let count = 0; count < recordCount; count++) await appendFlushed(log, 1, { valueBytes })
    await settled()
    const disk = first.crash()
    const path = (await listNeededWalFiles(disk, '/data'))[0]!
    const bytes = Buffer.from(disk.peek(path))
    const { end, last } = (await scanWalFile(disk, path, true)).spans.at(-1)!
    return { disk, path, bytes, last: { position: end - alignToPage(last.byteLength), end } }
  }

  it.each([
    ['new', 40, 20, walLimits],
    ['new, with longer rounds', 20, PAGE_BYTES, walLimits],
    ['reused', 12, 20, SMALL_FILES],
  ])('prevents startup until it is complete: %s', async (_, recordCount, valueBytes, limits) => {
    const { disk, path, bytes, last } = await crashAfter(recordCount, valueBytes, limits)
    for (let page = 0; page <= last.position; page += PAGE_BYTES)
      for (const size of [page, page + 20, page + 100]) {
        await writeFileAndSync(disk, path, bytes.subarray(0, size))
        await expect(openDirectory(disk).then(() => size)).rejects.toThrow('the write-ahead log is truncated')
      }
    await writeFileAndSync(disk, path, bytes.subarray(0, last.end + PAGE_BYTES))
    expect((await openDirectory(disk)).get('t', 0)).toMatchObject({ damage: null, endOffset: recordCount })
  })

  it('can be given up by the operator, who keeps the remaining rounds', async () => {
    const { disk, path, bytes, last } = await crashAfter(5, 20)
    await writeFileAndSync(disk, path, bytes.subarray(0, last.position))
    await expect(replayWalOffline(disk, '/data', false)).rejects.toThrow('/data --accept-loss')
    await replayWalOffline(disk, '/data', true)
    expect((await openDirectory(disk)).get('t', 0)).toMatchObject({ damage: null, endOffset: 4 })
  })

  it('leaves its logs claiming the records if a newer file follows', async () => {
    const first = new MemoryFileSystem()
    const log = await openAsLeader(await openDirectory(first, { walLimits: SMALL_FILES }))
    for (let count = 0; count < 2; count++) await appendFlushed(log)
    const [older] = await listWalFiles(first, '/data')
    first.delay = ({ kind, path }) =>
      kind === 'sync' && path === SEGMENT ? new Promise(() => {}) : Promise.resolve()
    for (let count = 0; count < 6; count++) await appendFlushed(log)
    const disk = first.crash()
    await withFile(disk, older!, 'update', (file) => file.truncate(PAGE_BYTES))
    const { damage, replica } = (await openDirectory(disk)).get('t', 0)!
    expect([damage?.kind, replica.claim?.offset]).toEqual(['corrupt', 8])
  })

  it.each([1, 2, 4])(
    'is not suspected after a power failure while round %i extends the file',
    async (count) => {
      const sizeBefore = count === 1 ? 0 : (await crashAfter(count - 1, 60_000)).bytes.length
      for (let size = sizeBefore, sizeAfter = size; size <= sizeAfter; size += PAGE_BYTES) {
        const { disk, path, bytes } = await crashAfter(count, 60_000)
        sizeAfter = bytes.length
        if (count === 1) await removeWalMarker(disk, path)
        await writeFileAndSync(disk, path, bytes.subarray(0, size))
        expect((await openDirectory(disk)).get('t', 0)!.endOffset).toBeGreaterThanOrEqual(count - 1)
      }
    },
  )
})

it('misses no file after a power failure at any step of a replay, a reuse or a removal', async () => {
  for (let stepsMax = 0, isDone = false; !isDone; stepsMax++)
    for (let survivor = 0; survivor < 3; survivor++) {
      const disk = (await start()).disk.crash()
      let stepCount = 0
      isDone = await new Promise<boolean>((resolve) => {
        disk.delay = ({ kind }) =>
          kind !== 'sync-directory' || stepCount++ < stepsMax
            ? Promise.resolve()
            : new Promise(() => resolve(false))
        void openDirectory(disk, { walLimits: SMALL_FILES }).then(async (directory) => {
          for (let count = 0; count < 12; count++) await appendFlushed(directory.get('t', 0)!)
          await directory.close()
          resolve(true)
        })
      })
      let changeCount = 0
      const next = disk.crash(() => (changeCount++ === survivor ? 0 : 1))
      expect((await openDirectory(next)).get('t', 0)!.damage).toBeNull()
    }
})

it('replays offline after a crash in the compaction of the journal', async () => {
  const disk = (await start()).disk.crash()
  await disk.rename(JOURNAL, `${JOURNAL}.old`)
  await replayWalOffline(disk, '/data', false)
  expect(await listWalFiles(disk, '/data')).toEqual([])
})

it('ignores a WAL that a version without one has left behind', async () => {
  const disk = (await start()).disk.kill()
  const [path] = await listWalFiles(disk, '/data')
  await disk.rename(path!, '/aside')
  await replayWalOffline(disk, '/data', true)
  const directory = await openDirectory(disk)
  const log = directory.get('t', 0)!
  await log.replica.truncateTo({ ...log.replica.position(), offset: 1 })
  await appendFlushed(log, 1, { valueBytes: 500 })
  const expected = await readAll(log)
  await directory.close()
  await disk.rename('/aside', path!)
  await createWalMarker(disk, `/data/wal.${'0'.repeat(32)}`)
  expect(await readAll((await openDirectory(disk)).get('t', 0)!)).toEqual(expected)
  expect(await listWalFiles(disk, '/data')).toEqual([])
})

describe('an old WAL file that is put back', () => {
  async function copyWal(disk: MemoryFileSystem) {
    const path = (await listWalFiles(disk, '/data'))[0]!
    return { path, bytes: disk.peek(path) }
  }

  async function expectIgnored(disk: MemoryFileSystem, wal: { path: string; bytes: Buffer }): Promise<void> {
    const before = disk.peek(SEGMENT)
    disk.poke(wal.path, 0, wal.bytes)
    const { logs } = await openDirectory(disk)
    expect(disk.peek(SEGMENT).equals(before)).toBe(true)
    for (const log of logs.values()) expect(log.damage).toBeNull()
  }

  async function crashWithoutWal(isClaimed: boolean) {
    const { disk: first, directory } = await start()
    if (isClaimed) directory.journal.writeClaims()
    await settled()
    const disk = first.crash()
    const wal = await copyWal(disk)
    await disk.unlink(wal.path)
    await replayWalOffline(disk, '/data', true)
    return { disk, wal }
  }

  it('completes a log that has waited for it', async () => {
    const { disk, wal } = await crashWithoutWal(true)
    await (await openDirectory(disk)).close()
    disk.poke(wal.path, 0, wal.bytes)
    expect((await openDirectory(disk)).get('t', 0)).toMatchObject({ damage: null, endOffset: 3 })
  })

  it('does not overwrite a log that has continued without it', async () => {
    const { disk, wal } = await crashWithoutWal(false)
    await appendFlushed(await openAsLeader(await openDirectory(disk)), 1, { valueBytes: 500 })
    await expectIgnored(disk.crash(), wal)
  })

  it('does not overwrite a lossy repair', async () => {
    const { disk, wal } = await crashWithoutWal(true)
    disk.poke(SEGMENT, 70, Buffer.from('x'))
    for (const repair of await planLossyRepairs(disk, '/data')) await repair.accept()
    await expectIgnored(disk.crash(), wal)
  })

  it('does not undo a change that followed its checkpoint', async () => {
    const { disk, directory, log } = await start()
    const wal = await copyWal(disk)
    await directory.wal.purge()
    await log.replica.truncateTo({ ...log.replica.position(), offset: 1 })
    await appendFlushed(log, 1, { valueBytes: 66_000 })
    await expectIgnored(disk.crash(), wal)
  })

  it('does not write to another topic that has its group ID in a new journal', async () => {
    const disk = new MemoryFileSystem()
    const request = { topic: 't', topicId: OTHER_ID, partition: 0, replicaId: '1', voters: ['1'] }
    await appendFlushed(await (await openDirectory(disk)).createPartition(request), 1, { valueBytes: 500 })
    await expectIgnored(disk.crash(), await copyWal((await start()).disk))
  })
})

describe('an unreadable page of the WAL', () => {
  /** The rounds take the pages 0, 1, 2, and 3 to 6. */
  async function crashWithBadPages(pages: number[], voters?: string[]) {
    const { disk: first, directory, log } = await start()
    if (voters !== undefined) await directory.journal.durable(startTerm(log, 2, voters))
    await appendFlushed(log, 1, { valueBytes: 3 * PAGE_BYTES })
    const disk = first.crash()
    const faulty = wrapFileSystem(disk, {
      async open(path, mode) {
        const file = await disk.open(path, mode)
        const read = async (target: Buffer, at: number) => {
          if (pages.some((page) => at <= page * PAGE_BYTES && page * PAGE_BYTES < at + target.length))
            throw new StorageError('unreadable', path, 'bad sector')
          return file.read(target, at)
        }
        return path.includes('/wal.') ? wrapFile(file, { read }) : file
      },
    })
    return { disk, faulty }
  }

  it.each([[[0, 1, 2, 3]], [[3]], [[4]]])('does not pass for a torn write: %j', async (pages) => {
    const { disk, faulty } = await crashWithBadPages(pages)
    await expect(openDirectory(faulty).then(() => 'started')).rejects.toThrow('--accept-loss')
    expect((await openDirectory(disk.crash())).get('t', 0)!.endOffset).toBe(4)
  })

  it.each([1, 2])('keeps the only copy of the records in the middle: page %i', async (page) => {
    const { disk, faulty } = await crashWithBadPages([page])
    await expect(openDirectory(faulty).then(() => 'started')).rejects.toThrow('/data --accept-loss')
    expect((await openDirectory(disk.crash())).get('t', 0)).toMatchObject({ damage: null, endOffset: 4 })
  })

  it.each(['another replica', 'the operator'])('in the middle is left for %s to repair', async (actor) => {
    const { faulty } = await crashWithBadPages([2], actor === 'the operator' ? ['1'] : ['1', '2', '3'])
    if (actor === 'the operator') await replayWalOffline(faulty, '/data', true)
    const { damage, replica } = (await openDirectory(faulty)).get('t', 0)!
    expect([damage?.kind, replica.claim?.offset]).toEqual(['corrupt', 4])
  })

  it('can be given up by the operator', async () => {
    const { faulty } = await crashWithBadPages([3])
    await replayWalOffline(faulty, '/data', true)
    expect((await openDirectory(faulty)).get('t', 0)!.endOffset).toBe(3)
  })

  it('is harmless in the unused space', async () => {
    expect((await openDirectory((await crashWithBadPages([9])).faulty)).get('t', 0)!.endOffset).toBe(4)
  })
})

describe('a segment that the replay cannot complete', () => {
  async function expectComplete(disk: FileSystem): Promise<void> {
    const { damage, endOffset } = (await openDirectory(disk)).get('t', 0)!
    expect([damage, endOffset, await listWalFiles(disk, '/data')]).toEqual([null, 3, []])
  }

  it('gets its records when the file is back', async () => {
    const disk = (await start()).disk.crash()
    await disk.rename(SEGMENT, '/aside')
    await (await openDirectory(disk)).close()
    await disk.rename('/aside', SEGMENT)
    await expectComplete(disk)
  })

  it('gets its records when the file is readable again', async () => {
    const keyStreams = new KeyStreamMonitor()
    const disk = (await start(keyStreams)).disk.crash()
    disk.onOperation = ({ kind, path }) => (kind === 'read' && path === SEGMENT ? 'io' : null)
    await openDirectory(keyStreams.encrypt(disk))
    await expectComplete(keyStreams.encrypt(disk.crash()))
  })

  it('leaves no held file if it turns out to be intact', async () => {
    const keyStreams = new KeyStreamMonitor()
    const disk = (await start(keyStreams)).disk.kill()
    let isReplayed = false
    disk.onOperation = ({ kind, path }) => {
      isReplayed ||= kind === 'unlink' && path.includes('/wal.')
      return kind === 'read' && path === SEGMENT && !isReplayed ? 'io' : null
    }
    await expectComplete(keyStreams.encrypt(disk))
  })
})

it('keeps the appends that directly follow a clean shutdown', async () => {
  const { disk, directory } = await start()
  await directory.close()
  await appendFlushed((await openDirectory(disk, { walLimits })).get('t', 0)!)
  expect((await openDirectory(disk.crash())).get('t', 0)!.endOffset).toBe(4)
})

describe.each(['missing', 'an empty mount point'])('a partition directory that is %s', (state) => {
  async function crashAndMove(keyStreams?: KeyStreamMonitor) {
    const { disk: first, log } = await start(keyStreams)
    const batch = append(log)
    await log.flushAll()
    const disk = first.crash()
    await disk.rename('/data/t-0', '/data/aside')
    if (state !== 'missing') await disk.makeDirectory('/data/t-0')
    await disk.syncDirectory('/data')
    return { disk, batch }
  }

  async function expectRestored(disk: FileSystem): Promise<void> {
    if (state !== 'missing') await disk.removeDirectory('/data/t-0')
    await disk.rename('/data/aside', '/data/t-0')
    const { damage, endOffset } = (await openDirectory(disk)).get('t', 0)!
    expect([damage, endOffset, await listWalFiles(disk, '/data')]).toEqual([null, 4, []])
  }

  it('gets its records when it is back, and they stay encrypted meanwhile', async () => {
    const keyStreams = new KeyStreamMonitor()
    const { disk, batch } = await crashAndMove(keyStreams)
    for (let count = 0; count < 2; count++) await (await openDirectory(keyStreams.encrypt(disk))).close()
    for (const path of await listWalFiles(disk, '/data')) expect(disk.peek(path).includes(batch)).toBe(false)
    await expectRestored(keyStreams.encrypt(disk.crash()))
  })

  it.each(['crash', 'kill'] as const)(
    'keeps its records after a %s at any step of the replay',
    async (end) => {
      for (let stepsMax = 0, isDone = false; !isDone; stepsMax++) {
        const { disk } = await crashAndMove()
        let stepCount = 0
        isDone = await new Promise<boolean>((resolve) => {
          disk.delay = () => (stepCount++ < stepsMax ? Promise.resolve() : new Promise(() => resolve(false)))
          void openDirectory(disk).then(() => resolve(true))
        })
        const next = disk[end]()
        await openDirectory(next)
        await expectRestored(next.crash())
      }
    },
  )

  it('keeps its records if the held file is unreadable for one start', async () => {
    const { disk } = await crashAndMove()
    await (await openDirectory(disk)).close()
    disk.onOperation = ({ kind, path }) => (kind === 'read' && path.includes('/wal.') ? 'io' : null)
    await openDirectory(disk)
    await expectRestored(disk.crash())
  })

  it('leaves no records after its deletion', async () => {
    const { disk } = await crashAndMove()
    const directory = await openDirectory(disk)
    await directory.deletePartition(directory.get('t', 0)!)
    expect(await listWalFiles(disk.crash(), '/data')).toEqual([])
  })

  it('leaves no records after the operator accepts the loss', async () => {
    const { disk } = await crashAndMove()
    await replayWalOffline(disk, '/data', true)
    for (const repair of await planLossyRepairs(disk, '/data')) await repair.accept()
    const next = disk.crash()
    expect(await listWalFiles(next, '/data')).toEqual([])
    const { damage, endOffset } = (await openDirectory(next)).get('t', 0)!
    expect([damage, endOffset]).toEqual([null, 4])
  })
})

it('keeps no records of a partition whose deletion was interrupted', async () => {
  const disk = (await start()).disk.crash()
  await disk.rename('/data/t-0', `/data/${deletedPartitionName('t', 0, '0'.repeat(32))}`)
  expect([(await openDirectory(disk)).logs.size, await listWalFiles(disk, '/data')]).toEqual([0, []])
})

it('writes no plaintext to a segment whose encryption header was destroyed', async () => {
  const keyStreams = new KeyStreamMonitor()
  const disk = (await start(keyStreams)).disk.crash()
  disk.poke(SEGMENT, 0, Buffer.alloc(HEADER_BYTES))
  const { damage, replica } = (await openDirectory(keyStreams.encrypt(disk))).get('t', 0)!
  keyStreams.check()
  expect([damage?.kind, replica.claim?.offset]).toEqual(['corrupt', 3])
})

it('restores a plain segment if encryption is enabled after the crash, and continues in an encrypted one', async () => {
  const keyStreams = new KeyStreamMonitor()
  const disk = (await start()).disk.crash()
  const log = (await openDirectory(keyStreams.encrypt(disk), { walLimits })).get('t', 0)!
  for (let count = 0; count < 3; count++) await appendFlushed(log)
  expect((await openDirectory(keyStreams.encrypt(disk.crash()))).get('t', 0)!.endOffset).toBe(6)
})

it('waits for disk space to record the removal of a torn write', async () => {
  const disk = (await start()).disk.kill()
  disk.poke(SEGMENT, disk.peek(SEGMENT).length, Buffer.from('torn'))
  let failureCount = 0
  disk.onOperation = ({ kind, path }) => {
    if (kind === 'unlink' && path.includes('/wal.')) failureCount = 3
    return kind === 'write' && path === JOURNAL && failureCount-- > 0 ? 'no-space' : null
  }
  const environment = new ManualEnvironment()
  const { recoveryReports } = await advanceUntilSettled(environment, openDirectory(disk, { environment }))
  expect(recoveryReports).toMatchObject([{ outcome: 'truncated', endOffset: 3 }])
})

it('syncs an imported segment that a killed recovery has emptied in the page cache', async () => {
  const disk = new MemoryFileSystem()
  await (await openDirectory(disk)).close()
  await createPartitionDirectory(disk, '/data/t-0', OTHER_ID, 0)
  await writeFileAndSync(disk, SEGMENT, Buffer.from('torn'))
  await withFile(disk, SEGMENT, 'update', (file) => file.truncate(0))
  await openDirectory(disk)
  expect(disk.crash().peek(SEGMENT)).toHaveLength(0)
})

it('writes no plaintext to a segment whose encryption header was torn', async () => {
  const keyStreams = new KeyStreamMonitor()
  const { disk, log } = await start(keyStreams)
  await log.rollSegment()
  await log.flushAll()
  await settled()
  const { logPath } = log.batches.segments.active
  disk.delay = ({ path }) => (path === logPath ? new Promise(() => {}) : Promise.resolve())
  const batch = append(log)
  await settled()
  const next = disk.crash()
  next.poke(logPath, 0, Buffer.alloc(HEADER_BYTES))
  await openDirectory(keyStreams.encrypt(next))
  expect(next.peek(logPath).includes(batch)).toBe(false)
})

it('recovers from a crash while a truncation repeats an encrypted write that bypassed the WAL', async () => {
  for (let stepsMax = 1; stepsMax < 8; stepsMax++) {
    const keyStreams = new KeyStreamMonitor()
    const { disk, log } = await start(keyStreams)
    let stepCount = 0
    disk.delay = async ({ path }) => {
      if (path !== SEGMENT) return
      if (stepCount === 0) void log.replica.truncateTo({ ...log.replica.position(), offset: 4 })
      if (stepCount++ >= stepsMax) await new Promise(() => {})
    }
    append(log, { valueBytes: 66_000 })
    append(log)
    await settled()
    expect((await openDirectory(keyStreams.encrypt(disk.kill()))).get('t', 0)!.damage).toBeNull()
  }
})

it('starts if an encrypted segment is unreadable', async () => {
  const keyStreams = new KeyStreamMonitor()
  const disk = (await start(keyStreams)).disk.crash()
  disk.onOperation = ({ kind, path }) => (kind === 'read' && path === SEGMENT ? 'io' : null)
  const log = (await openDirectory(keyStreams.encrypt(disk))).get('t', 0)!
  expect([log.damage?.kind, log.replica.claim?.offset]).toEqual(['corrupt', 3])
})

it('does not use up the key streams of a segment that has lost synced bytes', async () => {
  const keyStreams = new KeyStreamMonitor()
  const { disk, directory, log } = await start(keyStreams)
  for (let count = 0; count < STREAMS_MAX; count++) {
    vi.spyOn(directory.wal, 'admit').mockReturnValueOnce('declined')
    await appendFlushed(log)
    await appendFlushed(log)
  }
  const next = keyStreams.encrypt(disk.kill())
  await withFile(next, SEGMENT, 'update', (file) => file.truncate(10))
  await replayWalOffline(next, '/data', false)
  const { damage, replica } = (await openDirectory(next)).get('t', 0)!
  expect([damage?.kind, replica.claim?.offset]).toEqual(['corrupt', log.endOffset])
})

it('syncs a truncation that a killed process has left in the page cache', async () => {
  const { disk, directory, log } = await start()
  directory.journal.writeClaims()
  let isTruncated = false
  disk.delay = ({ kind, path }) => {
    isTruncated ||= kind === 'truncate' && path === SEGMENT
    return isTruncated && kind === 'sync' ? new Promise(() => {}) : Promise.resolve()
  }
  void log.replica.truncateTo({ ...log.replica.position(), offset: 1 })
  await settled()
  expect(isTruncated).toBe(true)
  const next = disk.kill()
  await openDirectory(next)
  expect((await openDirectory(next.crash())).get('t', 0)!.endOffset).toBe(1)
})

it('syncs the removal of a torn write that a killed recovery has left in the page cache', async () => {
  const first = new MemoryFileSystem()
  const directory = await openDirectory(first)
  await appendFlushed(await openAsLeader(directory))
  directory.journal.writeClaims()
  await directory.journal.durable(directory.journal.lastLsn)
  const disk = first.crash()
  const { length } = disk.peek(SEGMENT)
  await withFile(disk, SEGMENT, 'update', (file) => file.writeSynced([Buffer.from('torn')], length))
  await new Promise<void>((onSync) => {
    disk.delay = ({ kind, path }) =>
      kind === 'sync' && path === SEGMENT ? new Promise(() => onSync()) : Promise.resolve()
    void openDirectory(disk)
  })
  const next = disk.kill()
  await openDirectory(next)
  expect(next.crash().peek(SEGMENT)).toHaveLength(length)
})
