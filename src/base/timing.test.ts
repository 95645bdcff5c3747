import { getEventListeners } from 'node:events'
import { describe, expect, it } from 'vitest'
import { backoffMs } from './backoff.ts'
import { ManualEnvironment } from './environment.ts'
import { PeriodicTask, sleep, Wakeup, withTimeout } from './timing.ts'

describe('sleep', () => {
  it('resolves after the delay and removes its abort listener', async () => {
    const environment = new ManualEnvironment()
    const { signal } = new AbortController()
    const sleeping = sleep(environment, 10, signal)
    environment.advance(9)
    expect(await Promise.race([sleeping, 'pending'])).toBe('pending')
    environment.advance(1)
    await sleeping
    expect(getEventListeners(signal, 'abort')).toEqual([])
  })

  it('resolves without leaving a timer if the signal is aborted', async () => {
    const environment = new ManualEnvironment()
    const controller = new AbortController()
    const sleeping = sleep(environment, 10, controller.signal)
    controller.abort()
    await Promise.all([sleeping, sleep(environment, 10, controller.signal)])
    expect(environment.pendingTimers).toBe(0)
  })
})

describe('withTimeout', () => {
  it('settles as the work does and cancels its timer', async () => {
    const environment = new ManualEnvironment()
    expect(await withTimeout(environment, 10, Promise.resolve(1), null)).toBe(1)
    await expect(withTimeout(environment, 10, Promise.reject(new Error('EIO')), null)).rejects.toThrow('EIO')
    expect(environment.pendingTimers).toBe(0)
  })

  it('resolves to the fallback after the timeout', async () => {
    const environment = new ManualEnvironment()
    const result = withTimeout(environment, 10, new Promise(() => {}), 'timeout')
    environment.advance(10)
    expect(await result).toBe('timeout')
  })
})

it('doubles the backoff up to the limit, and applies jitter last', () => {
  expect([0, 1, 2, 3, 5000].map((count) => backoffMs(count, 10, 50))).toEqual([10, 20, 40, 50, 50])
  expect(backoffMs(9, 10, 50, 0)).toBe(25)
  expect(backoffMs(5000, 0, 50)).toBe(0)
})

describe('PeriodicTask', () => {
  it('runs once per interval, can stop itself, and cannot be restarted after close', () => {
    const environment = new ManualEnvironment()
    const runs: number[] = []
    const task = new PeriodicTask(environment, 10, () => {
      if (runs.push(environment.monotonicMs()) === 2) task.stop()
    })
    task.start().start()
    environment.advance(100)
    task.start()
    environment.advance(15)
    task.close()
    task.start()
    expect(runs).toEqual([10, 20, 110])
    expect(environment.pendingTimers).toBe(0)
  })

  it('waits for an asynchronous run, even if it is restarted meanwhile', async () => {
    const environment = new ManualEnvironment()
    const runs: Promise<void>[] = []
    const task = new PeriodicTask(environment, 10, () => {
      runs.push(sleep(environment, 50))
      return runs.at(-1)
    }).start()
    environment.advance(10)
    task.stop()
    task.start()
    environment.advance(50)
    await runs[0]
    environment.advance(9)
    expect(runs).toHaveLength(1)
    environment.advance(1)
    expect(runs).toHaveLength(2)
  })
})

describe('Wakeup', () => {
  it.each(['wake', 'timeout'])('ignores an earlier wake, and leaves no timer after a %s', async (cause) => {
    const environment = new ManualEnvironment()
    const wakeup = new Wakeup()
    wakeup.wake()
    const waiting = wakeup.waitAtMost(environment, 10)
    environment.advance(9)
    expect(await Promise.race([waiting, 'pending'])).toBe('pending')
    if (cause === 'wake') wakeup.wake()
    else environment.advance(1)
    await waiting
    expect(environment.pendingTimers).toBe(0)
  })
})
