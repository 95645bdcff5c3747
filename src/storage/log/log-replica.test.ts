import { describe, expect, it } from 'vitest'
import { appendKeyed } from '../../../test/support/compaction.ts'
import {
  append,
  baseOffsets,
  openDirectory,
  openTestLog,
  readAll,
  readBytes,
  startTerm,
} from '../../../test/support/storage.ts'
import { settled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { producerHooks } from '../../broker/partition/producer-hooks.ts'
import type { DataDirectory } from '../directory/data-directory.ts'
import { TailCache } from './tail-cache.ts'

const SMALL_SEGMENTS = { segmentBytesMax: 1000 }

/** Everything that is claimed now is on stable storage. */
function claimed({ journal }: DataDirectory): Promise<void> {
  journal.writeClaims()
  return journal.durable(journal.lastLsn)
}

describe('terms and truncation', () => {
  it('E15: tells where epochs end', async () => {
    const { log } = await openTestLog()
    append(log)
    startTerm(log, 4)
    append(log)
    append(log)
    await log.flushAll()
    expect(log.endOffsetForEpoch(1)).toEqual({ epoch: 1, endOffset: 1 })
    expect(log.endOffsetForEpoch(3)).toEqual({ epoch: 1, endOffset: 1 })
    expect(log.endOffsetForEpoch(4)).toEqual({ epoch: 4, endOffset: 3 })
    expect(log.endOffsetForEpoch(5)).toEqual({ epoch: -1, endOffset: -1 })
  })

  it('acknowledges a mark only when it is on the disk', async () => {
    const { log, directory } = await openTestLog()
    append(log)
    await log.flushAll()
    expect(log.replica.held()).toEqual({ term: 1, minor: 0, offset: 1 })
    const lsn = startTerm(log, 2)
    expect(log.replica.position()).toEqual({ term: 2, minor: 0, offset: 1 })
    expect(log.replica.held()).toEqual({ term: 1, minor: 0, offset: 1 })
    let told = false
    log.onProgress = () => (told = true)
    await directory.journal.durable(lsn)
    expect(log.replica.held()).toEqual({ term: 2, minor: 0, offset: 1 })
    expect(told).toBe(true)
  })

  it('is cut at a position, and goes on from there', async () => {
    for (const capacity of [0, 1048576]) {
      const { log, fileSystem, directory } = await openTestLog({
        config: { ...SMALL_SEGMENTS, indexIntervalBytes: 200 },
        tailCache: new TailCache(capacity),
      })
      for (let index = 0; index < 40; index++) append(log)
      await log.flushAll()
      await directory.journal.durable(startTerm(log, 2))
      for (let index = 0; index < 40; index++) append(log)
      await log.flushAll()
      for (let offset = 20; offset < 40; offset++) await readBytes(log, offset, 100)
      const position = { term: 1, minor: 0, offset: 25 }
      const mark = { term: 7, minor: 0, startOffset: 25, voters: ['1'], oldVoters: null }
      const cutting = log.replica.truncateTo(position, [mark])
      expect([log.endOffset, log.writtenEndOffset <= 25, log.marks.last().term]).toEqual([25, true, 7])
      await cutting
      append(log)
      append(log, { records: 10 })
      await log.flushAll()
      expect(baseOffsets(await readAll(log))).toEqual(Array.from({ length: 27 }, (_, index) => index))
      expect(baseOffsets((await readBytes(log, 28, 1000)).bytes)).toEqual([26])
      const again = (await openDirectory(fileSystem.crash(), { config: SMALL_SEGMENTS })).get('t', 0)!
      expect(again.replica.position()).toEqual({ term: 7, minor: 0, offset: 36 })
    }
  })

  it('is read while it is cut, and shows nothing of what goes', async () => {
    for (const [capacity, kept] of [0, 1048576].flatMap((bytes) =>
      [0, 1, 5, 9].map((end) => [bytes, end] as const),
    )) {
      const { log } = await openTestLog({
        tailCache: new TailCache(capacity),
        config: { indexIntervalBytes: 200 },
      })
      for (let index = 0; index < 10; index++) append(log)
      await log.flushAll()
      let isCut = false
      const cutting = log.replica.truncateTo({ term: 1, minor: 0, offset: kept }).then(() => {
        isCut = true
      })
      for (let from = 0; !isCut; from = (from + 1) % 10) {
        const { bytes, endOffset } = await readBytes(log, Math.min(from, kept), 1_000_000, kept)
        expect(Math.max(endOffset, ...baseOffsets(bytes).map((offset) => offset + 1))).toBeLessThanOrEqual(
          kept,
        )
      }
      await cutting
    }
  })

  it('forgets damage to what is cut off: what comes in its place is read', async () => {
    const { log } = await openTestLog()
    for (let count = 0; count < 3; count++) append(log)
    await log.flushAll()
    log.corruptions.add({ baseOffset: 1, endOffset: 2 })
    log.replica.stickAt(1)
    expect([log.corruptions.readEnd(1), log.replica.isStuck]).toEqual([1, true])
    await log.replica.truncateTo({ term: 1, minor: 0, offset: 1 })
    append(log)
    expect([log.corruptions.readEnd(1), log.replica.isStuck]).toEqual([Number.POSITIVE_INFINITY, false])
  })

  it('forgets damage that reaches beyond a cut from there on alone', async () => {
    const { log } = await openTestLog()
    for (let count = 0; count < 3; count++) append(log)
    await log.flushAll()
    log.corruptions.add({ baseOffset: 1, endOffset: 3 })
    await log.replica.truncateTo({ term: 1, minor: 0, offset: 2 })
    append(log)
    expect([log.corruptions.readEnd(1), log.corruptions.readEnd(2)]).toEqual([1, Number.POSITIVE_INFINITY])
  })

  it('is cut while writes are under way: what they finish does not count', async () => {
    const { log, fileSystem } = await openTestLog()
    append(log)
    await log.flushAll()
    append(log, { valueBytes: 100 })
    append(log, { valueBytes: 100 })
    await Promise.resolve()
    await Promise.resolve()
    await log.replica.truncateTo({ term: 1, minor: 0, offset: 2 })
    expect([log.endOffset, log.durableEndOffset]).toEqual([2, 2])
    append(log)
    await log.flushAll()
    const again = (await openDirectory(fileSystem.crash())).get('t', 0)!
    expect(baseOffsets(await readAll(again))).toEqual([0, 1, 2])
  })

  it('is durable as far as it was said to be, where it is cut and then synced by each write', async () => {
    const environment = new ManualEnvironment()
    const { log, fileSystem } = await openTestLog({ environment, config: { durability: 'cached' } })
    append(log)
    await log.flushAll()
    append(log)
    await settled()
    await log.replica.truncateTo({ term: 1, minor: 0, offset: 1 })
    log.config = { ...log.config, durability: 'fsync' }
    log.isWrittenAwaited = () => false
    const ends: number[] = []
    log.onProgress = () => ends.push(log.durableEndOffset)
    const held: (() => void)[] = []
    fileSystem.delay = () => new Promise((resolve) => held.push(resolve))
    append(log)
    await settled()
    environment.advance(100)
    await settled()
    // The sync that was meant for what is gone ends last.
    const late = held.splice(1)
    for (; held.length > 0; await settled()) held.shift()!()
    fileSystem.delay = () => Promise.resolve()
    for (const end of late) end()
    await settled()
    expect(late).toHaveLength(1)
    expect(ends).toEqual([2])
  })

  for (const durability of ['fsync', 'cached'] as const) {
    it(`G5: is cut where a segment begins that has no file yet, behind what is whole (${durability})`, async () => {
      const { producers, hooks } = producerHooks()
      const config = { ...SMALL_SEGMENTS, durability }
      const { fileSystem, log } = await openTestLog({ config, hooksOf: () => hooks })
      const writer = { producerId: 7, sequence: 0, isTransactional: false }
      appendKeyed(log, producers, [{ key: null, value: 'x' }], { writer })
      while (log.segmentCount === 1) appendKeyed(log, producers, [{ key: null, value: 'y'.repeat(40) }])
      const end = log.endOffset - 1
      await log.replica.truncateTo({ ...log.replica.position(), offset: end })
      // In the cached mode nothing has been synced, and nothing may be said to be.
      if (durability === 'cached') expect(log.durableEndOffset).toBe(0)
      await log.flushAll()
      expect(log.durableEndOffset).toBe(end)
      log.highWatermark = end
      await log.advanceStartTo(end)
      const again = producerHooks()
      const directory = await openDirectory(fileSystem.crash(), { config, hooksOf: () => again.hooks })
      expect(directory.get('t', 0)).toMatchObject({ damage: null, startOffset: end, endOffset: end })
      expect([...again.producers.snapshot()]).toMatchObject([
        { producerId: 7, lastSequence: 0, lastOffset: 0 },
      ])
    })
  }

  for (const how of ['kill', 'crash'] as const)
    it(`is cut whole or not at all, whenever a ${how} comes between`, async () => {
      const ends = new Set<number>()
      for (let stopAt = 0, isDone = false; !isDone; stopAt++) {
        const { fileSystem, directory, log } = await openTestLog({ config: SMALL_SEGMENTS })
        for (let index = 0; index < 30; index++) append(log)
        await log.flushAll()
        await claimed(directory)
        let left = stopAt
        fileSystem.delay = () => (left-- > 0 ? Promise.resolve() : new Promise(() => {}))
        const mark = { term: 2, minor: 0, startOffset: 7, voters: ['1'], oldVoters: null }
        void log.replica
          .truncateTo({ ...log.replica.position(), offset: 7 }, [mark])
          .then(() => (isDone = true))
        while (left >= 0 && !isDone) await new Promise(setImmediate)
        const next = how === 'kill' ? fileSystem.kill() : fileSystem.crash()
        const again = (await openDirectory(next, { config: SMALL_SEGMENTS })).get('t', 0)!
        expect(again.damage).toBeNull()
        expect(again.marks.last().term).toBe(again.endOffset === 7 ? 2 : 1)
        ends.add(again.endOffset)
        append(again)
        await again.flushAll()
        expect((await readAll(again)).length).toBeGreaterThan(0)
      }
      expect([...ends].sort()).toEqual([30, 7])
    })

  it('what is appended behind a cut, or a new start, is there after a power cut', async () => {
    for (const startsOver of [true, false]) {
      const { fileSystem, log } = await openTestLog({ config: SMALL_SEGMENTS })
      for (let index = 0; index < 30; index++) append(log)
      await log.flushAll()
      const mark = { term: 2, minor: 0, startOffset: startsOver ? 90 : 7, voters: ['1'], oldVoters: null }
      if (startsOver) await log.replica.resetTo(mark, 90)
      else await log.replica.truncateTo({ ...log.replica.position(), offset: 7 }, [mark])
      append(log)
      await log.flushAll()
      const again = (await openDirectory(fileSystem.crash(), { config: SMALL_SEGMENTS })).get('t', 0)!
      expect(again.endOffset).toBe(log.endOffset)
    }
  })

  it.each(['reset', 'truncation'])('allows a directory checkpoint at every step of a %s', async (change) => {
    for (let steps = 0, isDone = false; !isDone; steps += 3) {
      const { directory, fileSystem, log } = await openTestLog({ config: SMALL_SEGMENTS })
      for (let index = 0; index < 30; index++) append(log)
      await log.flushAll()
      const offset = change === 'reset' ? 90 : 7
      const mark = { term: 2, minor: 0, startOffset: offset, voters: ['1'], oldVoters: null }
      const changed =
        change === 'reset'
          ? log.replica.resetTo(mark, offset)
          : log.replica.truncateTo({ ...log.replica.position(), offset }, [mark])
      for (let step = 0; step < steps; step++) await Promise.resolve()
      isDone = !log.replica.isCutting
      await Promise.all([directory.checkpoint(), changed])
      append(log)
      await log.flushAll()
      const reopened = (await openDirectory(fileSystem.crash(), { config: SMALL_SEGMENTS })).get('t', 0)!
      expect(reopened.endOffset).toBe(offset + 1)
    }
  })

  it('claims a mark that is durable later than what lies before it', async () => {
    const { directory, log } = await openTestLog()
    append(log)
    await log.flushAll()
    await claimed(directory)
    await directory.journal.durable(startTerm(log, 2, ['1', '2', '3']))
    await claimed(directory)
    expect(log.replica.claim).toEqual({ term: 2, minor: 0, offset: 1 })
  })

  it('a damaged log owes the term of what lies behind the damage, also where that was not claimed yet', async () => {
    const { fileSystem, directory, log } = await openTestLog()
    const { length } = append(log)
    append(log)
    await log.flushAll()
    await claimed(directory)
    append(log)
    await log.flushAll()
    await directory.journal.durable(startTerm(log, 2))
    append(log)
    await log.flushAll()
    const next = fileSystem.kill()
    next.poke('/data/t-0/00000000000000000000.log', 2 * length, Buffer.from([0xff]))
    const { replica } = (await openDirectory(next)).get('t', 0)!
    const claim = { term: 2, minor: 0, offset: 4 }
    expect([replica.endOffset, replica.claim]).toEqual([2, claim])
    await replica.cutDamage()
    expect([replica.position(), replica.claim]).toEqual([{ term: 1, minor: 0, offset: 2 }, claim])
  })

  it('a damaged log that is cut to be filled again, or starts over, still owes what it has claimed', async () => {
    const { fileSystem, directory, log } = await openTestLog()
    const sizes = Array.from({ length: 20 }, () => append(log).length)
    await log.flushAll()
    await claimed(directory)
    const next = fileSystem.kill()
    const at = sizes.slice(0, 10).reduce((sum, size) => sum + size, 0)
    const path = '/data/t-0/00000000000000000000.log'
    next.poke(path, at, Buffer.alloc(next.peek(path).length - at))
    const claim = { term: 1, minor: 0, offset: 20 }
    const { replica } = (await openDirectory(next)).get('t', 0)!
    expect([replica.endOffset, replica.claim]).toEqual([10, claim])
    expect(replica.damage).not.toBeNull()
    await replica.cutDamage()
    expect([replica.damage, replica.position().offset, replica.claim]).toEqual([null, 10, claim])
    await replica.resetTo({ term: 1, minor: 0, startOffset: 0, voters: [], oldVoters: null }, 15)
    expect([replica.endOffset, replica.claim]).toEqual([15, claim])
    const later = next.crash()
    const again = (await openDirectory(later)).get('t', 0)!
    expect([again.damage === null, again.replica.claim]).toEqual([false, claim])
    await again.replica.cutDamage()
    for (let index = 0; index < 5; index++) append(again)
    await again.flushAll()
    const whole = (await openDirectory(later.crash())).get('t', 0)!
    expect([whole.damage, whole.endOffset]).toEqual([null, 20])
  })

  it('starts over in the middle of a batch, of which the rest is read', async () => {
    const { fileSystem, log } = await openTestLog()
    await log.replica.resetTo({ term: 1, minor: 0, startOffset: 0, voters: ['1'], oldVoters: null }, 55)
    append(log, { baseOffset: 50, records: 10 })
    append(log)
    await log.flushAll()
    expect([log.startOffset, log.endOffset, log.replica.held().offset]).toEqual([55, 61, 61])
    expect(baseOffsets((await readBytes(log, 55)).bytes)).toEqual([50, 60])
    const again = (await openDirectory(fileSystem.crash())).get('t', 0)!
    expect([again.damage, again.startOffset, again.endOffset]).toEqual([null, 55, 61])
    expect(baseOffsets((await readBytes(again, 55)).bytes)).toEqual([50, 60])
  })

  it('starts over at another place', async () => {
    const { log, fileSystem } = await openTestLog({ config: SMALL_SEGMENTS })
    for (let index = 0; index < 30; index++) append(log)
    await log.flushAll()
    await log.replica.resetTo(
      { term: 5, minor: 2, startOffset: 90, voters: ['1', '2'], oldVoters: ['1'] },
      100,
    )
    expect(log.replica.position()).toEqual({ term: 5, minor: 2, offset: 100 })
    append(log)
    await log.flushAll()
    expect(baseOffsets(await readAll(log))).toEqual([100])
    const again = (await openDirectory(fileSystem.crash())).get('t', 0)!
    expect([again.startOffset, again.endOffset, again.marks.count]).toEqual([100, 101, 1])
    expect(again.marks.last()).toMatchObject({ term: 5, minor: 2, oldVoters: ['1'] })
  })
})
