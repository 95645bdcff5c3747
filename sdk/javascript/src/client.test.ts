import { afterAll, beforeAll, expect, it } from 'vitest'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { runCli } from '../../../test/support/clients/run-cli.ts'
import { createClient, type HttpClient, HttpProblemError } from './client.ts'

let broker: MemoryBroker
let client: HttpClient
beforeAll(async () => {
  broker = await MemoryBroker.withServices(rateLimiterService.clone())
  client = createClient(broker.httpUrl)
})
afterAll(() => broker.stop())

it('creates and checks a rate limit with typed requests and responses', async () => {
  const path = { name: 'login' }
  const created = await client.PUT('/v1/limits/{name}', {
    params: { path },
    body: { limit: 2, window: '1h' },
  })
  const limit: number = created.data.limit
  expect(limit).toBe(2)
  const header = { 'If-Match': created.response.headers.get('etag')! }
  const body = { limit: 3, window: '1h', colour: 'red' }
  const wrong = client.PUT('/v1/limits/{name}', { params: { path, header }, body })
  await expect(wrong).rejects.toMatchObject({ status: 400 })
  const { data } = await client.POST('/v1/limit-checks', {
    body: [{ name: 'login', key: 'ann' }, { name: 'x' }],
  })
  expect(data).toMatchObject({
    results: [{ allowed: true, remaining: 1 }, { error: 'rate limit x does not exist' }],
  })
  const all = await client.GET('/v1/limits')
  expect(all.data.limits[0]!.counts.allowed).toBe(1)
})

it('throws an error with the problem details when the broker rejects a request', async () => {
  const error = await client
    .GET('/v1/limits/{name}', { params: { path: { name: 'none' } } })
    .catch((one) => one)
  expect(error).toBeInstanceOf(HttpProblemError)
  expect(error).toMatchObject({
    message: 'Rate limit not found: rate limit none does not exist',
    type: 'urn:millrace:problem:not-found',
    status: 404,
    detail: 'rate limit none does not exist',
  })
  await client.PUT('/v1/limits/{name}', {
    params: { path: { name: 'one' } },
    body: { limit: 1, window: '1d' },
  })
  const body = { name: 'one', cost: 2 }
  await expect(client.POST('/v1/limit-checks', { body })).rejects.toMatchObject({
    status: 429,
    problem: { allowed: false, rejected_by: ['one'] },
  })
})

it('falls back to the HTTP status if an error response has no problem details', async () => {
  const proxied = createClient('http://proxy', {
    fetch: async () => new Response('gone fishing', { status: 502, statusText: 'Bad Gateway' }),
  })
  await expect(proxied.GET('/v1/limits')).rejects.toMatchObject({
    type: 'about:blank',
    status: 502,
    message: 'Bad Gateway: gone fishing',
  })
})

it('produces, reads and streams records', async () => {
  const params = { path: { topic: 'words' } }
  const written = await client.POST('/v1/topics/{topic}/records', {
    params,
    body: [{ value: 'a' }, { value: 'b' }],
  })
  expect(written.data.records.map(({ offset }) => offset)).toEqual([0, 1])
  const page = await client.GET('/v1/topics/{topic}/records', { params })
  expect(page.data.records.map(({ value }) => value)).toEqual(['a', 'b'])
  const watched = await client.GET('/v1/topics/{topic}/records/watch', {
    params: { ...params, query: { cursor: '1' } },
    parseAs: 'stream',
  })
  const reader = watched.data.pipeThrough(new TextDecoderStream()).getReader()
  let text = ''
  while (!text.includes('data:')) text += (await reader.read()).value
  expect(text).toContain('"value":"b"')
  await reader.cancel()
})

it.each([
  [{ username: 'alice', password: 'é:1' }, `Basic ${Buffer.from('alice:é:1').toString('base64')}`],
  [{ token: 'a.b.c' }, 'Bearer a.b.c'],
  [{ token: async () => 'new' }, 'Bearer new'],
])('sends the Authorization header for %j', async (login, authorization) => {
  const received: (string | null)[] = []
  const fetch = async ({ headers }: Request): Promise<Response> => {
    received.push(headers.get('authorization'))
    return Response.json({ limits: [] })
  }
  await createClient('https://broker.example', { login, fetch }).GET('/v1/limits')
  expect(received).toEqual([authorization])
})

it.each(['', '<html>'])('throws HttpProblemError for the invalid JSON error body %j', async (body) => {
  const fetch = async () =>
    new Response(body, { status: 502, headers: { 'content-type': 'application/json' } })
  const request = createClient('https://broker.example', { fetch }).GET('/v1/limits')
  await expect(request).rejects.toMatchObject({ name: 'HttpProblemError', status: 502, detail: body })
})

it.each(['.', '..'])('rejects the path parameter %s, which would select another route', async (name) => {
  await expect(client.GET('/v1/limits/{name}', { params: { path: { name } } })).rejects.toThrow(
    'cannot be part of a URL',
  )
  expect(await runCli(broker.port, `role delete ${name}`)).toMatchObject({ exitCode: 2 })
})
