import { expect, it } from 'vitest'
import { formatTime } from './job-json.ts'

it('formats times as toISOString does, also within one second', () => {
  const times = [0, 1_800_000_000_000, 1_800_000_000_007.9, 1_800_000_000_999, 1_800_000_001_020, 2 ** 48]
  expect(times.map(formatTime)).toEqual(times.map((ms) => new Date(ms).toISOString()))
})
