import { describe, expect, it } from 'vitest'
import { appendKeyed } from '../../../test/support/fixtures/compaction.ts'
import {
  append,
  appendFlushed,
  baseOffsets,
  openAsLeader,
  openDirectory,
  openTestLog,
  readAll,
  readBytes,
  startTerm,
} from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { createProducerHooks } from '../../broker/partition/producer-state-log-hooks.ts'
import { emptyBatch, stampCreateTime } from '../../protocol/record-batch.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import type { Log } from './log.ts'
import { TailCache } from './tail-cache.ts'

const SMALL_SEGMENTS = { segmentBytesMax: 1000 }

describe('retention', () => {
  it('deletes expired segments only below the high watermark', async () => {
    const environment = new ManualEnvironment()
    const { log, fileSystem } = await openTestLog({
      environment,
      config: { ...SMALL_SEGMENTS, retentionMs: 1000, fileDeleteDelayMs: 5000 },
    })
    await appendFlushed(log, 50, { timestamp: environment.wallMs() })
    environment.advance(2000)
    expect(await log.applyRetention(environment.wallMs())).toBe(0)
    log.highWatermark = 20
    const segments = log.segmentCount
    const deleted = await log.applyRetention(environment.wallMs())
    expect(deleted).toBeGreaterThan(0)
    expect(log.segmentCount).toBe(segments - deleted)
    expect(log.startOffset).toBeLessThanOrEqual(20)
    expect(log.read(0, 100, 50, true)).toEqual({ outOfRange: true })
    expect((await fileSystem.list('/data/t-0')).some((name) => name.endsWith('.deleted'))).toBe(true)
    environment.advance(5000)
    await settled()
    expect((await fileSystem.list('/data/t-0')).some((name) => name.endsWith('.deleted'))).toBe(false)
  })

  it('drops segments whose rename fails with ENOSPC and deletes their files at the next startup', async () => {
    const environment = new ManualEnvironment()
    const { log, directory, fileSystem } = await openTestLog({
      environment,
      config: { ...SMALL_SEGMENTS, retentionMs: 1000, fileDeleteDelayMs: 100 },
    })
    await appendFlushed(log, 30, { timestamp: environment.wallMs() })
    log.highWatermark = 20
    environment.advance(2000)
    fileSystem.onOperation = ({ kind }) => (kind === 'rename' ? 'no-space' : null)
    expect(await log.applyRetention(environment.wallMs())).toBeGreaterThan(0)
    environment.advance(100)
    await settled()
    expect(directory.failure).toBeNull()
    const next = fileSystem.crash()
    const restarted = (await openDirectory(next)).get('t', 0)!
    expect([restarted.startOffset, restarted.damage]).toEqual([log.startOffset, null])
    expect((await next.list('/data/t-0')).filter((name) => name.endsWith('.log'))).toHaveLength(
      restarted.segmentCount,
    )
  })

  it('deletes an expired active segment and continues at the same end offset', async () => {
    const environment = new ManualEnvironment()
    const { log } = await openTestLog({ environment, config: { retentionMs: 1000 } })
    await appendFlushed(log, 1, { timestamp: environment.wallMs() })
    log.highWatermark = 1
    environment.advance(2000)
    expect(await log.applyRetention(environment.wallMs())).toBe(1)
    expect([log.startOffset, log.endOffset, log.segmentCount]).toEqual([1, 1, 1])
    await appendFlushed(log)
    expect(baseOffsets(await readAll(log))).toEqual([1])
  })

  it('H3: retains everything if the cleanup policy is empty', async () => {
    const environment = new ManualEnvironment()
    const config = { ...SMALL_SEGMENTS, retentionMs: 1000, retentionBytes: 1, hasDeletePolicy: false }
    const { log } = await openTestLog({ environment, config })
    await appendFlushed(log, 30, { timestamp: environment.wallMs() })
    log.highWatermark = 30
    environment.advance(2000)
    expect(await log.applyRetention(environment.wallMs())).toBe(0)
    expect(log.startOffset).toBe(0)
  })

  it('keeps a deleted segment readable for in-flight reads', async () => {
    const { log, environment } = await openTestLog({ config: SMALL_SEGMENTS, tailCache: new TailCache(0) })
    const first = append(log)
    await appendFlushed(log, 30)
    const read = await log.read(0, first.length, 30, true)
    if ('outOfRange' in read || Buffer.isBuffer(read.source.parts[0]))
      throw new Error('expected a file region')
    const region = read.source.parts[0]!
    log.highWatermark = 30
    await log.advanceStartTo(20)
    ;(environment as ManualEnvironment).advance(100_000)
    await settled()
    const bytes = Buffer.alloc(first.length)
    expect(await region.read(bytes, 0)).toBe(first.length)
    expect(bytes.equals(first)).toBe(true)
    region.release()
  })

  it('does not delete a segment that is still being rolled', async () => {
    const { log, fileSystem, directory } = await openTestLog({ config: SMALL_SEGMENTS })
    let committed = 0
    let complete = (): void => {}
    const gate = new Promise<void>((resolve) => {
      complete = resolve
    })
    fileSystem.delay = ({ kind, path }) =>
      kind === 'open' && path.endsWith('0.index') ? gate : Promise.resolve()
    while (log.segmentCount === 1) {
      committed = log.endOffset
      append(log)
      if (log.segmentCount === 1) await log.flushAll()
      log.highWatermark = committed
    }
    // Everything before the last batch is deletable, but the index of the segment is still being written.
    await log.advanceStartTo(committed)
    expect([log.startOffset, log.segmentCount]).toEqual([committed, 2])
    complete()
    await log.flushAll()
    expect(await log.applyRetention(0)).toBe(1)
    expect([directory.failure, log.segmentCount]).toEqual([null, 1])
    const names = await fileSystem.list('/data/t-0')
    expect(names.filter((name) => /^0{20}\.\w+$/.test(name))).toEqual([])
  })

  it('H1: durably advances the log start offset for DeleteRecords, even within a segment', async () => {
    const { log, fileSystem } = await openTestLog()
    await appendFlushed(log, 10)
    log.highWatermark = 10
    await log.advanceStartTo(4)
    expect(log.read(3, 100, 10, true)).toEqual({ outOfRange: true })
    const restarted = await openDirectory(fileSystem.crash())
    expect([restarted.get('t', 0)!.startOffset, restarted.get('t', 0)!.endOffset]).toEqual([4, 10])
  })

  it('H1: never advances the log start offset past the durable end', async () => {
    const config = { durability: 'cached' } as const
    const { log, fileSystem } = await openTestLog({ config })
    await appendFlushed(log)
    for (let index = 0; index < 4; index++) append(log)
    await settled()
    expect([log.writtenEndOffset, log.durableEndOffset]).toEqual([5, 1])
    log.highWatermark = 5
    await log.advanceStartTo(3)
    const restarted = await openAsLeader(await openDirectory(fileSystem.crash(), { config }))
    expect(restarted.startOffset).toBe(3)
    expect(restarted.endOffset).toBeGreaterThanOrEqual(3)
  })
})

