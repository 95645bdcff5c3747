import { describe, expect, it } from 'vitest'
import {
  append,
  appendFlushed,
  baseOffsets,
  batchFor,
  openDirectory,
  openTestLog,
  readAll,
  readBytes,
  SeenOffsets,
} from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { AssertionError } from '../../base/assert.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { asStorageError } from '../files/storage-error.ts'
import { TailCache } from './tail-cache.ts'

const SMALL_SEGMENTS = { segmentBytesMax: 1000 }

describe('append and read', () => {
  it('returns appended batches and tracks the written and durable offsets', async () => {
    const { log } = await openTestLog()
    let calls = 0
    log.onProgress = () => calls++
    const batches = [append(log, { records: 2 }), append(log, { records: 3 })]
    expect([log.endOffset, log.writtenEndOffset, log.durableEndOffset]).toEqual([5, 0, 0])
    expect(log.queuedBytes).toBe(batches[0]!.length + batches[1]!.length)
    await log.flushAll()
    expect([log.writtenEndOffset, log.durableEndOffset, log.queuedBytes]).toEqual([5, 5, 0])
    expect(calls).toBeGreaterThanOrEqual(2)
    const read = await readBytes(log, 0)
    expect(read.endOffset).toBe(5)
    expect(read.bytes.equals(Buffer.concat(batches))).toBe(true)
  })

  it('E5: serves the batch that contains the offset', async () => {
    for (const capacity of [0, 1048576]) {
      const { log } = await openTestLog({ tailCache: new TailCache(capacity) })
      await appendFlushed(log, 10, { records: 5 })
      const { bytes } = await readBytes(log, 27, 100_000)
      expect(baseOffsets(bytes)[0]).toBe(25)
    }
  })

  it('E4: ends a read on a batch boundary within the byte and offset limits', async () => {
    for (const capacity of [0, 1048576]) {
      const { log } = await openTestLog({ tailCache: new TailCache(capacity) })
      const batchBytes = append(log).length
      for (let index = 1; index < 400; index++) append(log)
      await log.flushAll()
      for (const count of [1, 7, 150, 399]) {
        const bySize = await readBytes(log, 0, batchBytes * (count + 1) - 1)
        // Without the tail cache, the read may end at the last index entry instead.
        const slack = capacity === 0 ? Math.ceil(4096 / batchBytes) : 0
        expect(bySize.bytes.length).toBe(batchBytes * bySize.endOffset)
        expect(bySize.endOffset).toBeLessThanOrEqual(count)
        expect(bySize.endOffset).toBeGreaterThanOrEqual(Math.max(1, count - slack))
        const byLimit = await readBytes(log, 0, 1e9, count)
        expect([byLimit.bytes.length, byLimit.endOffset]).toEqual([batchBytes * count, count])
        const second = await readBytes(log, count, batchBytes, 400)
        expect([baseOffsets(second.bytes)[0], second.endOffset]).toEqual([count, count + 1])
      }
    }
  })

  it('E3: returns an oversized first batch in full if requested', async () => {
    for (const capacity of [0, 1048576]) {
      const { log } = await openTestLog({ tailCache: new TailCache(capacity) })
      const batch = append(log, { valueBytes: 5000 })
      await appendFlushed(log)
      expect((await readBytes(log, 0, 10, 2, true)).bytes.length).toBe(batch.length)
      expect((await readBytes(log, 0, 10, 2, false)).bytes.length).toBe(0)
    }
  })

  it('E7: returns no data at the end offset, and out of range outside the log', async () => {
    const { log } = await openTestLog()
    await appendFlushed(log)
    expect(log.read(1, 100, 1, true)).toMatchObject({ endOffset: 1, source: { byteLength: 0 } })
    expect(log.read(2, 100, 1, true)).toEqual({ outOfRange: true })
    expect(log.read(-1, 100, 1, true)).toEqual({ outOfRange: true })
  })

  it('does not serve unwritten batches', async () => {
    const { log } = await openTestLog()
    append(log)
    expect(log.read(0, 1000, 1, true)).toMatchObject({ source: { byteLength: 0 } })
    await log.flushAll()
  })

  it.each([true, false])(
    'reports write progress before the fsync only if a caller is waiting: %s',
    async (isAwaited) => {
      const { log } = await openTestLog()
      await appendFlushed(log)
      log.hasWriteWaiters = () => isAwaited
      let wasNotifiedBeforeSync = false
      log.onProgress = () => {
        wasNotifiedBeforeSync ||= log.writtenEndOffset > log.durableEndOffset
      }
      await appendFlushed(log)
      expect([log.durableEndOffset, wasNotifiedBeforeSync]).toEqual([2, isAwaited])
    },
  )

  it('serves small tail reads from memory and large ones from the file', async () => {
    const { log } = await openTestLog()
    append(log)
    await appendFlushed(log, 1, { valueBytes: 100_000 })
    expect((await readBytes(log, 0, 1e6, 1)).isFromFile).toBe(false)
    expect((await readBytes(log, 0, 1e6, 2)).isFromFile).toBe(true)
  })

  it('locates sequential reads without disk I/O', async () => {
    const { log, fileSystem } = await openTestLog({ tailCache: new TailCache(0) })
    await appendFlushed(log, 500, { valueBytes: 500 })
    let from = 0
    const before = fileSystem.operationCount
    while (from < 500) {
      const read = log.read(from, 20_000, 500, true)
      if (read instanceof Promise || 'outOfRange' in read)
        throw new Error(`the read at offset ${from} needed disk I/O`)
      expect(read.endOffset).toBeGreaterThan(from)
      from = read.endOffset
      for (const part of read.source.parts) if (!Buffer.isBuffer(part)) part.release()
    }
    expect(fileSystem.operationCount).toBe(before)
  })

  it('E17: reads across segments and offset gaps, and never returns an empty batch alone', async () => {
    const { log } = await openTestLog({ config: SMALL_SEGMENTS, tailCache: new TailCache(0) })
    for (let index = 0; index < 30; index++) append(log, { records: 2 })
    const { segmentCount } = log
    append(log, { baseOffset: 100 })
    await appendFlushed(log, 1, { baseOffset: 200 })
    expect(log.segmentCount).toBeLessThanOrEqual(segmentCount + 1)
    const offsets = baseOffsets(await readAll(log, 300))
    expect(offsets).toEqual([...Array.from({ length: 30 }, (_, index) => index * 2), 60, 100, 101, 200])
    for (const from of [60, 70]) expect(baseOffsets((await readBytes(log, from, 61)).bytes)).toEqual([100])
    const seen: number[] = []
    await log.forEachBatchFrom(31, (buffer, at) => seen.push(baseOffsets(buffer.subarray(at, at + 61))[0]!))
    expect(seen).toEqual([...Array.from({ length: 15 }, (_, index) => 30 + index * 2), 60, 100, 101, 200])
  })

  it('handles batches from a few bytes to several megabytes', async () => {
    const { log } = await openTestLog({ tailCache: new TailCache(0) })
    const sizes = [10, 70_000, 10, 2_000_000, 10, 3_000_000, 10]
    const batches = sizes.map((valueBytes) => append(log, { valueBytes }))
    await log.flushAll()
    expect((await readAll(log, 1000)).equals(Buffer.concat(batches))).toBe(true)
    let count = 0
    await log.forEachBatchFrom(0, () => count++)
    expect(count).toBe(sizes.length)
  })
})

