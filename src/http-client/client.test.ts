import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { rateLimiter } from '../extensions/rate-limiter/system.ts'
import { createClient, type HttpClient, HttpProblemError } from './client.ts'

let broker: MemoryBroker
let client: HttpClient
beforeAll(async () => {
  broker = await MemoryBroker.hosting(rateLimiter.another())
  client = createClient(broker.httpUrl)
})
afterAll(() => broker.stop())

it('a client makes, changes and checks a limit, and knows the types of all that', async () => {
  const path = { name: 'login' }
  const made = await client.PUT('/v1/limits/{name}', { params: { path }, body: { limit: 2, window: '1h' } })
  const limit: number = made.data.limit
  expect(limit).toBe(2)
  const header = { 'If-Match': made.response.headers.get('etag')! }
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

it('what a broker refuses is an error with all that the problem says', async () => {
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

it('an answer that is no problem of ours is told by its status', async () => {
  const proxied = createClient('http://proxy', {
    fetch: async () => new Response('gone fishing', { status: 502, statusText: 'Bad Gateway' }),
  })
  await expect(proxied.GET('/v1/limits')).rejects.toMatchObject({
    type: 'about:blank',
    status: 502,
    message: 'Bad Gateway: gone fishing',
  })
})

it('records are written, read, and watched as they come', async () => {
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
])('a client says with each request who asks: %j', async (login, authorization) => {
  const heard: (string | null)[] = []
  const fetch = async ({ headers }: Request): Promise<Response> => {
    heard.push(headers.get('authorization'))
    return Response.json({ limits: [] })
  }
  await createClient('https://broker.example', { login, fetch }).GET('/v1/limits')
  expect(heard).toEqual([authorization])
})
