import { expect, it } from 'vitest'
import fc from '../../test/support/data/seeded-fast-check.ts'
import { yieldingEnvironment } from '../../test/support/fakes/yielding-environment.ts'
import { TimeSlice } from './time-slice.ts'
import { timeSlicedSort } from './time-sliced-sort.ts'

const createTimeSlice = (): TimeSlice => new TimeSlice(yieldingEnvironment())

it('sorts stably, like Array.prototype.sort', async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.integer({ min: -3, max: 20 }), { maxLength: 200, size: 'max' }),
      async (keys) => {
        const items = Uint32Array.from(keys.keys())
        const expected = [...items].sort((left, right) => keys[left]! - keys[right]!)
        expect([...(await timeSlicedSort(items, Float64Array.from(keys), createTimeSlice()))]).toEqual(
          expected,
        )
      },
    ),
  )
})

it('yields to the event loop while sorting', async () => {
  const environment = yieldingEnvironment()
  const keys = Float64Array.from({ length: 20_000 }, (_, index) => (index * 7919) % 20_000)
  const sorted = await timeSlicedSort(Uint32Array.from(keys.keys()), keys, new TimeSlice(environment))
  expect([...sorted].every((item, rank) => keys[item] === rank)).toBe(true)
  expect(environment.turns).toBeGreaterThan(20)
})
