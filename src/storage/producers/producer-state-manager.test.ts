import { describe, expect, it } from 'vitest'
import { producerSnapshotOf } from '../../../test/support/data/producer-snapshot.ts'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { yieldingEnvironment } from '../../../test/support/fakes/yielding-environment.ts'
import { snapshotFile } from '../../../test/support/fixtures/storage.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { tagOfUser } from '../../model/security/producer-tags.ts'
import { encodeEndTransactionMarker } from '../../protocol/control-record.ts'
import { taggedProducerId, tagOfProducer } from '../../protocol/producer-id-tag.ts'
import { addToSequence, MACHINE_PRODUCER_ID_MIN, stampBatch } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { type ProducerSnapshotEntry, readProducerSnapshot } from './producer-snapshot.ts'
import { type ProducerCheckResult, ProducerStateManager } from './producer-state-manager.ts'

const SEQUENCE_MAX = 2 ** 31 - 1
const RECORD = { timestamp: 1000, key: null, value: null }

interface BatchOptions {
  producerId?: number
  epoch?: number
  sequence: number
  count?: number
  isTransactional?: boolean
  timestamp?: number
}

/** Drives `ProducerStateManager` as a partition leader does, and tracks the log end offset. */
class Driver {
  readonly states: ProducerStateManager
  endOffset = 0

  constructor(states = new ProducerStateManager()) {
    this.states = states
  }

  /**
   * Validates a batch and appends it if valid. Returns its offset, the offset that it duplicates, or the
   * error kind.
   */
  produce(
    input: BatchOptions,
  ): number | Exclude<ProducerCheckResult['kind'], 'ok'> | { duplicateOf: number } {
    const batch = batchOf(input)
    const result = this.states.check(batch, 0)
    if (result.kind === 'duplicate') return { duplicateOf: result.baseOffset }
    if (result.kind !== 'ok') return result.kind
    const offset = this.endOffset
    stampBatch(batch, 0, offset, 0)
    this.states.append(batch, 0)
    this.endOffset += input.count ?? 1
    return offset
  }

  end(
    producerId: number,
    committed: boolean,
    epoch = 0,
    coordinatorEpoch = 3,
  ): ReturnType<ProducerStateManager['append']> {
    const marker = encodeEndTransactionMarker({
      committed,
      coordinatorEpoch,
      producerId,
      producerEpoch: epoch,
      timestamp: 2000,
    })
    stampBatch(marker, 0, this.endOffset++, 0)
    return this.states.append(marker, 0)
  }
}

function batchOf({
  producerId = 7,
  epoch = 0,
  sequence,
  count = 1,
  isTransactional = false,
  timestamp = 1000,
}: BatchOptions): Buffer {
  return encodeBatch({
    producerId,
    producerEpoch: epoch,
    baseSequence: sequence,
    isTransactional,
    records: new Array(count).fill({ ...RECORD, timestamp }),
  })
}

/** Writes a snapshot of `states` and returns the decoded entries. */
async function snapshotEntries(states: ProducerStateManager): Promise<ProducerSnapshotEntry[]> {
  const entries = readProducerSnapshot(await snapshotFile(states.takeSnapshot()))
  if ('error' in entries) throw new Error(entries.error)
  return entries
}

/** Creates a driver from snapshot entries, at the same end offset as `log`. */
async function restoredFrom(entries: readonly ProducerSnapshotEntry[], log: Driver): Promise<Driver> {
  const restored = new Driver()
  const timeSlice = new TimeSlice(yieldingEnvironment())
  expect(await restored.states.load(producerSnapshotOf(entries), log.endOffset, timeSlice)).toBe(null)
  restored.endOffset = log.endOffset
  return restored
}

