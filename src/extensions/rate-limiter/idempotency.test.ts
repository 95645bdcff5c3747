import { expect, it } from 'vitest'
import { jsonRequester, startServiceBroker } from '../../../test/support/brokers/service-broker.ts'
import { rateLimiterService } from './service.ts'

const broker = await startServiceBroker(rateLimiterService.clone())

const send = jsonRequester(broker, '/v1/')
const request = (method: string, path: string, key: string | null, body?: object) =>
  send(method, path, body, key === null ? {} : { headers: { 'idempotency-key': key } })

const LIMIT = { limit: 5, window: '1d', algorithm: 'fixed_window' }

it('returns the original response for a repeated Idempotency-Key, including after a restart', async () => {
  const put = () => request('PUT', 'limits/again', 'make it', LIMIT)
  const check = () => request('POST', 'limit-checks', 'job 7', { name: 'again', cost: 2 })
  const created = await put()
  const checked = await check()
  expect([created.status, checked.body]).toMatchObject([201, { allowed: true, remaining: 3 }])
  expect((await check()).body).toEqual(checked.body)
  await broker.restart()
  expect(await put()).toMatchObject({ status: 201, body: created.body })
  expect((await check()).body).toEqual(checked.body)
  // If the retried DELETE ran again, it would remove the recreated limit.
  const deleted = await request('DELETE', 'limits/again', 'drop it')
  await request('PUT', 'limits/again', null, LIMIT)
  expect(await request('DELETE', 'limits/again', 'drop it')).toMatchObject({
    status: 200,
    body: deleted.body,
  })
  expect(await request('GET', 'limits/again', 'any')).toMatchObject({ status: 200 })
})

it('rejects a different request with the same key, unless it is for another domain', async () => {
  await request('PUT', 'limits/one', 'key', LIMIT)
  const type = 'urn:millrace:problem:idempotency-key-reused'
  expect(await request('PUT', 'limits/one', 'key', { ...LIMIT, limit: 6 })).toMatchObject({
    status: 422,
    body: { type },
  })
  expect(await request('PUT', 'limits/two', 'key', LIMIT)).toMatchObject({ status: 422 })
  expect(await request('PUT', 'limits/one?domain=web', 'key', LIMIT)).toMatchObject({ status: 201 })
})

it.each([
  ['limits/one', 'ä'.repeat(2), 'Idempotency-Key must be 1 to 255'],
  ['limits/one', 'a'.repeat(256), 'Idempotency-Key must be 1 to 255'],
])('rejects an invalid Idempotency-Key: %s %s', async (path, key, detail) => {
  const response = await request('PUT', path, key, LIMIT)
  expect(response).toMatchObject({ status: 400, body: { detail: expect.stringContaining(detail) } })
})
