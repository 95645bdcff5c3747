import { expect, it } from 'vitest'
import { systemEnvironment } from './environment.ts'
import { JumpGuardedClock } from './jump-guarded-clock.ts'

const HOUR_MS = 3_600_000

function createFixture() {
  const time = { wallMs: 1_000_000, monotonicMs: 0 }
  const steps: number[] = []
  const environment = {
    ...systemEnvironment,
    wallMs: () => time.wallMs,
    monotonicMs: () => time.monotonicMs,
  }
  const clock = new JumpGuardedClock(environment, (aheadMs) => steps.push(aheadMs))
  /** Advances time by `ms`, makes the wall clock jump by a further `stepMs`, and reads the clock. */
  const advance = (ms: number, stepMs = 0): number => {
    time.monotonicMs += ms
    time.wallMs += ms + stepMs
    return clock.read()
  }
  return { advance, steps }
}

it('ignores a forward jump of the wall clock for one hour', () => {
  const { advance, steps } = createFixture()
  expect(advance(10)).toBe(1_000_010)
  expect(advance(10, 24 * HOUR_MS)).toBe(1_000_020)
  expect(advance(HOUR_MS / 2)).toBe(1_000_020 + HOUR_MS / 2)
  expect(advance(HOUR_MS / 2)).toBe(1_000_020 + 25 * HOUR_MS)
  expect(steps).toEqual([24 * HOUR_MS])
})

it('follows a backward jump of the wall clock immediately', () => {
  const { advance } = createFixture()
  advance(0, 5 * HOUR_MS)
  expect(advance(10, -5 * HOUR_MS)).toBe(1_000_010)
  expect(advance(10, -HOUR_MS)).toBe(1_000_020 - HOUR_MS)
  expect(advance(10, HOUR_MS)).toBe(1_000_030 - HOUR_MS)
})
