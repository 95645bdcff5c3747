import { randomBytes } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { KeyStreamMonitor } from '../../../test/support/fakes/key-stream-monitor.ts'
import {
  appendFlushed,
  batchFor,
  openAsLeader,
  openDirectory,
  readAll,
  startTerm,
  TOPIC_ID,
} from '../../../test/support/fixtures/storage.ts'
import { advanceUntilSettled, settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { stampBatch } from '../../protocol/record-batch.ts'
import { TERMS_SKIPPED } from '../../raft/model/unsafe-recovery-term-gap.ts'
import { encryptSegments } from '../encryption/encrypted-file-system.ts'
import { HEADER_BYTES } from '../encryption/segment-header.ts'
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
import type { Log } from '../log/log.ts'
import { PAGE_BYTES, RoundEncoder, saltOf } from './wal-format.ts'
import { listWalFiles } from './wal-replay.ts'

const MIB = 1048576
const SEGMENT = '/data/t-0/00000000000000000000.log'
const WAL = `/data/wal.${'ab'.repeat(16)}`
const walLimits = { writeRateMin: 0, fileBytes: 2 ** 24 }

/** Counts the I/O on the files whose path contains `name`. */
function meter(disk: FileSystem, name: string) {
  const io = { readBytes: 0, readBytesMax: 0, writtenBytes: 0, writeCount: 0 }
  const fileSystem = wrapFileSystem(disk, {
    async open(path, mode) {
      const file = await disk.open(path, mode)
      if (!path.includes(name)) return file
      return wrapFile(file, {
        async read(target, position) {
          const count = await file.read(target, position)
          io.readBytes += count
          io.readBytesMax = Math.max(io.readBytesMax, target.length)
          return count
        },
        async write(buffers, position) {
          const count = await file.write(buffers, position)
          io.writtenBytes += count
          io.writeCount++
          return count
        },
      })
    },
  })
  return { io, fileSystem }
}

/** Appends three records. The last two are durable only in the WAL. */
async function start() {
  const disk = new MemoryFileSystem()
  const directory = await openDirectory(disk, { walLimits })
  const log = await openAsLeader(directory)
  for (let count = 0; count < 3; count++) await appendFlushed(log)
  await settled()
  return { disk, directory, log, walPath: (await listWalFiles(disk, '/data'))[0]! }
}

/** Returns a WAL file that continues `log` with one batch per entry, and those batches. */
function encodeWal(
  log: Log,
  fileSystem: FileSystem,
  roundCount: number,
  entryCount: number,
  valueBytes: number,
) {
  const { ref, walEpoch: epoch, term } = log.group
  const batch = batchFor(log, { valueBytes })
  const batches = Buffer.alloc(roundCount * entryCount * batch.length, batch)
  const place = { ref, epoch, topicId: TOPIC_ID, partition: 0, baseOffset: 0 }
  const rounds = Array.from({ length: roundCount }, (_, number) => {
    const round = new RoundEncoder()
    for (let index = number * entryCount; index < (number + 1) * entryCount; index++) {
      const at = index * batch.length
      stampBatch(batches, at, log.endOffset + index, term)
      const position = log.batches.segments.active.byteLength + at
      const entry = { ...place, position, endOffset: log.endOffset + index + 1 }
      round.add(entry, [batches.subarray(at, at + batch.length)], batch.length)
    }
    return round.finish(saltOf(WAL), number, fileSystem.cipher)
  })
  return { wal: Buffer.concat(rounds), batches }
}

describe('a large WAL', () => {
  async function crashWith(
    roundCount: number,
    entryCount: number,
    valueBytes: number,
    encrypt = (disk: FileSystem) => disk,
  ) {
    const first = new MemoryFileSystem()
    const fileSystem = encrypt(first)
    const log = await openAsLeader(await openDirectory(fileSystem))
    await appendFlushed(log)
    const { wal, batches } = encodeWal(log, fileSystem, roundCount, entryCount, valueBytes)
    const disk = first.crash()
    await writeFileAndSync(disk, WAL, wal)
    return { disk, expected: Buffer.concat([await readAll(log), batches]) }
  }

  async function expectRecords(fileSystem: FileSystem, expected: Buffer): Promise<void> {
    const log = (await openDirectory(fileSystem)).get('t', 0)!
    expect(log.damage).toBeNull()
    expect((await readAll(log)).equals(expected)).toBe(true)
  }

  it('is read in pieces, and its small entries are written together', async () => {
    const { disk, expected } = await crashWith(20, 600, 5)
    const wal = meter(disk, '/wal.')
    const segment = meter(wal.fileSystem, SEGMENT)
    await expectRecords(segment.fileSystem, expected)
    expect(wal.io.readBytesMax).toBeLessThanOrEqual(MIB)
    expect(segment.io.writeCount).toBeLessThan(20)
  })

  it('is read in pieces if the length of a round is corrupt', async () => {
    const { disk } = await crashWith(4, 10, 60_000)
    disk.poke(WAL, 20, Buffer.from([0x7f]))
    const { io, fileSystem } = meter(disk, '/wal.')
    await expect(openDirectory(fileSystem)).rejects.toThrow('the write-ahead log is corrupt')
    expect(io.readBytesMax).toBeLessThanOrEqual(MIB)
  })

  it('is held and restored in pieces while its segment is absent', async () => {
    const { disk, expected } = await crashWith(3, 10, 60_000)
    await disk.rename(SEGMENT, '/aside')
    const { io, fileSystem } = meter(disk, '/wal.')
    for (let count = 0; count < 2; count++) await (await openDirectory(fileSystem)).close()
    await disk.rename('/aside', SEGMENT)
    await expectRecords(fileSystem, expected)
    expect(io.readBytesMax).toBeLessThanOrEqual(MIB)
  })

  it('needs one new key stream for an encrypted segment with many holes', async () => {
    const keys = { currentId: 1, get: () => Buffer.alloc(32, 1) }
    const encrypt = (disk: FileSystem) => encryptSegments(disk, keys, randomBytes)
    const { disk, expected } = await crashWith(5, 16, 60_000, encrypt)
    const wal = Buffer.from(disk.peek(WAL))
    await recoverOffline(encrypt(disk), '/data', { acceptsLoss: false, includes: () => false })
    for (let at = 1; at < 17; at++) disk.poke(SEGMENT, (at * MIB) / 4, Buffer.alloc(PAGE_BYTES))
    await writeFileAndSync(disk, WAL, wal)
    await expectRecords(encrypt(disk), expected)
  })

  it('is kept if a round becomes unreadable during the replay', async () => {
    const { disk, expected } = await crashWith(2, 2, 20)
    let openCount = 0
    const faulty = wrapFileSystem(disk, {
      async open(path, mode) {
        const file = await disk.open(path, mode)
        const read = () => Promise.reject(new StorageError('unreadable', path, 'bad sector'))
        return path === WAL && ++openCount === 3 ? wrapFile(file, { read }) : file
      },
    })
    await expect(openDirectory(faulty)).rejects.toThrow('became unreadable')
    await expectRecords(disk.crash(), expected)
  })
})

it('restores an encrypted segment whose first write has torn the header', async () => {
  const keys = new KeyStreamMonitor()
  const first = new MemoryFileSystem()
  const log = await openAsLeader(await openDirectory(keys.encrypt(first)))
  const { wal, batches } = encodeWal(log, keys.encrypt(first), 1, 1, 20)
  await settled()
  const disk = first.crash()
  await writeFileAndSync(disk, WAL, wal)
  await writeFileAndSync(disk, SEGMENT, Buffer.alloc(HEADER_BYTES))
  expect(await readAll((await openDirectory(keys.encrypt(disk))).get('t', 0)!)).toEqual(batches)
  expect(disk.peek(SEGMENT).includes(batches)).toBe(false)
})

describe('a damaged round', () => {
  /** Partition 0 has 3 MiB before and after its small writes. A round of `partition` is damaged. */
  async function damage(partition: number) {
    const disk = new MemoryFileSystem()
    const directory = await openDirectory(disk, { walLimits })
    const request = { topic: 't', topicId: TOPIC_ID, partition: 1, replicaId: '1', voters: ['1'] }
    const logs = [await openAsLeader(directory), await directory.createPartition(request)] as const
    await directory.journal.durable(startTerm(logs[1], 1))
    const appendLarge = async () => {
      for (let count = 0; count < 30; count++) await appendFlushed(logs[0], 1, { valueBytes: 100_000 })
    }
    await appendLarge()
    for (let count = 0; count < 3; count++) await appendFlushed(logs[1])
    await directory.checkpoint()
    const position = logs[0].batches.segments.active.byteLength
    await appendFlushed(logs[partition]!, 1, { valueBytes: 777 })
    const walPath = (await listWalFiles(disk, '/data'))[0]!
    const damagedPosition = disk.peek(walPath).lastIndexOf(saltOf(walPath)) + 100
    for (const log of logs) await appendFlushed(log)
    await appendLarge()
    await directory.checkpoint()
    directory.journal.writeClaims()
    await settled()
    const next = disk.kill()
    next.poke(walPath, damagedPosition, Buffer.from('damage'))
    return { disk: next, position, endOffset: logs[0].endOffset }
  }

  it.each([0, 1])(
    'of partition %i does not make the start read or write whole segments',
    async (partition) => {
      const { disk, endOffset } = await damage(partition)
      const { io, fileSystem } = meter(disk, SEGMENT)
      expect((await openDirectory(fileSystem)).get('t', 0)).toMatchObject({ damage: null, endOffset })
      expect(io.writtenBytes).toBeLessThan(MIB / 4)
      expect(io.readBytes).toBeLessThan(MIB)
    },
  )

  it('reveals a hole where its records should be, although the file is long enough', async () => {
    const { disk, position, endOffset } = await damage(0)
    disk.poke(SEGMENT, position + 100, Buffer.alloc(100, 0xee))
    const { io, fileSystem } = meter(disk, SEGMENT)
    const log = (await openDirectory(fileSystem)).get('t', 0)!
    expect([log.damage?.kind, log.endOffset, log.replica.claim?.offset]).toEqual(['corrupt', 30, endOffset])
    expect(io.writtenBytes).toBeLessThan(MIB / 4)
  })
})

describe('Raft terms, from which fencing tokens and IDs derive,', () => {
  const repairLogs = async (disk: FileSystem) => {
    for (const repair of await planLossyRepairs(disk, '/data')) await repair.accept()
  }
  const truncate = (disk: FileSystem, path: string, size: number) =>
    withFile(disk, path, 'update', (file) => file.truncate(size))
  const skipCount = async (disk: FileSystem) =>
    Math.floor((await openDirectory(disk)).get('t', 0)!.replica.hardState.term / TERMS_SKIPPED)

  it.each<[string, number, (disk: MemoryFileSystem, walPath: string) => Promise<unknown>]>([
    ['nothing', 0, async () => {}],
    ['a missing WAL file', 1, (disk, walPath) => disk.unlink(walPath)],
    ['a truncated WAL file', 1, (disk, walPath) => truncate(disk, walPath, PAGE_BYTES)],
    ['held entries', 1, (disk) => disk.removeDirectory('/data/t-0')],
    ['a corrupt round', 1, async (disk, walPath) => disk.poke(walPath, 100, Buffer.from('damage'))],
  ])('after the operator has given up %s, jump %i times', async (_, count, damage) => {
    const { disk: first, walPath } = await start()
    const disk = first.crash()
    await damage(disk, walPath)
    await recoverOffline(disk, '/data', { acceptsLoss: true, includes: () => true })
    await repairLogs(disk)
    const next = disk.crash()
    expect([await skipCount(next), await skipCount(next.crash())]).toEqual([count, count])
  })

  it.each([true, false])(
    'jump in the rebuild of a journal only if the WAL is missing: %s',
    async (isMissing) => {
      const { disk: first, walPath } = await start()
      const disk = first.crash()
      await disk.unlink('/data/raft.journal')
      if (isMissing) await disk.unlink(walPath)
      expect(await skipCount(disk)).toBe(isMissing ? 1 : 0)
    },
  )

  it('jump even if the power fails at any step of the repair or the next start', async () => {
    for (let stepsMax = 0, isDone = false; !isDone; stepsMax++) {
      const { disk: first, walPath } = await start()
      const disk = first.crash()
      await disk.unlink(walPath)
      await disk.syncDirectory('/data')
      let stepCount = 0
      isDone = await new Promise<boolean>((resolve) => {
        disk.delay = ({ kind }) =>
          !kind.startsWith('sync') || stepCount++ < stepsMax
            ? Promise.resolve()
            : new Promise(() => resolve(false))
        void recoverOffline(disk, '/data', { acceptsLoss: true, includes: () => false })
          .then(() => openDirectory(disk))
          .then(() => resolve(true))
      })
      const next = disk.crash()
      await recoverOffline(next, '/data', { acceptsLoss: true, includes: () => false })
      expect(await skipCount(next)).toBeGreaterThan(0)
    }
  })
})

it('logs once that it waits for disk space', async () => {
  const disk = (await start()).disk.crash()
  let failureCount = 3
  disk.onOperation = ({ kind, path }) =>
    kind === 'write' && path === SEGMENT && failureCount-- > 0 ? 'no-space' : null
  const messages: string[] = []
  const logger = { ...silentLogger, error: (message: string) => void messages.push(message) }
  const environment = new ManualEnvironment()
  await advanceUntilSettled(environment, openDirectory(disk, { environment, logger }))
  expect(messages.filter((message) => message.includes('waits for disk space'))).toHaveLength(1)
})
