import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { FailedLoginThrottle } from './failed-login-throttle.ts'

it('delays failed logins per address with an exponential backoff that decays over time', () => {
  const environment = new ManualEnvironment()
  const failed = new FailedLoginThrottle(environment)
  const delays = (host: string, count: number): number[] =>
    Array.from({ length: count }, () => failed.recordFailure(host, 100))
  expect(delays('10.0.0.1', 10)).toEqual(new Array(10).fill(100))
  expect(delays('10.0.0.1', 8)).toEqual([200, 400, 800, 1600, 3200, 6400, 10_000, 10_000])
  expect(delays('10.0.0.2', 1)).toEqual([100])
  environment.advance(60_000)
  expect(delays('10.0.0.1', 2)).toEqual([100, 100])
  expect(delays('10.0.0.1', 1)).toEqual([200])
})

it('counts the addresses of one IPv6 /64 network together', () => {
  const failed = new FailedLoginThrottle(new ManualEnvironment())
  for (let host = 1; host <= 10; host++) failed.recordFailure(`2001:db8::${host}`, 0)
  expect(failed.recordFailure('2001:db8::ffff:1', 0)).toBe(200)
  expect(failed.recordFailure('2001:db8:0:1::1', 0)).toBe(0)
})
