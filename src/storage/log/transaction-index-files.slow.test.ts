import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { type AbortedTransaction, decodeAbortedTransactions, TransactionIndex } from './transaction-index.ts'

const SEGMENT_OFFSETS = 2000

async function emptyDirectory(): Promise<MemoryFileSystem> {
  const fileSystem = new MemoryFileSystem()
  await fileSystem.makeDirectory('/p')
  await fileSystem.syncDirectory('/')
  return fileSystem
}

/** An aborted transaction whose marker is at `lastOffset`. */
function abortedAt(lastOffset: number): AbortedTransaction {
  return {
    producerId: lastOffset % 7,
    firstOffset: lastOffset - 1,
    lastOffset,
    lastStableOffset: lastOffset + 1,
  }
}

/** Drives a `TransactionIndex` as a log does, and tracks the entries that it should contain. */
class IndexModel {
  fileSystem: MemoryFileSystem
  index: TransactionIndex
  expected: AbortedTransaction[] = []
  /** The offset of the latest producer snapshot, which is written after `persist`. */
  snapshotOffset = 0
  startOffset = 0
  endOffset = 1
  readonly #environment = new ManualEnvironment({ seed: 3 })

  constructor(fileSystem: MemoryFileSystem) {
    this.fileSystem = fileSystem
    this.index = new TransactionIndex(fileSystem, '/p')
  }

  get bases(): number[] {
    const count = Math.floor(this.endOffset / SEGMENT_OFFSETS) + 1
    return Array.from({ length: count }, (_, segment) => segment * SEGMENT_OFFSETS)
  }

  /** Adds `count` aborted transactions of `records` records each. */
  abort(count: number, records: number): void {
    for (let i = 0; i < count; i++) {
      const transaction = abortedAt(this.endOffset + records)
      this.endOffset += records + 1
      this.index.add(transaction)
      this.expected.push(transaction)
    }
  }

  async snapshot(): Promise<void> {
    const offset = this.endOffset
    await this.index.persist(this.bases, offset)
    this.snapshotOffset = offset
  }

