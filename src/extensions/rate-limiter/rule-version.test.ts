import { afterAll, beforeAll, expect, it } from 'vitest'
import { describedFetch } from '../../../test/support/described-fetch.ts'
import { MemoryBroker } from '../../../test/support/memory-broker.ts'
import { rateLimiter } from './system.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(rateLimiter.another())
})
afterAll(() => broker.stop())

const asked = describedFetch()

async function ask(method: string, name: string, headers: Record<string, string>, limit?: number) {
  const response = await asked(`${broker.httpUrl}/v1/limits/${name}`, {
    method,
    headers: { ...headers, ...(limit === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(limit === undefined ? {} : { body: JSON.stringify({ limit, window: '1h' }) }),
  })
  return { status: response.status, etag: response.headers.get('etag'), text: await response.text() }
}

it('a limit is made only where there is none, and changed and deleted only as it was read', async () => {
  const made = await ask('PUT', 'one', { 'if-none-match': '*' }, 1)
  expect(made.status).toBe(201)
  expect((await ask('PUT', 'one', { 'if-none-match': '*' }, 2)).status).toBe(412)
  const shown = await ask('GET', 'one', {})
  expect(shown.etag).toBe(made.etag)
  const old = { 'if-match': shown.etag! }
  const changed = await ask('PUT', 'one', old, 3)
  expect(changed.status).toBe(200)
  expect(changed.etag).not.toBe(made.etag)
  const late = await ask('PUT', 'one', old, 4)
  expect(late.status).toBe(412)
  expect(JSON.parse(late.text)).toMatchObject({
    type: 'urn:millrace:problem:precondition-failed',
    detail: `If-Match failed: the resource now has the ETag ${changed.etag}; read it again and retry`,
  })
  expect((await ask('DELETE', 'one', old)).status).toBe(412)
  expect((await ask('DELETE', 'one', { 'if-match': changed.etag! })).status).toBe(200)
  expect((await ask('DELETE', 'one', { 'if-match': '*' })).status).toBe(412)
})

it('of several who change a limit as they have read it one does, and the others hear of it', async () => {
  const { etag } = await ask('PUT', 'many', {}, 1)
  const changes = [2, 3, 4, 5, 6].map((limit) => ask('PUT', 'many', { 'if-match': etag! }, limit))
  const statuses = (await Promise.all(changes)).map(({ status }) => status)
  expect(statuses.sort()).toEqual([200, 412, 412, 412, 412])
})

it('whoever has a limit is told that it is the same, whatever was used of it', async () => {
  const { etag } = await ask('PUT', 'seen', {}, 9)
  const headers = { 'content-type': 'application/json' }
  const body = JSON.stringify({ name: 'seen' })
  await fetch(`${broker.httpUrl}/v1/limit-checks`, { method: 'POST', headers, body })
  expect(await ask('GET', 'seen', { 'if-none-match': etag! })).toEqual({ status: 304, etag, text: '' })
  await ask('PUT', 'seen', {}, 8)
  expect(await ask('GET', 'seen', { 'if-none-match': etag! })).toMatchObject({ status: 200 })
})
