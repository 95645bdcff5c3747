import { describe, expect, it } from 'vitest'
import {
  append,
  appendFlushed,
  baseOffsets,
  batchFor,
  openAsLeader,
  openDirectory,
  openTestLog,
  readAll,
  readBytes,
  SeenOffsets,
  startTerm,
  TOPIC_ID,
  USES_WAL,
} from '../../../test/support/fixtures/storage.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { formatPartitionMetadata } from '../directory/checkpoint-files.ts'
import type { DataDirectory } from '../directory/data-directory.ts'
import type { MemoryFileSystem } from '../files/memory-file-system.ts'
import { checkLog } from '../inspection/log-check.ts'
import { applyRepair, collectRepairs } from '../inspection/log-repair.ts'
import type { Log } from '../log/log.ts'

const LOG_PATH = '/data/t-0/00000000000000000000.log'
const SMALL_SEGMENTS = { segmentBytesMax: 2000, indexIntervalBytes: 300 }

async function openFilledLog(
  count: number,
  config = {},
): Promise<{ fileSystem: MemoryFileSystem; log: Log; directory: DataDirectory }> {
  const opened = await openTestLog({ config })
  await appendFlushed(opened.log, count)
  return opened
}

async function reopen(
  fileSystem: MemoryFileSystem,
  config = {},
): Promise<{ log: Log; directory: DataDirectory; outcome: string; scannedBytes: number; cutBytes: number }> {
  const directory = await openDirectory(fileSystem, { config })
  const { outcome, scannedBytes, truncatedBytes } = directory.recoveryReports[0]!
  return { log: directory.get('t', 0)!, directory, outcome, scannedBytes, cutBytes: truncatedBytes }
}

function offsetsTo(end: number): number[] {
  return Array.from({ length: end }, (_, index) => index)
}

/** A replay of the write-ahead log overwrites the corruption of records that it has. */
async function expectRepairedByWal(log: Log, endOffset: number): Promise<void> {
  expect([log.damage, baseOffsets(await readAll(log))]).toEqual([null, offsetsTo(endOffset)])
}

describe('startup after a clean shutdown', () => {
  it('restores the log without a recovery scan', async () => {
    const { fileSystem, directory } = await openFilledLog(100, SMALL_SEGMENTS)
    await directory.close()
    let next = fileSystem
    for (const end of ['kill', 'crash', 'kill'] as const) {
      next = next[end]()
      const { log, outcome, scannedBytes, directory: restarted } = await reopen(next, SMALL_SEGMENTS)
      expect([outcome, scannedBytes, log.endOffset]).toEqual(['clean', 0, 100])
      expect(baseOffsets(await readAll(log, 500))).toEqual(offsetsTo(100))
      expect(log.replica.hardState).toEqual({ term: 1, votedFor: '1' })
      await restarted.close()
    }
  })

  it('loads the latest snapshot and replays no batches', async () => {
    const first = new SeenOffsets()
    const { fileSystem, directory, log } = await openTestLog({ hooksOf: () => first })
    for (let index = 0; index < 10; index++) {
      first.offsets.push(log.endOffset)
      append(log, { valueBytes: 2000 })
    }
    await directory.close()
    const second = new SeenOffsets()
    let visits = 0
    second.visit = () => {
      visits++
      return null
    }
    await openDirectory(fileSystem.kill(), { hooksOf: () => second })
    expect([second.restoredAt, visits]).toEqual([10, 0])
    expect(second.offsets).toEqual(offsetsTo(10))
  })

  it('replays a small log, for which shutdown wrote no snapshot', async () => {
    const first = new SeenOffsets()
    const { fileSystem, directory, log } = await openTestLog({ hooksOf: () => first })
    for (let index = 0; index < 3; index++) append(log)
    await directory.close()
    expect((await fileSystem.list('/data/t-0')).filter((name) => name.endsWith('.snapshot'))).toEqual([])
    let next = fileSystem
    for (const end of ['kill', 'crash'] as const) {
      next = next[end]()
      const second = new SeenOffsets()
      await openDirectory(next, { hooksOf: () => second })
      expect([second.restoredAt, second.offsets]).toEqual([0, [0, 1, 2]])
    }
  })

  it('keeps the segment created after all records expired across a later power failure', async () => {
    const { fileSystem, log, directory } = await openFilledLog(1, { durability: 'cached', retentionMs: 1000 })
    log.highWatermark = log.endOffset
    await log.applyRetention(Date.UTC(2100, 0))
    await directory.close()
    const second = await openDirectory(fileSystem)
    expect(second.recoveryReports).toMatchObject([{ outcome: 'clean', endOffset: 1 }])
    const restarted = await openAsLeader(second)
    await appendFlushed(restarted)
    expect(await reopen(fileSystem.crash())).toMatchObject({ outcome: 'intact', log: { endOffset: 2 } })
  })

  it('detects a segment that was modified while the broker was stopped', async () => {
    const { fileSystem, directory } = await openFilledLog(10)
    await directory.close()
    const next = fileSystem.kill()
    next.poke(LOG_PATH, next.peek(LOG_PATH).length, Buffer.from('something else'))
    const { log, outcome, directory: restarted } = await reopen(next)
    expect([outcome, log.appendRejection()]).toEqual(['damaged', 'damaged'])
    expect(restarted.recoveryReports[0]!.error!.message).toContain('00000000000000000000.log')
  })
})

