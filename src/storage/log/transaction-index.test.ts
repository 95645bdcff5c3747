import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { openAsLeader, openTestLog } from '../../../test/support/fixtures/storage.ts'
import { createProducerHooks } from '../../broker/partition/producer-state-log-hooks.ts'
import { encodeEndTransactionMarker } from '../../protocol/control-record.ts'
import { stampBatch } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import type { ProducerStateManager } from '../producers/producer-state-manager.ts'
import type { Log } from './log.ts'
import {
  type AbortedTransaction,
  decodeAbortedTransactions,
  encodeAbortedTransactions,
  TransactionIndex,
} from './transaction-index.ts'

const FIRST = { producerId: 7, firstOffset: 10, lastOffset: 13, lastStableOffset: 14 }
const SECOND = { producerId: 8, firstOffset: 20, lastOffset: 31, lastStableOffset: 25 }
const THIRD = { producerId: 9, firstOffset: 25, lastOffset: 32, lastStableOffset: 33 }

function indexOf(...transactions: AbortedTransaction[]): TransactionIndex {
  const index = new TransactionIndex(new MemoryFileSystem(), '/p')
  for (const transaction of transactions) index.add(transaction)
  return index
}

describe('.txnindex encoding', () => {
  it("uses Kafka's 34-byte entries", () => {
    expect(encodeAbortedTransactions([FIRST]).toString('hex')).toBe(
      '00000000000000000007000000000000000a000000000000000d000000000000000e',
    )
    expect(decodeAbortedTransactions(encodeAbortedTransactions([FIRST, SECOND, THIRD]), 0)).toEqual([
      FIRST,
      SECOND,
      THIRD,
    ])
  })

  it('stops decoding at a torn write', () => {
    const bytes = encodeAbortedTransactions([FIRST, SECOND])
    for (let length = 34; length < 68; length++)
      expect(decodeAbortedTransactions(bytes.subarray(0, length), 0)).toEqual([FIRST])
    expect(decodeAbortedTransactions(Buffer.concat([bytes.subarray(0, 34), Buffer.alloc(68)]), 0)).toEqual([
      FIRST,
    ])
    expect(decodeAbortedTransactions(encodeAbortedTransactions([SECOND, FIRST]), 0)).toEqual([SECOND])
  })
})

describe('TransactionIndex', () => {
  it('E11: returns the transactions that overlap a range, ordered by first offset', () => {
    const index = indexOf(FIRST, SECOND, THIRD)
    expect(index.between(0, 10)).toEqual([])
    expect(index.between(0, 11)).toEqual([FIRST])
    expect(index.between(14, 20)).toEqual([])
    expect(index.between(13, 21)).toEqual([FIRST, SECOND])
    expect(index.between(14, 40)).toEqual([SECOND, THIRD])
    expect(index.between(32, 40)).toEqual([THIRD])
  })

  it('E11: agrees with a linear search for any interleaving of transactions', () => {
    const steps = fc.array(fc.record({ producer: fc.nat(4), ends: fc.boolean(), isAborted: fc.boolean() }))
    fc.assert(
      fc.property(steps, fc.nat(60), fc.nat(60), (actions, from, length) => {
        const open = new Map<number, number>()
        const aborted: AbortedTransaction[] = []
        actions.forEach(({ producer, ends, isAborted }, offset) => {
          const firstOffset = open.get(producer)
          if (firstOffset === undefined) open.set(producer, offset)
          else if (ends) {
            open.delete(producer)
            const lastStableOffset = Math.min(offset + 1, ...open.values())
            if (isAborted)
              aborted.push({ producerId: producer, firstOffset, lastOffset: offset, lastStableOffset })
          }
        })
        const index = new TransactionIndex(new MemoryFileSystem(), '/p')
        for (const transaction of aborted) index.add(transaction)
        // A read_committed consumer never reads past the last stable offset.
        const end = Math.min(from + length, actions.length, ...open.values())
        const expected = aborted
          .filter(({ firstOffset, lastOffset }) => lastOffset >= from && firstOffset < end)
          .sort((remaining, right) => remaining.firstOffset - right.firstOffset)
        if (from < end) expect(index.between(from, end)).toEqual(expected)
      }),
    )
  })

  it('persists each durable transaction in the file of the segment that contains its marker', async () => {
    const fileSystem = new MemoryFileSystem()
    await fileSystem.makeDirectory('/p')
    await fileSystem.syncDirectory('/')
    const index = new TransactionIndex(fileSystem, '/p')
    for (const transaction of [FIRST, SECOND, THIRD]) index.add(transaction)
    await index.persist([0, 12, 32], 32)
    expect(fileSystem.peek('/p/00000000000000000012.txnindex')).toEqual(
      encodeAbortedTransactions([FIRST, SECOND]),
    )
    expect(await fileSystem.list('/p')).toEqual(['00000000000000000012.txnindex'])
    await index.persist([0, 12, 32], 33)
    expect(fileSystem.peek('/p/00000000000000000032.txnindex')).toEqual(encodeAbortedTransactions([THIRD]))
    const next = new TransactionIndex(fileSystem.crash(), '/p')
    await next.load(0, 33)
    expect(next.between(0, 33)).toEqual([FIRST, SECOND, THIRD])
    await next.load(14, 32)
    expect(next.between(0, 33)).toEqual([SECOND])
  })

  it('removes truncated entries from memory and disk', async () => {
    const fileSystem = new MemoryFileSystem()
    await fileSystem.makeDirectory('/p')
    await fileSystem.syncDirectory('/')
    const index = new TransactionIndex(fileSystem, '/p')
    for (const transaction of [FIRST, SECOND, THIRD]) index.add(transaction)
    await index.persist([0], 33)
    await index.truncateTo(31, [0])
    expect(index.count).toBe(1)
    const next = new TransactionIndex(fileSystem.crash(), '/p')
    await next.load(0, 100)
    expect(next.between(0, 100)).toEqual([FIRST])
  })

  it('ignores duplicates and accepts out-of-order entries', () => {
    const index = indexOf(THIRD, FIRST, THIRD, SECOND)
    expect(index.count).toBe(3)
    index.removeBelow(14)
    expect(index.between(0, 100)).toEqual([SECOND, THIRD])
  })
})

