import { describe, expect, it } from 'vitest'
import { TransactionFixture } from '../../../../test/support/fixtures/transaction-fixture.ts'
import { until } from '../../../../test/support/runtime/wait.ts'
import { MemoryPool } from '../../../base/memory-pool.ts'
import { encodeBatch } from '../../../protocol/records.ts'
import { transactionCodec } from './transaction-codec.ts'
import { TRANSACTION_CONFIG_DEFAULTS } from './transaction-config.ts'
import { TransactionMachine } from './transaction-machine.ts'
import type { ListCommand, ProducerIdAndEpoch } from './transaction-types.ts'
import { PRODUCER_EPOCH_MAX } from './transitions.ts'

const PARTITIONS_A = [{ topic: 'a', partitions: [0] }]
const PARTITIONS_B = [{ topic: 'b', partitions: [1, 2] }]

function bumpEpoch({ producerId, producerEpoch }: ProducerIdAndEpoch, by = 1): ProducerIdAndEpoch {
  return { producerId, producerEpoch: producerEpoch + by }
}

describe('InitProducerId with a transactional id', () => {
  it('G7: bumps the epoch and fences the previous producer', async () => {
    const fixture = await TransactionFixture.start()
    const first = await fixture.init()
    expect(first).toMatchObject({ error: 'NONE', producerId: 1000, producerEpoch: 0 })
    const second = await fixture.init()
    expect(second).toMatchObject({ error: 'NONE', producerId: 1000, producerEpoch: 1 })
    expect(await fixture.add(first, PARTITIONS_A)).toBe('PRODUCER_FENCED')
    expect(await fixture.add(second, PARTITIONS_A)).toBe('NONE')
  })

  it('G7: rejects a timeout that is not positive or exceeds the broker maximum', async () => {
    const fixture = await TransactionFixture.start({ timeoutMsMax: 900_000 })
    for (const timeoutMs of [0, -1, 900_001])
      expect((await fixture.init(null, timeoutMs)).error).toBe('INVALID_TRANSACTION_TIMEOUT')
    expect((await fixture.init(null, 900_000)).error).toBe('NONE')
  })

  it('G7: bumps the epoch for the current producer, allows a retry and fences stale epochs', async () => {
    const fixture = await TransactionFixture.start()
    const first = await fixture.init()
    expect(await fixture.init(first)).toMatchObject({ error: 'NONE', producerEpoch: 1 })
    expect(await fixture.init(first)).toMatchObject({ error: 'NONE', producerEpoch: 1 })
    expect(await fixture.init(bumpEpoch(first))).toMatchObject({ error: 'NONE', producerEpoch: 2 })
    expect((await fixture.init(first)).error).toBe('PRODUCER_FENCED')
    expect((await fixture.init({ producerId: 7, producerEpoch: 2 })).error).toBe('PRODUCER_FENCED')
    await fixture.init()
    expect((await fixture.init(bumpEpoch(first, 2))).error).toBe('PRODUCER_FENCED')
  })

  it('repeats its response after a failover, unless another producer has taken over (KAFKA-20357)', async () => {
    let fixture = await TransactionFixture.start()
    const first = await fixture.init()
    const bumped = await fixture.init(first)
    fixture = await fixture.restart()
    expect(await fixture.init(first)).toEqual(bumped)
    await fixture.init()
    fixture = await fixture.restart()
    for (const stale of [first, bumped]) expect((await fixture.init(stale)).error).toBe('PRODUCER_FENCED')
  })

  it('aborts the open transaction with a bumped epoch and responds after the markers are written', async () => {
    const fixture = await TransactionFixture.start()
    const first = await fixture.init()
    await fixture.add(first, PARTITIONS_A)
    const second = fixture.init()
    expect(fixture.state).toBe('PrepareAbort 1000/1')
    expect(fixture.effects).toMatchObject([{ producerEpoch: 1, isCommit: false, partitions: PARTITIONS_A }])
    await fixture.complete()
    expect(await second).toMatchObject({ error: 'NONE', producerEpoch: 2 })
    expect((await fixture.end(first, true)).error).toBe('PRODUCER_FENCED')
  })

  it('G7: returns CONCURRENT_TRANSACTIONS if the markers are not written in time', async () => {
    const fixture = await TransactionFixture.start({ completionWaitMs: 100 })
    await fixture.add(await fixture.init(), PARTITIONS_A)
    const waiting = fixture.init()
    fixture.environment.advance(100)
    expect(await waiting).toMatchObject({ error: 'CONCURRENT_TRANSACTIONS', producerId: -1 })
    await fixture.complete()
    expect(await fixture.init()).toMatchObject({ error: 'NONE', producerEpoch: 2 })
  })

  it('returns the epoch of the abort to a producer that reinitializes during its own transaction', async () => {
    const fixture = await TransactionFixture.start()
    const first = await fixture.init()
    await fixture.add(first, PARTITIONS_A)
    const again = fixture.init(first)
    await fixture.complete()
    expect(await again).toMatchObject({ error: 'NONE', producerEpoch: 1 })
  })
})