describe('startup after a kill', () => {
  it.each(['startup', 'log repair'])('%s drops a new segment whose first batch is torn', async (actor) => {
    const { fileSystem, log } = await openFilledLog(3)
    const next = fileSystem.kill()
    const path = '/data/t-0/00000000000000000003.log'
    next.poke(path, 0, batchFor(log).subarray(0, 70))
    if (actor === 'log repair') {
      const { findings } = await checkLog(next, '/data', { shouldDecodeRecords: true })
      for (const repair of collectRepairs(findings)) await applyRepair(next, repair)
      expect(next.peek(`${path}.torn`)).toHaveLength(70)
    }
    await appendFlushed((await reopen(next)).log)
    expect(await next.stat(path)).toBeNull()
    expect(baseOffsets(await readAll((await reopen(next.crash())).log))).toEqual(offsetsTo(4))
  })

  it('scans a bounded number of bytes regardless of the write rate', async () => {
    const environment = new ManualEnvironment()
    const { fileSystem, directory, log } = await openTestLog({ environment })
    for (let index = 0; index < 25; index++) {
      await appendFlushed(log, 1, { valueBytes: 4 * 1024 * 1024 })
      await directory.journal.durable(directory.journal.lastLsn)
    }
    const { outcome, scannedBytes } = await reopen(fileSystem.kill())
    expect(outcome).toBe('intact')
    expect(scannedBytes).toBeLessThan(70 * 1024 * 1024)
  })

  it('keeps all written batches and fsyncs them before serving', async () => {
    const { fileSystem, log } = await openFilledLog(20)
    fileSystem.onOperation = ({ kind }) => (kind === 'sync' ? 'io' : null)
    append(log)
    await expect(log.flushAll()).rejects.toThrow()
    const next = fileSystem.kill()
    const second = await reopen(next)
    expect([second.outcome, second.log.endOffset]).toEqual(['intact', 21])
    expect((await reopen(next.crash())).log.endOffset).toBe(21)
  })

  it.each([
    ['with an index checkpoint', true],
    ['without an index checkpoint', false],
  ])('scans only from the last durability claim, %s', async (_, hasCheckpoint) => {
    const environment = new ManualEnvironment()
    const { fileSystem, log, directory } = await openTestLog({
      environment,
      config: { indexIntervalBytes: 300 },
    })
    await appendFlushed(log, 1000)
    environment.advance(1000)
    if (hasCheckpoint) await directory.checkpoint()
    await directory.journal.durable(directory.journal.lastLsn)
    await appendFlushed(log, 10)
    const {
      log: restarted,
      outcome,
      scannedBytes,
    } = await reopen(fileSystem.kill(), { indexIntervalBytes: 300 })
    expect([outcome, restarted.endOffset]).toEqual(['intact', 1010])
    expect(scannedBytes).toBeGreaterThan(0)
    expect(scannedBytes).toBeLessThan(2000)
    expect(baseOffsets(await readAll(restarted))).toEqual(offsetsTo(1010))
    expect(baseOffsets((await readBytes(restarted, 777, 100)).bytes)[0]).toBe(777)
  })

  it('scans from the start if the batch headers below the durability claim are inconsistent', async () => {
    const { fileSystem, log, directory, environment } = await openTestLog()
    await appendFlushed(log, 20)
    ;(environment as ManualEnvironment).advance(1000)
    await directory.journal.durable(directory.journal.lastLsn)
    const next = fileSystem.kill()
    const batchBytes = next.peek(LOG_PATH).length / 20
    // Corrupt the base offset of a batch in the middle. The CRC does not cover this field.
    next.poke(LOG_PATH, batchBytes * 12 + 7, Buffer.from([99]))
    const { outcome, directory: restarted } = await reopen(next)
    if (USES_WAL) return expectRepairedByWal(restarted.get('t', 0)!, 20)
    expect(outcome).toBe('damaged')
    expect(restarted.recoveryReports[0]!.error!.position).toBe(batchBytes * 12)
  })

  it('rebuilds missing, incomplete and corrupt indexes', async () => {
    for (const damage of ['missing', 'short', 'nonsense', 'zeros'] as const) {
      const { fileSystem, directory } = await openFilledLog(200, SMALL_SEGMENTS)
      await directory.close()
      const next = fileSystem.kill()
      for (const name of await next.list('/data/t-0')) {
        if (!name.endsWith('index')) continue
        const path = `/data/t-0/${name}`
        const bytes = next.peek(path)
        if (damage === 'missing') await next.unlink(path)
        if (damage === 'short') next.poke(path, bytes.length, Buffer.from([1, 2, 3]))
        if (damage === 'nonsense') next.poke(path, 0, Buffer.alloc(bytes.length, 0x55))
        if (damage === 'zeros') next.poke(path, 0, Buffer.alloc(bytes.length))
      }
      const { log } = await reopen(next, SMALL_SEGMENTS)
      expect(baseOffsets(await readAll(log, 400))).toEqual(offsetsTo(200))
      expect(await log.offsetForTimestamp(0, 200)).toMatchObject({ offset: 0 })
    }
  })

  it('replays every batch after the latest usable snapshot', async () => {
    const { fileSystem, log } = await openFilledLog(100, SMALL_SEGMENTS)
    await log.checkpoint()
    const seen = new SeenOffsets()
    await openDirectory(fileSystem.kill(), { config: SMALL_SEGMENTS, hooksOf: () => seen })
    expect(seen.offsets).toEqual(offsetsTo(100))
  })
})

