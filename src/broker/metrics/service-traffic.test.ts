import { expect, test } from 'vitest'
import { serviceRates } from './service-traffic.ts'

test.each([
  ['averages over all samples', [10, 11, 30], [0, 0, 0], 10],
  ['ignores the samples before a reset', [3, 1, 5], [0, 0, 0], 4],
  ['ignores the samples of other partitions', [0, 100, 102], [0, 1, 1], 2],
  ['has no rate right after a reset', [10, 20, 1], [0, 0, 0], null],
  ['has no rate right after a leader change', [0, 0, 0], [0, 0, 1], null],
])('a service %s', (_, totals, partitions, rate) => {
  const samples = totals.map((acquired, at) => ({
    timeMs: at * 1_000,
    services: [
      {
        service: 'locks',
        partitions: [partitions[at]!],
        figures: Object.entries({ acquired, held_count: 9 - at }),
      },
    ],
  }))
  expect(serviceRates(samples).map(({ figures }) => Object.fromEntries(figures))).toEqual(
    rate === null ? [] : [{ acquired: rate, held_count: 7 }],
  )
})
