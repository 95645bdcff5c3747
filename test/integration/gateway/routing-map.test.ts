import { afterEach, expect, test } from 'vitest'
import type { RoutingMap } from '../../../sdk/javascript/src/generated/paths.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

test('names the leaders of used services, whose responses alone lack Millrace-Forwarded', async () => {
  cluster = await MemoryCluster.start(
    {
      'http.listener': '127.0.0.1:0',
      'http.advertised.url': 'https://broker.example.com:0/api/',
    },
    3,
    [lockService],
  )
  const urls = new Map(cluster.members.map(({ broker }) => [broker.broker.nodeId, broker.httpUrl]))
  const send = (id: number, path: string, init?: RequestInit) =>
    cluster.done(fetch(urls.get(id) + path, init))
  const [firstId] = urls.keys()
  const readMap = async () => (await (await send(firstId!, '/v1/routing')).json()) as RoutingMap
  const { brokers } = await readMap()
  expect(brokers).toHaveLength(3)
  for (const { id, url, instance_id } of brokers) {
    expect(url).toBe(`https://broker.example.com:${new URL(urls.get(id)!).port}/api`)
    expect(await (await send(id, '/v1/routing/instance')).json()).toEqual({ instance_id })
  }

  const headers = { 'content-type': 'application/json' }
  const acquire = () => send(firstId!, '/v1/locks/0', { method: 'PUT', headers, body: '{"owner":"ann"}' })
  expect((await acquire()).status).toBe(200)
  await cluster.pass(1_000)
  const { services } = await readMap()
  expect(services).toMatchObject({ counters: [], 'rate-limiter': [] })
  for (const id of urls.keys()) {
    const response = await send(id, '/v1/locks/0')
    // The hash of '0' is 48, so the lock is in partition 0 of 4.
    expect(response.headers.has('millrace-forwarded')).toBe(id !== services['locks']![0])
  }
})

test("a broker's own sync of rate limit rules does not mark a check as forwarded", async () => {
  cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [rateLimiterService])
  const send = (url: string, method: string, path: string, body: object) => {
    const headers = { 'content-type': 'application/json' }
    return cluster.done(fetch(`${url}/v1/${path}`, { method, headers, body: JSON.stringify(body) }))
  }
  const urls = cluster.members.map(({ broker }) => broker.httpUrl)
  expect((await send(urls[0]!, 'PUT', 'limit-domains/default', { partition_by: 'key' })).ok).toBe(true)
  expect((await send(urls[0]!, 'PUT', 'limits/api', { limit: 1_000, window: '1h' })).ok).toBe(true)
  const check = (key: string) =>
    Promise.all(urls.map((url) => send(url, 'POST', 'limit-checks', { name: 'api', key })))
  await check('first')
  // These keys are in four partitions.
  for (const key of '0123') {
    // After a pause, a check starts a sync with the domain's leader.
    await cluster.pass(2_000)
    expect((await check(key)).filter(({ headers }) => !headers.has('millrace-forwarded'))).toHaveLength(1)
  }
})