describe('startup after a power failure', () => {
  it('recovers exactly the durable batches', async () => {
    const { fileSystem, log } = await openFilledLog(20, SMALL_SEGMENTS)
    for (let index = 0; index < 50; index++) append(log)
    const { log: restarted } = await reopen(fileSystem.crash(), SMALL_SEGMENTS)
    expect(restarted.endOffset).toBe(20)
    expect(baseOffsets(await readAll(restarted))).toEqual(offsetsTo(20))
  })

  it('truncates a torn batch and appends after the last complete one', async () => {
    const { fileSystem } = await openFilledLog(20)
    const next = fileSystem.kill()
    const bytes = next.peek(LOG_PATH)
    const batch = bytes.subarray(0, bytes.length / 20)
    next.poke(LOG_PATH, bytes.length, batch.subarray(0, 50))
    const { log, outcome, cutBytes } = await reopen(next)
    expect([outcome, cutBytes, log.endOffset]).toEqual(['truncated', 50, 20])
    await appendFlushed(log)
    expect(baseOffsets(await readAll(log))).toEqual(offsetsTo(21))
    expect(next.peek(LOG_PATH).length).toBe(bytes.length + batch.length)
  })

  it('treats trailing zeros as unwritten space', async () => {
    const { fileSystem } = await openFilledLog(3)
    const next = fileSystem.kill()
    next.poke(LOG_PATH, next.peek(LOG_PATH).length, Buffer.alloc(10_000))
    const { log, outcome } = await reopen(next)
    expect([outcome, log.endOffset]).toEqual(['intact', 3])
  })

  it('does not accept stale batches from an earlier term', async () => {
    const { fileSystem, log, directory } = await openFilledLog(20)
    const stale = fileSystem.peek(LOG_PATH)
    await log.replica.truncateTo({ term: 1, minor: 0, offset: 10 })
    await directory.journal.durable(startTerm(log, 2))
    const next = fileSystem.kill()
    next.poke(LOG_PATH, stale.length / 2, stale.subarray(stale.length / 2))
    const { log: restarted, outcome } = await reopen(next)
    expect([outcome, restarted.endOffset, restarted.marks.last().term]).toEqual(['damaged', 10, 2])
  })

  it('keeps durable term marks at the log end, even for empty terms', async () => {
    const { fileSystem, log, directory } = await openFilledLog(5)
    for (const term of [2, 3]) await directory.journal.durable(startTerm(log, term, ['1', '2', '3']))
    const { log: restarted } = await reopen(fileSystem.crash())
    // Term 0 is dropped: it is empty, and a single voter had committed it.
    expect(restarted.marks.list().map(({ term, startOffset }) => [term, startOffset])).toEqual([
      [1, 0],
      [2, 5],
      [3, 5],
    ])
  })

  it('keeps only the last empty term of a single voter across many restarts', async () => {
    const { fileSystem, directory } = await openFilledLog(5)
    await directory.close()
    let next = fileSystem
    for (let start = 0; start < 20; start++) {
      const restarted = await openDirectory(next)
      await openAsLeader(restarted)
      next = next.crash()
    }
    const { log } = await reopen(next)
    expect(log.marks.list().map(({ term, startOffset }) => [term, startOffset])).toEqual([
      [1, 0],
      [21, 5],
    ])
  })

  it('acknowledges the previous term mark until its replacement is durable', async () => {
    const { directory, log } = await openFilledLog(0)
    const lsn = startTerm(log, 2)
    expect(log.marks.last().term).toBe(2)
    expect(log.replica.durablePosition()).toEqual({ term: 1, minor: 0, offset: 0 })
    await directory.journal.durable(lsn)
    expect(log.replica.durablePosition()).toEqual({ term: 2, minor: 0, offset: 0 })
  })

  it('drops term marks beyond the recovered end offset', async () => {
    const { fileSystem, log, directory } = await openFilledLog(5)
    append(log)
    await directory.journal.durable(startTerm(log, 2))
    const next = fileSystem.crash()
    const { log: restarted } = await reopen(next)
    if (restarted.endOffset === 5) expect(restarted.marks.last()).toMatchObject({ term: 1 })
    else expect(restarted.marks.last()).toMatchObject({ term: 2, startOffset: 6 })
  })
})

