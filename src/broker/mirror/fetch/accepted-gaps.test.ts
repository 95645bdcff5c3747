import { expect, it } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import type { OffsetRange } from '../../../model/broker/link.ts'
import { addRange, coversRange, RANGES_MAX } from './accepted-gaps.ts'

it.each([RANGES_MAX / 2, 10 * RANGES_MAX])(
  'covers %i added ranges, and more only beyond its limit',
  (count) => {
    const random = seededRandom(count)
    const ranges: OffsetRange[] = []
    const added = new Set<number>()
    for (let index = 0; index < count; index++) {
      const start = Math.floor(random() * 10 * count)
      const end = start + 1 + Math.floor(random() * 5)
      addRange(ranges, [start, end])
      for (let offset = start; offset < end; offset++) added.add(offset)
    }
    const covered = Array.from({ length: 11 * count }, (_, offset) => offset).filter((offset) =>
      coversRange(ranges, offset),
    )
    expect(covered.filter((offset) => added.has(offset))).toHaveLength(added.size)
    expect(covered.length > added.size).toBe(count > RANGES_MAX)
    expect(ranges.length).toBeLessThanOrEqual(RANGES_MAX)
    expect(ranges.flat()).toEqual([...new Set(ranges.flat())].sort((a, b) => a - b))
  },
)
