import { expect, it, vi } from 'vitest'
import { Lease } from './lease.ts'

it('loses a lease instead of renewing it if the process was paused until its expiry', () => {
  const time = { monotonicMs: () => 0, setTimer: vi.fn((_: number, _run: () => void) => ({ cancel() {} })) }
  const renew = vi.fn(async () => true)
  const onLost = vi.fn()
  const lease = new Lease({ time, durationMs: 1_000, startMs: 0, renew, onLost })
  time.monotonicMs = () => 750
  time.setTimer.mock.lastCall![1]()
  lease.checkExpiry()
  expect(renew).not.toHaveBeenCalled()
  expect(onLost).toHaveBeenCalledOnce()
})
