import { createServer, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { tlsMaterial } from '../../../../test/support/data/tls-material.ts'
import { until } from '../../../../test/support/runtime/wait.ts'
import { Millrace } from '../millrace.ts'

/** A batch of rate limit checks that stays pending until the test responds. */
interface PendingRequest {
  readonly keys: readonly string[]
  readonly socket: Socket
  respond(): void
}

/** Starts a fake broker that queues incoming requests, and connects a client to it. */
async function start() {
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
  const client = new Millrace(url, environment)
  onTestFinished(async () => {
    await client.close()
    server.close()
    server.closeAllConnections()
  })
  const next = async (): Promise<PendingRequest> => {
    await until(() => requests.length > 0)
    return requests.shift()!
  }
  return { environment, client, limits: client.limits, requests, next, url }
}

const ALLOWED = { allowed: true, remaining: 1, resetMs: 2, retryAfterMs: 0 }

it('batches checks per event loop iteration, and queues them while two requests are in flight', async () => {
  const { environment, limits, requests, next } = await start()
  const results: Promise<unknown>[] = []
  const checkTogether = (...keys: string[]) =>
    environment.inOneIteration(() => {
      for (const key of keys) results.push(limits.check('all', key))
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
  const large = await next()
  const rest = await next()
  expect([large.keys.length, rest.keys.length]).toEqual([1000, 500])
  large.respond()
  rest.respond()
  await Promise.all(results)
})

it('fails sent and queued calls after 1 s', async () => {
  const { environment, limits, next } = await start()
  const calls: Promise<unknown>[] = ['a', 'b', 'c'].map((key) => limits.check('all', key))
  await next()
  await next()
  environment.advance(999)
  calls.push(limits.refund('all', 'a'))
  environment.advance(1)
  await Promise.all(calls.map((call) => expect(call).rejects.toThrow('the request to the broker timed out')))
  expect(environment.pendingTimers).toBe(0)
  const again = limits.check('all', 'd')
  ;(await next()).respond()
  expect(await again).toEqual(ALLOWED)
})

it('fails over to the next broker if one is unreachable or times out', async () => {
  const silent = await start()
  const other = await start()
  const url = ['http://127.0.0.1:1', silent.url, other.url]
  const { limits } = new Millrace(url, silent.environment)
  const first = limits.check('all', 'a')
  ;(await silent.next()).respond()
  expect(await first).toEqual(ALLOWED)
  const second = limits.check('all', 'b')
  await silent.next()
  silent.environment.advance(1000)
  await expect(second).rejects.toThrow('the request to the broker timed out')
  const third = limits.check('all', 'c')
  ;(await other.next()).respond()
  expect(await third).toEqual(ALLOWED)
})

it('retries checks if the broker resets a reused connection', async () => {
  const { limits, next } = await start()
  const first = limits.check('all', 'a')
  const { socket, respond } = await next()
  respond()
  await first
  const second = limits.check('all', 'b')
  const lost = await next()
  expect(lost.socket).toBe(socket)
  socket.resetAndDestroy()
  const again = await next()
  expect(again.keys).toEqual(['b'])
  again.respond()
  expect(await second).toEqual(ALLOWED)
})

it('rejects pending and later checks when the client closes', async () => {
  const { client, limits, next } = await start()
  const check = limits.check('all', 'a')
  await next()
  await client.close()
  await expect(check).rejects.toThrow('the client was closed')
  await expect(limits.check('all', 'a')).rejects.toThrow('the client was closed')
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
  onTestFinished(() => server.close().closeAllConnections())
  const tls = { ca: authority.certificate }
  const check = (options: object) => new Millrace(options, new ManualEnvironment()).limits.check('all')
  await check({ url: `https://${address}`, tls, token: 't' })
  await check({ url: `https://ann:secret@${address}`, tls })
  await expect(check({ url: `https://${address}`, token: 'secret' })).rejects.toThrow(
    'cannot reach the broker',
  )
  expect(received).toEqual(['Bearer t', `Basic ${Buffer.from('ann:secret').toString('base64')}`])
})

it.each([
  [{ url: 'ftp://127.0.0.1' }, 'url must be an HTTP or HTTPS URL, such as http://127.0.0.1:9644'],
  [{ url: '127.0.0.1:9644' }, 'url must be an HTTP or HTTPS URL'],
  [{ url: [] }, 'url must contain at least one broker URL'],
  [{ requestTimeoutMs: 0 }, 'requestTimeoutMs must be an integer from 1'],
])('rejects invalid options with a helpful error: %j', (options, message) => {
  expect(() => new Millrace(options)).toThrow(message)
})
