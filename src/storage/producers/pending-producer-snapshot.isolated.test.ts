import { describe, expect, it } from 'vitest'
import { ProducerModel } from '../../../test/support/checkers/producer-model.ts'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { yieldingEnvironment } from '../../../test/support/fakes/yielding-environment.ts'
import { snapshotFile } from '../../../test/support/fixtures/storage.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { encodeEndTransactionMarker } from '../../protocol/control-record.ts'
import { stampBatch } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import type { OpenFile } from '../files/file-system.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import type { PendingProducerSnapshot } from './pending-producer-snapshot.ts'
import { type ProducerSnapshotEntry, readProducerSnapshot } from './producer-snapshot.ts'
import { ProducerStateManager } from './producer-state-manager.ts'

const EXPIRATION_MS = 1000

type Batch = Parameters<ProducerModel['append']>[1]

/** Decodes a snapshot file and stably sorts its entries by producer ID. */
function sortedEntries(file: Buffer): ProducerSnapshotEntry[] {
  return entriesInOrder(file).sort((left, right) => left.producerId - right.producerId)
}

function entriesInOrder(file: Buffer): ProducerSnapshotEntry[] {
  const entries = readProducerSnapshot(file)
  if ('error' in entries) throw new Error(entries.error)
  return entries
}

/** Applies each operation to both `ProducerStateManager` and a reference model. */
class Fixture {
  readonly model: ProducerModel
  states: ProducerStateManager
  readonly #producersMax: number
  #pending: { snapshot: PendingProducerSnapshot; entries: ProducerSnapshotEntry[] }[] = []

  constructor(producersMax: number) {
    this.#producersMax = producersMax
    this.model = new ProducerModel(producersMax)
    this.states = new ProducerStateManager({ producersMax })
  }

  append(producerId: number, batch: Batch): void {
    const bytes = encodeBatch({
      producerId,
      producerEpoch: batch.epoch,
      baseSequence: batch.sequence,
      isTransactional: batch.isTransactional,
      records: new Array(batch.count).fill({ timestamp: batch.timestampMs, key: null, value: null }),
    })
    stampBatch(bytes, 0, this.model.endOffset, 0)
    this.states.append(bytes, 0)
    this.model.append(producerId, batch)
  }

  end(producerId: number, epoch: number, timestampMs: number): void {
    const coordinatorEpoch = epoch + 3
    const marker = encodeEndTransactionMarker({
      committed: true,
      coordinatorEpoch,
      producerId,
      producerEpoch: epoch,
      timestamp: timestampMs,
    })
    stampBatch(marker, 0, this.model.endOffset, 0)
    this.states.append(marker, 0)
    this.model.end(producerId, { epoch, coordinatorEpoch, timestampMs })
  }

  take(): void {
    this.#pending.push({ snapshot: this.states.takeSnapshot(), entries: this.model.entries() })
  }

  /** Writes and verifies the pending snapshot that `index` selects, or releases it unwritten. */
  async settle(index: number, isWritten: boolean): Promise<void> {
    const [pending] = this.#pending.splice(index % Math.max(1, this.#pending.length), 1)
    if (pending === undefined) return
    if (isWritten) expect(sortedEntries(await snapshotFile(pending.snapshot))).toEqual(pending.entries)
    else pending.snapshot.release()
  }

  expire(nowMs: number): void {
    this.states.expire(nowMs, EXPIRATION_MS)
    this.model.expire(nowMs, EXPIRATION_MS)
  }

