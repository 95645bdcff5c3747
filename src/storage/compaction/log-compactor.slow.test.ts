import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import {
  CONFIG,
  type CompactedLog,
  fill,
  flush,
  latestPerKey,
  NOW_MS,
  openCompacted,
  persistProgress,
} from '../../../test/support/fixtures/compacted-log.ts'
import {
  appendKeyed,
  appendMarker,
  compact,
  type KeyedRecord,
  readCommitted,
  type SeenRecord,
  type Writer,
} from '../../../test/support/fixtures/compaction.ts'
import { readBytes } from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import {
  batchBaseOffset,
  batchBaseSequence,
  batchBytes,
  batchHasDeleteHorizon,
  batchLastOffset,
  batchRecordCount,
} from '../../protocol/record-batch.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { walkBatches } from '../log/batch-header-scan.ts'
import type { Log } from '../log/log.ts'
import { LogCompactor } from './log-compactor.ts'

async function batchesOf(log: Log): Promise<{ base: number; last: number; count: number; bytes: Buffer }[]> {
  const batches: { base: number; last: number; count: number; bytes: Buffer }[] = []
  const visit = (buffer: Buffer, at: number): void => {
    const bytes = Buffer.from(buffer.subarray(at, at + batchBytes(buffer, at)))
    batches.push({
      base: batchBaseOffset(bytes, 0),
      last: batchLastOffset(bytes, 0),
      count: batchRecordCount(bytes, 0),
      bytes,
    })
  }
  await log.forEachBatchFrom(log.startOffset, visit, walkBatches)
  return batches
}