describe('sequence validation', () => {
  it('G1: returns the original offset for a duplicate of one of the last 5 batches', () => {
    const log = new Driver()
    log.endOffset = 100
    for (const [sequence, count] of [
      [0, 1],
      [1, 3],
      [4, 1],
      [5, 1],
      [6, 2],
    ] as const)
      log.produce({ sequence, count })
    expect(log.produce({ sequence: 0 })).toEqual({ duplicateOf: 100 })
    expect(log.produce({ sequence: 1, count: 3 })).toEqual({ duplicateOf: 101 })
    expect(log.produce({ sequence: 6, count: 2 })).toEqual({ duplicateOf: 106 })
    expect(log.states.check(batchOf({ sequence: 1, count: 3 }), 0)).toEqual({
      kind: 'duplicate',
      baseOffset: 101,
      lastOffset: 103,
      timestampMs: 1000,
    })
    expect(log.produce({ sequence: 8 })).toBe(108)
    expect(log.produce({ sequence: 0 })).toBe('out-of-order')
  })

  it('G1: treats a batch as a duplicate only if its first and last sequence both match', () => {
    const log = new Driver()
    log.produce({ sequence: 0, count: 3 })
    log.produce({ sequence: 3 })
    for (const [sequence, count] of [
      [0, 2],
      [1, 2],
      [1, 1],
      [2, 2],
      [0, 4],
    ] as const)
      expect(log.produce({ sequence, count })).toBe('out-of-order')
  })

  it('rejects a sequence gap without changing state', () => {
    const log = new Driver()
    log.produce({ sequence: 0 })
    expect(log.produce({ sequence: 2 })).toBe('out-of-order')
    expect(log.produce({ sequence: 1 })).toBe(1)
  })

  it('G2: wraps sequences from 2^31-1 to 0, between and within batches', () => {
    const log = new Driver()
    log.produce({ sequence: SEQUENCE_MAX })
    expect(log.produce({ sequence: 1 })).toBe('out-of-order')
    expect(log.produce({ sequence: 0 })).toBe(1)
    expect(log.produce({ sequence: SEQUENCE_MAX })).toEqual({ duplicateOf: 0 })
    const straddling = { producerId: 8, sequence: SEQUENCE_MAX - 1, count: 3 }
    expect(log.produce({ producerId: 8, sequence: SEQUENCE_MAX - 2 })).toBe(2)
    expect(log.produce(straddling)).toBe(3)
    expect(log.produce(straddling)).toEqual({ duplicateOf: 3 })
    expect(log.produce({ producerId: 8, sequence: 3 })).toBe('out-of-order')
    expect(log.produce({ producerId: 8, sequence: 1 })).toBe(6)
  })

  it('G3: accepts any first sequence from an unknown producer, unless 0 is required', () => {
    expect(new Driver().produce({ sequence: 41 })).toBe(0)
    const states = new ProducerStateManager()
    expect(states.check(batchOf({ sequence: 41 }), 0, true)).toEqual({ kind: 'out-of-order' })
    expect(states.check(batchOf({ sequence: 0 }), 0, true)).toEqual({ kind: 'ok' })
  })

  it('G3: requires sequence 0 in a new epoch and discards the batches of the old epoch', () => {
    const log = new Driver()
    log.produce({ sequence: 5 })
    expect(log.produce({ epoch: 1, sequence: 6 })).toBe('out-of-order')
    expect(log.produce({ epoch: 1, sequence: 0 })).toBe(1)
    expect(log.produce({ epoch: 1, sequence: 0 })).toEqual({ duplicateOf: 1 })
    expect(log.produce({ epoch: 4, sequence: 0 })).toBe(2)
    expect(log.produce({ epoch: 4, sequence: 1 })).toBe(3)
  })

  it('G4: fences a stale epoch, even for a duplicate batch', () => {
    const log = new Driver()
    log.produce({ sequence: 0 })
    log.produce({ epoch: 1, sequence: 0 })
    expect(log.produce({ epoch: 0, sequence: 0 })).toBe('fenced')
    expect(log.produce({ epoch: 0, sequence: 1 })).toBe('fenced')
  })

  it('allows sequence gaps from a producer without an epoch', () => {
    const log = new Driver()
    log.produce({ epoch: -1, sequence: 9 })
    expect(log.produce({ epoch: -1, sequence: 20 })).toBe(1)
    expect(log.produce({ epoch: -1, sequence: 20 })).toEqual({ duplicateOf: 1 })
  })

  it('agrees with a reference model for random batches', () => {
    const step = fc.record({
      producerId: fc.constantFrom(1, 2),
      epoch: fc.integer({ min: 0, max: 2 }),
      back: fc.integer({ min: -1, max: 7 }),
      count: fc.integer({ min: 1, max: 3 }),
      start: fc.constantFrom(0, SEQUENCE_MAX - 3),
    })
    fc.assert(
      // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const log = new Driver()
        const written = new Map<
          number,
          { epoch: number; batches: { first: number; last: number; offset: number }[] }
        >()
        for (const { producerId, epoch, back, count, start } of steps) {
          const producer = written.get(producerId)
          const retained = producer?.batches.slice(-5) ?? []
          const retried = retained[retained.length - back]
          const next =
            retained.length === 0 ? start : addToSequence(retained.at(-1)!.last, 1 + Math.max(0, -back))
          const sequence = retried?.first ?? next
          const last = addToSequence(sequence, count - 1)
          const duplicate = retained.find((batch) => batch.first === sequence && batch.last === last)
          let expected: ReturnType<Driver['produce']> = log.endOffset
          if (producer !== undefined && epoch < producer.epoch) expected = 'fenced'
          else if (producer !== undefined && epoch > producer.epoch)
            expected = sequence === 0 ? log.endOffset : 'out-of-order'
          else if (duplicate !== undefined) expected = { duplicateOf: duplicate.offset }
          else if (producer !== undefined && sequence !== addToSequence(retained.at(-1)!.last, 1))
            expected = 'out-of-order'
          expect(log.produce({ producerId, epoch, sequence, count })).toEqual(expected)
          if (typeof expected !== 'number') continue
          const batches = producer !== undefined && producer.epoch === epoch ? producer.batches : []
          batches.push({ first: sequence, last, offset: expected })
          written.set(producerId, { epoch, batches })
        }
      }),
    )
  })
})