describe('producer epoch exhaustion', () => {
  async function atLastEpoch(): Promise<{ rig: TransactionFixture; producer: ProducerIdAndEpoch }> {
    const fixture = await TransactionFixture.start()
    let producer: ProducerIdAndEpoch = await fixture.init()
    while (producer.producerEpoch < 32_766) producer = await fixture.init(producer)
    return { rig: fixture, producer }
  }

  it('G7: assigns a new producer ID at the next InitProducerId, which can be retried', async () => {
    const { rig: fixture, producer } = await atLastEpoch()
    for (let times = 0; times < 3; times++)
      expect(await fixture.init(producer)).toMatchObject({
        error: 'NONE',
        producerId: 1001,
        producerEpoch: 0,
      })
    expect(await fixture.init()).toMatchObject({ error: 'NONE', producerId: 1001, producerEpoch: 1 })
  })

  it('G8: assigns a new producer ID at EndTxn and writes the markers with epoch 32767', async () => {
    const { rig: fixture, producer } = await atLastEpoch()
    await fixture.add(producer, PARTITIONS_A, 2)
    expect(await fixture.end(producer, true, 2)).toMatchObject({
      error: 'NONE',
      producerId: 1001,
      producerEpoch: 0,
    })
    expect(await fixture.complete()).toMatchObject({ producerId: 1000, producerEpoch: 32_767 })
    expect(fixture.state).toBe('CompleteCommit 1001/0')
    expect(await fixture.end(producer, true, 2)).toMatchObject({
      error: 'NONE',
      producerId: 1001,
      producerEpoch: 0,
    })
    expect((await fixture.end(producer, false, 2)).error).toBe('INVALID_TXN_STATE')
    const restarted = await fixture.restart()
    expect(await restarted.init(producer)).toMatchObject({
      error: 'NONE',
      producerId: 1001,
      producerEpoch: 0,
    })
  })

  it('assigns a new producer ID after another producer aborts the open transaction', async () => {
    const { rig: fixture, producer } = await atLastEpoch()
    await fixture.add(producer, PARTITIONS_A)
    const second = fixture.init()
    await until(() => fixture.effects.length > 0)
    expect(await fixture.complete()).toMatchObject({ producerEpoch: 32_767 })
    expect(await second).toMatchObject({ error: 'NONE', producerId: 1001, producerEpoch: 0 })
  })
})

