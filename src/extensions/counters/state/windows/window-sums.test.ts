import { expect, it } from 'vitest'
import { seededRandom } from '../../../../../test/support/data/seeded-random.ts'
import { calendarDays } from '../../../../base/rate/calendar-days.ts'
import { WindowSums } from './window-sums.ts'

const DAY_S = 86_400
const START_S = 20_000 * DAY_S
const UTC = calendarDays(null)

it('aligns the start of a window to a second, minute, hour or day', () => {
  const sums = new WindowSums([START_S - DAY_S])
  sums.add(START_S + 59, 1, UTC.dayAt(START_S))
  sums.add(START_S + 61, 2, UTC.dayAt(START_S))
  const nowS = START_S + 130
  expect(sums.sumOver(69, nowS, UTC)).toEqual({ sinceS: START_S + 61, sum: 2 })
  expect(sums.sumOver(71, nowS, UTC)).toEqual({ sinceS: START_S + 59, sum: 3 })
  expect(sums.sumOver(121, nowS, UTC)).toEqual({ sinceS: START_S, sum: 3 })
  expect(sums.sumOver(DAY_S, START_S + DAY_S + 3_600, UTC)).toEqual({ sinceS: START_S + 3_600, sum: 0 })
  expect(sums.sumOver(4 * DAY_S, nowS, UTC)).toEqual({ sinceS: START_S - DAY_S, sum: 3 })
})

it('returns each bucket of a window since the tracking began, including empty ones', () => {
  const sums = new WindowSums([START_S + 30])
  sums.add(START_S + 59, 1, UTC.dayAt(START_S))
  sums.add(START_S + 121, 2, UTC.dayAt(START_S))
  expect(sums.history(3_600, START_S + 130, UTC)).toEqual([
    [START_S, 1],
    [START_S + 60, 0],
    [START_S + 120, 2],
  ])
  expect(sums.history(30 * DAY_S, START_S + DAY_S, UTC)).toEqual([
    [START_S, 3],
    [START_S + DAY_S, 0],
  ])
})

it.each([null, 'America/New_York'])(
  'sums all increments since the window start regardless of arrival order, in zone %s',
  (zone) => {
    const random = seededRandom(7)
    const days = calendarDays(zone)
    const sums = new WindowSums([0], zone)
    const increments: { atS: number; by: number }[] = []
    let nowS = START_S
    for (let step = 0; step < 3_000; step++) {
      nowS += Math.floor(random() ** 6 * 20_000)
      const atS = nowS - Math.floor(random() ** 4 * 100)
      const by = Math.floor(random() * 9) - 3
      increments.push({ atS, by })
      sums.add(atS, by, days.dayAt(atS))
      if (step % 50 !== 0) continue
      for (const durationS of [1, 60, 119, 120, 300, 7_200, 7_201, 72 * 3_600, 3 * DAY_S + 1, 366 * DAY_S]) {
        const { sinceS, sum } = new WindowSums(sums.serialize()).sumOver(durationS, nowS, days)
        expect(sinceS).toBeLessThanOrEqual(nowS - durationS)
        const expected = increments
          .filter((increment) => increment.atS >= sinceS)
          .reduce((total, increment) => total + increment.by, 0)
        expect([durationS, sum]).toEqual([durationS, expected])
      }
    }
  },
)
