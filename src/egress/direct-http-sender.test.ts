import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { type AddressInfo, createServer as createNetServer, type Server as NetServer } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { afterEach, expect, it } from 'vitest'
import {
  AUTHORITY,
  RECEIVER_CERTIFICATE,
  RECEIVER_KEY,
  SENDER_CERTIFICATE,
  SENDER_KEY,
} from '../../test/support/data/certificates.ts'
import { EgressFixture, REQUEST } from '../../test/support/fixtures/egress-fixture.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { deferred, promisesSettled, until } from '../../test/support/runtime/wait.ts'
import { DescriptorBudget } from '../base/descriptor-budget.ts'
import { type PendingRequest, SEND_ERROR_CODES } from '../base/http-sender.ts'

const LOOPBACK = ['127.0.0.0/8']
const opened: { readonly fixtures: EgressFixture[]; readonly servers: (Server | NetServer)[] } = {
  fixtures: [],
  servers: [],
}

afterEach(async () => {
  for (const fixture of opened.fixtures.splice(0)) await fixture.sender.close()
  for (const server of opened.servers.splice(0)) server.close()
})

function createFixture(
  names: Readonly<Record<string, readonly string[] | null>> = {},
  allowed = LOOPBACK,
): EgressFixture {
  const fixture = new EgressFixture(allowed, names)
  opened.fixtures.push(fixture)
  return fixture
}