describe('a log with transactions', () => {
  class TransactionWriter {
    readonly log: Log
    readonly #producers: ProducerStateManager

    constructor(log: Log, producers: ProducerStateManager) {
      this.log = log
      this.#producers = producers
    }

    #append(batch: Buffer): void {
      stampBatch(batch, 0, this.log.endOffset, this.log.marks.last().term)
      this.log.append(batch)
      const completed = this.#producers.append(batch, 0)
      if (completed?.isAborted) this.log.addAbortedTransaction(completed)
    }

    write(producerId: number, sequence: number): void {
      const records = [{ timestamp: 1_700_000_000_000, key: null, value: Buffer.alloc(300) }]
      this.#append(
        encodeBatch({
          producerId,
          producerEpoch: 0,
          baseSequence: sequence,
          isTransactional: true,
          records,
        }),
      )
    }

    end(producerId: number, committed: boolean): void {
      const timestamp = 1_700_000_000_000
      this.#append(
        encodeEndTransactionMarker({
          producerId,
          producerEpoch: 0,
          coordinatorEpoch: 0,
          committed,
          timestamp,
        }),
      )
    }
  }

  const config = { segmentBytesMax: 1500, indexIntervalBytes: 100 }

  it.each(['close', 'kill', 'crash'] as const)(
    'restores aborted transactions after a %s',
    async (stopMode) => {
      const { producers, hooks } = createProducerHooks()
      const { fileSystem, directory, log } = await openTestLog({ config, hooksOf: () => hooks })
      const writer = new TransactionWriter(log, producers)
      for (let round = 0; round < 30; round++) {
        writer.write(round % 3, Math.floor(round / 3))
        if (round % 3 === 2) for (const producer of [2, 0, 1]) writer.end(producer, producer === round % 4)
      }
      await log.flushAll()
      const aborted = log.abortedTransactionsBetween(0, log.endOffset)
      expect(log.segmentCount).toBeGreaterThan(5)
      expect(aborted.length).toBeGreaterThan(10)
      if (stopMode === 'close') await directory.close()
      const next = stopMode === 'crash' ? fileSystem.crash() : fileSystem.kill()
      const restarted = await openTestLog({
        config,
        fileSystem: next,
        hooksOf: () => createProducerHooks().hooks,
      })
      expect(restarted.log.abortedTransactionsBetween(0, log.endOffset)).toEqual(aborted)
    },
  )

  it('rebuilds aborted transactions from the batches if indexes and snapshots are missing', async () => {
    const { producers, hooks } = createProducerHooks()
    const opened = await openTestLog({ config, hooksOf: () => hooks })
    const writer = new TransactionWriter(opened.log, producers)
    for (let round = 0; round < 12; round++) {
      writer.write(1, round)
      writer.end(1, round % 2 === 0)
    }
    await opened.log.flushAll()
    const aborted = opened.log.abortedTransactionsBetween(0, opened.log.endOffset)
    await opened.directory.close()
    const next = opened.fileSystem.kill()
    for (const name of await next.list('/data/t-0'))
      if (/\.(?:txnindex|snapshot)$/.test(name)) await next.unlink(`/data/t-0/${name}`)
    const restarted = await openTestLog({
      config,
      fileSystem: next,
      hooksOf: () => createProducerHooks().hooks,
    })
    expect(restarted.log.abortedTransactionsBetween(0, opened.log.endOffset)).toEqual(aborted)
  })

  it('drops aborted transactions below the log start offset', async () => {
    const { producers, hooks } = createProducerHooks()
    const { fileSystem, directory, log } = await openTestLog({ config, hooksOf: () => hooks })
    const writer = new TransactionWriter(log, producers)
    for (let round = 0; round < 12; round++) {
      writer.write(1, round)
      writer.end(1, false)
    }
    await log.flushAll()
    log.highWatermark = log.endOffset
    await log.advanceStartTo(12)
    const remaining = log.abortedTransactionsBetween(0, log.endOffset)
    expect(remaining.map(({ lastOffset }) => lastOffset)).toEqual([13, 15, 17, 19, 21, 23])
    await directory.close()
    const restarted = await openTestLog({
      config,
      fileSystem: fileSystem.kill(),
      hooksOf: () => createProducerHooks().hooks,
    })
    await openAsLeader(restarted.directory)
    expect(restarted.log.abortedTransactionsBetween(0, log.endOffset)).toEqual(remaining)
  })
})