describe('transaction lifecycle', () => {
  it('G10: prepares the commit at EndTxn, requests the markers and then completes', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    expect(await fixture.add(producer, PARTITIONS_A)).toBe('NONE')
    expect(await fixture.add(producer, PARTITIONS_B)).toBe('NONE')
    expect(fixture.state).toBe('Ongoing 1000/0')
    expect(await fixture.end(producer, true)).toMatchObject({ error: 'NONE', producerEpoch: 0 })
    expect(fixture.state).toBe('PrepareCommit 1000/0')
    for (const isCommit of [true, false])
      expect((await fixture.end(producer, isCommit)).error).toBe('CONCURRENT_TRANSACTIONS')
    expect(await fixture.complete()).toEqual({
      transactionalId: 't',
      producerId: 1000,
      producerEpoch: 0,
      isCommit: true,
      partitions: [...PARTITIONS_A, ...PARTITIONS_B],
      clientVersion: 0,
    })
    expect(fixture.state).toBe('CompleteCommit 1000/0')
    expect((await fixture.end(producer, true)).error).toBe('NONE')
    expect((await fixture.end(producer, false)).error).toBe('INVALID_TXN_STATE')
  })

  it('rejects EndTxn without an open transaction before transaction version 2', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    expect((await fixture.end(producer, true)).error).toBe('INVALID_TXN_STATE')
    expect((await fixture.end(producer, false)).error).toBe('INVALID_TXN_STATE')
    expect((await fixture.end(bumpEpoch(producer), true)).error).toBe('PRODUCER_FENCED')
    expect((await fixture.end({ ...producer, producerId: 5 }, true)).error).toBe(
      'INVALID_PRODUCER_ID_MAPPING',
    )
  })

  it('starts the next transaction only after the markers of the previous one are written', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    await fixture.add(producer, PARTITIONS_A)
    await fixture.end(producer, false)
    const pendingAdd = fixture.add(producer, PARTITIONS_B)
    expect(fixture.state).toBe('PrepareAbort 1000/0')
    await fixture.complete()
    expect(await pendingAdd).toBe('NONE')
    expect(fixture.machine.records.get('t')).toMatchObject({ state: 'Ongoing', partitions: PARTITIONS_B })
  })

  it('G8: bumps the epoch at EndTxn in version 2 and accepts a retry with the previous epoch', async () => {
    const fixture = await TransactionFixture.start()
    const first = await fixture.init()
    await fixture.add(first, PARTITIONS_A, 2)
    expect(await fixture.end(first, true, 2)).toMatchObject({ error: 'NONE', producerEpoch: 1 })
    expect((await fixture.end(first, true, 2)).error).toBe('CONCURRENT_TRANSACTIONS')
    expect(await fixture.complete()).toMatchObject({ producerEpoch: 1, clientVersion: 2 })
    expect(await fixture.end(first, true, 2)).toMatchObject({ error: 'NONE', producerEpoch: 1 })
    expect((await fixture.end(first, false, 2)).error).toBe('INVALID_TXN_STATE')
    expect(await fixture.add(first, PARTITIONS_A, 2)).toBe('PRODUCER_FENCED')
    const second = bumpEpoch(first)
    expect((await fixture.end(second, true, 2)).error).toBe('INVALID_TXN_STATE')
    expect(await fixture.add(second, PARTITIONS_A, 2)).toBe('NONE')
  })

  it('G8: allows aborting an empty transaction in version 2', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    expect(await fixture.end(producer, false, 2)).toMatchObject({ error: 'NONE', producerEpoch: 1 })
    expect(await fixture.complete()).toMatchObject({ partitions: [], isCommit: false })
    expect(await fixture.end(bumpEpoch(producer), false, 2)).toMatchObject({
      error: 'NONE',
      producerEpoch: 2,
    })
    await fixture.complete()
    expect(fixture.state).toBe('CompleteAbort 1000/2')
  })

  it('G11: verifies which partitions belong to the transaction', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    expect(await fixture.verify(producer, PARTITIONS_A)).toMatchObject({
      error: 'NONE',
      missing: PARTITIONS_A,
    })
    await fixture.add(producer, PARTITIONS_B)
    const requested = [...PARTITIONS_A, { topic: 'b', partitions: [1, 3] }]
    const missing = [...PARTITIONS_A, { topic: 'b', partitions: [3] }]
    expect(await fixture.verify(producer, requested)).toMatchObject({ error: 'NONE', missing })
    expect(await fixture.verify(bumpEpoch(producer), PARTITIONS_B)).toMatchObject({
      error: 'PRODUCER_FENCED',
    })
    await fixture.end(producer, true)
    expect(await fixture.verify(producer, PARTITIONS_B)).toMatchObject({ error: 'CONCURRENT_TRANSACTIONS' })
    await fixture.complete()
    expect(await fixture.verify(producer, PARTITIONS_B)).toMatchObject({
      error: 'NONE',
      missing: PARTITIONS_B,
    })
  })

  it('writes nothing for partitions that were already added', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    await fixture.add(producer, [...PARTITIONS_A, ...PARTITIONS_B])
    const { endOffset } = fixture.log
    expect(await fixture.add(producer, PARTITIONS_B)).toBe('NONE')
    expect(fixture.log.endOffset).toBe(endOffset)
  })

  it('G10: aborts a transaction that times out and fences its producer', async () => {
    const fixture = await TransactionFixture.start({ timeoutCheckMs: 1000 })
    const producer = await fixture.init(null, 5000)
    await fixture.add(producer, PARTITIONS_A)
    fixture.environment.advance(5000)
    expect(fixture.state).toBe('Ongoing 1000/0')
    fixture.environment.advance(1000)
    expect(fixture.state).toBe('PrepareAbort 1000/1')
    await fixture.complete()
    expect((await fixture.end(producer, true)).error).toBe('PRODUCER_FENCED')
    expect(await fixture.add(producer, PARTITIONS_A)).toBe('PRODUCER_FENCED')
    expect(await fixture.init(producer)).toMatchObject({ error: 'NONE', producerEpoch: 1 })
  })

  it('requests the markers only after the prepare record is committed', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    await fixture.add(producer, PARTITIONS_A)
    fixture.log.isAutoCommitting = false
    const ended = fixture.end(producer, true)
    expect([fixture.state, fixture.effects.length]).toEqual(['PrepareCommit 1000/0', 0])
    fixture.log.commitTo()
    expect(fixture.effects.length).toBe(1)
    expect((await ended).error).toBe('NONE')
  })
})

