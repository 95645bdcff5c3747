import { describe, expect, it } from 'vitest'
import { appendKeyed } from '../../../test/support/fixtures/compaction.ts'
import {
  append,
  appendFlushed,
  baseOffsets,
  openDirectory,
  openTestLog,
  readAll,
  readBytes,
  startTerm,
  USES_WAL,
} from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { createProducerHooks } from '../../broker/partition/producer-state-log-hooks.ts'
import type { DataDirectory } from '../directory/data-directory.ts'
import { TailCache } from './tail-cache.ts'

const SMALL_SEGMENTS = { segmentBytesMax: 1000 }

/** Writes each log's durable position (its claim) to the Raft journal and waits for the fsync. */
function persistClaims({ journal }: DataDirectory): Promise<void> {
  journal.writeClaims()
  return journal.durable(journal.lastLsn)
}

describe('terms and truncation', () => {
  it('E15: returns the end offset of a leader epoch', async () => {
    const { log } = await openTestLog()
    append(log)
    startTerm(log, 4)
    append(log)
    await appendFlushed(log)
    expect(log.endOffsetForEpoch(1)).toEqual({ epoch: 1, endOffset: 1 })
    expect(log.endOffsetForEpoch(3)).toEqual({ epoch: 1, endOffset: 1 })
    expect(log.endOffsetForEpoch(4)).toEqual({ epoch: 4, endOffset: 3 })
    expect(log.endOffsetForEpoch(5)).toEqual({ epoch: -1, endOffset: -1 })
  })

  it('acknowledges a term mark only once it is durable', async () => {
    const { log, directory } = await openTestLog()
    await appendFlushed(log)
    expect(log.replica.durablePosition()).toEqual({ term: 1, minor: 0, offset: 1 })
    const lsn = startTerm(log, 2)
    expect(log.replica.position()).toEqual({ term: 2, minor: 0, offset: 1 })
    expect(log.replica.durablePosition()).toEqual({ term: 1, minor: 0, offset: 1 })
    let wasNotified = false
    log.onProgress = () => (wasNotified = true)
    await directory.journal.durable(lsn)
    expect(log.replica.durablePosition()).toEqual({ term: 2, minor: 0, offset: 1 })
    expect(wasNotified).toBe(true)
  })

  it('truncates to a position and appends from there', async () => {
    for (const capacity of [0, 1048576]) {
      const { log, fileSystem, directory } = await openTestLog({
        config: { ...SMALL_SEGMENTS, indexIntervalBytes: 200 },
        tailCache: new TailCache(capacity),
      })
      await appendFlushed(log, 40)
      await directory.journal.durable(startTerm(log, 2))
      await appendFlushed(log, 40)
      for (let offset = 20; offset < 40; offset++) await readBytes(log, offset, 100)
      const position = { term: 1, minor: 0, offset: 25 }
      const mark = { term: 7, minor: 0, startOffset: 25, voters: ['1'], oldVoters: null }
      const truncation = log.replica.truncateTo(position, [mark])
      expect([log.endOffset, log.writtenEndOffset <= 25, log.marks.last().term]).toEqual([25, true, 7])
      await truncation
      append(log)
      await appendFlushed(log, 1, { records: 10 })
      expect(baseOffsets(await readAll(log))).toEqual(Array.from({ length: 27 }, (_, index) => index))
      expect(baseOffsets((await readBytes(log, 28, 1000)).bytes)).toEqual([26])
      const restarted = (await openDirectory(fileSystem.crash(), { config: SMALL_SEGMENTS })).get('t', 0)!
      expect(restarted.replica.position()).toEqual({ term: 7, minor: 0, offset: 36 })
    }
  })

  it('never serves removed records during a truncation', async () => {
    for (const [capacity, truncateOffset] of [0, 1048576].flatMap((bytes) =>
      [0, 1, 5, 9].map((end) => [bytes, end] as const),
    )) {
      const { log } = await openTestLog({
        tailCache: new TailCache(capacity),
        config: { indexIntervalBytes: 200 },
      })
      await appendFlushed(log, 10)
      let isTruncated = false
      const truncation = log.replica.truncateTo({ term: 1, minor: 0, offset: truncateOffset }).then(() => {
        isTruncated = true
      })
      for (let from = 0; !isTruncated; from = (from + 1) % 10) {
        const { bytes, endOffset } = await readBytes(
          log,
          Math.min(from, truncateOffset),
          1_000_000,
          truncateOffset,
        )
        expect(Math.max(endOffset, ...baseOffsets(bytes).map((offset) => offset + 1))).toBeLessThanOrEqual(
          truncateOffset,
        )
      }
      await truncation
    }
  })

  it('clears corrupt ranges above the truncation offset', async () => {
    const { log } = await openTestLog()
    for (let count = 0; count < 3; count++) append(log)
    await log.flushAll()
    log.corruptRanges.add({ baseOffset: 1, endOffset: 2 })
    log.replica.setUnreadableOffset(1)
    expect([log.corruptRanges.readableEndOffset(1), log.replica.hasUnreadableEntries]).toEqual([1, true])
    await log.replica.truncateTo({ term: 1, minor: 0, offset: 1 })
    append(log)
    expect([log.corruptRanges.readableEndOffset(1), log.replica.hasUnreadableEntries]).toEqual([
      Number.POSITIVE_INFINITY,
      false,
    ])
  })

  it('keeps the part of a corrupt range below the truncation offset', async () => {
    const { log } = await openTestLog()
    for (let count = 0; count < 3; count++) append(log)
    await log.flushAll()
    log.corruptRanges.add({ baseOffset: 1, endOffset: 3 })
    await log.replica.truncateTo({ term: 1, minor: 0, offset: 2 })
    append(log)
    expect([log.corruptRanges.readableEndOffset(1), log.corruptRanges.readableEndOffset(2)]).toEqual([
      1,
      Number.POSITIVE_INFINITY,
    ])
  })

  it('discards in-flight writes above the truncation offset', async () => {
    const { log, fileSystem } = await openTestLog()
    await appendFlushed(log)
    append(log, { valueBytes: 100 })
    append(log, { valueBytes: 100 })
    await Promise.resolve()
    await Promise.resolve()
    await log.replica.truncateTo({ term: 1, minor: 0, offset: 2 })
    expect([log.endOffset, log.durableEndOffset]).toEqual([2, 2])
    await appendFlushed(log)
    const restarted = (await openDirectory(fileSystem.crash())).get('t', 0)!
    expect(baseOffsets(await readAll(restarted))).toEqual([0, 1, 2])
  })

  it.skipIf(USES_WAL)(
    'ignores a stale background fsync after a truncation and a switch to fsync mode',
    async () => {
      const environment = new ManualEnvironment()
      const { log, fileSystem } = await openTestLog({ environment, config: { durability: 'cached' } })
      await appendFlushed(log)
      append(log)
      await settled()
      await log.replica.truncateTo({ term: 1, minor: 0, offset: 1 })
      log.config = { ...log.config, durability: 'fsync' }
      log.hasWriteWaiters = () => false
      const ends: number[] = []
      log.onProgress = () => ends.push(log.durableEndOffset)
      const blocked: (() => void)[] = []
      fileSystem.delay = ({ path }) =>
        path.endsWith('raft.lsn') ? Promise.resolve() : new Promise((resolve) => blocked.push(resolve))
      append(log)
      await settled()
      environment.advance(100)
      await settled()
      // The fsync for the truncated records completes last.
      const late = blocked.splice(1)
      for (; blocked.length > 0; await settled()) blocked.shift()!()
      fileSystem.delay = () => Promise.resolve()
      for (const end of late) end()
      await settled()
      expect(late).toHaveLength(1)
      expect(ends).toEqual([2])
    },
  )

  for (const durability of ['fsync', 'cached'] as const) {
    it(`G5: keeps producer state when truncating to a segment that has no file yet (${durability})`, async () => {
      const { producers, hooks } = createProducerHooks()
      const config = { ...SMALL_SEGMENTS, durability }
      const { fileSystem, log } = await openTestLog({ config, hooksOf: () => hooks })
      const writer = { producerId: 7, sequence: 0, isTransactional: false }
      appendKeyed(log, producers, [{ key: null, value: 'x' }], { writer })
      while (log.segmentCount === 1) appendKeyed(log, producers, [{ key: null, value: 'y'.repeat(40) }])
      const end = log.endOffset - 1
      await log.replica.truncateTo({ ...log.replica.position(), offset: end })
      // Cached mode has not fsynced yet, so the log must report nothing as durable.
      if (durability === 'cached') expect(log.durableEndOffset).toBe(0)
      await log.flushAll()
      expect(log.durableEndOffset).toBe(end)
      log.highWatermark = end
      await log.advanceStartTo(end)
      const restarted = createProducerHooks()
      const directory = await openDirectory(fileSystem.crash(), { config, hooksOf: () => restarted.hooks })
      expect(directory.get('t', 0)).toMatchObject({ damage: null, startOffset: end, endOffset: end })
      expect([...restarted.producers.entries()]).toMatchObject([
        { producerId: 7, lastSequence: 0, lastOffset: 0 },
      ])
    })
  }

  for (const stopMode of ['kill', 'crash'] as const)
    it(`truncates atomically if a ${stopMode} interrupts any disk operation`, async () => {
      const ends = new Set<number>()
      for (let stopAt = 0, isDone = false; !isDone; stopAt++) {
        const { fileSystem, directory, log } = await openTestLog({ config: SMALL_SEGMENTS })
        await appendFlushed(log, 30)
        await persistClaims(directory)
        let operationsLeft = stopAt
        fileSystem.delay = () => (operationsLeft-- > 0 ? Promise.resolve() : new Promise(() => {}))
        const mark = { term: 2, minor: 0, startOffset: 7, voters: ['1'], oldVoters: null }
        void log.replica
          .truncateTo({ ...log.replica.position(), offset: 7 }, [mark])
          .then(() => (isDone = true))
        while (operationsLeft >= 0 && !isDone) await new Promise(setImmediate)
        const next = stopMode === 'kill' ? fileSystem.kill() : fileSystem.crash()
        const restarted = (await openDirectory(next, { config: SMALL_SEGMENTS })).get('t', 0)!
        expect(restarted.damage).toBeNull()
        expect(restarted.marks.last().term).toBe(restarted.endOffset === 7 ? 2 : 1)
        ends.add(restarted.endOffset)
        await appendFlushed(restarted)
        expect((await readAll(restarted)).length).toBeGreaterThan(0)
      }
      expect([...ends].sort()).toEqual([30, 7])
    })

  it('keeps records appended after a truncation or reset across a power failure', async () => {
    for (const isReset of [true, false]) {
      const { fileSystem, log } = await openTestLog({ config: SMALL_SEGMENTS })
      await appendFlushed(log, 30)
      const mark = { term: 2, minor: 0, startOffset: isReset ? 90 : 7, voters: ['1'], oldVoters: null }
      if (isReset) await log.replica.resetTo(mark, 90)
      else await log.replica.truncateTo({ ...log.replica.position(), offset: 7 }, [mark])
      await appendFlushed(log)
      const restarted = (await openDirectory(fileSystem.crash(), { config: SMALL_SEGMENTS })).get('t', 0)!
      expect(restarted.endOffset).toBe(log.endOffset)
    }
  })

  it.each(['reset', 'truncation'])('allows a directory checkpoint at every step of a %s', async (change) => {
    for (let steps = 0, isDone = false; !isDone; steps += 3) {
      const { directory, fileSystem, log } = await openTestLog({ config: SMALL_SEGMENTS })
      await appendFlushed(log, 30)
      const offset = change === 'reset' ? 90 : 7
      const mark = { term: 2, minor: 0, startOffset: offset, voters: ['1'], oldVoters: null }
      const changed =
        change === 'reset'
          ? log.replica.resetTo(mark, offset)
          : log.replica.truncateTo({ ...log.replica.position(), offset }, [mark])
      for (let step = 0; step < steps; step++) await Promise.resolve()
      isDone = !log.replica.isTruncating
      await Promise.all([directory.checkpoint(), changed])
      await appendFlushed(log)
      const reopen = (await openDirectory(fileSystem.crash(), { config: SMALL_SEGMENTS })).get('t', 0)!
      expect(reopen.endOffset).toBe(offset + 1)
    }
  })

  it('advances the durability claim when a term mark becomes durable after the preceding records', async () => {
    const { directory, log } = await openTestLog()
    await appendFlushed(log)
    await persistClaims(directory)
    await directory.journal.durable(startTerm(log, 2, ['1', '2', '3']))
    await persistClaims(directory)
    expect(log.replica.claim).toEqual({ term: 2, minor: 0, offset: 1 })
  })

  it('raises the durability claim to the term and offset of valid batches found after corruption', async () => {
    const { fileSystem, directory, log } = await openTestLog()
    const { length } = append(log)
    await appendFlushed(log)
    await persistClaims(directory)
    await appendFlushed(log)
    await directory.journal.durable(startTerm(log, 2))
    await appendFlushed(log)
    // A replay of the write-ahead log would repair the segment.
    await directory.wal.purge()
    const next = fileSystem.kill()
    next.poke('/data/t-0/00000000000000000000.log', 2 * length, Buffer.from([0xff]))
    const { replica } = (await openDirectory(next)).get('t', 0)!
    const claim = { term: 2, minor: 0, offset: 4 }
    expect([replica.endOffset, replica.claim]).toEqual([2, claim])
    await replica.truncateDamage()
    expect([replica.position(), replica.claim]).toEqual([{ term: 1, minor: 0, offset: 2 }, claim])
  })

  it('keeps the durability claim when a corrupt log is truncated or reset for repair', async () => {
    const { fileSystem, directory, log } = await openTestLog()
    const sizes = Array.from({ length: 20 }, () => append(log).length)
    await log.flushAll()
    await persistClaims(directory)
    await directory.wal.purge()
    const next = fileSystem.kill()
    const at = sizes.slice(0, 10).reduce((sum, size) => sum + size, 0)
    const path = '/data/t-0/00000000000000000000.log'
    next.poke(path, at, Buffer.alloc(next.peek(path).length - at))
    const claim = { term: 1, minor: 0, offset: 20 }
    const { replica } = (await openDirectory(next)).get('t', 0)!
    expect([replica.endOffset, replica.claim]).toEqual([10, claim])
    expect(replica.damage).not.toBeNull()
    await replica.truncateDamage()
    expect([replica.damage, replica.position().offset, replica.claim]).toEqual([null, 10, claim])
    await replica.resetTo({ term: 1, minor: 0, startOffset: 0, voters: [], oldVoters: null }, 15)
    expect([replica.endOffset, replica.claim]).toEqual([15, claim])
    const later = next.crash()
    const restarted = (await openDirectory(later)).get('t', 0)!
    expect([restarted.damage === null, restarted.replica.claim]).toEqual([false, claim])
    await restarted.replica.truncateDamage()
    await appendFlushed(restarted, 5)
    const repaired = (await openDirectory(later.crash())).get('t', 0)!
    expect([repaired.damage, repaired.endOffset]).toEqual([null, 20])
  })

  it('resets to an offset within a batch and serves that batch', async () => {
    const { fileSystem, log } = await openTestLog()
    await log.replica.resetTo({ term: 1, minor: 0, startOffset: 0, voters: ['1'], oldVoters: null }, 55)
    append(log, { baseOffset: 50, records: 10 })
    await appendFlushed(log)
    expect([log.startOffset, log.endOffset, log.replica.durablePosition().offset]).toEqual([55, 61, 61])
    expect(baseOffsets((await readBytes(log, 55)).bytes)).toEqual([50, 60])
    const restarted = (await openDirectory(fileSystem.crash())).get('t', 0)!
    expect([restarted.damage, restarted.startOffset, restarted.endOffset]).toEqual([null, 55, 61])
    expect(baseOffsets((await readBytes(restarted, 55)).bytes)).toEqual([50, 60])
  })

  it('resets to a new offset and term', async () => {
    const { log, fileSystem } = await openTestLog({ config: SMALL_SEGMENTS })
    await appendFlushed(log, 30)
    await log.replica.resetTo(
      { term: 5, minor: 2, startOffset: 90, voters: ['1', '2'], oldVoters: ['1'] },
      100,
    )
    expect(log.replica.position()).toEqual({ term: 5, minor: 2, offset: 100 })
    await appendFlushed(log)
    expect(baseOffsets(await readAll(log))).toEqual([100])
    const restarted = (await openDirectory(fileSystem.crash())).get('t', 0)!
    expect([restarted.startOffset, restarted.endOffset, restarted.marks.count]).toEqual([100, 101, 1])
    expect(restarted.marks.last()).toMatchObject({ term: 5, minor: 2, oldVoters: ['1'] })
  })
})
