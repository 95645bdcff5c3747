import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { createMeter, type LimitDefinition } from './limit-definition.ts'
import { createEmptyRow, type Meter, type MeterRow } from './meter.ts'

const WINDOW_MS = 10_000
const START_MS = 1_766_000_003_217

const LIMITS: readonly (readonly [name: string, definition: LimitDefinition])[] = [
  ['token bucket', { limit: 30, window: '10s' }],
  ['GCRA', { algorithm: 'gcra', limit: 30, window: '10s', burst: 7 }],
  ['fixed window', { algorithm: 'fixed_window', limit: 30, window: '10s' }],
  ['sliding log', { algorithm: 'sliding_log', limit: 30, window: '10s' }],
  ['sliding counter', { algorithm: 'sliding_counter', limit: 300, window: '10s' }],
  [
    'conservative counter',
    { algorithm: 'sliding_counter', limit: 300, window: '10s', parts: 7, rounding: 'conservative' },
  ],
  ['concurrency', { algorithm: 'concurrency', limit: 30, lease: '10s' }],
]

/**
 * Runs steps against a rate limit, charging each step's cost after its delay if the limit allows it. Returns
 * the time of the last step.
 */
function replay(
  meter: Meter,
  row: MeterRow,
  steps: readonly (readonly [afterMs: number, cost: number])[],
): number {
  let nowMs = START_MS
  for (const [afterMs, cost] of steps) {
    nowMs += afterMs
    meter.advance(row, nowMs)
    if (meter.waitMs(row, cost, nowMs) === 0) meter.charge(row, cost, nowMs)
  }
  return nowMs
}

const STEPS = fc.array(fc.tuple(fc.nat(3_000), fc.integer({ min: 1, max: 12 })), { maxLength: 80 })

function isAllowed(meter: Meter, row: MeterRow, cost: number, nowMs: number): boolean {
  const copy = { cells: row.cells.slice(), at: 0 }
  meter.advance(copy, nowMs)
  return meter.waitMs(copy, cost, nowMs) === 0
}

describe.each(LIMITS)('%s', (_name, definition) => {
  const meter = createMeter(definition)

  it('allows a request after the returned wait, and not before', () => {
    fc.assert(
      fc.property(STEPS, fc.integer({ min: 1, max: meter.limit }), (steps, cost) => {
        const row = createEmptyRow(meter)
        const nowMs = replay(meter, row, steps)
        const waitMs = Math.ceil(meter.waitMs(row, cost, nowMs))
        expect(isAllowed(meter, row, cost, nowMs + waitMs)).toBe(true)
        if (waitMs > 1) expect(isAllowed(meter, row, cost, nowMs + waitMs - 2)).toBe(false)
      }),
    )
  })

  it('allows exactly the remaining quota', () => {
    fc.assert(
      fc.property(STEPS, (steps) => {
        const row = createEmptyRow(meter)
        const nowMs = replay(meter, row, steps)
        const free = meter.available(row, nowMs)
        expect(free).toBeGreaterThanOrEqual(0)
        expect(isAllowed(meter, row, free, nowMs)).toBe(true)
        expect(isAllowed(meter, row, free + 1, nowMs)).toBe(false)
      }),
    )
  })

  it('restores the full quota within two windows, even after the clock jumps back', () => {
    fc.assert(
      fc.property(STEPS, fc.nat(1e10), (steps, backMs) => {
        const row = createEmptyRow(meter)
        const nowMs = replay(meter, row, steps) - backMs
        meter.advance(row, nowMs)
        expect(isAllowed(meter, row, meter.limit, nowMs + 2 * WINDOW_MS)).toBe(true)
      }),
    )
  })

  it('refunds a negative charge', () => {
    fc.assert(
      fc.property(STEPS, fc.integer({ min: 1, max: meter.limit }), (steps, cost) => {
        const row = createEmptyRow(meter)
        const nowMs = replay(meter, row, steps)
        const free = meter.available(row, nowMs)
        if (free < cost) return
        meter.charge(row, cost, nowMs)
        expect(meter.available(row, nowMs)).toBe(free - cost)
        meter.charge(row, -cost, nowMs)
        expect(meter.available(row, nowMs)).toBe(free)
      }),
    )
  })

  it('never allows a cost above the limit', () => {
    expect(meter.waitMs(createEmptyRow(meter), meter.limit + 1, START_MS)).toBe(Number.POSITIVE_INFINITY)
  })
})
