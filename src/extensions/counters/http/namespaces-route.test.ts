import { expect, it } from 'vitest'
import { jsonRequester, startServiceBroker } from '../../../../test/support/brokers/service-broker.ts'
import { counterService } from '../service.ts'

const broker = await startServiceBroker(counterService.clone())

const send = jsonRequester(broker, '/v1/')
const request = async (method: string, path: string, body?: unknown) => (await send(method, path, body)).body

it('lists namespaces by name, with their settings and number of counters across partitions', async () => {
  expect(await request('GET', 'counters')).toEqual({ namespaces: [], next: null })
  const names = Array.from({ length: 40 }, (_, index) => ({ name: `page ${index}` }))
  await request('POST', 'counters/web', names)
  await request('POST', 'counters/stock', { name: 'pears' })
  await request('POST', 'counters/web.old', { name: 'home' })
  await request('PUT', 'counter-namespaces/later', { ttl: '30d' })
  await request('PUT', 'counter-namespaces/web', { windows: true })
  const later = { name: 'later', counters: 0, settings: { ttl: '30d' } }
  const stock = { name: 'stock', counters: 1 }
  const web = { name: 'web', counters: 40, settings: { windows: true } }
  const old = { name: 'web.old', counters: 1 }
  expect(await request('GET', 'counters')).toEqual({ namespaces: [later, stock, web, old], next: null })
  expect(await request('GET', 'counters?limit=3')).toEqual({ namespaces: [later, stock, web], next: 'web' })
  expect(await request('GET', 'counters?limit=3&cursor=web')).toEqual({ namespaces: [old], next: null })
  expect(await request('GET', 'counters?prefix=web&limit=1')).toEqual({ namespaces: [web], next: 'web' })
  await request('DELETE', 'counters/stock/pears')
  await request('DELETE', 'counter-namespaces/later')
  expect(await request('GET', 'counters')).toEqual({ namespaces: [web, old], next: null })
})