describe('transactions', () => {
  it('E11: holds the last stable offset at a transaction until its marker is below the high watermark', () => {
    const log = new Driver()
    log.endOffset = 10
    log.produce({ producerId: 1, sequence: 0, isTransactional: true })
    log.produce({ producerId: 2, sequence: 0, isTransactional: true, count: 4 })
    log.produce({ producerId: 1, sequence: 1, isTransactional: true })
    expect(log.states.firstUnstableOffset(16)).toBe(10)
    expect(log.end(1, false)).toEqual({
      producerId: 1,
      firstOffset: 10,
      lastOffset: 16,
      isAborted: true,
      lastStableOffset: 11,
    })
    expect(log.states.firstUnstableOffset(16)).toBe(10)
    expect(log.states.firstUnstableOffset(17)).toBe(11)
    expect(log.end(2, true)).toEqual({
      producerId: 2,
      firstOffset: 11,
      lastOffset: 17,
      isAborted: false,
      lastStableOffset: 18,
    })
    expect(log.states.firstUnstableOffset(17)).toBe(11)
    expect(log.states.firstUnstableOffset(18)).toBe(null)
  })

  it('completes no transaction for a marker if none is open', () => {
    const log = new Driver()
    expect(log.end(1, true)).toBe(null)
    expect(log.states.firstUnstableOffset(1)).toBe(null)
    expect([...log.states.entries()]).toEqual([
      {
        producerId: 1,
        producerEpoch: 0,
        lastSequence: -1,
        lastOffset: -1,
        offsetDelta: 0,
        timestampMs: 2000,
        coordinatorEpoch: 3,
        transactionFirstOffset: -1,
      },
    ])
    expect(log.produce({ producerId: 1, sequence: 4 })).toBe('out-of-order')
    expect(log.produce({ producerId: 1, sequence: 0 })).toBe(1)
  })

  it('continues sequences after a marker with the same epoch and resets them after an epoch bump', () => {
    const log = new Driver()
    log.produce({ sequence: 0, isTransactional: true })
    log.end(7, true)
    expect(log.produce({ sequence: 0, isTransactional: true })).toEqual({ duplicateOf: 0 })
    expect(log.produce({ sequence: 1, isTransactional: true })).toBe(2)
    log.end(7, true, 1)
    expect(log.produce({ epoch: 0, sequence: 2, isTransactional: true })).toBe('fenced')
    expect(log.produce({ epoch: 1, sequence: 2, isTransactional: true })).toBe('out-of-order')
    expect(log.produce({ epoch: 1, sequence: 0, isTransactional: true })).toBe(4)
  })

  it('rejects a non-transactional batch during a transaction, after checking its sequence', () => {
    const log = new Driver()
    log.produce({ sequence: 0, isTransactional: true })
    expect(log.produce({ sequence: 1 })).toBe('in-transaction')
    expect(log.produce({ sequence: 5 })).toBe('out-of-order')
    expect(log.produce({ sequence: 0 })).toEqual({ duplicateOf: 0 })
    expect(log.produce({ epoch: 1, sequence: 0 })).toBe('in-transaction')
  })

  it('fences markers with a stale producer epoch or coordinator epoch', () => {
    const log = new Driver()
    const { states } = log
    expect(states.checkMarker(7, 0, 0, 2)).toBe('ok')
    log.produce({ epoch: 2, sequence: 0, isTransactional: true })
    expect(states.checkMarker(7, 1, 9, 0)).toBe('fenced')
    expect(states.checkMarker(7, 2, 9, 1)).toBe('ok')
    expect(states.checkMarker(7, 2, 9, 2)).toBe('fenced')
    expect(states.checkMarker(7, 3, 9, 2)).toBe('ok')
    log.end(7, true, 3, 9)
    expect(states.checkMarker(7, 3, 8, 2)).toBe('coordinator-fenced')
    expect(states.checkMarker(7, 3, 9, 2)).toBe('ok')
  })

  it('clamps the first unstable offset to the log start offset', () => {
    const log = new Driver()
    log.produce({ sequence: 0, isTransactional: true, count: 5 })
    log.states.truncateHead(3)
    expect(log.states.firstUnstableOffset(5)).toBe(3)
    expect(log.produce({ sequence: 5, isTransactional: true })).toBe(5)
  })
})

