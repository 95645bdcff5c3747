import { expect, it } from 'vitest'
import { promisesSettled } from '../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { DnsCache } from './dns-cache.ts'

/** Creates a DNS cache backed by `resolve`, which returns null to simulate a DNS outage. */
function createCache(resolve: () => readonly string[] | null) {
  const environment = new ManualEnvironment()
  const counts = { lookups: 0 }
  const cache = new DnsCache(async () => {
    counts.lookups++
    return resolve() ?? Promise.reject(new Error('DNS servers unreachable'))
  }, environment)
  return { environment, counts, cache }
}

it('shares one lookup among concurrent callers', async () => {
  const { cache, counts } = createCache(() => ['8.8.8.8'])
  expect(cache.cached('a.example')).toBeNull()
  const [first, second] = await Promise.all([cache.resolve('a.example'), cache.resolve('a.example')])
  expect(first).toEqual(['8.8.8.8'])
  expect(second).toBe(first)
  expect(cache.cached('a.example')).toBe(first)
  expect(counts.lookups).toBe(1)
})

it('refreshes a name in use before its cache entry expires', async () => {
  let address = '8.8.8.8'
  const { cache, counts, environment } = createCache(() => [address])
  await cache.resolve('a.example')
  address = '8.8.4.4'
  environment.advance(2_499)
  expect(cache.cached('a.example')).toEqual(['8.8.8.8'])
  await promisesSettled()
  expect(counts.lookups).toBe(1)
  environment.advance(1)
  expect(cache.cached('a.example')).toEqual(['8.8.8.8'])
  await promisesSettled()
  expect(cache.cached('a.example')).toEqual(['8.8.4.4'])
  environment.advance(5_000)
  expect(cache.cached('a.example')).toBeNull()
})

it('serves stale addresses for a minute during a DNS outage, but not after a negative response', async () => {
  let addresses: readonly string[] | null = ['8.8.8.8']
  const { cache, environment } = createCache(() => addresses)
  await cache.resolve('a.example')
  addresses = null
  for (let seconds = 5; seconds < 60; seconds += 5) {
    environment.advance(5_000)
    expect(await cache.resolve('a.example'), `${seconds} s`).toEqual(['8.8.8.8'])
  }
  environment.advance(5_000)
  expect(await cache.resolve('a.example')).toBeNull()
  addresses = ['8.8.8.8']
  await cache.resolve('a.example')
  addresses = []
  environment.advance(5_000)
  expect(await cache.resolve('a.example')).toEqual([])
})

it('keeps only a few addresses of each family', async () => {
  const ipv4 = Array.from({ length: 250 }, (_, index) => `8.8.8.${index}`)
  const ipv6 = Array.from({ length: 2_000 }, (_, index) => `2001:db8::${index}`)
  const { cache } = createCache(() => [...ipv4, ...ipv6])
  expect(await cache.resolve('a.example')).toEqual([...ipv4.slice(0, 4), ...ipv6.slice(0, 4)])
})
