import { expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { RedrivenOffsets } from './redriven-offsets.ts'

it('tracks added offset ranges across serialization', () => {
  const run = fc.tuple(fc.nat(60), fc.integer({ min: 1, max: 8 }))
  fc.assert(
    fc.property(fc.nat(20), fc.array(run, { maxLength: 30 }), (next, runs) => {
      const offsets = new RedrivenOffsets(next)
      const expected = new Set(Array.from({ length: next }, (_, offset) => offset))
      for (const [start, length] of runs) {
        offsets.add(start, start + length)
        for (let offset = start; offset < start + length; offset++) expected.add(offset)
      }
      const all = Array.from({ length: 70 }, (_, offset) => offset)
      for (const known of [offsets, new RedrivenOffsets(offsets.firstPending, offsets.metadata)]) {
        expect(all.filter((offset) => known.has(offset))).toEqual(
          all.filter((offset) => expected.has(offset)),
        )
        expect(known.firstPending).toBe(all.find((offset) => !expected.has(offset)))
        expect(known.countPending(5, 70)).toBe(all.slice(5).filter((offset) => !expected.has(offset)).length)
      }
    }),
  )
})

it('stays within the size limit for offset commit metadata', () => {
  const offsets = new RedrivenOffsets(0)
  for (let offset = 1; offsets.hasCapacity(4_096); offset += 2) offsets.add(offset, offset + 1)
  expect(offsets.metadata.length).toBeLessThan(2_100)
})