describe('internal state machine producers', () => {
  const MACHINE_PRODUCER_ID = MACHINE_PRODUCER_ID_MIN + 3

  it('are never expired or evicted', async () => {
    const driver = new Driver(new ProducerStateManager({ producersMax: 3 }))
    driver.produce({ producerId: MACHINE_PRODUCER_ID, sequence: 0 })
    for (let producerId = 1; producerId < 20; producerId++) driver.produce({ producerId, sequence: 0 })
    expect(driver.states.count).toBe(3)
    driver.states.expire(1e15, 1)
    expect(driver.states.count).toBe(1)
    expect(driver.states.lastSequenceOf(MACHINE_PRODUCER_ID, 0)).toBe(0)
  })

  it('can look up the last sequence of their current epoch', () => {
    const driver = new Driver()
    driver.produce({ producerId: MACHINE_PRODUCER_ID, sequence: 0, count: 4 })
    expect(driver.states.lastSequenceOf(MACHINE_PRODUCER_ID, 0)).toBe(3)
    expect(driver.states.lastSequenceOf(MACHINE_PRODUCER_ID, 1)).toBe(null)
    expect(driver.states.lastSequenceOf(MACHINE_PRODUCER_ID + 1, 0)).toBe(null)
  })
})

describe('snapshots, expiry and eviction', () => {
  it('G5: restores sequences and open transactions from a snapshot', async () => {
    const log = new Driver()
    for (let sequence = 0; sequence < 4; sequence++) log.produce({ sequence })
    log.produce({ producerId: 8, sequence: 3, isTransactional: true })
    log.produce({ producerId: 9, sequence: 0, isTransactional: true })
    const retained = await snapshotEntries(log.states)
    const restored = await restoredFrom([...retained.slice(4).reverse(), ...retained.slice(0, 4)], log)
    expect([...restored.states.entries()].sort((a, b) => a.producerId - b.producerId)).toEqual([
      ...log.states.entries(),
    ])
    expect(restored.states.firstUnstableOffset(6)).toBe(4)
    expect(restored.produce({ sequence: 3 })).toEqual({ duplicateOf: 3 })
    expect(restored.produce({ sequence: 0 })).toEqual({ duplicateOf: 0 })
    expect(restored.produce({ sequence: 5 })).toBe('out-of-order')
    expect(restored.produce({ sequence: 4 })).toBe(6)
    expect(restored.end(8, false)).toMatchObject({
      firstOffset: 4,
      lastOffset: 7,
      isAborted: true,
      lastStableOffset: 5,
    })
  })

  it('G1, G5: detects duplicates of the last 5 batches after a restart', async () => {
    const log = new Driver()
    for (let sequence = 0; sequence < 7; sequence++) log.produce({ sequence })
    const restored = await restoredFrom(await snapshotEntries(log.states), log)
    expect([1, 2, 6].map((sequence) => restored.produce({ sequence }))).toEqual([
      'out-of-order',
      { duplicateOf: 2 },
      { duplicateOf: 6 },
    ])
  })

  it('G5: detects a duplicate of the last batch from a Kafka-style snapshot with one entry per producer', async () => {
    const log = new Driver()
    for (let sequence = 0; sequence < 3; sequence++) log.produce({ sequence })
    const restored = await restoredFrom([...log.states.entries()], log)
    expect(restored.produce({ sequence: 1 })).toBe('out-of-order')
    expect(restored.produce({ sequence: 2 })).toEqual({ duplicateOf: 2 })
    expect(restored.produce({ sequence: 3 })).toBe(3)
  })

  it('G5: expires idle producers unless they have an open transaction', async () => {
    const log = new Driver()
    log.produce({ producerId: 1, sequence: 0, timestamp: 1000 })
    log.produce({ producerId: 2, sequence: 0, timestamp: 1001 })
    log.produce({ producerId: 3, sequence: 0, timestamp: 1000, isTransactional: true })
    expect(log.states.expire(1999, 1000)).toBe(0)
    expect(log.states.expire(2000, 1000)).toBe(1)
    expect([...log.states.entries()].map((entry) => entry.producerId)).toEqual([2, 3])
    expect(log.produce({ producerId: 1, sequence: 9 })).toBe(3)
  })

  it('evicts the least recently active producers at the limit', () => {
    const log = new Driver(new ProducerStateManager({ producersMax: 10 }))
    log.produce({ producerId: 100, sequence: 0, isTransactional: true })
    for (let producerId = 0; producerId < 30; producerId++) log.produce({ producerId, sequence: 0 })
    expect(log.states.count).toBeLessThanOrEqual(10)
    expect(log.produce({ producerId: 29, sequence: 0 })).toEqual({ duplicateOf: 30 })
    expect(log.produce({ producerId: 100, sequence: 0, isTransactional: true })).toEqual({ duplicateOf: 0 })
  })

  it('applies the producer limit when loading a snapshot, but keeps open transactions', async () => {
    const log = new Driver()
    log.produce({ producerId: 100, sequence: 0, isTransactional: true })
    for (let producerId = 0; producerId < 30; producerId++) log.produce({ producerId, sequence: 0 })
    log.produce({ producerId: 3, sequence: 1 })
    const limited = new ProducerStateManager({ producersMax: 4 })
    const file = await snapshotFile(log.states.takeSnapshot())
    expect(await limited.load(file, log.endOffset, new TimeSlice(yieldingEnvironment()))).toBe(null)
    expect([...limited.entries()].map(({ producerId }) => producerId).sort()).toEqual([100, 28, 29, 3])
  })

  it('iterates over each remaining producer once while others are added and evicted', () => {
    const log = new Driver(new ProducerStateManager({ producersMax: 20 }))
    for (let producerId = 0; producerId < 20; producerId++) log.produce({ producerId, sequence: 0 })
    const seen: number[] = []
    for (const { producerId } of log.states.entries()) {
      seen.push(producerId)
      if (seen.length <= 5) log.produce({ producerId: 99 + seen.length, sequence: 0 })
      if (seen.length === 5) log.produce({ producerId: 19, sequence: 1 })
    }
    const stayed = seen.filter((producerId) => producerId >= 5 && producerId < 20)
    expect(stayed).toEqual([...new Set(stayed)])
    expect(stayed).toHaveLength(15)
  })

  it('yields to the event loop while loading many producers', async () => {
    const log = new Driver()
    for (let producerId = 0; producerId < 3000; producerId++) log.produce({ producerId, sequence: 0 })
    const file = await snapshotFile(log.states.takeSnapshot())
    const loading = yieldingEnvironment()
    const states = new ProducerStateManager()
    expect(await states.load(file, log.endOffset, new TimeSlice(loading))).toBe(null)
    expect([states.count, loading.turns >= 2]).toEqual([3000, true])
  })

  it('is empty after loading a snapshot that is corrupt or ahead of the log', async () => {
    const log = new Driver()
    log.produce({ sequence: 0 })
    log.produce({ producerId: 8, sequence: 0 })
    const file = await snapshotFile(log.states.takeSnapshot())
    const timeSlice = new TimeSlice(yieldingEnvironment())
    expect([await log.states.load(file, 1, timeSlice), log.states.count]).toEqual(['bad-entry', 0])
    expect([await log.states.load(file.subarray(1), 2, timeSlice), log.states.count]).toEqual([
      'bad-version',
      0,
    ])
    expect([await log.states.load(file, 2, timeSlice), log.states.count]).toEqual([null, 2])
  })

  it('ignores batches without a producer ID', () => {
    const states = new ProducerStateManager()
    expect(states.append(encodeBatch({ records: [RECORD] }), 0)).toBe(null)
    expect(states.count).toBe(0)
  })
})

