import { describe, expect, test } from 'vitest'
import { stallMsMax, TransferRateMonitor } from './transfer-rate-monitor.ts'

/** Checks a steady transfer every 5 s. Returns the time at which it is too slow, or null if it never is. */
function slowAfterMs(bytesPerCheck: number, isContended = false): number | null {
  const monitor = new TransferRateMonitor()
  let bytes = 0
  for (let nowMs = 0; nowMs <= 300_000; nowMs += 5000) {
    if (monitor.isTooSlow(7, bytes, nowMs, isContended)) return nowMs
    bytes += bytesPerCheck
  }
  return null
}

describe('TransferRateMonitor', () => {
  test('flags a transfer below 1 KiB/s after 30 s', () => {
    expect(slowAfterMs(1)).toBe(30_000)
    expect(slowAfterMs(5 * 1024 - 1)).toBe(30_000)
    expect(slowAfterMs(5 * 1024)).toBe(null)
  })

  test('requires a higher rate within 5 s if other clients are waiting', () => {
    expect(slowAfterMs(5 * 1024, true)).toBe(5000)
    expect(slowAfterMs(5 * 256 * 1024, true)).toBe(null)
    expect([stallMsMax(false), stallMsMax(true)]).toEqual([30_000, 5000])
  })

  test('does not let an initial burst make up for a later stall', () => {
    const monitor = new TransferRateMonitor()
    monitor.isTooSlow(1, 0, 0, false)
    expect(monitor.isTooSlow(1, 10_000_000, 30_000, false)).toBe(false)
    expect(monitor.isTooSlow(1, 10_000_010, 60_000, false)).toBe(true)
  })

  test('resets when the transfer changes or ends', () => {
    const monitor = new TransferRateMonitor()
    for (let item = 0; item < 50; item++)
      expect(monitor.isTooSlow(item, item, item * 29_000, false)).toBe(false)
    monitor.isTooSlow(3, 0, 0, false)
    monitor.isTooSlow(-1, 0, 20_000, false)
    expect(monitor.isTooSlow(3, 0, 40_000, false)).toBe(false)
  })
})