describe('group commit', () => {
  it('uses one write and one fsync for all appends of an event loop iteration', async () => {
    const { log, fileSystem } = await openTestLog()
    await appendFlushed(log)
    const kinds: string[] = []
    fileSystem.onOperation = (operation) => {
      kinds.push(operation.kind)
      return null
    }
    await appendFlushed(log, 100)
    expect(kinds).toEqual(['write', 'sync'])
  })

  it('counts only data written before an fsync started as durable', async () => {
    const { log, fileSystem } = await openTestLog()
    await appendFlushed(log)
    const syncs: (() => void)[] = []
    fileSystem.delay = ({ kind }) =>
      kind === 'sync' ? new Promise((resolve) => syncs.push(resolve)) : Promise.resolve()
    append(log)
    await settled()
    append(log, { valueBytes: 100_000 })
    await settled()
    expect([log.writtenEndOffset, log.durableEndOffset, syncs.length]).toEqual([3, 1, 1])
    syncs[0]!()
    await settled()
    expect([log.writtenEndOffset, log.durableEndOffset, syncs.length]).toEqual([3, 2, 2])
    syncs[1]!()
    await settled()
    expect(log.durableEndOffset).toBe(3)
  })

  it('fsyncs in the background in cached mode, after a time or size threshold', async () => {
    const environment = new ManualEnvironment()
    const { log } = await openTestLog({ environment, config: { durability: 'cached' } })
    await log.flushAll()
    append(log)
    await settled()
    expect([log.writtenEndOffset, log.durableEndOffset]).toEqual([1, 0])
    environment.advance(100)
    await settled()
    expect(log.durableEndOffset).toBe(1)
    append(log, { valueBytes: 300_000 })
    await settled()
    expect(log.durableEndOffset).toBe(2)
  })

  it('resumes after a short write', async () => {
    const { log, fileSystem } = await openTestLog()
    await log.flushAll()
    let shortWrites = 3
    fileSystem.onOperation = ({ kind }) => (kind === 'write' && shortWrites-- > 0 ? 'short' : null)
    const batches = [append(log), append(log, { valueBytes: 3000 }), append(log)]
    await log.flushAll()
    expect((await readAll(log)).equals(Buffer.concat(batches))).toBe(true)
    expect(fileSystem.peek('/data/t-0/00000000000000000000.log').equals(Buffer.concat(batches))).toBe(true)
  })
})

