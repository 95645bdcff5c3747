import { afterEach, describe, expect, it, vi } from 'vitest'
import { systemEnvironment } from './environment.ts'

/** Counts the timers that keep this process alive. */
function liveTimers(): number {
  return process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length
}

const DAY_MS = 86_400_000

afterEach(() => {
  vi.useRealTimers()
})

describe('system timers', () => {
  it('a timer with a delay does not keep the process alive', () => {
    const before = liveTimers()
    const timer = systemEnvironment.setTimer(60_000, () => {})
    expect(liveTimers()).toBe(before)
    timer.cancel()
  })

  it('a zero-delay timer keeps the process alive, so that a shutdown can finish', () => {
    const before = liveTimers()
    const timer = systemEnvironment.setTimer(0, () => {})
    expect(liveTimers()).toBe(before + 1)
    timer.cancel()
    expect(liveTimers()).toBe(before)
  })
  it('a timer beyond the 24.8-day limit of setTimeout does not fire early', () => {
    vi.useFakeTimers()
    let calls = 0
    systemEnvironment.setTimer(60 * DAY_MS, () => calls++)
    vi.advanceTimersByTime(60 * DAY_MS - 1)
    expect(calls).toBe(0)
    vi.advanceTimersByTime(1)
    expect(calls).toBe(1)
    vi.advanceTimersByTime(100 * DAY_MS)
    expect(calls).toBe(1)
  })

  it('a timer can be cancelled after more than 24.8 days', () => {
    vi.useFakeTimers()
    let calls = 0
    const timer = systemEnvironment.setTimer(60 * DAY_MS, () => calls++)
    vi.advanceTimersByTime(50 * DAY_MS)
    timer.cancel()
    vi.advanceTimersByTime(50 * DAY_MS)
    expect(calls).toBe(0)
    expect(vi.getTimerCount()).toBe(0)
  })
})