describe('startup cleanup', () => {
  it('removes .deleted, .tmp and .cleaned files and orphaned indexes', async () => {
    const { fileSystem, directory } = await openFilledLog(5)
    await directory.close()
    const next = fileSystem.kill()
    const base = '/data/t-0/00000000000000000003'
    for (const name of [
      '.log.deleted',
      '.index.deleted',
      '.snapshot.tmp',
      '.log.cleaned',
      '.index',
      '.timeindex',
    ]) {
      next.poke(`${base}${name}`, 0, Buffer.from('left over'))
    }
    const { log } = await reopen(next)
    expect(log.endOffset).toBe(5)
    expect((await next.list('/data/t-0')).filter((name) => name.startsWith('00000000000000000003'))).toEqual(
      [],
    )
  })
})

describe('corruption detection', () => {
  async function killedAfterClaim(count: number): Promise<MemoryFileSystem> {
    const environment = new ManualEnvironment()
    const { fileSystem, log, directory } = await openTestLog({ environment })
    await appendFlushed(log, count)
    environment.advance(1000)
    await directory.journal.durable(directory.journal.lastLsn)
    return fileSystem.kill()
  }

  it('reports missing acknowledged records instead of silently truncating', async () => {
    const fileSystem = await killedAfterClaim(20)
    const bytes = fileSystem.peek(LOG_PATH)
    const file = await fileSystem.open(LOG_PATH, 'update')
    await file.truncate((bytes.length / 20) * 15)
    await file.close()
    const { log, outcome, directory } = await reopen(fileSystem)
    if (USES_WAL) return expectRepairedByWal(log, 20)
    expect([outcome, log.endOffset, log.appendRejection()]).toEqual(['damaged', 15, 'damaged'])
    expect(directory.recoveryReports[0]!.error).toMatchObject({ kind: 'corrupt', path: LOG_PATH })
    expect(baseOffsets(await readAll(log))).toEqual(offsetsTo(15))
  })

  it('reports the position of a corrupt batch that valid batches follow', async () => {
    const { fileSystem } = await openFilledLog(20)
    const next = fileSystem.kill()
    const batchBytes = next.peek(LOG_PATH).length / 20
    next.poke(LOG_PATH, batchBytes * 12 + 70, Buffer.from([0xff]))
    const { log, outcome, directory } = await reopen(next)
    if (USES_WAL) return expectRepairedByWal(log, 20)
    expect([outcome, log.endOffset]).toEqual(['damaged', 12])
    expect(directory.recoveryReports[0]!.error!.position).toBe(batchBytes * 12)
    expect(next.peek(LOG_PATH).length).toBe(batchBytes * 20)
  })

  it('treats an unwritten page as a torn write even if later pages were written', async () => {
    const { fileSystem, log } = await openFilledLog(1)
    await appendFlushed(log, 20, { valueBytes: 1500 })
    const next = fileSystem.kill()
    next.poke(LOG_PATH, 8192, Buffer.alloc(4096))
    const { log: restarted, outcome } = await reopen(next)
    if (USES_WAL) return expectRepairedByWal(restarted, 21)
    expect(outcome).toBe('truncated')
    expect(restarted.endOffset).toBeGreaterThan(3)
    expect(baseOffsets(await readAll(restarted))).toEqual(offsetsTo(restarted.endOffset))
  })

  it('keeps a log marked as corrupt until it is explicitly truncated', async () => {
    const fileSystem = await killedAfterClaim(20)
    const bytes = fileSystem.peek(LOG_PATH)
    const file = await fileSystem.open(LOG_PATH, 'update')
    await file.truncate(bytes.length - 10)
    await file.close()
    const first = await reopen(fileSystem)
    await first.directory.close()
    const next = fileSystem.kill()
    const second = await reopen(next)
    if (USES_WAL) return expectRepairedByWal(second.log, 20)
    expect(second.outcome).toBe('damaged')
    const end = second.log.replica.position()
    await second.log.replica.truncateTo(end, [
      { term: 9, minor: 0, startOffset: end.offset, voters: ['1'], oldVoters: null },
    ])
    expect(second.log.appendRejection()).toBeNull()
    await appendFlushed(second.log)
    await second.directory.close()
    expect((await reopen(next.crash())).log.endOffset).toBe(end.offset + 1)
  })
})