describe('compaction', () => {
  it('keeps the same records for gzip batches processed off-thread as for uncompressed ones', async () => {
    const outcomes: string[][] = []
    for (const compression of ['gzip', 'none'] as const) {
      const opened = await openCompacted(new MemoryFileSystem(), { ...CONFIG, segmentBytesMax: 1 })
      for (let batch = 0; batch < 6; batch++) {
        const records = Array.from({ length: 2000 }, (_, index) => ({
          key: `k${(batch * 700 + index) % 3000}`,
          value: `${batch}-${index}-${'x'.repeat(80)}`,
        }))
        appendKeyed(opened.log, opened.producers, records, { compression })
      }
      await flush(opened)
      expect(await compact(opened.log, opened.producers, persistProgress(opened))).toMatchObject({
        isComplete: true,
      })
      outcomes.push((await readCommitted(opened.log)).map(({ key, offset }) => `${key}@${offset}`))
      await opened.directory.close()
    }
    expect(outcomes[0]!.length).toBeLessThan(6000)
    expect(outcomes[0]).toEqual(outcomes[1])
  })

  it('H2: keeps the last record of each key at its offset and skips the active segment', async () => {
    const opened = await openCompacted()
    fill(opened, 40)
    await flush(opened)
    const before = await readCommitted(opened.log)
    const result = await compact(opened.log, opened.producers, persistProgress(opened))
    expect(result).toMatchObject({ isComplete: true, passes: 1 })
    const cleanedEnd = opened.log.cleanedEnd!
    expect(cleanedEnd).toBeGreaterThan(30)
    expect(cleanedEnd).toBeLessThan(40)
    const compacted = latestPerKey(before.filter(({ offset }) => offset < cleanedEnd))
    const rest = before.filter(({ offset }) => offset >= cleanedEnd)
    expect(await readCommitted(opened.log)).toEqual([...compacted, ...rest])
    expect(opened.log.endOffset).toBe(40)
    // Nothing is left to do.
    expect(await compact(opened.log, opened.producers, persistProgress(opened))).toBeNull()
  })

  it('records the end of the scanned range even if it is stopped early', async () => {
    const opened = await openCompacted()
    fill(opened, 40)
    await flush(opened)
    expect(opened.log.compactedTo).toBe(0)
    const compaction = new LogCompactor(opened.log)
    const limits = { limitOffset: 40, nowMs: NOW_MS, lagMsMin: 0, lagMsMax: 0 }
    const { endOffset } = (await compaction.findCandidate(limits))!
    const run = {
      endOffset,
      nowMs: NOW_MS,
      deleteRetentionMs: 0,
      offsetMapBytesMax: 1024 * 1024,
      bytesPerSecondMax: Number.POSITIVE_INFINITY,
      isLastOfProducer: () => false,
      isStopped: () => opened.log.compactedTo > 0,
      persistCleanedEnd: async () => {},
    }
    expect(await compaction.run(run)).toMatchObject({ isComplete: false })
    expect(opened.log.cleanedEnd).toBe(0)
    expect(opened.log.compactedTo).toBe(endOffset)
  })

  it('merges small segments and deletes the old files after file.delete.delay.ms', async () => {
    const opened = await openCompacted()
    fill(opened, 60)
    await flush(opened)
    const before = opened.log.segmentCount
    await compact(opened.log, opened.producers, persistProgress(opened))
    fill(opened, 10)
    await flush(opened)
    await compact(opened.log, opened.producers, persistProgress(opened))
    expect(opened.log.segmentCount).toBeLessThan(before)
    opened.environment.advance(20)
    await settled()
    const names = await opened.fileSystem.list('/data/t-0')
    expect(names.filter((name) => /deleted|cleaned|swap/.test(name))).toEqual([])
    expect(names.filter((name) => name.endsWith('.log'))).toHaveLength(opened.log.segmentCount)
    const snapshotCount = names.filter((name) => name.endsWith('.snapshot')).length
    expect(snapshotCount).toBeGreaterThan(0)
    expect(snapshotCount).toBeLessThanOrEqual(opened.log.segmentCount + 1)
  })

  it('deletes a tombstoned key and retains the tombstone for delete.retention.ms', async () => {
    const opened = await openCompacted()
    const { log, producers } = opened
    appendKeyed(log, producers, [
      { key: 'gone', value: 'x' },
      { key: 'stays', value: 'y' },
    ])
    appendKeyed(log, producers, [{ key: 'gone', value: null, timestamp: NOW_MS - 5 }])
    fill(opened, 10)
    await flush(opened)
    await compact(log, producers, { ...persistProgress(opened), nowMs: NOW_MS })
    const tombstone = (await readCommitted(log)).find(({ key }) => key === 'gone')
    expect(tombstone).toEqual({ offset: 2, key: 'gone', value: null, timestamp: NOW_MS - 5 })
    expect((await batchesOf(log)).some(({ bytes }) => batchHasDeleteHorizon(bytes, 0))).toBe(true)
    fill(opened, 10)
    await flush(opened)
    await compact(log, producers, { ...persistProgress(opened), nowMs: NOW_MS + 999 })
    expect((await readCommitted(log)).some(({ key }) => key === 'gone')).toBe(true)
    fill(opened, 10)
    await flush(opened)
    await compact(log, producers, { ...persistProgress(opened), nowMs: NOW_MS + 1000 })
    const remaining = await readCommitted(log)
    expect(remaining.some(({ key }) => key === 'gone')).toBe(false)
    expect(remaining.some(({ key }) => key === 'stays')).toBe(true)
  })

  it("E17: retains a producer's last batch as an empty batch, which a read never returns alone", async () => {
    const opened = await openCompacted()
    const { log, producers } = opened
    const writer: Writer = { producerId: 7, sequence: 40, isTransactional: false }
    appendKeyed(
      log,
      producers,
      [
        { key: 'k0', value: 'x' },
        { key: 'k1', value: 'y' },
      ],
      { writer },
    )
    fill(opened, 20)
    await flush(opened)
    await compact(log, producers, persistProgress(opened))
    const first = (await batchesOf(log))[0]!
    expect(first).toMatchObject({ base: 0, last: 1, count: 0 })
    expect(batchBaseSequence(first.bytes, 0)).toBe(40)
    const { bytes } = await readBytes(log, 0, 1)
    expect(batchRecordCount(bytes, 0)).toBe(1)
    for (let offset = 0; offset < log.endOffset; offset++)
      expect(batchRecordCount((await readBytes(log, offset, 1)).bytes, 0)).toBeGreaterThan(0)
    // The producer state can be rebuilt without a snapshot.
    for (const name of await opened.fileSystem.list('/data/t-0'))
      if (name.endsWith('.snapshot')) await opened.fileSystem.unlink(`/data/t-0/${name}`)
    const restarted = await openCompacted(opened.fileSystem.kill())
    expect([...restarted.producers.entries()]).toMatchObject([
      { producerId: 7, lastSequence: 41, lastOffset: 1 },
    ])
  })

  it('removes aborted records immediately, and markers once their transaction is empty and expired', async () => {
    const opened = await openCompacted()
    const { log, producers } = opened
    const writer: Writer = { producerId: 9, sequence: 0, isTransactional: true }
    appendKeyed(log, producers, [{ key: 'a', value: 'committed' }], { writer })
    appendMarker(log, producers, writer, true)
    appendKeyed(
      log,
      producers,
      [
        { key: 'a', value: 'aborted' },
        { key: 'b', value: 'aborted' },
      ],
      { writer },
    )
    appendMarker(log, producers, writer, false)
    appendKeyed(log, producers, [{ key: 'c', value: 'committed' }], { writer })
    appendMarker(log, producers, writer, true)
    fill(opened, 12)
    await flush(opened)
    const offsets = async () =>
      (await batchesOf(log)).filter(({ base, count }) => base < 7 && count > 0).map(({ base }) => base)
    await compact(log, producers, persistProgress(opened))
    expect(await offsets()).toEqual([0, 1, 4, 5, 6])
    const committed = [0, 5]
    expect((await readCommitted(log)).map(({ offset }) => offset).slice(0, 2)).toEqual(committed)
    fill(opened, 12)
    await flush(opened)
    // The aborted transaction is now empty, so its marker gets a delete horizon. The other transactions still
    // have records.
    await compact(log, producers, { ...persistProgress(opened), nowMs: NOW_MS + 500 })
    fill(opened, 12)
    await flush(opened)
    // A lagging follower still needs the marker.
    await compact(log, producers, { ...persistProgress(opened), nowMs: NOW_MS + 1500, purgeEndMax: 4 })
    expect([await offsets(), log.batches.purgedEnd]).toEqual([[0, 1, 4, 5, 6], 0])
    fill(opened, 12)
    await flush(opened)
    await compact(log, producers, { ...persistProgress(opened), nowMs: NOW_MS + 1500 })
    expect(await offsets()).toEqual([0, 1, 5, 6])
    expect([log.batches.purgedEnd, log.batches.purgeCount]).toEqual([5, 1])
    expect(log.abortedTransactionsBetween(0, log.endOffset)).toEqual([])
    expect((await readCommitted(log)).map(({ offset }) => offset).slice(0, 2)).toEqual(committed)
  })

  it('uses several passes if the keys do not fit in the offset map', async () => {
    const opened = await openCompacted(undefined, { ...CONFIG, segmentBytesMax: 3000 })
    fill(opened, 600, 150)
    await flush(opened)
    const before = await readCommitted(opened.log)
    const result = await compact(opened.log, opened.producers, {
      ...persistProgress(opened),
      offsetMapBytesMax: 64 * 20,
    })
    expect(result!.passes).toBeGreaterThan(3)
    const cleanedEnd = opened.log.cleanedEnd!
    const compacted = latestPerKey(before.filter(({ offset }) => offset < cleanedEnd))
    const rest = before.filter(({ offset }) => offset >= cleanedEnd)
    expect(await readCommitted(opened.log)).toEqual([...compacted, ...rest])
  })

  it('honours min.compaction.lag.ms and reports when max.compaction.lag.ms is exceeded', async () => {
    const opened = await openCompacted()
    fill(opened, 20)
    await flush(opened)
    const limits = { limitOffset: 20, nowMs: NOW_MS + 100, lagMsMin: 101, lagMsMax: 50 }
    const compaction = new LogCompactor(opened.log)
    expect(await compaction.findCandidate(limits)).toBeNull()
    expect(await compaction.findCandidate({ ...limits, lagMsMin: 100 })).toMatchObject({
      isOverdue: true,
      dirtyRatio: 1,
    })
    const later = { ...limits, lagMsMin: 0, lagMsMax: 100 }
    expect(await compaction.findCandidate(later)).toMatchObject({ isOverdue: false })
  })

  it('serves in-flight reads from the old segment and new reads from the compacted one', async () => {
    const opened = await openCompacted()
    fill(opened, 20)
    await flush(opened)
    const restarted = await openCompacted(opened.fileSystem.kill())
    const { log, producers } = restarted
    const read = await log.read(0, 200, log.highWatermark, true)
    if ('outOfRange' in read) throw new Error('expected the offset to be in range')
    await compact(log, producers, persistProgress(restarted))
    const part = read.source.parts[0]!
    if (Buffer.isBuffer(part)) throw new Error('expected a file region')
    const bytes = Buffer.alloc(part.byteLength)
    await part.read(bytes, 0)
    expect(batchBaseOffset(bytes, 0)).toBe(0)
    part.release()
    expect(batchBaseOffset((await readBytes(log, 0, 1)).bytes, 0)).toBeGreaterThan(0)
  })

  it('does not remove a batch whose corrupt header has no record count', async () => {
    const opened = await openCompacted()
    appendKeyed(opened.log, opened.producers, [{ key: 'only', value: 'the only value' }])
    fill(opened, 20)
    await flush(opened)
    const path = '/data/t-0/00000000000000000000.log'
    opened.fileSystem.poke(path, 60, Buffer.from([0]))
    await compact(opened.log, opened.producers, persistProgress(opened))
    expect(opened.fileSystem.peek(path).includes('the only value')).toBe(true)
  })

  it('leaves a corrupt batch in place', async () => {
    const opened = await openCompacted()
    fill(opened, 20)
    await flush(opened)
    const file = await opened.fileSystem.open('/data/t-0/00000000000000000000.log', 'update')
    const byte = Buffer.alloc(1)
    await file.read(byte, 70)
    await file.write([Buffer.from([byte[0]! ^ 0xff])], 70)
    await file.close()
    await compact(opened.log, opened.producers, persistProgress(opened))
    expect((await batchesOf(opened.log))[0]).toMatchObject({ base: 0, count: 1 })
  })
})

