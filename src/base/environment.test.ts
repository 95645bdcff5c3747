import { afterEach, expect, it, vi } from 'vitest'
import { systemEnvironment } from './environment.ts'
import { PeriodicTask } from './timing.ts'

const nowMs = (): number => Number(process.hrtime.bigint() / 1_000_000n)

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

it('brings periodic timers to shared wake-ups, never late and at most 10% early', () => {
  const startMs = nowMs()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'hrtime'] })
  // The fake clock starts at 0, which is before the first wake-up of this process.
  vi.advanceTimersByTime(startMs)
  const lastRunsMs = [100, 500, 1000].map((intervalMs) => {
    const runsMs: number[] = []
    vi.advanceTimersByTime(37)
    const task = new PeriodicTask(systemEnvironment, intervalMs, () => runsMs.push(nowMs())).start()
    vi.advanceTimersByTime(20 * intervalMs)
    task.close()
    const gapsMs = runsMs.slice(1).map((ms, index) => ms - runsMs[index]!)
    expect(gapsMs.filter((ms) => ms < 0.9 * intervalMs || ms > intervalMs)).toEqual([])
    return runsMs.at(-1)!
  })
  expect(new Set(lastRunsMs.map((ms) => ms % 100)).size).toBe(1)
})