describe('importing a Kafka log directory', () => {
  it('converts leader epochs to term marks', async () => {
    const { fileSystem, log, directory } = await openFilledLog(30, SMALL_SEGMENTS)
    await directory.journal.durable(startTerm(log, 5))
    await appendFlushed(log, 5)
    await directory.close()
    const next = fileSystem.kill()
    for (const name of ['raft.journal', 'meta.properties']) await next.unlink(`/data/${name}`)
    next.poke('/data/t-0/leader-epoch-checkpoint', 0, Buffer.from('0\n3\n1 0\n5 30\n8 35\n'))
    const { log: restarted, outcome } = await reopen(next, SMALL_SEGMENTS)
    expect([outcome, restarted.endOffset, restarted.replica.hardState.term]).toEqual(['adopted', 35, 8])
    expect(restarted.topicId).toBe(TOPIC_ID)
    expect(restarted.marks.list().map(({ term, startOffset }) => [term, startOffset])).toEqual([
      [1, 0],
      [5, 30],
      [8, 35],
    ])
    expect((await reopen(next.crash(), SMALL_SEGMENTS)).log.replica.position()).toEqual({
      term: 8,
      minor: 0,
      offset: 35,
    })
  })

  it('removes a half-created partition without segments but keeps unrelated directories', async () => {
    const { fileSystem, directory } = await openFilledLog(1)
    await directory.close()
    const next = fileSystem.kill()
    next.poke('/data/u-0/partition.metadata', 0, Buffer.from(formatPartitionMetadata(TOPIC_ID, 0)))
    next.poke('/data/photos-2024/cat.jpg', 0, Buffer.from('cat'))
    const restarted = await openDirectory(next)
    expect([...restarted.logs.keys()]).toEqual(['t-0'])
    const names = await next.list('/data')
    expect(names).not.toContain('u-0')
    expect(names).toContain('photos-2024')
  })
})