type Step =
  | { kind: 'data'; writer: number; records: KeyedRecord[]; isCompressed: boolean }
  | { kind: 'end'; writer: number; committed: boolean }
  | { kind: 'compact'; keyBytes: number; laterMs: number }
  | { kind: 'crash' | 'kill' | 'close' | 'trim' }

const STEPS = fc.array(
  fc.oneof(
    {
      weight: 8,
      arbitrary: fc.record({
        kind: fc.constant('data' as const),
        writer: fc.integer({ min: 0, max: 3 }),
        records: fc.array(
          fc.record({
            key: fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f', 'g'),
            value: fc.option(fc.string({ maxLength: 40 })),
          }),
          { minLength: 1, maxLength: 5 },
        ),
        isCompressed: fc.boolean(),
      }),
    },
    {
      weight: 3,
      arbitrary: fc.record({
        kind: fc.constant('end' as const),
        writer: fc.integer({ min: 2, max: 3 }),
        committed: fc.boolean(),
      }),
    },
    {
      weight: 2,
      arbitrary: fc.record({
        kind: fc.constant('compact' as const),
        keyBytes: fc.constantFrom(1, 1 << 20),
        laterMs: fc.constantFrom(0, 400, 2000),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constantFrom('crash', 'kill', 'close', 'trim') }),
    },
  ),
  { minLength: 30, maxLength: 120 },
)

