import { expect, it } from 'vitest'
import { advanceUntilSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { DownloadThrottle } from './download-throttle.ts'

function create(configuredRate: () => number | null = () => null) {
  const environment = new ManualEnvironment()
  const throttle = new DownloadThrottle(environment, configuredRate)
  /** Resolves to the time between the starts of two downloads of 10 MB. */
  const spacingMs = async () => {
    const start = () => throttle.acquire(10e6).then(() => environment.monotonicMs())
    const [first, second] = await advanceUntilSettled(environment, Promise.all([start(), start()]))
    return second - first
  }
  return { environment, throttle, spacingMs }
}

it.each([
  [0, 0],
  [1, 200],
  [25e6, 100],
])('with %i bytes produced per second, starts downloads %i ms apart', async (producedBytes, expectedMs) => {
  const { environment, throttle, spacingMs } = create()
  throttle.sample(7)
  environment.advance(1000)
  throttle.sample(7 + producedBytes)
  expect(await spacingMs()).toBe(expectedMs)
  environment.advance(2000)
  expect(await spacingMs()).toBe(0)
})

it('applies a configured rate without producers, and a raised rate to waiting downloads', async () => {
  let rate = 1e6
  const { environment, spacingMs } = create(() => rate)
  expect(await spacingMs()).toBe(10_000)
  environment.advance(10_000)
  environment.setTimer(1000, () => {
    rate = 1e9
  })
  expect(await spacingMs()).toBeLessThan(3000)
})