async function listen(server: Server | NetServer): Promise<number> {
  server.listen(0, '127.0.0.1')
  opened.servers.push(server)
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

/** Starts an HTTP server and returns its port. */
function startReceiver(
  handler: (request: IncomingMessage, response: ServerResponse) => void,
): Promise<number> {
  return listen(createServer(handler))
}

it('sends a request unchanged and returns the response', async () => {
  const port = await startReceiver(async (request, response) => {
    const chunks = await request.toArray()
    response.writeHead(201, { 'X-Told': ['a', 'b'] })
    response.end(
      `${request.method} ${request.url} ${request.headers.host} ${request.headers['x-id']} ${chunks.join('')}`,
    )
  })
  const { sender, lookedUp } = createFixture({ 'receiver.example': ['127.0.0.1'] })
  const url = `http://receiver.example:${port}/hook?a=b%20c`
  const result = await sender.send({ ...REQUEST, url, headers: { 'x-id': '7' } })
  const body = `POST /hook?a=b%20c receiver.example:${port} 7 hello`
  expect(result).toMatchObject({ status: 201, headers: { 'x-told': 'a, b' }, body })
  expect(await sender.send({ ...REQUEST, url, method: 'OPTIONS', body: null })).toMatchObject({ status: 201 })
  expect(lookedUp).toEqual(['receiver.example'])
})

it("delays a local request until the broker's ports are known, and blocks only those ports", async () => {
  const port = await startReceiver((_, response) => response.end())
  const ownPort = await startReceiver((_, response) => response.end())
  let onStarted = () => {}
  const started = new Promise<void>((resolve) => {
    onStarted = resolve
  })
  const fixture = new EgressFixture(LOOPBACK, {}, undefined, started)
  opened.fixtures.push(fixture)
  fixture.ownPorts = null
  const outcomes = [port, ownPort].map((one) => fixture.outcome(`http://127.0.0.1:${one}/`))
  const problem = fixture.sender.validateUrl(`http://127.0.0.1:${port}/`)
  await promisesSettled()
  fixture.ownPorts = [ownPort]
  onStarted()
  expect(await Promise.all([...outcomes, problem])).toEqual([200, 'blocked', null])
})

it('returns a redirect without following it', async () => {
  let visitCount = 0
  const targetPort = await startReceiver((_, response) => {
    visitCount++
    response.end()
  })
  const port = await startReceiver((_, response) => {
    response.writeHead(307, { location: `http://127.0.0.1:${targetPort}/` }).end()
  })
  expect(await createFixture().outcome(`http://127.0.0.1:${port}/`)).toBe(307)
  expect(visitCount).toBe(0)
})

it('blocks DNS rebinding, even if a connection is already open', async () => {
  const port = await startReceiver((_, response) => response.end())
  const fixture = createFixture({ 'rebound.example': ['127.0.0.1'] }, ['127.0.0.1/32'])
  const url = `http://rebound.example:${port}/`
  expect(await fixture.sender.validateUrl(url)).toBeNull()
  fixture.names.set('rebound.example', ['127.0.0.2'])
  // The sender connects to the validated address, which is cached for a few seconds.
  expect(await fixture.outcome(url)).toBe(200)
  fixture.environment.advance(5_000)
  expect(await fixture.outcome(url)).toBe('blocked')
  expect(await fixture.sender.validateUrl(url)).toContain('egress.allowed.networks')
  expect(fixture.lookedUp).toHaveLength(2)
})

it("blocks a tenant's request, even if another webhook has a connection to the same origin", async () => {
  const url = `http://internal.example:${await startReceiver((_, response) => response.end())}/`
  const fixture = createFixture({ 'internal.example': ['127.0.0.1'] })
  expect(await fixture.outcome(url)).toBe(200)
  expect(await fixture.outcome(url, { isForTenant: true })).toBe('blocked')
})

it('gives the same error for a blocked URL whether its port is open or closed', async () => {
  const port = await startReceiver((_, response) => response.end())
  const [closed] = await freePorts(1)
  const { sender } = createFixture({}, [])
  const problems = [port, closed, 443].map((at) => sender.validateUrl(`https://127.0.0.1:${at}/`))
  const [first, ...others] = await Promise.all(problems)
  expect(first).toContain('public address')
  expect(new Set(others)).toEqual(new Set([first]))
})

it('distinguishes an unknown host from a DNS outage when validating a URL', async () => {
  const fixture = createFixture({ 'none.example': [], 'unknown.example': null })
  expect(await fixture.sender.validateUrl('https://none.example/')).toBe(
    'the webhook host none.example does not resolve to an IP address',
  )
  expect(await fixture.sender.validateUrl('https://unknown.example/')).toBeNull()
  for (const host of ['none.example', 'unknown.example'])
    expect(await fixture.outcome(`https://${host}/`)).toBe('dns_error')
})

it('truncates an endless response and closes the connection', async () => {
  const closed = deferred<void>()
  const port = await startReceiver((request, response) => {
    request.socket.once('close', () => closed.resolve())
    const more = (): boolean => response.write('0123456789'.repeat(10_000))
    response.on('drain', more)
    more()
  })
  const result = await createFixture().sender.send({
    ...REQUEST,
    url: `http://127.0.0.1:${port}/`,
    responseBytesMax: 12,
  })
  expect(result).toMatchObject({ status: 200, body: '012345678901' })
  await closed.promise
})

it('times out and closes the connection if a required body never starts or never ends', async () => {
  const closed: string[] = []
  let requestCount = 0
  const port = await startReceiver((request, response) => {
    if (request.url === '/slow') response.write('a bit')
    request.socket.once('close', () => closed.push(request.url!))
    requestCount++
  })
  const fixture = createFixture()
  const outcomes = Promise.all(
    ['silent', 'slow'].map((path) =>
      fixture.outcome(`http://127.0.0.1:${port}/${path}`, { needsBody: true }),
    ),
  )
  await until(() => requestCount === 2)
  fixture.environment.advance(5_000)
  expect(await outcomes).toEqual(['timeout', 'timeout'])
  await until(() => closed.length === 2)
})

it.each([
  ['http', 'it times out'],
  ['https', 'it times out'],
  ['https', 'it is abandoned'],
])(
  'resets the connection of an %s request when %s, so that the kernel stops sending',
  async (scheme, reason) => {
    const ends: unknown[] = []
    let hasRequest = false
    const tls = { cert: RECEIVER_CERTIFICATE, key: RECEIVER_KEY }
    const server = (scheme === 'http' ? createServer() : createTlsServer(tls)).on('request', ({ socket }) => {
      socket.once('error', ({ code }: NodeJS.ErrnoException) => ends.push(code))
      socket.once('close', () => ends.push('closed'))
      hasRequest = true
    })
    const url = `${scheme}://receiver.example:${await listen(server)}/`
    const fixture = createFixture({ 'receiver.example': ['127.0.0.1'] })
    const pending = new Set<PendingRequest>()
    const result = fixture.sender.send({ ...REQUEST, url, identity: { ca: AUTHORITY } }, pending)
    await until(() => hasRequest)
    if (reason === 'it is abandoned') for (const request of pending) request.abort()
    else fixture.environment.advance(5_000)
    expect(await result).toEqual({ error: 'timeout' })
    expect(pending.size).toBe(0)
    await until(() => ends.includes('closed'))
    expect(ends).toEqual(['ECONNRESET', 'closed'])
  },
)

it('stops reading a response without Content-Length at the size limit', async () => {
  let isClosed = false
  const server = createNetServer((socket) => {
    socket.on('error', () => {}).once('close', () => (isClosed = true))
    socket.once('data', () =>
      socket.write(`HTTP/1.1 200 OK\r\n\r\n${'x'.repeat(REQUEST.responseBytesMax + 1)}`),
    )
  })
  const fixture = createFixture()
  expect(await fixture.outcome(`http://127.0.0.1:${await listen(server)}/`)).toBe(200)
  fixture.environment.advance(5_000)
  await until(() => isClosed)
})

it('can close after an oversized HTTPS response', async () => {
  let isClosed = false
  const server = createTlsServer(
    { cert: RECEIVER_CERTIFICATE, key: RECEIVER_KEY },
    ({ socket }, response) => {
      socket.once('close', () => (isClosed = true))
      response.end('x'.repeat(200_000))
    },
  )
  const fixture = createFixture({ 'receiver.example': ['127.0.0.1'] })
  const url = `https://receiver.example:${await listen(server)}/`
  expect(await fixture.outcome(url, { identity: { ca: AUTHORITY } })).toBe(200)
  await until(() => isClosed)
  await fixture.sender.close()
})

it('fails a request after more than 32 KiB of informational responses', async () => {
  const earlyHints = 'HTTP/1.1 103 Early Hints\r\n\r\n'
  const after = (count: number) =>
    listen(
      createNetServer((socket) => {
        const result = `${earlyHints.repeat(count)}HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n`
        socket.on('error', () => {}).once('data', () => socket.write(result))
      }),
    )
  const fixture = createFixture()
  expect(await fixture.outcome(`http://127.0.0.1:${await after(1_000)}/`)).toBe(200)
  expect(await fixture.outcome(`http://127.0.0.1:${await after(1_200)}/`)).toBe('network_error')
})

it('never sends a request that times out during the DNS lookup', async () => {
  let requestCount = 0
  const port = await startReceiver((_, response) => {
    requestCount++
    response.end()
  })
  const fixture = createFixture({ 'late.example': ['127.0.0.1'] })
  const outcome = fixture.outcome(`http://late.example:${port}/`)
  fixture.environment.advance(5_000)
  expect(await outcome).toBe('timeout')
  expect(await fixture.outcome(`http://late.example:${port}/`)).toBe(200)
  expect(requestCount).toBe(1)
})

it('reuses connections and replaces old ones', async () => {
  const sockets = new Set<unknown>()
  const port = await startReceiver((request, response) => {
    sockets.add(request.socket)
    response.end()
  })
  const fixture = createFixture()
  const url = `http://127.0.0.1:${port}/`
  for (let count = 0; count < 5; count++) expect(await fixture.outcome(url)).toBe(200)
  expect(sockets.size).toBe(1)
  fixture.environment.advance(120_000)
  expect(await fixture.outcome(url)).toBe(200)
  expect(sockets.size).toBe(2)
})

it('never sends a request that times out while waiting for a connection', async () => {
  const paths: string[] = []
  const port = await startReceiver((request, response) => {
    paths.push(request.url!)
    response.end()
  })
  const fixture = createFixture({ 'one.example': ['127.0.0.1'], 'two.example': ['127.0.0.1'] })
  // The first request loads the HTTP client, so that the next one starts connecting immediately.
  expect(await fixture.outcome(`http://one.example:${port}/first`)).toBe(200)
  const late = fixture.outcome(`http://two.example:${port}/late`)
  await promisesSettled()
  fixture.environment.advance(4_999)
  const next = fixture.outcome(`http://two.example:${port}/next`)
  await promisesSettled()
  fixture.environment.advance(1)
  expect([await late, await next]).toEqual(['timeout', 200])
  expect(paths).toEqual(['/first', '/next'])
})

it('opens no connection if the file descriptor budget is exhausted', async () => {
  const port = await startReceiver((_, response) => response.end())
  const descriptors = new DescriptorBudget(1, { log: 0, connection: 1, other: 0 })
  const fixture = new EgressFixture(LOOPBACK, { 'other.example': ['127.0.0.1'] }, descriptors)
  opened.fixtures.push(fixture)
  expect(await fixture.outcome(`http://127.0.0.1:${port}/`)).toBe(200)
  expect(await fixture.outcome(`http://other.example:${port}/`)).toBe('overloaded')
  // Let the first connection reach its idle timeout.
  fixture.environment.advance(30_000)
  await until(() => descriptors.used('connection') === 0)
  expect(await fixture.outcome(`http://other.example:${port}/`)).toBe(200)
})

it('leaves descriptors for other receivers and for clients when receivers hang', async () => {
  const port = await startReceiver((request, response) => {
    if (request.url !== '/hang') response.end()
  })
  const descriptors = new DescriptorBudget(60, { log: 0, connection: 40, other: 0 })
  const names = { 'one.example': ['127.0.0.1'], 'two.example': ['127.0.0.1'], 'other.example': ['127.0.0.1'] }
  const fixture = new EgressFixture(LOOPBACK, names, descriptors)
  opened.fixtures.push(fixture)
  const hang = (host: string) =>
    Array.from({ length: 100 }, () => fixture.outcome(`http://${host}:${port}/hang`))
  const hanging = [...hang('one.example'), ...hang('two.example')]
  const overloaded = hanging.map((one) => one.then((outcome) => outcome === 'overloaded'))
  await until(() => descriptors.used('connection') >= 20)
  expect(await fixture.outcome(`http://other.example:${port}/`)).toBe(200)
  expect(descriptors.available('connection')).toBeGreaterThanOrEqual(20)
  fixture.environment.advance(5_000)
  expect((await Promise.all(overloaded)).filter((isOverloaded) => isOverloaded).length).toBeGreaterThan(150)
})

it('maps each kind of failure to its error code', async () => {
  const raw = (text: string) =>
    listen(createNetServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(text))))
  const fixture = createFixture()
  const [refused] = await freePorts(1)
  const outcomes = [
    await fixture.outcome(`http://127.0.0.1:${refused}/`),
    await fixture.outcome(`http://127.0.0.1:${await raw('')}/`),
    await fixture.outcome(`http://127.0.0.1:${await raw('SSH-2.0-OpenSSH\r\n')}/`),
    await fixture.outcome(
      `http://127.0.0.1:${await raw(`HTTP/1.1 103 Early Hints\r\n${'a: b\r\n'.repeat(10_000)}`)}/`,
    ),
    await fixture.outcome(`https://127.0.0.1:${await raw('HTTP/1.1 400 Bad Request\r\n\r\n')}/`),
  ]
  expect(outcomes).toEqual([
    'connection_refused',
    'connection_reset',
    'network_error',
    'network_error',
    'tls_error',
  ])
  for (const outcome of outcomes) expect(SEND_ERROR_CODES).toContain(outcome)
  await fixture.sender.close()
  expect(await fixture.outcome(`http://127.0.0.1:${refused}/`)).toBe('network_error')
})

