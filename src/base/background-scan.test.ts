import { expect, test } from 'vitest'
import { filterInBackground, sortInBackground } from './background-scan.ts'
import { type Environment, systemEnvironment } from './environment.ts'

test('starts with short slices, and lengthens them to 4 ms without skipping an item', async () => {
  let nowMs = 0
  const slicesMs = [0]
  const environment: Environment = {
    ...systemEnvironment,
    monotonicMs: () => nowMs,
    setTimer(_delayMs, callback) {
      nowMs += 50
      slicesMs.push(0)
      queueMicrotask(callback)
      return { cancel() {} }
    },
  }
  const items = [...Array(20_000).keys()]
  const odd = await filterInBackground(environment, items, (item) => {
    nowMs += 0.005
    slicesMs[slicesMs.length - 1]! += 0.005
    return item % 2 === 1
  })
  expect(odd).toEqual(items.filter((item) => item % 2 === 1))
  expect(slicesMs[0]).toBeLessThan(0.3)
  expect(Math.max(...slicesMs)).toBeCloseTo(4, 0)
})

test.each([0, 1_501, 7_000])('sorts %i names', async (length) => {
  const names = Array.from({ length }, (_, index) => String((index * 7_919) % 5_003))
  for (const input of [names, names.toSorted(), names.toSorted().reverse()])
    expect(await sortInBackground(systemEnvironment, input)).toEqual(names.toSorted())
})
