import { setImmediate as settle } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { ROUTING_VECTORS } from '../../../../test/support/data/routing-vectors.ts'
import { Batcher } from './batcher.ts'
import type { Endpoint } from './endpoint.ts'
import { NODE_RUNTIME } from './node-runtime.ts'
import { partitionOf, type Route, Router } from './router.ts'

const LOCK: Route = { service: 'locks', key: 'report' }
const response = (headers: Record<string, string>) => ({ status: 200, headers, text: '' })

/** Creates a router on a manual clock, for a cluster of two brokers. */
function start() {
  const cluster = { nowMs: 0, fetchCount: 0, leaders: [1, 1] }
  const brokers = [1, 2].map((id) => ({ id, url: `http://broker-${id}`, instance_id: String(id) }))
  const router = new Router({
    time: { ...NODE_RUNTIME, monotonicMs: () => cluster.nowMs },
    closed: new AbortController().signal,
    async fetchMap() {
      cluster.fetchCount++
      return { brokers, services: { locks: cluster.leaders, 'rate-limiter': cluster.leaders } }
    },
    endpointFor: () => ({ isInstance: async () => true, close() {} }) as unknown as Endpoint,
  })
  const forwardAfter = (delayMs: number) => {
    cluster.nowMs += delayMs
    router.observe(LOCK, response({ 'millrace-forwarded': 'true' }))
    return settle()
  }
  return { cluster, router, forwardAfter }
}

it('computes the same partitions as the broker', () => {
  const { counts, vectors } = ROUTING_VECTORS
  for (const { key, partitions } of vectors)
    expect(
      counts.map((count) => partitionOf(key, count)),
      key,
    ).toEqual(partitions)
})

it('backs off while refreshes change nothing', async () => {
  const { cluster, forwardAfter } = start()
  while (cluster.nowMs < 60_000) await forwardAfter(250)
  expect(cluster.fetchCount).toBe(12)
})

it('renews the verification of a busy leader, and does not use an old one', async () => {
  const { cluster, router, forwardAfter } = start()
  await forwardAfter(0)
  for (let round = 0; round < 3; round++) {
    cluster.nowMs += 31_000
    expect(router.targetOf(LOCK)?.id).toBe(1)
    await settle()
  }
  cluster.nowMs += 61_000
  expect(router.targetOf(LOCK)).toBeNull()
})

it('remembers the latest 1,000 domains that are partitioned by key', () => {
  const { router } = start()
  for (let domain = 0; domain <= 1_000; domain++)
    router.observe(router.routeOfCheck(String(domain), 'ann'), response({ 'millrace-partition-by': 'key' }))
  router.observe(router.routeOfCheck('2', 'ann'), response({}))
  expect(['0', '1', '2'].map((domain) => router.routeOfCheck(domain, 'ann').key)).toEqual(['0', '1/ann', '2'])
})

it('batches per leader, and keeps the order of unsent items when their leader changes', async () => {
  const { cluster, router, forwardAfter } = start()
  const batches: string[] = []
  const batcher = new Batcher<null, { json: string; key: string }>({
    runtime: NODE_RUNTIME,
    routing: { router, routeOf: (_, { key }) => ({ service: 'locks', key }) },
    inFlightMax: 1,
    send: (_, json) => new Promise(() => batches.push(json)),
  })
  const add = (key: string, json: string) => void batcher.add('', { key, json })
  await forwardAfter(0)
  add('0', 'a')
  add('1', 'b')
  await settle()
  add('1', 'c')
  add('0', 'waiting')
  cluster.leaders = [1, 2]
  await forwardAfter(1_000)
  add('1', 'd')
  await settle()
  expect(batches).toEqual(['[a,b]', '[c,d]'])
})