describe('while a transaction is being completed', () => {
  /** Commits a transaction with EndTxn at `clientVersion` and leaves its markers unwritten. */
  async function prepareCommit(clientVersion: number) {
    const fixture = await TransactionFixture.start({ completionWaitMs: 100 })
    const old = await fixture.init()
    await fixture.add(old, PARTITIONS_A, clientVersion)
    const { producerId, producerEpoch } = await fixture.end(old, true, clientVersion)
    return {
      rig: fixture,
      old,
      current: { producerId, producerEpoch },
      other: { producerId: 7, producerEpoch: 0 },
    }
  }

  it('G8: EndTxn in version 2 returns CONCURRENT_TRANSACTIONS before validating the producer', async () => {
    const { rig: fixture, old, current, other } = await prepareCommit(2)
    for (const producer of [old, current, other, bumpEpoch(current, 5)])
      for (const isCommit of [true, false])
        expect((await fixture.end(producer, isCommit, 2)).error).toBe('CONCURRENT_TRANSACTIONS')
    await fixture.complete()
    expect((await fixture.end(other, false, 2)).error).toBe('INVALID_PRODUCER_ID_MAPPING')
    expect((await fixture.end(bumpEpoch(current, 5), false, 2)).error).toBe('PRODUCER_FENCED')
    expect((await fixture.end(old, false, 2)).error).toBe('INVALID_TXN_STATE')
    expect((await fixture.end(current, false, 2)).error).toBe('NONE')
  })

  it('G8: EndTxn before version 2 validates the producer first', async () => {
    const { rig: fixture, old, other } = await prepareCommit(0)
    expect((await fixture.end(bumpEpoch(old), true)).error).toBe('PRODUCER_FENCED')
    expect((await fixture.end(other, true)).error).toBe('INVALID_PRODUCER_ID_MAPPING')
  })

  it('G7: AddPartitionsToTxn and InitProducerId wait, then return CONCURRENT_TRANSACTIONS', async () => {
    const { rig: fixture, old, current, other } = await prepareCommit(2)
    const adding = [old, current, other].map((producer) => fixture.add(producer, PARTITIONS_B, 2))
    const initializing = [old, current, other].map((producer) => fixture.init(producer))
    fixture.environment.advance(100)
    for (const error of await Promise.all(adding)) expect(error).toBe('CONCURRENT_TRANSACTIONS')
    for (const { error } of await Promise.all(initializing)) expect(error).toBe('CONCURRENT_TRANSACTIONS')
  })

  it('G7: waiting requests are validated against the producer ID and epoch after completion', async () => {
    const { rig: fixture, old, current, other } = await prepareCommit(2)
    const adding = [old, other, current].map((producer) => fixture.add(producer, PARTITIONS_B, 2))
    await fixture.complete()
    expect(await Promise.all(adding)).toEqual(['PRODUCER_FENCED', 'INVALID_PRODUCER_ID_MAPPING', 'NONE'])
  })

  it('G8: the replacement for an exhausted producer ID is valid as soon as EndTxn returns it', async () => {
    const fixture = await TransactionFixture.start()
    let producer: ProducerIdAndEpoch = await fixture.init()
    while (producer.producerEpoch < 32_766) producer = await fixture.init(producer)
    await fixture.add(producer, PARTITIONS_A, 2)
    const fresh = await fixture.end(producer, true, 2)
    expect(fresh.producerEpoch).toBe(0)
    expect((await fixture.end(fresh, false, 2)).error).toBe('CONCURRENT_TRANSACTIONS')
    const added = fixture.add(fresh, PARTITIONS_B, 2)
    const initialized = fixture.init(fresh)
    await fixture.complete()
    expect(await added).toBe('NONE')
    await fixture.complete()
    expect((await initialized).error).toBe('NONE')
  })
})

