import { expect, it } from 'vitest'
import { useTestZone } from '../../../test/support/fixtures/time-zone-files.ts'
import { createMeter } from './limit-definition.ts'
import { createEmptyRow } from './meter.ts'

const START_MS = Date.UTC(2027, 0, 10, 12)
const STEP_MS = 20 * 60_000
const dailyQuota = () =>
  createMeter({ limit: 1, algorithm: 'fixed_window', window: 'day', zone: 'Test/City' })

it.each([
  ['PST8', 'MST7'],
  ['MST7', 'PST8'],
])('a daily quota has one allowance a day, whenever the data changes from %s to %s', (...rules) => {
  for (let change = 50; change < 70; change++) {
    const row = createEmptyRow(dailyQuota())
    let allowedCount = 0
    for (let step = 0; step <= 2 * 72; step++) {
      const nowMs = START_MS + step * STEP_MS
      useTestZone(rules[step < change ? 0 : 1]!)
      const meter = dailyQuota()
      meter.advance(row, nowMs)
      if (meter.waitMs(row, 1, nowMs) > 0) continue
      meter.charge(row, 1, nowMs)
      allowedCount++
    }
    expect(allowedCount, `change at step ${change}`).toBe(3)
  }
})

it('a stored limit whose zone is unknown uses UTC', () => {
  expect(dailyQuota().windowEndMs!(START_MS)).toBe(Date.UTC(2027, 0, 11))
})
