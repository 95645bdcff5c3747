import { describe, expect, it } from 'vitest'
import { TransactionRig } from '../../../../test/support/transaction-rig.ts'
import { ByteAccount } from '../../../base/byte-account.ts'
import { TRANSACTION_CONFIG_DEFAULTS } from './transaction-config.ts'
import { TransactionMachine } from './transaction-machine.ts'

it('expires a transactional id by the expiry time, not by the wall clock', async () => {
  const rig = await TransactionRig.start()
  await rig.init()
  const [record] = rig.machine.records.values()
  const now = { wallMs: record!.updatedMs + 2 ** 40, monotonicMs: 0, uniqueId: () => '', random: () => 0 }
  const expiredAt = (ms: number) =>
    rig.machine.decide({ kind: 'expirations-due' }, -1, { ...now, expiryMs: () => ms }).events.length
  expect([expiredAt(record!.updatedMs), expiredAt(now.wallMs)]).toEqual([0, 1])
})

describe('the timeout of a transaction', () => {
  const STARTED_MS = 1_000_000_000
  const DAY_MS = 86_400_000

  async function opened(isLoaded: boolean) {
    const rig = await TransactionRig.start()
    await rig.init()
    const [record] = rig.machine.records.values()
    const machine = new TransactionMachine(TRANSACTION_CONFIG_DEFAULTS, new ByteAccount(2 ** 30))
    const isAborted = (wallMs: number, monotonicMs: number): boolean => {
      const now = { wallMs, monotonicMs, uniqueId: () => '', random: () => 0 }
      return machine.decide({ kind: 'timeouts-due' }, -1, now).events.length > 0
    }
    if (!isLoaded) isAborted(STARTED_MS, 0)
    machine.apply({ transactionalId: 't', record: { ...record!, state: 'Ongoing', startedMs: STARTED_MS } })
    return { isAborted, timeoutMs: record!.timeoutMs }
  }

  it.each([-DAY_MS, DAY_MS])('is not affected by a clock step of %d ms', async (stepMs) => {
    const { isAborted, timeoutMs } = await opened(false)
    expect(isAborted(STARTED_MS + stepMs, timeoutMs)).toBe(false)
    expect(isAborted(STARTED_MS + stepMs, timeoutMs + 1)).toBe(true)
  })

  it('includes the time before a failover', async () => {
    const { isAborted, timeoutMs } = await opened(true)
    expect(isAborted(STARTED_MS + timeoutMs, 0)).toBe(false)
    expect(isAborted(STARTED_MS + timeoutMs + 1, 1)).toBe(true)
  })

  it('starts again after a failover if the stored start is in the future', async () => {
    const { isAborted, timeoutMs } = await opened(true)
    expect(isAborted(STARTED_MS - DAY_MS, 0)).toBe(false)
    expect(isAborted(STARTED_MS - DAY_MS, timeoutMs + 1)).toBe(true)
  })
})
