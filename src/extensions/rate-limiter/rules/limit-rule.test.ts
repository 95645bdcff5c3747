import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { openApiFetch } from '../../../../test/support/clients/openapi-fetch.ts'
import { rateLimiterService } from '../service.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(rateLimiterService.clone())
})
afterAll(() => broker.stop())

const checkedFetch = openApiFetch()

async function request(method: string, name: string, headers: Record<string, string>, limit?: number) {
  const response = await checkedFetch(`${broker.httpUrl}/v1/limits/${name}`, {
    method,
    headers: { ...headers, ...(limit === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(limit === undefined ? {} : { body: JSON.stringify({ limit, window: '1h' }) }),
  })
  return { status: response.status, etag: response.headers.get('etag'), text: await response.text() }
}

it('honors If-None-Match on create, and If-Match on update and delete', async () => {
  const created = await request('PUT', 'one', { 'if-none-match': '*' }, 1)
  expect(created.status).toBe(201)
  expect((await request('PUT', 'one', { 'if-none-match': '*' }, 2)).status).toBe(412)
  const fetched = await request('GET', 'one', {})
  expect(fetched.etag).toBe(created.etag)
  const old = { 'if-match': fetched.etag! }
  const changed = await request('PUT', 'one', old, 3)
  expect(changed.status).toBe(200)
  expect(changed.etag).not.toBe(created.etag)
  const stale = await request('PUT', 'one', old, 4)
  expect(stale.status).toBe(412)
  expect(JSON.parse(stale.text)).toMatchObject({
    type: 'urn:millrace:problem:precondition-failed',
    detail: `If-Match failed: the resource now has the ETag ${changed.etag}; read it again and retry`,
  })
  expect((await request('DELETE', 'one', old)).status).toBe(412)
  expect((await request('DELETE', 'one', { 'if-match': changed.etag! })).status).toBe(200)
  expect((await request('DELETE', 'one', { 'if-match': '*' })).status).toBe(412)
})

it('accepts only one of several concurrent updates with the same ETag', async () => {
  const { etag } = await request('PUT', 'many', {}, 1)
  const changes = [2, 3, 4, 5, 6].map((limit) => request('PUT', 'many', { 'if-match': etag! }, limit))
  const statuses = (await Promise.all(changes)).map(({ status }) => status)
  expect(statuses.sort()).toEqual([200, 412, 412, 412, 412])
})

it('returns 304 for an unchanged limit regardless of its usage', async () => {
  const { etag } = await request('PUT', 'seen', {}, 9)
  const headers = { 'content-type': 'application/json' }
  const body = JSON.stringify({ name: 'seen' })
  await fetch(`${broker.httpUrl}/v1/limit-checks`, { method: 'POST', headers, body })
  expect(await request('GET', 'seen', { 'if-none-match': etag! })).toEqual({ status: 304, etag, text: '' })
  await request('PUT', 'seen', {}, 8)
  expect(await request('GET', 'seen', { 'if-none-match': etag! })).toMatchObject({ status: 200 })
})
