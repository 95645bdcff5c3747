import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, expect, it } from 'vitest'
import { ManualEnvironment } from '../src/base/environment.ts'
import { FakeIo } from '../test/support/fake-io.ts'
import { advanceUntilSettled, until } from '../test/support/turns.ts'
import { BrokerHttp } from './broker-http.ts'
import { parseHttpBrokers } from './parse.ts'

const servers: Server[] = []

afterEach(() => {
  for (const server of servers.splice(0)) {
    server.close()
    server.closeAllConnections()
  }
})

/** Serves HTTP at a free port, as a broker that lives. Returns the address. */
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

/** Tells one event, and ends. */
const telling =
  (value: number): RequestListener =>
  (_request, response) =>
    response.writeHead(200, { 'content-type': 'text/event-stream' }).end(`id: 0\ndata: ${value}\n\n`)

it('of several brokers the first that is there is asked', async () => {
  const gone = await serve(() => {})
  await new Promise((resolve) => servers.pop()!.close(resolve))
  const there = await serve((_request, response) => response.end('{}'))
  const http = new BrokerHttp(new FakeIo(), { http: parseHttpBrokers(`${gone},http://${there}`) })
  expect(await http.askJson('GET', '/')).toEqual({
    status: 200,
    isOk: true,
    body: {},
    sentCredentials: false,
  })
  const nobody = new BrokerHttp(new FakeIo(), { http: parseHttpBrokers(`${gone},${gone}`) })
  await expect(nobody.ask('/')).rejects.toThrow(`cannot reach the broker's HTTP API at ${gone} or ${gone} (`)
})

it('one that hangs is asked nothing where there are others', async () => {
  const environment = new ManualEnvironment()
  const heard: (string | undefined)[] = []
  const hanging = await listen(({ url }) => heard.push(url))
  const there = await serve((_request, response) => response.end('{}'))
  const http = new BrokerHttp(new FakeIo(environment), { http: parseHttpBrokers(`${hanging},${there}`) })
  const answer = http.askJson('PUT', '/v1/locks/a', {})
  await until(() => heard.length > 0)
  environment.advance(2_000)
  expect(await answer).toMatchObject({ isOk: true })
  expect(heard).toEqual(['/health/live'])
})

it('one that no longer answers is not asked again where there are others', async () => {
  const hanging = await serve(() => {})
  const there = await serve((_request, response) => response.end('{}'))
  const http = new BrokerHttp(new FakeIo(), { http: parseHttpBrokers(`${hanging},${there}`) })
  const late = http.ask('/', { signal: AbortSignal.timeout(0) })
  await expect(late).rejects.toThrow(`the HTTP request to the broker at ${hanging} timed out`)
  expect((await http.ask('/')).ok).toBe(true)
})

it('events that break off go on, also at another broker, until there are none any more', async () => {
  const environment = new ManualEnvironment()
  let count = 0
  const first = await serve((request, response) => {
    if (++count === 1) telling(1)(request, response)
    else if (count === 2) response.writeHead(503).end('{"detail":"the limiter is loading"}')
    else request.socket.destroy()
  })
  const second = await serve((request, response) => {
    if (++count < 6) telling(count)(request, response)
    else response.writeHead(404).end('{"detail":"it is gone"}')
  })
  const http = new BrokerHttp(new FakeIo(environment), { http: parseHttpBrokers(`${first},${second}`) })
  const told: unknown[] = []
  const watch = async (): Promise<void> => {
    for await (const event of http.events('/', new AbortController().signal)) told.push(event)
  }
  await expect(advanceUntilSettled(environment, watch())).rejects.toThrow('it is gone')
  expect(told).toEqual([1, 4, 5])
})
