import { createServer, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { tlsMaterial } from '../../test/support/data/tls-material.ts'
import { until } from '../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { type ConnectedLimiterOptions, connectLimiter } from '../index.ts'

/** A batch of rate limit checks that stays pending until the test responds. */
interface PendingRequest {
  readonly keys: readonly string[]
  readonly socket: Socket
  respond(): void
}

/** Starts a fake broker that queues incoming requests, and connects a limiter to it. */
async function start(options: Partial<ConnectedLimiterOptions> = {}) {
  const environment = new ManualEnvironment()
  const requests: PendingRequest[] = []
  const server = createServer(async (request, response: ServerResponse) => {
    let text = ''
    for await (const chunk of request) text += chunk
    const checks = JSON.parse(text) as { key: string }[]
    const results = checks.map(() => ({ allowed: true, remaining: 1, reset_ms: 2, retry_after_ms: 0 }))
    const respond = () => response.end(JSON.stringify({ results }))
    requests.push({ keys: checks.map(({ key }) => key), socket: request.socket, respond })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const limiter = connectLimiter({ url, name: 'all', ...options }, environment)
  onTestFinished(() => {
    limiter.close()
    server.close()
    server.closeAllConnections()
  })
  const next = async (): Promise<PendingRequest> => {
    await until(() => requests.length > 0)
    return requests.shift()!
  }
  return { environment, limiter, requests, next, url }
}

const ALLOWED = { allowed: true, remaining: 1, resetMs: 2, retryAfterMs: 0 }

it('batches checks per event loop iteration, and queues them while two requests are in flight', async () => {
  const { environment, limiter, requests, next } = await start()
  const results: Promise<unknown>[] = []
  const checkTogether = (...keys: string[]) =>
    environment.inOneIteration(() => {
      for (const key of keys) results.push(limiter.check(key))
    })
  checkTogether('a', 'b', 'c')
  const first = await next()
  checkTogether('d')
  const second = await next()
  checkTogether('e')
  checkTogether('f', 'g')
  expect([first.keys, second.keys]).toEqual([['a', 'b', 'c'], ['d']])
  first.respond()
  const third = await next()
  expect(third.keys).toEqual(['e', 'f', 'g'])
  expect(third.socket).toBe(first.socket)
  second.respond()
  third.respond()
  expect(await Promise.all(results)).toEqual(Array(7).fill(ALLOWED))
  expect(requests).toEqual([])
  checkTogether(...Array.from({ length: 1500 }, (_none, index) => `${index}`))
  const [large, rest] = [await next(), await next()]
  expect([large.keys.length, rest.keys.length]).toEqual([1000, 500])
})

it('allows or denies checks according to onError after a timeout', async () => {
  for (const onError of ['allow', 'deny'] as const) {
    const { environment, limiter, next } = await start({ timeoutMs: 300, onError })
    const checks = ['a', 'b', 'c'].map((key) => limiter.check(key))
    await next()
    await next()
    environment.advance(299)
    const done = limiter.refund('a')
    environment.advance(1)
    const expected = { allowed: onError === 'allow', error: 'the request to the broker timed out' }
    for (const check of checks) expect(await check).toMatchObject(expected)
    expect(await done).toBe(false)
    expect(environment.pendingTimers).toBe(0)
    const again = limiter.check('d')
    ;(await next()).respond()
    expect(await again).toEqual(ALLOWED)
  }
})

it('fails over to the next broker if one is unreachable or times out', async () => {
  const [silent, other] = [await start(), await start()]
  const url = ['http://127.0.0.1:1', silent.url, other.url]
  const limiter = connectLimiter({ url, name: 'all', onError: 'deny' }, silent.environment)
  const first = limiter.check('a')
  ;(await silent.next()).respond()
  expect(await first).toEqual(ALLOWED)
  const second = limiter.check('b')
  await silent.next()
  silent.environment.advance(1000)
  expect(await second).toMatchObject({ allowed: false, error: 'the request to the broker timed out' })
  const third = limiter.check('c')
  ;(await other.next()).respond()
  expect(await third).toEqual(ALLOWED)
  limiter.close()
})

it('retries checks if the broker resets a reused connection', async () => {
  const { limiter, next } = await start()
  const first = limiter.check('a')
  const { socket, respond } = await next()
  respond()
  await first
  const second = limiter.check('b')
  const lost = await next()
  expect(lost.socket).toBe(socket)
  socket.resetAndDestroy()
  const again = await next()
  expect(again.keys).toEqual(['b'])
  again.respond()
  expect(await second).toEqual(ALLOWED)
})

it('resolves checks with an error if the limiter is closed or the broker is unreachable', async () => {
  const { limiter, next } = await start({ onError: 'deny' })
  const check = limiter.check('a')
  await next()
  limiter.close()
  const closed = { allowed: false, error: 'the rate limiter was closed' }
  expect(await check).toMatchObject(closed)
  expect(await limiter.check('a')).toMatchObject(closed)
  const unreachable = connectLimiter({ url: 'http://127.0.0.1:1', name: 'all' }, new ManualEnvironment())
  expect(await unreachable.check('a')).toMatchObject({
    allowed: true,
    error: expect.stringContaining('ECONNREFUSED'),
  })
  expect(await unreachable.release('a', (await unreachable.acquire('a'))!)).toBe(false)
})

it('authenticates over TLS, and sends no credentials to an untrusted broker', async () => {
  const received: (string | undefined)[] = []
  const { authority, server: identity } = await tlsMaterial()
  const { key, certificate } = identity
  const server = createTlsServer({ key, cert: certificate }, (request, response) => {
    received.push(request.headers.authorization)
    response.end('{"results":[{"allowed":true}]}')
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const ca = authority.certificate
  const limiters = [
    connectLimiter({ url: `https://${address}`, name: 'all', ca, token: 't' }),
    connectLimiter({ url: `https://ann:secret@${address}`, name: 'all', ca }),
    connectLimiter({ url: `https://${address}`, name: 'all', token: 'not told to strangers' }),
  ]
  onTestFinished(() => {
    for (const limiter of limiters) limiter.close()
    server.close()
  })
  const errors: (string | undefined)[] = []
  for (const limiter of limiters) errors.push((await limiter.check('a')).error)
  expect(errors).toEqual([undefined, undefined, expect.stringContaining('cannot reach the broker')])
  expect(received).toEqual(['Bearer t', `Basic ${Buffer.from('ann:secret').toString('base64')}`])
})

it.each([
  [{ url: 'ftp://127.0.0.1', name: 'a' }, 'url must be an HTTP or HTTPS URL, such as http://127.0.0.1:9644'],
  [{ url: '127.0.0.1:9644', name: 'a' }, 'url must be an HTTP or HTTPS URL'],
  [{ url: [], name: 'a' }, 'url must contain at least one broker URL'],
  [
    { url: 'http://127.0.0.1:9644', name: 'a b' },
    "invalid rate limit name 'a b': the name must have 1 to 100 letters",
  ],
  [{ url: 'http://127.0.0.1:9644', name: 'a', timeoutMs: 0 }, 'timeoutMs must be greater than 0; got 0'],
])('rejects invalid options with a helpful error: %j', (options, message) => {
  expect(() => connectLimiter(options)).toThrow(message)
})
