import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { deferred } from '../../../../test/support/runtime/wait.ts'
import { AttemptTimeout } from '../transport/endpoint.ts'
import { CircuitBreaker } from './circuit-breaker.ts'

const TIMEOUT = new Error('timed out', { cause: new AttemptTimeout() })

/** Returns a breaker that has seen the errors in turn, and has one call pending. */
async function after(...errors: Error[]) {
  const time = new ManualEnvironment()
  const breaker = new CircuitBreaker(time)
  for (const error of errors) await breaker.run(() => Promise.reject(error)).catch(() => {})
  const probe = deferred<void>()
  const probed = breaker.run(() => probe.promise)
  return { time, probe, probed, isSent: () => breaker.run(async () => true).catch(() => false) }
}

it('stays closed after one timeout, and after errors that are immediate', async () => {
  expect(await (await after(TIMEOUT)).isSent()).toBe(true)
  expect(await (await after(new Error(), new Error())).isSent()).toBe(true)
})

it('sends one call at a time after two timeouts, until one succeeds', async () => {
  const { probe, probed, isSent } = await after(TIMEOUT, TIMEOUT)
  expect(await isSent()).toBe(false)
  probe.resolve()
  await probed
  expect(await Promise.all([isSent(), isSent()])).toEqual([true, true])
})

it('does not fail calls because of old timeouts', async () => {
  const { time, isSent } = await after(TIMEOUT, TIMEOUT)
  time.advance(2_000)
  expect(await isSent()).toBe(true)
})