describe('G5: producer state survives an unclean shutdown', () => {
  const deleteRecordsTo =
    (...offsets: number[]) =>
    async (log: Log) => {
      for (const offset of offsets) await log.advanceStartTo(offset)
    }
  const scenarios = {
    "after DeleteRecords removed the producer's batches before any snapshot": {
      filler: 3,
      trim: deleteRecordsTo(3),
    },
    'after DeleteRecords advanced past a snapshot into the next segment': {
      filler: 15,
      trim: deleteRecordsTo(14),
    },
    'after DeleteRecords removed all but the last segment': { filler: 60, trim: deleteRecordsTo(20, 40, 60) },
    'after retention removed all records': {
      filler: 15,
      trim: (log: Log) => log.applyRetention(Number.MAX_VALUE),
    },
  }
  for (const [scenario, { filler, trim }] of Object.entries(scenarios)) {
    for (const stopMode of ['crash', 'kill'] as const) {
      it(`${scenario}: ${stopMode}`, async () => {
        const config = { ...SMALL_SEGMENTS, retentionMs: 1 }
        const { producers, hooks } = createProducerHooks()
        const { fileSystem, log } = await openTestLog({ config, hooksOf: () => hooks })
        const writer = { producerId: 7, sequence: 0, isTransactional: false }
        appendKeyed(log, producers, [{ key: null, value: 'x' }], { writer })
        for (let index = 0; index < filler; index++)
          appendKeyed(log, producers, [{ key: null, value: 'y'.repeat(40) }])
        await log.flushAll()
        log.highWatermark = log.endOffset
        await trim(log)
        const { startOffset, endOffset } = log
        expect(startOffset).toBeGreaterThan(0)
        let next = fileSystem[stopMode]()
        for (let start = 0; start < 2; start++) {
          const restarted = createProducerHooks()
          const directory = await openDirectory(next, { config, hooksOf: () => restarted.hooks })
          expect(directory.get('t', 0)).toMatchObject({ startOffset, endOffset })
          expect([...restarted.producers.entries()]).toMatchObject([
            { producerId: 7, lastSequence: 0, lastOffset: 0 },
          ])
          next = next[stopMode]()
        }
      })
    }
  }
})

