import { describe, expect, it } from 'vitest'
import { systemEnvironment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { forEachConcurrently } from './for-each-concurrently.ts'

/** Creates a time slice whose clock advances 1 ms on every read, and counts its yields to the event loop. */
function fastTimeSlice(): { timeSlice: TimeSlice; yieldCount: () => number } {
  let nowMs = 0
  let count = 0
  const timeSlice = new TimeSlice({
    ...systemEnvironment,
    monotonicMs: () => nowMs++,
    setTimer(delayMs, callback) {
      count++
      return systemEnvironment.setTimer(delayMs, callback)
    },
  })
  return { timeSlice, yieldCount: () => count }
}

describe('forEachConcurrently', () => {
  it('processes each item once, at most 16 at a time', async () => {
    const done: number[] = []
    let inFlight = 0
    let inFlightMax = 0
    const items = Array.from({ length: 100 }, (_, index) => index)
    await forEachConcurrently(items, fastTimeSlice().timeSlice, async (item) => {
      inFlightMax = Math.max(inFlightMax, ++inFlight)
      await Promise.resolve()
      inFlight--
      done.push(item)
    })
    expect(done.sort((a, b) => a - b)).toEqual(items)
    expect(inFlightMax).toBe(16)
  })

  it('yields to the event loop even if the callback is synchronous', async () => {
    const { timeSlice, yieldCount } = fastTimeSlice()
    await forEachConcurrently(new Array<number>(100).fill(0), timeSlice, () => null)
    expect(yieldCount()).toBeGreaterThan(10)
  })

  it('rejects with the first error', async () => {
    const failing = forEachConcurrently([1, 2, 3], fastTimeSlice().timeSlice, async (item) => {
      if (item === 2) throw new Error('broken')
    })
    await expect(failing).rejects.toThrow('broken')
  })
})