  async restart(): Promise<void> {
    const file = await snapshotFile(this.states.takeSnapshot())
    this.states = new ProducerStateManager({ producersMax: this.#producersMax })
    const timeSlice = new TimeSlice(yieldingEnvironment())
    expect(await this.states.load(file, this.model.endOffset, timeSlice)).toBe(null)
    this.model.restart(entriesInOrder(file).map((entry) => entry.producerId))
  }

  /** Compares the current state and all pending snapshots with the model. */
  async check(): Promise<void> {
    expect(this.states.count).toBe(this.model.count)
    expect(sortedEntries(await snapshotFile(this.states.takeSnapshot()))).toEqual(this.model.entries())
    while (this.#pending.length > 0) await this.settle(0, true)
  }
}

describe('PendingProducerSnapshot', () => {
  it('writes the state from when it was taken, despite later changes', async () => {
    const producerId = fc.integer({ min: 0, max: 5 })
    const epoch = fc.integer({ min: 0, max: 2 })
    const timestampMs = fc.integer({ min: 0, max: 3000 })
    const count = fc.integer({ min: 1, max: 3 })
    const batch = { epoch, timestampMs, count, sequence: fc.nat(100), isTransactional: fc.boolean() }
    const step = fc.oneof(
      { weight: 12, arbitrary: fc.record({ kind: fc.constant('append' as const), producerId, ...batch }) },
      {
        weight: 3,
        arbitrary: fc.record({ kind: fc.constant('end' as const), producerId, epoch, timestampMs }),
      },
      {
        weight: 2,
        arbitrary: fc.record({ kind: fc.constant('many' as const), from: fc.nat(900), timestampMs }),
      },
      { weight: 3, arbitrary: fc.record({ kind: fc.constant('take' as const) }) },
      {
        weight: 2,
        arbitrary: fc.record({
          kind: fc.constant('settle' as const),
          index: fc.nat(3),
          isWritten: fc.boolean(),
        }),
      },
      { weight: 1, arbitrary: fc.record({ kind: fc.constant('expire' as const), nowMs: fc.nat(4500) }) },
      { weight: 1, arbitrary: fc.record({ kind: fc.constant('restart' as const) }) },
      { weight: 1, arbitrary: fc.record({ kind: fc.constant('commit' as const), lag: fc.nat(20) }) },
    )
    await fc.assert(
      // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
      fc.asyncProperty(fc.array(step, { maxLength: 60, size: 'max' }), async (steps) => {
        const fixture = new Fixture(600)
        let highWatermark = 0
        for (const item of steps) {
          if (item.kind === 'append') fixture.append(item.producerId, item)
          else if (item.kind === 'end') fixture.end(item.producerId, item.epoch, item.timestampMs)
          else if (item.kind === 'take') fixture.take()
          else if (item.kind === 'settle') await fixture.settle(item.index, item.isWritten)
          else if (item.kind === 'expire') fixture.expire(item.nowMs)
          else if (item.kind === 'restart') await fixture.restart()
          else if (item.kind === 'commit')
            highWatermark = Math.max(highWatermark, fixture.model.endOffset - item.lag)
          else
            for (let other = 0; other < 280; other++)
              fixture.append(100 + item.from + other, {
                epoch: 0,
                sequence: 0,
                count: 1,
                timestampMs: item.timestampMs,
                isTransactional: false,
              })
          expect(fixture.states.firstUnstableOffset(highWatermark)).toBe(
            fixture.model.firstOpenOffset(highWatermark),
          )
        }
        await fixture.check()
      }),
      { numRuns: 60 },
    )
  })

  it('writes in chunks and excludes appends between chunks', async () => {
    const fixture = new Fixture(2500)
    const write = (sequence: number): void => {
      for (let producerId = 0; producerId < 2500; producerId++)
        fixture.append(producerId, {
          epoch: 0,
          sequence,
          count: 1,
          timestampMs: sequence,
          isTransactional: false,
        })
    }
    for (let sequence = 0; sequence < 5; sequence++) write(sequence)
    const expected = fixture.model.entries()
    const file = await new MemoryFileSystem().open('/file', 'create')
    let sequence = 5
    const interceptedFile: OpenFile = {
      ...file,
      fd: -1,
      sync: () => file.sync(),
      write: (buffers, position) => {
        write(sequence++)
        expect(buffers.reduce((bytes, buffer) => bytes + buffer.length, 0)).toBeLessThan(300_000)
        return file.write(buffers, position)
      },
    }
    const pending = fixture.states.takeSnapshot()
    await pending.writeTo(interceptedFile)
    pending.release()
    const bytes = Buffer.alloc(await file.byteLength())
    await file.read(bytes, 0)
    // Four writes: two chunks of 1,024 producers, the remainder, and the header.
    expect(sequence).toBe(5 + 4)
    expect(sortedEntries(bytes)).toEqual(expected)
    await fixture.check()
  })

  it('does not copy producer data when it is taken', () => {
    const fixture = new Fixture(600)
    const batch = { epoch: 0, sequence: 0, count: 1, timestampMs: 0, isTransactional: false }
    for (let producerId = 0; producerId < 300; producerId++) fixture.append(producerId, batch)
    const before = process.memoryUsage().arrayBuffers
    const pending = Array.from({ length: 1000 }, () => fixture.states.takeSnapshot())
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(1_000_000)
    for (const item of pending) item.release()
  })
})