  /**
   * Simulates a power failure after `operations` disk operations of a snapshot, losing `lostShare` of the
   * log's tail. Then reloads the index and replays from the latest snapshot.
   */
  async crash(operations: number, lostShare: number): Promise<void> {
    let operationsLeft = operations
    const { fileSystem } = this
    const interrupted = new Promise<void>((resolve) => {
      fileSystem.delay = () => (operationsLeft-- > 0 ? Promise.resolve() : new Promise(() => resolve()))
    })
    await Promise.race([this.snapshot(), interrupted])
    this.fileSystem = fileSystem.crash(() => this.#environment.random())
    this.index = new TransactionIndex(this.fileSystem, '/p')
    await this.index.load(this.startOffset, this.snapshotOffset)
    this.check(this.snapshotOffset)
    this.endOffset -= Math.floor((this.endOffset - this.snapshotOffset) * lostShare)
    this.expected = this.expected.filter(({ lastOffset }) => lastOffset < this.endOffset)
    for (const transaction of this.expected)
      if (transaction.lastOffset >= this.snapshotOffset) this.index.add(transaction)
  }

  forgetBelow(offset: number): void {
    this.startOffset = Math.max(this.startOffset, Math.min(offset, this.snapshotOffset))
    this.index.removeBelow(this.startOffset)
    this.expected = this.expected.filter(({ lastOffset }) => lastOffset >= this.startOffset)
  }

  async truncateTo(offset: number): Promise<void> {
    this.endOffset = Math.max(offset, this.startOffset + 1)
    this.snapshotOffset = Math.min(this.snapshotOffset, this.endOffset)
    // Delete the files of segments that start after the new end offset.
    for (const name of await this.fileSystem.list('/p'))
      if (Number(name.slice(0, 20)) > this.endOffset) await this.fileSystem.unlink(`/p/${name}`)
    await this.fileSystem.syncDirectory('/p')
    await this.index.truncateTo(this.endOffset, this.bases)
    this.expected = this.expected.filter(({ lastOffset }) => lastOffset < this.endOffset)
  }

  check(end = this.endOffset): void {
    const expected = this.expected.filter(({ lastOffset }) => lastOffset < end)
    expect(this.index.count).toBe(expected.length)
    expect(this.index.between(0, end + 1)).toEqual(expected)
  }
}

describe('.txnindex files', () => {
  it('keep all entries below the latest snapshot across a power failure at any point', async () => {
    const stepArbitrary = fc.oneof(
      {
        weight: 4,
        arbitrary: fc.record({
          kind: fc.constant('abort' as const),
          count: fc.nat(200),
          records: fc.integer({ min: 1, max: 5 }),
        }),
      },
      { weight: 4, arbitrary: fc.record({ kind: fc.constant('snapshot' as const) }) },
      {
        weight: 3,
        arbitrary: fc.record({
          kind: fc.constant('crash' as const),
          operations: fc.nat(12),
          lostShare: fc.constantFrom(0, 0.5, 1),
        }),
      },
      { weight: 1, arbitrary: fc.record({ kind: fc.constant('forget' as const), offset: fc.nat(4000) }) },
      { weight: 2, arbitrary: fc.record({ kind: fc.constant('write' as const), records: fc.nat(1000) }) },
      { weight: 1, arbitrary: fc.record({ kind: fc.constant('cut' as const), back: fc.nat(400) }) },
    )
    await fc.assert(
      fc.asyncProperty(fc.array(stepArbitrary, { maxLength: 30, size: 'max' }), async (steps) => {
        const model = new IndexModel(await emptyDirectory())
        for (const action of steps) {
          if (action.kind === 'abort') model.abort(action.count, action.records)
          else if (action.kind === 'write') model.endOffset += action.records
          else if (action.kind === 'snapshot') await model.snapshot()
          else if (action.kind === 'crash') await model.crash(action.operations, action.lostShare)
          else if (action.kind === 'forget') model.forgetBelow(action.offset)
          else await model.truncateTo(Math.max(0, model.endOffset - action.back))
          model.check()
        }
      }),
    )
  })

  it('are appended to instead of rewritten', async () => {
    const model = new IndexModel(await emptyDirectory())
    model.abort(500, 1)
    await model.snapshot()
    model.abort(1, 1)
    const touched: string[] = []
    model.fileSystem.onOperation = ({ kind, path }) => {
      touched.push(`${kind} ${path}`)
      return null
    }
    await model.snapshot()
    const name = '/p/00000000000000000000.txnindex'
    expect(touched).toEqual([`open ${name}`, `write ${name}`, `sync ${name}`])
    expect(decodeAbortedTransactions(model.fileSystem.peek(name), 0)).toEqual(model.expected)
  })

  it('stay sorted if an earlier transaction is added late', async () => {
    const fileSystem = await emptyDirectory()
    const index = new TransactionIndex(fileSystem, '/p')
    for (const offset of [5, 20]) index.add(abortedAt(offset))
    await index.persist([0], 30)
    index.add(abortedAt(10))
    await index.persist([0], 30)
    const next = new TransactionIndex(fileSystem.crash(), '/p')
    await next.load(0, 30)
    expect(next.between(0, 30)).toEqual([5, 10, 20].map(abortedAt))
  })

  it('are written in chunks if there are many entries', async () => {
    const fileSystem = await emptyDirectory()
    const index = new TransactionIndex(fileSystem, '/p')
    for (let i = 1; i <= 10_000; i++) index.add(abortedAt(2 * i))
    let writes = 0
    fileSystem.onOperation = ({ kind }) => {
      if (kind === 'write') writes++
      return null
    }
    await index.persist([0], 30_000)
    expect(writes).toBe(3)
    const next = new TransactionIndex(fileSystem.crash(), '/p')
    await next.load(0, 30_000)
    expect(next.count).toBe(10_000)
  })
})

it('merging segments removes only the index entries that compaction dropped', async () => {
  const lists = fc.uniqueArray(fc.integer({ min: 1, max: 40 }), { maxLength: 30 })
  await fc.assert(
    fc.asyncProperty(lists, lists, fc.nat(40), fc.nat(40), async (markers, dropped, from, length) => {
      const fileSystem = await emptyDirectory()
      const index = new TransactionIndex(fileSystem, '/p')
      const expected = markers.sort((operationsLeft, right) => operationsLeft - right).map(abortedAt)
      for (const transaction of expected) index.add(transaction)
      await index.persist([0, from], 100)
      const end = from + length
      await index.merge(
        from,
        end,
        dropped.filter((at) => at >= from && at < end).sort((a, b) => a - b),
      )
      const isKept = ({ lastOffset }: AbortedTransaction): boolean =>
        lastOffset < from || lastOffset >= end || !dropped.includes(lastOffset)
      const kept = expected.filter(isKept)
      expect(index.between(0, 100)).toEqual(kept)
      const name = `/p/${String(from).padStart(20, '0')}.txnindex`
      const merged = kept.filter(({ lastOffset }) => lastOffset >= from && lastOffset < end)
      const isRewritten = expected.some(({ lastOffset }) => lastOffset >= from && lastOffset < end)
      if (isRewritten) expect(decodeAbortedTransactions(fileSystem.peek(name), 0)).toEqual(merged)
      // Later entries are still persisted after the merge.
      index.add(abortedAt(60))
      await index.persist([0, from], 100)
      const next = new TransactionIndex(fileSystem.crash(), '/p')
      await next.load(0, 100)
      expect(next.between(50, 100)).toEqual([abortedAt(60)])
    }),
  )
})
