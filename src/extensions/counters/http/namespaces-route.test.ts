import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { openApiFetch } from '../../../../test/support/clients/openapi-fetch.ts'
import { counterService } from '../service.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(counterService.clone())
})
afterAll(() => broker.stop())

const checkedFetch = openApiFetch()

async function request(method: string, path: string, body?: unknown): Promise<unknown> {
  const sent = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const response = await checkedFetch(`${broker.httpUrl}/v1/${path}`, {
    method,
    ...(body === undefined ? {} : sent),
  })
  return response.json()
}

it('lists namespaces by name, with their settings and number of counters across partitions', async () => {
  expect(await request('GET', 'counters')).toEqual({ namespaces: [], next: null })
  const names = Array.from({ length: 40 }, (_, index) => ({ name: `page ${index}` }))
  await request('POST', 'counters/web', names)
  await request('POST', 'counters/stock', { name: 'pears' })
  await request('POST', 'counters/web.old', { name: 'home' })
  await request('PUT', 'counter-namespaces/later', { ttl: '30d' })
  await request('PUT', 'counter-namespaces/web', { windows: true })
  const [later, stock, web, old] = [
    { name: 'later', counters: 0, settings: { ttl: '30d' } },
    { name: 'stock', counters: 1 },
    { name: 'web', counters: 40, settings: { windows: true } },
    { name: 'web.old', counters: 1 },
  ]
  expect(await request('GET', 'counters')).toEqual({ namespaces: [later, stock, web, old], next: null })
  expect(await request('GET', 'counters?limit=3')).toEqual({ namespaces: [later, stock, web], next: 'web' })
  expect(await request('GET', 'counters?limit=3&cursor=web')).toEqual({ namespaces: [old], next: null })
  expect(await request('GET', 'counters?prefix=web&limit=1')).toEqual({ namespaces: [web], next: 'web' })
  await request('DELETE', 'counters/stock/pears')
  await request('DELETE', 'counter-namespaces/later')
  expect(await request('GET', 'counters')).toEqual({ namespaces: [web, old], next: null })
})