it('authenticates both sides with mutual TLS', async () => {
  const tls = { cert: RECEIVER_CERTIFICATE, key: RECEIVER_KEY, ca: AUTHORITY, requestCert: true }
  const port = await listen(
    createTlsServer(tls, (request, response) => {
      const socket = request.socket as TLSSocket
      response.end(`${socket.getPeerCertificate().subject.CN} asks ${socket.servername}`)
    }),
  )
  const names = {
    'receiver.example': ['127.0.0.1'],
    'receiver.example.': ['127.0.0.1'],
    'other.example': ['127.0.0.1'],
  }
  const fixture = createFixture(names)
  const identity = { certificate: SENDER_CERTIFICATE, key: SENDER_KEY, ca: AUTHORITY }
  const url = `https://receiver.example:${port}/`
  for (const host of ['receiver.example', 'receiver.example.'])
    expect(
      await fixture.sender.send({ ...REQUEST, url: `https://${host}:${port}/`, identity }),
    ).toMatchObject({
      body: 'sender.example asks receiver.example',
    })
  // The failure cases include an unknown CA, a host name mismatch, and a key that does not match the
  // certificate.
  expect(await fixture.outcome(url)).toBe('tls_error')
  expect(await fixture.outcome(`https://other.example:${port}/`, { identity })).toBe('tls_error')
  expect(await fixture.outcome(`https://127.0.0.1:${port}/`, { identity })).toBe('tls_error')
  // Without a client certificate, older Node.js servers close the connection and newer ones send a TLS alert.
  expect(await fixture.outcome(url, { identity: { ca: AUTHORITY } })).toBeOneOf([
    'connection_reset',
    'tls_error',
  ])
  expect(await fixture.outcome(url, { identity: { ...identity, key: RECEIVER_KEY } })).toBe('tls_error')
  expect(await fixture.outcome(url, { identity: { certificate: 'none' } })).toBe('tls_error')
})

