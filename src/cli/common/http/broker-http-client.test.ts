import { randomBytes } from 'node:crypto'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { afterEach, expect, it, vi } from 'vitest'
import { FakeIo } from '../../../../test/support/fakes/fake-cli-io.ts'
import { freePorts } from '../../../../test/support/runtime/free-ports.ts'
import { advanceUntilSettled, nextTurn, until } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { parseHttpBrokers } from '../option-parsers.ts'
import { BrokerHttpClient } from './broker-http-client.ts'

const servers: Server[] = []

afterEach(() => {
  for (const server of servers.splice(0)) {
    server.close()
    server.closeAllConnections()
  }
})

/** Starts an HTTP server on a free port that passes the liveness check. Returns its address. */
function serve(listener: RequestListener): Promise<string> {
  return listen((request, response) => {
    if (request.url === '/health/live') response.end()
    else listener(request, response)
  })
}

async function listen(listener: RequestListener): Promise<string> {
  const server = createServer(listener)
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Creates a handler that sends one server-sent event and closes the stream. */
const sendEvent =
  (value: number): RequestListener =>
  (_request, response) =>
    response.writeHead(200, { 'content-type': 'text/event-stream' }).end(`id: 0\ndata: ${value}\n\n`)

it.each([
  ['http://HERE,http://other.example:9644', 'HERE', 'Bearer mr_secret'],
  ['http://other.example:9644', 'HERE', undefined],
  ['http://127.0.0.1:1', 'HERE', undefined],
  ['http://HERE', 'HERE,other.example:9644', undefined],
  ['https://HERE', 'http://HERE', undefined],
])(
  "with MILLRACE_URL=%s and the address %s, sends the environment's key as %s",
  async (url, address, sent) => {
    const here = await serve(({ headers }, response) =>
      response.end(JSON.stringify({ sent: headers.authorization })),
    )
    const addresses = address.replace('HERE', here)
    for (const options of [{ http: parseHttpBrokers(addresses) }, {}]) {
      const io = new FakeIo()
      Object.assign(io.variables, { MILLRACE_URL: url.replace('HERE', here), MILLRACE_API_KEY: 'mr_secret' })
      if (options.http === undefined) io.variables['MILLRACE_HTTP'] = addresses
      expect((await new BrokerHttpClient(io, options).GET('/v1/locks')).data).toEqual({ sent })
      expect(io.notes).toEqual(sent ? [] : [expect.stringContaining('ignored the credentials')])
    }
  },
)

it('does not print the password in an invalid address from the environment', () => {
  const io = new FakeIo()
  io.variables['MILLRACE_URL'] = 'https://app:se/cret@broker.example:9644'
  expect(() => new BrokerHttpClient(io, {}, true)).toThrow("value '[redacted]@broker.example:9644':")
})

it('sends the request to the first reachable broker', async () => {
  // The next listener could get a closed ephemeral port.
  const stopped = `127.0.0.1:${(await freePorts(1))[0]}`
  const healthy = await serve((_request, response) => response.end('{}'))
  const http = new BrokerHttpClient(new FakeIo(), { http: parseHttpBrokers(`${stopped},http://${healthy}`) })
  expect(await http.GET('/v1/locks')).toEqual({
    data: {},
    response: expect.objectContaining({ status: 200 }),
  })
  const unreachable = new BrokerHttpClient(new FakeIo(), { http: parseHttpBrokers(`${stopped},${stopped}`) })
  await expect(unreachable.GET('/v1/locks')).rejects.toThrow(
    `cannot reach the broker's HTTP API at ${stopped} or ${stopped} (`,
  )
})

it('skips a broker whose liveness check hangs', async () => {
  const environment = new ManualEnvironment()
  const received: (string | undefined)[] = []
  const hanging = await listen(({ url }) => received.push(url))
  const healthy = await serve((_request, response) => response.end('{}'))
  const http = new BrokerHttpClient(new FakeIo(environment), {
    http: parseHttpBrokers(`${hanging},${healthy}`),
  })
  const response = http.PUT('/v1/locks/{name}', { params: { path: { name: 'a' } }, body: {} })
  await until(() => received.length > 0)
  environment.advance(2_000)
  expect(await response).toMatchObject({ response: { ok: true } })
  expect(received).toEqual(['/health/live'])
})

it('switches to another broker after a request times out', async () => {
  const environment = new ManualEnvironment()
  const hanging = await serve(() => environment.advance(30_000))
  const healthy = await serve((_request, response) => response.end('{}'))
  const http = new BrokerHttpClient(new FakeIo(environment), {
    http: parseHttpBrokers(`${hanging},${healthy}`),
  })
  const late = http.GET('/v1/locks')
  await expect(late).rejects.toThrow(`the HTTP request to the broker at ${hanging} timed out`)
  expect((await http.GET('/v1/locks')).response.ok).toBe(true)
})

it.each<[string, RequestListener]>([
  ['the server closed the connection', ({ socket }) => socket.end()],
  ['HTTP status 503', (_request, response) => response.writeHead(503).end('{}')],
])('does not repeat a change that a broker has received: %s', async (message, fail) => {
  const listener = vi.fn(fail)
  const brokers = parseHttpBrokers(`${await serve(listener)},${await serve(listener)}`)
  const http = new BrokerHttpClient(new FakeIo(), { http: brokers })
  await expect(http.POST('/v1/cluster-key/rotate')).rejects.toThrow(message)
  expect(listener).toHaveBeenCalledOnce()
})

it('streams a body that exceeds its buffers', async () => {
  const body = randomBytes(4_000_000)
  const address = await serve((_request, response) => response.end(body))
  const http = new BrokerHttpClient(new FakeIo(), { http: parseHttpBrokers(address) })
  const chunks = http.stream((client) => client.GET('/debug/profile/heap-snapshot'))
  expect(body.equals(await buffer(chunks))).toBe(true)
})

it('resumes an interrupted event stream on any broker until it gets a 404', async () => {
  const environment = new ManualEnvironment()
  let count = 0
  const first = await serve((request, response) => {
    if (++count === 1) sendEvent(1)(request, response)
    else response.writeHead(503).end('{"detail":"this broker is isolated"}')
  })
  const second = await serve((request, response) => {
    if (++count === 3) request.socket.destroy()
    else if (count < 7) sendEvent(count)(request, response)
    else response.writeHead(404).end('{"type":"urn:millrace:problem:not-found","detail":"it is gone"}')
  })
  const http = new BrokerHttpClient(new FakeIo(environment), { http: parseHttpBrokers(`${first},${second}`) })
  const events: unknown[] = []
  const watch = async (): Promise<void> => {
    const stream = http.watch(new AbortController().signal, (client) => client.GET('/v1/limits/watch'))
    for await (const event of stream) events.push(event)
  }
  await expect(advanceUntilSettled(environment, watch())).rejects.toThrow('it is gone')
  expect(events).toEqual([1, 5, 6])
})

it('resumes an event stream on another broker if its broker hangs', async () => {
  const environment = new ManualEnvironment()
  let isHanging = false
  const first = await listen(({ url }, response) => {
    if (isHanging) environment.advance(2_000)
    else if (url === '/health/live') response.end()
    else response.write('data: 1\n\n')
  })
  const second = await serve(sendEvent(2))
  const http = new BrokerHttpClient(new FakeIo(environment), { http: parseHttpBrokers(`${first},${second}`) })
  const stream = http.watch(new AbortController().signal, (client) => client.GET('/v1/limits/watch'))
  expect((await stream.next()).value).toBe(1)
  isHanging = true
  const resumed = stream.next()
  await nextTurn()
  environment.advance(30_000)
  expect((await advanceUntilSettled(environment, resumed)).value).toBe(2)
  await stream.return(null)
})