describe('a log on a full disk', () => {
  it('rejects appends, leaves no partial batch and recovers when space is freed', async () => {
    const environment = new ManualEnvironment()
    const { log, fileSystem } = await openTestLog({ environment })
    await appendFlushed(log)
    fileSystem.capacityBytes = fileSystem.usedBytes() + 50
    const before = fileSystem.peek('/data/t-0/00000000000000000000.log')
    append(log, { valueBytes: 1000 })
    await settled()
    expect([log.appendRejection(), log.endOffset, log.writtenEndOffset]).toEqual(['full', 2, 1])
    expect(fileSystem.peek('/data/t-0/00000000000000000000.log').equals(before)).toBe(true)
    environment.advance(1000)
    await settled()
    expect(log.appendRejection()).toBe('full')
    fileSystem.capacityBytes = Number.POSITIVE_INFINITY
    environment.advance(1000)
    await log.flushAll()
    expect([log.appendRejection(), log.durableEndOffset]).toEqual([null, 2])
  })

  it('drops unwritten batches on close and keeps the written ones', async () => {
    const { log, fileSystem, directory } = await openTestLog()
    await appendFlushed(log)
    fileSystem.capacityBytes = fileSystem.usedBytes() + 50
    append(log, { valueBytes: 1000 })
    await settled()
    fileSystem.capacityBytes = Number.POSITIVE_INFINITY
    await directory.close()
    const restarted = await openDirectory(fileSystem.kill())
    expect(restarted.get('t', 0)!.endOffset).toBe(1)
    expect(restarted.recoveryReports[0]!.outcome).toBe('clean')
  })

  it('reopens intact if it was closed with written but unsynced batches', async () => {
    const { log, fileSystem, directory } = await openTestLog()
    await appendFlushed(log)
    let resume: () => void = () => {}
    fileSystem.delay = ({ kind }) =>
      kind === 'sync'
        ? new Promise((resolve) => {
            resume = resolve
          })
        : Promise.resolve()
    append(log)
    await settled()
    append(log, { valueBytes: 100_000 })
    await settled()
    fileSystem.capacityBytes = fileSystem.usedBytes() + 50
    append(log, { valueBytes: 100_000 })
    await settled()
    fileSystem.delay = () => Promise.resolve()
    resume()
    await settled()
    expect([log.appendRejection(), log.durableEndOffset, log.writtenEndOffset]).toEqual(['full', 2, 3])
    fileSystem.capacityBytes = Number.POSITIVE_INFINITY
    await directory.close()
    let randomCalls = 0
    const next = await openDirectory(fileSystem.crash(() => (randomCalls++ % 3 === 0 ? 0.9 : 0.1)))
    expect(next.recoveryReports).toMatchObject([{ outcome: 'intact', endOffset: 3 }])
  })
})