describe('after a restart', () => {
  it('requests the markers of a prepared transaction again, but not those of a completed one', async () => {
    const before = await TransactionFixture.start()
    const producer = await before.init()
    await before.add(producer, PARTITIONS_B)
    await before.end(producer, true)
    const fixture = await before.restart()
    expect(fixture.state).toBe('PrepareCommit 1000/0')
    expect(fixture.effects).toEqual(before.effects)
    const { transactionalId } = fixture.effects[0]!
    expect([before, fixture].map(({ machine }) => machine.needsBarrier(transactionalId))).toEqual([
      false,
      true,
    ])
    await fixture.complete()
    expect(fixture.machine.needsBarrier(transactionalId)).toBe(false)
    const again = await fixture.restart()
    expect([again.state, again.effects.length]).toEqual(['CompleteCommit 1000/0', 0])
  })

  it('resumes an open transaction and still enforces its timeout', async () => {
    const before = await TransactionFixture.start()
    const producer = await before.init(null, 5000)
    await before.add(producer, PARTITIONS_A)
    const fixture = await before.restart({ timeoutCheckMs: 1000 })
    expect(await fixture.add(producer, PARTITIONS_B)).toBe('NONE')
    fixture.environment.advance(6000)
    expect(fixture.effects).toMatchObject([
      { isCommit: false, partitions: [...PARTITIONS_A, ...PARTITIONS_B] },
    ])
  })

  it('restores the same transaction state from the log', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    await fixture.add(producer, PARTITIONS_A, 2)
    await fixture.end(producer, true, 2)
    await fixture.complete()
    await fixture.add(bumpEpoch(producer), PARTITIONS_B, 2)
    void fixture.init(bumpEpoch(producer))
    expect(fixture.state).toBe('PrepareAbort 1000/2')
    expect((await fixture.restart()).machine.records).toEqual(fixture.machine.records)
  })

  it('does not let the report of written markers time out, because a retry could complete the next transaction', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    await fixture.add(producer, PARTITIONS_A)
    await fixture.end(producer, true)
    fixture.log.isAutoCommitting = false
    const reply = fixture.submit({ ...producer, kind: 'markers-written', transactionalId: 't' })
    fixture.environment.advance(6_000)
    expect(await reply).toEqual({ kind: 'markers-written' })
  })

  it('gives a new producer ID to a producer whose last epoch was used up by a timeout', async () => {
    const first = await TransactionFixture.start()
    await first.init(null, 1_000)
    const record = { ...first.machine.records.get('t')!, producerId: 7, producerEpoch: PRODUCER_EPOCH_MAX }
    first.log.append(encodeBatch({ records: [transactionCodec.encode({ transactionalId: 't', record })] }))
    const fixture = await first.restart()
    await fixture.add(record, PARTITIONS_A, 2)
    fixture.environment.advance(20_000)
    await until(() => fixture.effects.length > 0, { environment: fixture.environment })
    await fixture.complete()
    expect(await fixture.add(bumpEpoch(record), PARTITIONS_A, 2)).toBe('PRODUCER_FENCED')
    expect((await fixture.end(bumpEpoch(record), false, 2)).error).toBe('PRODUCER_FENCED')
    const renewed = { error: 'NONE', producerId: 1000, producerEpoch: 0 }
    expect(await fixture.end(record, false, 2)).toMatchObject(renewed)
    expect(await fixture.end(record, false, 2)).toMatchObject(renewed)
    expect(await fixture.add(renewed, PARTITIONS_A, 2)).toBe('NONE')
  })

  it('ignores a duplicate report of written markers', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    await fixture.add(producer, PARTITIONS_A)
    await fixture.end(producer, true)
    const { producerId, producerEpoch } = await fixture.complete()
    await fixture.add(producer, PARTITIONS_B)
    const { endOffset } = fixture.log
    await fixture.submit({ kind: 'markers-written', transactionalId: 't', producerId, producerEpoch })
    expect(fixture.log.endOffset).toBe(endOffset)
  })
})

