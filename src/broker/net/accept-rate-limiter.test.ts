import { expect, test } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { AcceptRateLimiter } from './accept-rate-limiter.ts'

function createLimiter(perSecond: { max: number }) {
  const environment = new ManualEnvironment()
  const limiter = new AcceptRateLimiter(environment, () => perSecond.max)
  const admitted: number[] = []
  const callbacks = Array.from({ length: 100 }, (_, index) => () => {
    admitted.push(index)
  })
  return { environment, limiter, admitted, callbacks }
}

test('admits a one-second burst at once, and the rest in order at the configured rate', () => {
  const { environment, limiter, admitted, callbacks } = createLimiter({ max: 10 })
  for (let index = 0; index < 30; index++) limiter.admit(callbacks[index]!)
  expect(admitted.length).toBe(10)
  environment.advance(99)
  expect(admitted.length).toBe(10)
  environment.advance(1)
  expect(admitted.length).toBe(11)
  environment.advance(1900)
  expect(admitted).toEqual(Array.from({ length: 30 }, (_, index) => index))
  expect(limiter.waitingCount).toBe(0)
  expect(environment.pendingTimers).toBe(0)
})

test('queues a new connection behind waiting ones', () => {
  const { environment, limiter, admitted, callbacks } = createLimiter({ max: 1 })
  for (const index of [0, 1, 2]) limiter.admit(callbacks[index]!)
  environment.advance(1500)
  limiter.admit(callbacks[3]!)
  expect(admitted).toEqual([0, 1])
  environment.advance(1500)
  expect(admitted).toEqual([0, 1, 2, 3])
})

test('releases the queue slot and timer of a withdrawn connection', () => {
  const { environment, limiter, admitted, callbacks } = createLimiter({ max: 1 })
  for (const index of [0, 1, 2]) limiter.admit(callbacks[index]!)
  limiter.cancel(callbacks[1]!)
  environment.advance(1000)
  expect(admitted).toEqual([0, 2])
  limiter.admit(callbacks[3]!)
  limiter.cancel(callbacks[3]!)
  expect(environment.pendingTimers).toBe(0)
})

test('applies a limit set at runtime, and treats 0 as one per second', () => {
  const perSecond = { max: 2 ** 31 - 1 }
  const { environment, limiter, admitted, callbacks } = createLimiter(perSecond)
  for (let index = 0; index < 50; index++) limiter.admit(callbacks[index]!)
  expect(admitted.length).toBe(50)
  perSecond.max = 0
  limiter.admit(callbacks[50]!)
  limiter.admit(callbacks[51]!)
  expect(admitted.length).toBe(51)
  environment.advance(1000)
  expect(admitted.length).toBe(52)
})
