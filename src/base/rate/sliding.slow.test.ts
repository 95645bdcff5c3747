import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { createEmptyRow, type Meter } from './meter.ts'
import { SlidingCounterMeter } from './sliding-counter-meter.ts'
import { SlidingLogMeter } from './sliding-log-meter.ts'

const WINDOW_MS = 60_000
const START_MS = 1_766_000_000_000

/** Generates request arrival times in ascending order. */
type Traffic = (limit: number, random: () => number) => Generator<number, void, undefined>

/** Poisson arrivals at `loadFactor` times the limit. */
function steady(loadFactor: number): Traffic {
  return function* (limit, random) {
    for (let ms = 0; ; ms += (-Math.log(1 - random()) * WINDOW_MS) / (limit * loadFactor)) yield ms
  }
}

/** Short bursts of at least half the limit, separated by idle periods. */
const bursts: Traffic = function* (limit, random) {
  for (let ms = 0; ; ms += random() * WINDOW_MS) {
    const durationMs = 1 + random() * 5_000
    const count = Math.ceil(limit * (0.5 + random()))
    for (let index = 0; index < count; index++) yield ms + (durationMs * index) / count
    ms += durationMs
  }
}

/** A burst of the full limit just before the end of each window. */
const edges: Traffic = function* (limit) {
  for (let window = 1; ; window++)
    for (let index = 0; index < limit; index++) yield window * WINDOW_MS - 100 + (100 * index) / limit
}

/** A rate that oscillates between nearly zero and three times the limit. */
const waves: Traffic = function* (limit, random) {
  for (let ms = 0; ; ) {
    yield ms
    const rate = (limit / WINDOW_MS) * (0.1 + 3 * Math.sin(ms / 200_000) ** 2)
    ms += -Math.log(1 - random()) / rate
  }
}

const TRAFFIC: readonly (readonly [name: string, traffic: Traffic])[] = [
  ['slightly below the limit', steady(0.95)],
  ['slightly above the limit', steady(1.2)],
  ['ten times the limit', steady(10)],
  ['bursts', bursts],
  ['bursts at window boundaries', edges],
  ['waves', waves],
]

/**
 * Runs traffic through a meter. Returns the number of allowed requests, in total and in the busiest interval
 * of `durationMs`.
 */
function run(meter: Meter, traffic: Traffic, windowCount: number, durationMs = WINDOW_MS) {
  const row = createEmptyRow(meter)
  const allowed: number[] = []
  let worst = 0
  let first = 0
  for (const ms of traffic(meter.limit, seededRandom(7))) {
    if (ms > windowCount * WINDOW_MS) return { total: allowed.length, worst }
    const nowMs = START_MS + Math.floor(ms)
    meter.advance(row, nowMs)
    if (meter.waitMs(row, 1, nowMs) > 0) continue
    meter.charge(row, 1, nowMs)
    allowed.push(nowMs)
    while (allowed[first]! <= nowMs - durationMs) first++
    worst = Math.max(worst, allowed.length - first)
  }
  throw new Error('the traffic generator ended early')
}

/** Reference model: returns the number of requests that an exact sliding window allows. */
function exact(limit: number, traffic: Traffic, windowCount: number): number {
  const allowed: number[] = []
  for (const ms of traffic(limit, seededRandom(7))) {
    if (ms > windowCount * WINDOW_MS) break
    const nowMs = START_MS + Math.floor(ms)
    if ((allowed.at(-limit) ?? 0) <= nowMs - WINDOW_MS) allowed.push(nowMs)
  }
  return allowed.length
}

describe.each(TRAFFIC)('%s', (_name, traffic) => {
  it.each([1, 10, 256])('a sliding log is exact at a limit of %i', (limit) => {
    const { total, worst } = run(new SlidingLogMeter(limit, WINDOW_MS), traffic, 100)
    expect(worst).toBeLessThanOrEqual(limit)
    expect(total).toBe(exact(limit, traffic, 100))
  })

  it.each([1_000, 10_000])('a sliding counter is accurate to one percent at a limit of %i', (limit) => {
    const windowCount = limit === 1_000 ? 60 : 6
    const meter = new SlidingCounterMeter(limit, WINDOW_MS, 60, 'interpolate')
    // Quota is freed at most one sub-window early.
    const { total, worst } = run(meter, traffic, windowCount, (WINDOW_MS / 60) * 59)
    const expected = exact(limit, traffic, windowCount)
    expect(Math.abs(total - expected) / expected).toBeLessThanOrEqual(0.01)
    expect(worst).toBeLessThanOrEqual(limit)
  })

  it.each([300, 10_000])('a conservative sliding counter never exceeds a limit of %i', (limit) => {
    const { worst } = run(new SlidingCounterMeter(limit, WINDOW_MS, 60, 'conservative'), traffic, 6)
    expect(worst).toBeLessThanOrEqual(limit)
  })
})
