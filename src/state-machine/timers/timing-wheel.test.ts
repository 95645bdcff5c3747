import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { TIMERS_PER_BLOCK } from './timer-block-store.ts'
import { NO_INDEX, TimerTable } from './timer-table.ts'
import { TimingWheel } from './timing-wheel.ts'

const START_MS = 1_700_000_000_000
const YEAR_MS = 365 * 86_400_000

/** Removes all due timers, at most `idsMax` per call to the wheel, and returns their IDs. */
function takeAll(wheel: TimingWheel, byMs: number, idsMax = 1000): number[] {
  const dueIds: number[] = []
  for (;;) {
    const ids: number[] = []
    const isDrained = wheel.takeDue(byMs, ids, idsMax)
    expect(ids.length).toBeLessThanOrEqual(idsMax)
    dueIds.push(...ids)
    if (isDrained) return dueIds
  }
}

describe('TimingWheel', () => {
  it('returns the same timers as a list sorted by due time', () => {
    const duration = fc.oneof(
      fc.nat(5),
      fc.nat(300),
      fc.nat(100_000),
      fc.nat(10_000_000),
      fc.nat(2 ** 31 - 1),
      fc.nat(300).map((years) => years * YEAR_MS),
    )
    const step = fc.record({
      adds: fc.array(duration, { maxLength: 12 }),
      passMs: duration,
      idsMax: fc.integer({ min: 1, max: 9 }),
    })
    fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const wheel = new TimingWheel(new TimerTable(), START_MS)
        let model: { dueMs: number; id: number }[] = []
        let nowMs = START_MS
        let id = 0
        for (const { adds, passMs, idsMax } of steps) {
          for (const delayMs of adds) {
            wheel.add(nowMs + delayMs, id)
            model.push({ dueMs: nowMs + delayMs, id: id++ })
          }
          model.sort((a, b) => a.dueMs - b.dueMs || a.id - b.id)
          expect(wheel.nextMs).toBeLessThanOrEqual(model[0]?.dueMs ?? Number.POSITIVE_INFINITY)
          nowMs += passMs
          const due = model.filter(({ dueMs }) => dueMs <= nowMs)
          expect(takeAll(wheel, nowMs, idsMax)).toEqual(due.map((timer) => timer.id))
          model = model.filter(({ dueMs }) => dueMs > nowMs)
          expect(wheel.count).toBe(model.length)
        }
      }),
    )
  })

  it('keeps insertion order within a millisecond if timers are added during a cascade', () => {
    const wheel = new TimingWheel(new TimerTable(), START_MS)
    const dueMs = START_MS + 3 * YEAR_MS
    const count = 30_000
    let id = 0
    while (id < count) wheel.add(dueMs, id++)
    const taken: number[] = []
    for (let isDrained = false; !isDrained; ) {
      const ids: number[] = []
      isDrained = wheel.takeDue(dueMs, ids, 1000)
      taken.push(...ids)
      if (id < count + 20) wheel.add(dueMs, id++)
    }
    expect(taken).toEqual(Array.from({ length: count + 20 }, (_, index) => index))
  })

  it('supports due times up to Number.MAX_SAFE_INTEGER', () => {
    const wheel = new TimingWheel(new TimerTable(), 0)
    wheel.add(Number.MAX_SAFE_INTEGER, 1)
    wheel.add(0, 2)
    expect(takeAll(wheel, Number.MAX_SAFE_INTEGER - 1)).toEqual([2])
    expect(takeAll(wheel, Number.MAX_SAFE_INTEGER)).toEqual([1])
    expect(wheel.nextMs).toBe(Number.POSITIVE_INFINITY)
  })

  it('spills the first timers of a crowded distant slot and restores them in order', () => {
    const wheel = new TimingWheel(new TimerTable(), START_MS)
    const dueMs = START_MS + 86_400_000
    for (let id = 0; id < TIMERS_PER_BLOCK; id++) wheel.add(dueMs, id)
    expect(wheel.hasFullBlock).toBe(false)
    wheel.add(dueMs, TIMERS_PER_BLOCK)
    expect(wheel.hasFullBlock).toBe(true)
    expect(wheel.findSpillableSlot(dueMs + 1)).toBe(NO_INDEX)
    const slot = wheel.findSpillableSlot(START_MS)
    expect(wheel.startMs(slot)).toBeLessThanOrEqual(dueMs)
    const block = new Float64Array(2 * TIMERS_PER_BLOCK)
    wheel.copyFirst(slot, block)
    wheel.dropFirst(slot, TIMERS_PER_BLOCK)
    expect(wheel.count).toBe(1)
    wheel.restore(block)
    expect(takeAll(wheel, dueMs)).toEqual(Array.from({ length: TIMERS_PER_BLOCK + 1 }, (_, index) => index))
  })
})

describe('TimerTable', () => {
  it('reuses freed rows', () => {
    const rows = new TimerTable()
    const taken = Array.from({ length: 5000 }, (_, id) => rows.allocate(id * 2, id))
    expect(new Set(taken).size).toBe(5000)
    expect(taken.map((row) => [rows.dueMs(row), rows.id(row)])).toEqual(taken.map((_, id) => [id * 2, id]))
    for (const row of taken) rows.free(row)
    const reused = Array.from({ length: 5000 }, (_, id) => rows.allocate(id, id))
    expect(Math.max(...reused)).toBeLessThan(5120)
    expect(new Set(reused).size).toBe(5000)
  })
})
