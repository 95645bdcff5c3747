import { expect, it } from 'vitest'
import { SteadyClock } from './steady-clock.ts'

const START_MS = 1_766_000_000_000

it('follows the wall clock, including forward jumps', () => {
  const clock = new SteadyClock()
  expect(clock.read(START_MS, 500.25)).toBe(START_MS)
  expect(clock.read(START_MS + 1000, 1500.25)).toBe(START_MS + 1000)
  expect(clock.read(START_MS + 90_000, 2500.25)).toBe(START_MS + 90_000)
})

it('slows down after a backward jump until the wall clock catches up', () => {
  const clock = new SteadyClock()
  clock.read(START_MS, 0)
  const backMs = 60_000
  let beforeMs = START_MS
  for (let elapsedMs = 1000; elapsedMs <= 20 * backMs; elapsedMs += 1000) {
    const nowMs = clock.read(START_MS - backMs + elapsedMs, elapsedMs)
    expect(nowMs - beforeMs).toBeGreaterThanOrEqual(899)
    beforeMs = nowMs
  }
  expect(beforeMs).toBe(START_MS + 19 * backMs)
})

it('follows a backward jump of more than an hour', () => {
  const clock = new SteadyClock()
  clock.read(START_MS + 1e10, 0)
  expect(clock.read(START_MS, 10)).toBe(START_MS)
})