describe('transactional ids', () => {
  it('G5: expire when idle, unless a transaction is open', async () => {
    const fixture = await TransactionFixture.start({
      idExpirationMs: 10_000,
      expirationCheckMs: 1000,
      timeoutCheckMs: 1e9,
    })
    const producer = await fixture.init()
    fixture.environment.advance(9000)
    await fixture.add(producer, PARTITIONS_A)
    fixture.environment.advance(20_000)
    expect(fixture.state).toBe('Ongoing 1000/0')
    await fixture.end(producer, true)
    await fixture.complete()
    fixture.environment.advance(11_000)
    expect(fixture.state).toBe('none')
    expect((await fixture.end(producer, true)).error).toBe('INVALID_PRODUCER_ID_MAPPING')
    expect((await fixture.restart()).state).toBe('none')
  })

  it('can be filtered by state, producer ID and transaction duration', async () => {
    const fixture = await TransactionFixture.start()
    const producer = await fixture.init()
    const listAll: ListCommand = {
      kind: 'list',
      states: new Set(),
      producerIds: new Set(),
      durationMs: -1,
    }
    const listed = { transactionalId: 't', producerId: 1000, state: 'Ongoing' }
    await fixture.add(producer, PARTITIONS_A)
    fixture.environment.advance(1000)
    expect(await fixture.submit(listAll)).toEqual({ kind: 'list', transactions: [listed] })
    expect(await fixture.submit({ ...listAll, durationMs: 999 })).toMatchObject({ transactions: [listed] })
    const filters: Partial<ListCommand>[] = [
      { durationMs: 1000 },
      { producerIds: new Set([1]) },
      { states: new Set(['Empty']) },
    ]
    for (const filter of filters)
      expect(await fixture.submit({ ...listAll, ...filter })).toEqual({ kind: 'list', transactions: [] })
  })
})

