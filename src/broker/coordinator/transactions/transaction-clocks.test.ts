import { describe, expect, it } from 'vitest'
import { TransactionFixture } from '../../../../test/support/fixtures/transaction-fixture.ts'
import { TRANSACTION_CONFIG_DEFAULTS } from './transaction-config.ts'
import { TransactionMachine } from './transaction-machine.ts'

it('expires a transactional id by the expiry time, not by the wall clock', async () => {
  const fixture = await TransactionFixture.start()
  await fixture.init()
  const [record] = fixture.machine.records.values()
  const context = {
    wallMs: record!.updatedMs + 2 ** 40,
    monotonicMs: 0,
    featureLevel: 1,
    uniqueId: () => '',
    random: () => 0,
  }
  const expiredAt = (ms: number) =>
    fixture.machine.decide({ kind: 'expirations-due' }, -1, { ...context, expiryMs: () => ms }).events.length
  expect([expiredAt(record!.updatedMs), expiredAt(context.wallMs)]).toEqual([0, 1])
})

describe('transaction timeout', () => {
  const STARTED_MS = 1_000_000_000
  const DAY_MS = 86_400_000

  async function openTransaction(isLoaded: boolean) {
    const fixture = await TransactionFixture.start()
    await fixture.init()
    const [record] = fixture.machine.records.values()
    const machine = new TransactionMachine(TRANSACTION_CONFIG_DEFAULTS)
    const isAborted = (wallMs: number, monotonicMs: number): boolean => {
      const context = { wallMs, monotonicMs, featureLevel: 1, uniqueId: () => '', random: () => 0 }
      return machine.decide({ kind: 'timeouts-due' }, -1, context).events.length > 0
    }
    if (!isLoaded) isAborted(STARTED_MS, 0)
    machine.apply({ transactionalId: 't', record: { ...record!, state: 'Ongoing', startedMs: STARTED_MS } })
    return { isAborted, timeoutMs: record!.timeoutMs }
  }

  it.each([-DAY_MS, DAY_MS])('is not affected by a clock step of %d ms', async (stepMs) => {
    const { isAborted, timeoutMs } = await openTransaction(false)
    expect(isAborted(STARTED_MS + stepMs, timeoutMs)).toBe(false)
    expect(isAborted(STARTED_MS + stepMs, timeoutMs + 1)).toBe(true)
  })

  it('includes the time before a failover', async () => {
    const { isAborted, timeoutMs } = await openTransaction(true)
    expect(isAborted(STARTED_MS + timeoutMs, 0)).toBe(false)
    expect(isAborted(STARTED_MS + timeoutMs + 1, 1)).toBe(true)
  })

  it('starts again after a failover if the stored start is in the future', async () => {
    const { isAborted, timeoutMs } = await openTransaction(true)
    expect(isAborted(STARTED_MS - DAY_MS, 0)).toBe(false)
    expect(isAborted(STARTED_MS - DAY_MS, timeoutMs + 1)).toBe(true)
  })
})