describe('a log on a failing disk', () => {
  it.each(['write', 'sync'] as const)(
    'fails the data directory after a failed %s, without retrying',
    async (kind) => {
      const { log, fileSystem, directory } = await openTestLog()
      await appendFlushed(log)
      let failures = 0
      directory.onFailure = () => failures++
      let progress = 0
      log.onProgress = () => progress++
      let attempts = 0
      fileSystem.onOperation = (operation) => {
        if (operation.kind !== kind) return null
        attempts++
        return 'io'
      }
      append(log)
      await expect(log.flushAll()).rejects.toThrow('injected')
      expect([log.appendRejection(), failures, attempts]).toEqual(['failed', 1, 1])
      expect(log.durableEndOffset).toBe(1)
      expect(progress).toBeGreaterThan(0)
      expect(directory.failure).not.toBeNull()
    },
  )

  it('treats ENOSPC from fsync as a fatal I/O error', async () => {
    const { log, fileSystem } = await openTestLog()
    await log.flushAll()
    fileSystem.onOperation = ({ kind }) => (kind === 'sync' ? 'no-space' : null)
    append(log)
    await expect(log.flushAll()).rejects.toThrow('ENOSPC')
    expect(log.appendRejection()).toBe('failed')
  })
})

describe('segment rolling', () => {
  it('rolls if a batch would exceed segment.bytes', async () => {
    const { log, fileSystem } = await openTestLog({ config: SMALL_SEGMENTS })
    const batchBytes = append(log).length
    for (let index = 1; index < 25; index++) append(log)
    await log.flushAll()
    const perSegment = Math.floor(1000 / batchBytes)
    expect(log.segmentCount).toBe(Math.ceil(25 / perSegment))
    const names = (await fileSystem.list('/data/t-0')).filter((name) => name.endsWith('.log'))
    expect(names[1]).toBe(`${String(perSegment).padStart(20, '0')}.log`)
  })

  it('rolls if a batch is more than segment.ms newer than the first batch', async () => {
    const { log } = await openTestLog({ config: { segmentMs: 1000 } })
    append(log, { timestamp: 5_000_000 })
    append(log, { timestamp: 5_001_000 })
    expect(log.segmentCount).toBe(1)
    append(log, { timestamp: 5_001_001 })
    expect(log.segmentCount).toBe(2)
    await log.flushAll()
  })

  it('rolls if the index is full', async () => {
    const { log } = await openTestLog({ config: { segmentIndexBytesMax: 40, indexIntervalBytes: 1 } })
    for (let index = 0; index < 20; index++) append(log)
    expect(log.segmentCount).toBe(4)
    await log.flushAll()
    expect(baseOffsets(await readAll(log)).length).toBe(20)
  })

  it('rolls if the relative offset would overflow int32', async () => {
    const { log } = await openTestLog()
    append(log)
    append(log, { baseOffset: 2 ** 31 + 5 })
    await appendFlushed(log)
    expect(log.segmentCount).toBe(3)
    expect(baseOffsets(await readAll(log))).toEqual([0, 2 ** 31 + 5, 2 ** 31 + 6])
  })

  it('writes a producer snapshot at the base offset of each new segment', async () => {
    const seen = new SeenOffsets()
    const { log, fileSystem } = await openTestLog({ config: SMALL_SEGMENTS, hooksOf: () => seen })
    while (log.segmentCount < 3) {
      const batch = batchFor(log)
      const offset = log.endOffset
      log.append(batch)
      seen.offsets.push(offset)
    }
    await log.flushAll()
    const names = (await fileSystem.list('/data/t-0')).filter((name) => name.endsWith('.snapshot'))
    expect(names.length).toBe(2)
    const content = JSON.parse(fileSystem.peek(`/data/t-0/${names[0]}`).toString()) as number[]
    expect(content).toEqual(Array.from({ length: Number(names[0]!.slice(0, 20)) }, (_, index) => index))
  })
})

it('rejects a flush if the log was abandoned with queued batches', async () => {
  const { log } = await openTestLog()
  append(log)
  const abandoned = log.abandon()
  await expect(log.flushAll()).rejects.toThrow('the log was closed before the batch was written')
  await abandoned
})

it('rethrows an assertion failure instead of reporting it as a storage error', async () => {
  expect(() => asStorageError(new AssertionError('a thought was wrong'), '/data')).toThrow(AssertionError)
})
