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

async function ask(method: string, path: string, key: string | null, body?: object) {
  const response = await asked(`${broker.httpUrl}/v1/${path}`, {
    method,
    headers: {
      ...(key === null ? {} : { 'idempotency-key': key }),
      ...(body === undefined ? {} : { 'content-type': 'application/json' }),
    },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  })
  return {
    status: response.status,
    headers: Object.fromEntries(response.headers),
    body: (await response.json()) as object,
  }
}

const LIMIT = { limit: 5, window: '1d', algorithm: 'fixed_window' }

it('a request that comes again under its Idempotency-Key is answered as before, also after a restart', async () => {
  const put = () => ask('PUT', 'limits/again', 'make it', LIMIT)
  const check = () => ask('POST', 'limit-checks', 'job 7', { name: 'again', cost: 2 })
  const made = await put()
  const checked = await check()
  expect([made.status, checked.body]).toMatchObject([201, { allowed: true, remaining: 3 }])
  expect((await check()).body).toEqual(checked.body)
  await broker.restart()
  expect(await put()).toMatchObject({ status: 201, body: made.body })
  expect((await check()).body).toEqual(checked.body)
  // It would be gone now, were it deleted twice.
  const deleted = await ask('DELETE', 'limits/again', 'drop it')
  await ask('PUT', 'limits/again', null, LIMIT)
  expect(await ask('DELETE', 'limits/again', 'drop it')).toMatchObject({ status: 200, body: deleted.body })
  expect(await ask('GET', 'limits/again', 'any')).toMatchObject({ status: 200 })
})

it('another request under the same key is refused, but where it is about another domain', async () => {
  await ask('PUT', 'limits/one', 'key', LIMIT)
  const type = 'urn:millrace:problem:idempotency-key-reused'
  expect(await ask('PUT', 'limits/one', 'key', { ...LIMIT, limit: 6 })).toMatchObject({
    status: 422,
    body: { type },
  })
  expect(await ask('PUT', 'limits/two', 'key', LIMIT)).toMatchObject({ status: 422 })
  expect(await ask('PUT', 'limits/one?domain=web', 'key', LIMIT)).toMatchObject({ status: 201 })
})

it.each([
  ['limits/one', 'ä'.repeat(2), 'Idempotency-Key must be 1 to 255'],
  ['limits/one', 'a'.repeat(256), 'Idempotency-Key must be 1 to 255'],
])('a key that is none is refused: %s %s', async (path, key, detail) => {
  const answer = await ask('PUT', path, key, LIMIT)
  expect(answer).toMatchObject({ status: 400, body: { detail: expect.stringContaining(detail) } })
})

it('a route that would write records again refuses the key, and says so', async () => {
  const answer = await ask('POST', 'topics/words/records', 'key', { value: 'a' })
  const detail = expect.stringContaining('does not support Idempotency-Key')
  expect(answer).toMatchObject({ status: 400, body: { detail } })
})