it('reuses the connection after truncating a moderately long response', async () => {
  const sockets = new Set<unknown>()
  const port = await startReceiver((request, response) => {
    sockets.add(request.socket)
    response.end('x'.repeat(20_000))
  })
  const { sender } = createFixture()
  const request = { ...REQUEST, url: `http://127.0.0.1:${port}/`, responseBytesMax: 10 }
  for (let count = 0; count < 10; count++)
    expect(await sender.send(request)).toMatchObject({ status: 200, body: 'x'.repeat(10) })
  // The rest of a response can arrive after the next request starts, so not every request reuses a
  // connection.
  expect(sockets.size).toBeLessThan(10)
})

it.each([
  [70, 200],
  [100, 'tls_error'],
])('limits the size of a TLS handshake: %i certificates result in %s', async (count, outcome) => {
  const tls = { cert: RECEIVER_CERTIFICATE + AUTHORITY.repeat(count), key: RECEIVER_KEY }
  const port = await listen(createTlsServer(tls, (_request, response) => response.end()))
  const fixture = createFixture({ 'receiver.example': ['127.0.0.1'] })
  expect(await fixture.outcome(`https://receiver.example:${port}/`, { identity: { ca: AUTHORITY } })).toBe(
    outcome,
  )
})

it('spreads slow HTTPS responses over event loop iterations, and keeps their bytes apart', async () => {
  const texts = [...'abcdefgh'].map((letter) => letter.repeat(200_000))
  const responders: (() => void)[] = []
  let iterationCount = 0
  const tls = { cert: RECEIVER_CERTIFICATE, key: RECEIVER_KEY }
  const server = createTlsServer(tls, async (request) => {
    const body = (await request.toArray()).join('')
    // The end of the connection ends the body.
    if (responders.push(() => request.socket.end(`HTTP/1.1 200 OK\r\n\r\n${body}`)) < texts.length) return
    iterationCount = 0
    for (const respond of responders) respond()
  })
  const url = `https://receiver.example:${await listen(server)}/`
  const { sender, environment } = createFixture({ 'receiver.example': ['127.0.0.1'] })
  let clockReadCount = 0
  environment.monotonicMs = () => 10 * clockReadCount++
  let counter = setImmediate(function count() {
    iterationCount++
    counter = setImmediate(count)
  })
  const request = { ...REQUEST, url, identity: { ca: AUTHORITY }, responseBytesMax: 300_000 }
  const responses = await Promise.all(
    texts.map((text) => sender.send({ ...request, body: Buffer.from(text) })),
  )
  clearImmediate(counter)
  expect(responses).toMatchObject(texts.map((body) => ({ body })))
  expect(iterationCount).toBeGreaterThan(90)
})

it.each(['end', 'resetAndDestroy'] as const)(
  'fails a request after %s during the TLS handshake',
  async (close) => {
    const port = await listen(createNetServer((socket) => socket.once('data', () => socket[close]())))
    expect(await createFixture().outcome(`https://127.0.0.1:${port}/`)).toBe('connection_reset')
  },
)