/** Drives a compacted log and compares it with a list of all records ever appended. */
class CompactionModel {
  opened!: CompactedLog
  nowMs = NOW_MS
  /** All records in offset order, each with its transaction. */
  readonly records: { seen: SeenRecord; transaction: { state: 'open' | 'committed' | 'aborted' } }[] = []
  readonly writers: Writer[] = [
    { producerId: -1, sequence: -1, isTransactional: false },
    { producerId: 100, sequence: 0, isTransactional: false },
    { producerId: 200, sequence: 0, isTransactional: true },
    { producerId: 300, sequence: 0, isTransactional: true },
  ]
  readonly #openTransactions: ({ state: 'open' | 'committed' | 'aborted' } | null)[] = [
    null,
    null,
    null,
    null,
  ]

  async start(): Promise<void> {
    this.opened = await openCompacted()
  }

  async step(step: Step): Promise<void> {
    const { log, producers, fileSystem, directory } = this.opened
    switch (step.kind) {
      case 'data':
        this.#append(step.writer, step.records, step.isCompressed)
        return flush(this.opened)
      case 'end': {
        const transaction = this.#openTransactions[step.writer]
        if (transaction === null || transaction === undefined) return
        appendMarker(log, producers, this.writers[step.writer]!, step.committed)
        transaction.state = step.committed ? 'committed' : 'aborted'
        this.#openTransactions[step.writer] = null
        return flush(this.opened)
      }
      case 'compact': {
        this.nowMs += step.laterMs
        const options = { nowMs: this.nowMs, offsetMapBytesMax: step.keyBytes }
        await compact(log, producers, { ...persistProgress(this.opened), ...options })
        return this.check()
      }
      case 'trim':
        await log.advanceStartTo(Math.min(log.startOffset + 3, log.highWatermark))
        return
      case 'close':
        await directory.close()
        this.opened = await openCompacted(fileSystem)
        return this.check()
      default:
        this.opened = await openCompacted(fileSystem[step.kind]())
        return this.check()
    }
  }

  #append(index: number, records: readonly KeyedRecord[], isCompressed: boolean): void {
    const { log, producers } = this.opened
    const writer = this.writers[index]!
    const compression = isCompressed ? 'gzip' : 'none'
    const base = log.endOffset
    if (writer.isTransactional) this.#openTransactions[index] ??= { state: 'open' }
    const transaction = this.#openTransactions[index] ?? { state: 'committed' as const }
    appendKeyed(log, producers, records, { compression, ...(index === 0 ? {} : { writer }) })
    for (const [at, { key, value }] of records.entries()) {
      this.records.push({ seen: { offset: base + at, key, value, timestamp: NOW_MS }, transaction })
    }
  }

  /**
   * Checks that the latest record of each key survives, no unexpected record appears, and producer state is
   * intact.
   */
  async check(): Promise<void> {
    const { log, producers } = this.opened
    const written = this.records.filter(
      ({ seen, transaction }) => seen.offset >= log.startOffset && transaction.state !== 'aborted',
    )
    const byOffset = new Map(written.map(({ seen }) => [seen.offset, seen]))
    const found = (await readCommitted(log, 300)).filter(({ offset }) => offset >= log.startOffset)
    expect(found).toEqual(found.map(({ offset }) => byOffset.get(offset)))
    const offsets = new Set(found.map(({ offset }) => offset))
    const committed = written
      .filter(({ transaction }) => transaction.state === 'committed')
      .map(({ seen }) => seen)
    const last = latestPerKey(committed).filter(({ value }) => value !== null)
    expect(last.filter(({ offset }) => !offsets.has(offset))).toEqual([])
    const open = written.filter(({ transaction }) => transaction.state === 'open')
    expect(open.filter(({ seen }) => !offsets.has(seen.offset))).toEqual([])
    // Keys are unique within the compacted range.
    const cleanedEnd = log.cleanedEnd ?? 0
    const keys = found.filter(({ offset }) => offset < cleanedEnd).map(({ key }) => key)
    expect(new Set(keys).size).toBe(keys.length)
    for (const { producerId, sequence } of this.writers) {
      if (producerId < 0 || sequence === 0) continue
      const entry = [...producers.entries()].find((producer) => producer.producerId === producerId)
      expect(entry?.lastSequence).toBe(sequence - 1)
    }
  }
}

it('compaction keeps the last committed record of each key and removes duplicates under random operations', async () => {
  await fc.assert(
    fc.asyncProperty(STEPS, async (steps) => {
      const model = new CompactionModel()
      await model.start()
      for (const step of steps) await model.step(step)
      await model.check()
    }),
    { numRuns: 60 },
  )
})