describe('timestamp lookup', () => {
  it('E13: finds the first record at or after a timestamp', async () => {
    const { log } = await openTestLog({ config: { segmentBytesMax: 5000, indexIntervalBytes: 100 } })
    for (let index = 0; index < 100; index++) append(log, { records: 3, timestamp: 1000 + index * 10 })
    await log.flushAll()
    expect(await log.offsetForTimestamp(0, 300)).toMatchObject({ offset: 0, timestamp: 1000 })
    expect(await log.offsetForTimestamp(1500, 300)).toMatchObject({
      offset: 150,
      timestamp: 1500,
      leaderEpoch: 1,
    })
    expect(await log.offsetForTimestamp(1501, 300)).toMatchObject({ offset: 151, timestamp: 1501 })
    expect(await log.offsetForTimestamp(1503, 300)).toMatchObject({ offset: 153, timestamp: 1510 })
    expect(await log.offsetForTimestamp(1503, 153)).toBeNull()
    expect(await log.offsetForTimestamp(5000, 300)).toBeNull()
  })

  it('E13: finds the first record with the largest timestamp', async () => {
    const { log } = await openTestLog({ config: { segmentBytesMax: 2000 } })
    expect(await log.maxTimestampOffset(0)).toBeNull()
    for (const timestamp of [10, 50, 5000, 20, 40]) append(log, { records: 3, timestamp })
    for (let index = 0; index < 50; index++) append(log)
    append(log, { records: 2, timestamp: 1_800_000_000_000 })
    await appendFlushed(log)
    expect(await log.maxTimestampOffset(1000)).toMatchObject({ offset: 66, timestamp: 1_800_000_000_001 })
  })

  it('E13: finds the largest timestamp of a partly deleted segment that still grows', async () => {
    const { log } = await openTestLog()
    for (const timestamp of [9000, 50, 20]) await appendFlushed(log, 1, { records: 1, timestamp })
    log.highWatermark = 3
    await log.advanceStartTo(1)
    expect(await log.maxTimestampOffset(10)).toMatchObject({ offset: 1, timestamp: 50 })
    await appendFlushed(log, 1, { records: 1, timestamp: 60 })
    expect(await log.maxTimestampOffset(10)).toMatchObject({ offset: 3, timestamp: 60 })
    expect(await log.maxTimestampOffset(3)).toBeNull()
  })

  it('E13: ignores the timestamp of an emptied batch at the last index entry after a restart', async () => {
    const config = { indexIntervalBytes: 0 }
    const { log, directory, fileSystem } = await openTestLog({ config })
    append(log, { timestamp: 50 })
    const emptied = emptyBatch(1, 2, log.marks.last().term)
    stampCreateTime(emptied, 0, 9000)
    log.append(emptied)
    await log.flushAll()
    await directory.close()
    const reopened = (await openDirectory(fileSystem, { config })).get('t', 0)!
    expect(await reopened.maxTimestampOffset(2)).toMatchObject({ offset: 0, timestamp: 50 })
  })
})

describe('a directory with many logs', () => {
  it('starts new terms for all logs with one fsync', async () => {
    const fileSystem = new MemoryFileSystem()
    const directory = await openDirectory(fileSystem)
    const logs = await Promise.all(
      Array.from({ length: 50 }, (_, partition) =>
        directory.createPartition({
          topic: 't',
          topicId: 'x'.repeat(16) as never,
          partition,
          replicaId: '1',
          voters: ['1'],
        }),
      ),
    )
    await Promise.all(logs.map((log) => log.flushAll()))
    const kinds: string[] = []
    fileSystem.onOperation = ({ kind }) => {
      kinds.push(kind)
      return null
    }
    const lsn = Math.max(...logs.map((log) => startTerm(log, 3)))
    await directory.journal.durable(lsn)
    expect(kinds).toEqual(['write', 'sync'])
  })

  it('evicts the oldest batches from the tail cache across all logs', async () => {
    const tailCache = new TailCache(20_000)
    const directory = await openDirectory(new MemoryFileSystem(), { tailCache })
    const first = await openAsLeader(directory)
    const second = await directory.createPartition({
      topic: 'u',
      topicId: 'y'.repeat(16) as never,
      partition: 0,
      replicaId: '1',
      voters: [],
    })
    await directory.journal.durable(startTerm(second, 1))
    await appendFlushed(first)
    expect((await readBytes(first, 0)).isFromFile).toBe(false)
    await appendFlushed(second, 30, { valueBytes: 1000 })
    expect(tailCache.usedBytes).toBeLessThanOrEqual(20_000)
    expect((await readBytes(first, 0)).isFromFile).toBe(true)
    expect((await readBytes(second, 29)).isFromFile).toBe(false)
  })
})