describe('a flood of producer IDs', () => {
  const idOf = (user: string, serial: number) => taggedProducerId(serial, tagOfUser(user))
  const FLOODS: Record<string, (driver: Driver, serial: number) => unknown> = {
    batches: (driver, serial) => driver.produce({ producerId: idOf('mallory', serial), sequence: 0 }),
    markers: (driver, serial) => driver.end(idOf('mallory', serial), true),
    'open transactions': (driver, serial) =>
      driver.produce({ producerId: idOf('mallory', serial), sequence: 0, isTransactional: true }),
    'untagged IDs': (driver, producerId) => driver.produce({ producerId, sequence: 0 }),
    'forged IDs'(driver, serial) {
      const forged = { producerId: idOf('ann', serial), sequence: 0 }
      if (!driver.states.needsTagCheck(batchOf(forged), 0)) driver.produce(forged)
      driver.produce({ producerId: idOf('mallory', serial), sequence: 0 })
    },
  }

  it.each(Object.entries(FLOODS))("evicts no other user's producer across restarts: %s", async (_, flood) => {
    const driver = new Driver(new ProducerStateManager({ producersMax: 50 }))
    const retry = () =>
      [0, 1].map((serial) => driver.produce({ producerId: idOf('ann', serial), sequence: 0 }))
    retry()
    for (let serial = 2; serial < 200; serial++) {
      flood(driver, serial)
      if (serial % 40 !== 0) continue
      const file = await snapshotFile(driver.states.takeSnapshot())
      expect(await driver.states.load(file, driver.endOffset, new TimeSlice(yieldingEnvironment()))).toBe(
        null,
      )
    }
    const idle = [...driver.states.entries()].filter((entry) => entry.transactionFirstOffset < 0)
    expect(idle.length).toBeLessThanOrEqual(50)
    expect(retry()).toEqual([{ duplicateOf: 0 }, { duplicateOf: 1 }])
  })

  it('stays with its user after the ID jumps of many restores', () => {
    const ids = Array.from({ length: 1_000 }, (_, restores) => idOf('ann', restores * 1.2e12))
    expect(new Set(ids).size).toBe(ids.length)
    expect(new Set(ids.map(tagOfProducer))).toEqual(new Set([tagOfUser('ann')]))
  })
})
