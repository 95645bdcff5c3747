import { expect, it } from 'vitest'
import { findTrends, type Sample } from './measures.ts'

type Change = (minute: number, broker: number) => Partial<Sample>

/** The failures of an hour that has a warm-up, a sawtooth and peaks, but no leak apart from `change`. */
function failures(change: Change, minuteMax = 60): string[] {
  const samples = [1, 2].flatMap((broker) =>
    Array.from({ length: 2 * minuteMax }, (_, index): Sample => {
      const minute = index / 2
      const level = Math.min(100, 6 * minute) + (index % 7) + (index % 11 === 0 ? 500 : 0)
      return {
        minute,
        broker,
        rss: level,
        heap: level,
        buffers: level,
        descriptors: level,
        topicDisk: level,
        latency: level,
        tailLatency: level,
        stateDisk: minute,
        stateLog: index % 9,
        leaders: 33,
        cpu: 20,
        ...change(minute, broker),
      }
    }),
  )
  return findTrends(samples, 60, [1, 2]).flatMap(({ name, broker, failure }) =>
    failure === null ? [] : `${name} of ${broker} ${failure}`,
  )
}

it('accepts usage that levels off', () => {
  expect(failures(() => ({}))).toEqual([])
})

it.each<[string, Change]>([
  ['heap of 1 does not level off', (minute) => ({ heap: 50 + minute / 4 })],
  ['buffers of 1 does not level off', (minute) => ({ buffers: minute < 45 ? 20 : 30 })],
  [
    'descriptors of 2 does not level off',
    (minute, broker) => ({ descriptors: 99 + (broker - 1) * 2 * minute }),
  ],
  ['stateLog of 2 exceeds 48', (minute, broker) => ({ stateLog: (broker - 1) * minute })],
  ['leaders of 1 is below 25', () => ({ leaders: 10 })],
])('reports that %s', (failure, change) => {
  expect(failures(change)).toEqual([failure])
})

it('does not take missing samples for a level line', () => {
  expect(failures(() => ({}), 42)).toContain('rss of 1 has too few samples')
})
