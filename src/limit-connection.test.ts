import { createServer, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { tlsMaterial } from '../test/support/tls-material.ts'
import { until } from '../test/support/turns.ts'
import { ManualEnvironment } from './base/environment.ts'
import { type ConnectedLimiterOptions, connectLimiter } from './index.ts'

/** A request for checks that a test answers when it likes. */
interface Asked {
  readonly keys: readonly string[]
  readonly socket: Socket
  answer(): void
}

/** A server that is no broker, and hears what a limiter asks. */
async function start(options: Partial<ConnectedLimiterOptions> = {}) {
  const environment = new ManualEnvironment()
  const asked: Asked[] = []
  const server = createServer(async (request, response: ServerResponse) => {
    let text = ''
    for await (const chunk of request) text += chunk
    const checks = JSON.parse(text) as { key: string }[]
    const results = checks.map(() => ({ allowed: true, remaining: 1, reset_ms: 2, retry_after_ms: 0 }))
    const answer = () => response.end(JSON.stringify({ results }))
    asked.push({ keys: checks.map(({ key }) => key), socket: request.socket, answer })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const limiter = connectLimiter({ url, name: 'all', ...options }, environment)
  onTestFinished(() => {
    limiter.close()
    server.close()
    server.closeAllConnections()
  })
  const next = async (): Promise<Asked> => {
    await until(() => asked.length > 0)
    return asked.shift()!
  }
  return { environment, limiter, asked, next, url }
}

const VERDICT = { allowed: true, remaining: 1, resetMs: 2, retryAfterMs: 0 }

it('the checks of a turn are one request, and those that come while two are under way go together later', async () => {
  const { environment, limiter, asked, next } = await start()
  const verdicts: Promise<unknown>[] = []
  const ask = (...keys: string[]) =>
    environment.inOneTurn(() => {
      for (const key of keys) verdicts.push(limiter.check(key))
    })
  ask('a', 'b', 'c')
  const first = await next()
  ask('d')
  const second = await next()
  ask('e')
  ask('f', 'g')
  expect([first.keys, second.keys]).toEqual([['a', 'b', 'c'], ['d']])
  first.answer()
  const third = await next()
  expect(third.keys).toEqual(['e', 'f', 'g'])
  expect(third.socket).toBe(first.socket)
  second.answer()
  third.answer()
  expect(await Promise.all(verdicts)).toEqual(Array(7).fill(VERDICT))
  expect(asked).toEqual([])
  ask(...Array.from({ length: 1500 }, (_none, index) => `${index}`))
  const [large, rest] = [await next(), await next()]
  expect([large.keys.length, rest.keys.length]).toEqual([1000, 500])
})

it('a broker that does not answer in time lets pass, or refuses, as it was said', async () => {
  for (const onError of ['allow', 'deny'] as const) {
    const { environment, limiter, next } = await start({ timeoutMs: 300, onError })
    const checks = ['a', 'b', 'c'].map((key) => limiter.check(key))
    await next()
    await next()
    environment.advance(299)
    const done = limiter.refund('a')
    environment.advance(1)
    const verdict = { allowed: onError === 'allow', error: 'the request to the broker timed out' }
    for (const check of checks) expect(await check).toMatchObject(verdict)
    expect(await done).toBe(false)
    expect(environment.pendingTimers).toBe(0)
    const again = limiter.check('d')
    ;(await next()).answer()
    expect(await again).toEqual(VERDICT)
  }
})

it('of several brokers the next one is asked where one is not there, or does not answer', async () => {
  const [silent, other] = [await start(), await start()]
  const url = ['http://127.0.0.1:1', silent.url, other.url]
  const limiter = connectLimiter({ url, name: 'all', onError: 'deny' }, silent.environment)
  const first = limiter.check('a')
  ;(await silent.next()).answer()
  expect(await first).toEqual(VERDICT)
  const second = limiter.check('b')
  await silent.next()
  silent.environment.advance(1000)
  expect(await second).toMatchObject({ allowed: false, error: 'the request to the broker timed out' })
  const third = limiter.check('c')
  ;(await other.next()).answer()
  expect(await third).toEqual(VERDICT)
  limiter.close()
})

it('checks on a connection that the broker had closed are asked again', async () => {
  const { limiter, next } = await start()
  const first = limiter.check('a')
  const { socket, answer } = await next()
  answer()
  await first
  const second = limiter.check('b')
  const lost = await next()
  expect(lost.socket).toBe(socket)
  socket.resetAndDestroy()
  const again = await next()
  expect(again.keys).toEqual(['b'])
  again.answer()
  expect(await second).toEqual(VERDICT)
})

it('a limiter that is closed answers all, and what comes later, and a broker that is gone too', async () => {
  const { limiter, next } = await start({ onError: 'deny' })
  const check = limiter.check('a')
  await next()
  limiter.close()
  const closed = { allowed: false, error: 'the rate limiter was closed' }
  expect(await check).toMatchObject(closed)
  expect(await limiter.check('a')).toMatchObject(closed)
  const nobody = connectLimiter({ url: 'http://127.0.0.1:1', name: 'all' }, new ManualEnvironment())
  expect(await nobody.check('a')).toMatchObject({
    allowed: true,
    error: expect.stringContaining('ECONNREFUSED'),
  })
  expect(await nobody.release('a', (await nobody.acquire('a'))!)).toBe(false)
})

it('a secure broker is asked over TLS, by somebody whom it knows', async () => {
  const heard: (string | undefined)[] = []
  const { authority, server: identity } = await tlsMaterial()
  const { key, certificate } = identity
  const server = createTlsServer({ key, cert: certificate }, (request, response) => {
    heard.push(request.headers.authorization)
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
  expect(heard).toEqual(['Bearer t', `Basic ${Buffer.from('ann:secret').toString('base64')}`])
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
])('options that are wrong are refused with what to do: %j', (options, message) => {
  expect(() => connectLimiter(options)).toThrow(message)
})