describe('memory of transactional IDs', () => {
  const init = (transactionalId: string) =>
    ({ kind: 'init', transactionalId, timeoutMs: 60_000, expected: null, freshProducerId: 7 }) as const

  it('returns a retriable error for a new ID at the limit and still serves existing IDs', async () => {
    const fixture = await TransactionFixture.start({ memoryBytesMax: 3_000 })
    expect(await fixture.submit(init('a'))).toMatchObject({ error: 'NONE' })
    expect(await fixture.submit(init('b'))).toMatchObject({ error: 'NONE' })
    expect(await fixture.submit(init('c'))).toMatchObject({ error: 'COORDINATOR_NOT_AVAILABLE' })
    expect(await fixture.submit(init('a'))).toMatchObject({ error: 'NONE' })
  })

  it("leaves memory for other users, and frees a user's share when its IDs expire", async () => {
    const fixture = await TransactionFixture.start({ memoryBytesMax: 6_000, userMemoryPercent: () => 50 })
    const initAs = (user: string, id: string) => fixture.submit({ ...init(id), user })
    expect(await initAs('mallory', 'a')).toMatchObject({ error: 'NONE' })
    expect(await initAs('mallory', 't')).toMatchObject({ error: 'NONE' })
    expect(await initAs('mallory', 'c')).toMatchObject({ error: 'COORDINATOR_NOT_AVAILABLE' })
    const many = [{ topic: 't', partitions: Array.from({ length: 100 }, (_, index) => index) }]
    expect(await fixture.add({ producerId: 7, producerEpoch: 0 }, many)).toBe('COORDINATOR_NOT_AVAILABLE')
    expect(await initAs('alice', 'd')).toMatchObject({ error: 'NONE' })
    fixture.machine.apply({ transactionalId: 'a', record: null })
    expect(await initAs('mallory', 'c')).toMatchObject({ error: 'NONE' })
  })

  it('counts the partitions of an open transaction, which can still end at the limit', async () => {
    const fixture = await TransactionFixture.start({ memoryBytesMax: 3_000 })
    const producer = await fixture.init()
    const many = [{ topic: 't', partitions: Array.from({ length: 200 }, (_, index) => index) }]
    expect(await fixture.add(producer, [{ topic: 't', partitions: [0] }])).toBe('NONE')
    expect(await fixture.add(producer, many)).toBe('COORDINATOR_NOT_AVAILABLE')
    expect((await fixture.end(producer, true)).error).toBe('NONE')
    await fixture.complete()
    expect(fixture.state).toMatch(/^CompleteCommit/)
  })

  it('is freed when an ID expires and when the state machine closes', async () => {
    const memory = new MemoryPool()
    const machine = new TransactionMachine(TRANSACTION_CONFIG_DEFAULTS, memory)
    const fixture = await TransactionFixture.start()
    await fixture.init()
    const record = fixture.machine.records.get('t')!
    machine.apply({ transactionalId: 't', record })
    const usedBytes = memory.usedBytes
    expect(usedBytes).toBeGreaterThan(1_000)
    machine.apply({ transactionalId: 't', record: null })
    expect(memory.usedBytes).toBe(0)
    machine.apply({ transactionalId: 't', record })
    machine.close()
    expect(memory.usedBytes).toBe(0)
  })
})

it('processes many transaction timeouts and ID expirations in bounded steps', async () => {
  const fixture = await TransactionFixture.start()
  const { producerId } = await fixture.init()
  const [record] = fixture.machine.records.values()
  const machine = new TransactionMachine(TRANSACTION_CONFIG_DEFAULTS)
  const now = {
    wallMs: record!.updatedMs + 2 ** 40,
    monotonicMs: 0,
    featureLevel: 1,
    uniqueId: () => '',
    random: () => 0,
  }
  const cases = [
    { state: 'Ongoing', kind: 'timeouts-due' },
    { state: 'Empty', kind: 'expirations-due' },
  ] as const
  for (const { state, kind } of cases) {
    for (let id = 0; id < 1200; id++)
      machine.apply({ transactionalId: `${state}${id}`, record: { ...record!, state, producerId } })
    const counts: number[] = []
    for (let delayMs = 0; delayMs < 1000; ) {
      const { events, timers } = machine.decide({ kind }, -1, now)
      counts.push(events.length)
      for (const event of events) machine.apply(event)
      delayMs = timers[0]!.delayMs!
    }
    expect(Math.max(...counts)).toBeLessThanOrEqual(25)
    expect(counts.reduce((sum, count) => sum + count)).toBe(1200)
  }
})
