import { afterEach, expect, it, vi } from 'vitest'
import { systemEnvironment } from './environment.ts'

afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

it('reschedules a timer that Node.js fires slightly early', () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const clock = vi.spyOn(performance, 'now').mockReturnValue(100)
  const callback = vi.fn()
  systemEnvironment.setTimer(10, callback)
  clock.mockReturnValue(109.6)
  vi.advanceTimersByTime(10)
  expect(callback).not.toHaveBeenCalled()
  clock.mockReturnValue(110)
  vi.advanceTimersByTime(1)
  expect(callback).toHaveBeenCalledTimes(1)
})
