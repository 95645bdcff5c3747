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
} from '../../test/support/certificates.ts'
import { EgressRig, REQUEST } from '../../test/support/egress-rig.ts'
import { freePorts } from '../../test/support/free-ports.ts'
import { manual, promisesSettled, until } from '../../test/support/turns.ts'
import { DescriptorBudget } from '../base/descriptor-budget.ts'
import { type PendingRequest, SEND_FAULTS } from '../base/http-sender.ts'

const LOOPBACK = ['127.0.0.0/8']
const opened: { readonly rigs: EgressRig[]; readonly servers: (Server | NetServer)[] } = {
  rigs: [],
  servers: [],
}

afterEach(async () => {
  for (const rig of opened.rigs.splice(0)) await rig.sender.close()
  for (const server of opened.servers.splice(0)) server.close()
})

function rigWith(
  names: Readonly<Record<string, readonly string[] | null>> = {},
  allowed = LOOPBACK,
): EgressRig {
  const rig = new EgressRig(allowed, names)
  opened.rigs.push(rig)
  return rig
}

async function portOf(server: Server | NetServer): Promise<number> {
  server.listen(0, '127.0.0.1')
  opened.servers.push(server)
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

/** The port of a receiver that answers so. */
function receiver(answer: (request: IncomingMessage, response: ServerResponse) => void): Promise<number> {
  return portOf(createServer(answer))
}

it('a request arrives as it was given, and its answer comes back', async () => {
  const port = await receiver(async (request, response) => {
    const chunks = await request.toArray()
    response.writeHead(201, { 'X-Told': ['a', 'b'] })
    response.end(
      `${request.method} ${request.url} ${request.headers.host} ${request.headers['x-id']} ${chunks.join('')}`,
    )
  })
  const { sender, lookedUp } = rigWith({ 'receiver.example': ['127.0.0.1'] })
  const url = `http://receiver.example:${port}/hook?a=b%20c`
  const answer = await sender.send({ ...REQUEST, url, headers: { 'x-id': '7' } })
  const body = `POST /hook?a=b%20c receiver.example:${port} 7 hello`
  expect(answer).toMatchObject({ status: 201, headers: { 'x-told': 'a, b' }, body })
  expect(await sender.send({ ...REQUEST, url, method: 'OPTIONS', body: null })).toMatchObject({ status: 201 })
  expect(lookedUp).toEqual(['receiver.example'])
})

it('a request to this machine waits until the broker knows its own ports, and is blocked only if it names one', async () => {
  const port = await receiver((_, response) => response.end())
  const ownPort = await receiver((_, response) => response.end())
  let onStarted = () => {}
  const started = new Promise<void>((resolve) => {
    onStarted = resolve
  })
  const rig = new EgressRig(LOOPBACK, {}, undefined, started)
  opened.rigs.push(rig)
  rig.ownPorts = null
  const outcomes = [port, ownPort].map((one) => rig.outcome(`http://127.0.0.1:${one}/`))
  const problem = rig.sender.problemOf(`http://127.0.0.1:${port}/`)
  await promisesSettled()
  rig.ownPorts = [ownPort]
  onStarted()
  expect(await Promise.all([...outcomes, problem])).toEqual([200, 'blocked', null])
})

it('a redirect to another place is an answer, and nobody goes there', async () => {
  let visitCount = 0
  const inside = await receiver((_, response) => {
    visitCount++
    response.end()
  })
  const port = await receiver((_, response) => {
    response.writeHead(307, { location: `http://127.0.0.1:${inside}/` }).end()
  })
  expect(await rigWith().outcome(`http://127.0.0.1:${port}/`)).toBe(307)
  expect(visitCount).toBe(0)
})

it('a name that leads elsewhere by now is checked anew, also where a connection is open', async () => {
  const port = await receiver((_, response) => response.end())
  const rig = rigWith({ 'rebound.example': ['127.0.0.1'] }, ['127.0.0.1/32'])
  const url = `http://rebound.example:${port}/`
  expect(await rig.sender.problemOf(url)).toBeNull()
  rig.names.set('rebound.example', ['127.0.0.2'])
  // What was checked is what is connected to, for a few seconds.
  expect(await rig.outcome(url)).toBe(200)
  rig.environment.advance(5_000)
  expect(await rig.outcome(url)).toBe('blocked')
  expect(await rig.sender.problemOf(url)).toContain('egress.allowed.networks')
  expect(rig.lookedUp).toHaveLength(2)
})

it('whoever is blocked is told the same, whether or not somebody listens there', async () => {
  const port = await receiver((_, response) => response.end())
  const [closed] = await freePorts(1)
  const { sender } = rigWith({}, [])
  const problems = [port, closed, 443].map((at) => sender.problemOf(`https://127.0.0.1:${at}/`))
  const [first, ...others] = await Promise.all(problems)
  expect(first).toContain('public address')
  expect(new Set(others)).toEqual(new Set([first]))
})

it('names without an address, and name servers that are away, are told apart where a URL is given', async () => {
  const rig = rigWith({ 'none.example': [], 'unknown.example': null })
  expect(await rig.sender.problemOf('https://none.example/')).toBe(
    'the webhook host none.example does not resolve to an IP address',
  )
  expect(await rig.sender.problemOf('https://unknown.example/')).toBeNull()
  for (const host of ['none.example', 'unknown.example'])
    expect(await rig.outcome(`https://${host}/`)).toBe('dns_error')
})

it('of a long answer the beginning is read, and the connection is closed', async () => {
  const closed = manual<void>()
  const port = await receiver((request, response) => {
    request.socket.once('close', () => closed.resolve())
    const more = (): boolean => response.write('0123456789'.repeat(10_000))
    response.on('drain', more)
    more()
  })
  const answer = await rigWith().sender.send({
    ...REQUEST,
    url: `http://127.0.0.1:${port}/`,
    answerBytesMax: 12,
  })
  expect(answer).toMatchObject({ status: 200, body: '012345678901' })
  await closed.promise
})

it('an answer that never comes, or never ends, is given up in time, with its connection', async () => {
  const closed: string[] = []
  let askedCount = 0
  const port = await receiver((request, response) => {
    if (request.url === '/slow') response.write('a bit')
    request.socket.once('close', () => closed.push(request.url!))
    askedCount++
  })
  const rig = rigWith()
  const outcomes = Promise.all(
    ['silent', 'slow'].map((path) => rig.outcome(`http://127.0.0.1:${port}/${path}`)),
  )
  await until(() => askedCount === 2)
  rig.environment.advance(5_000)
  expect(await outcomes).toEqual(['timeout', 'timeout'])
  await until(() => closed.length === 2)
})

it.each([
  ['http', 'its time is over'],
  ['https', 'its time is over'],
  ['https', 'it is abandoned'],
])('the kernel does not go on with a request by %s when %s: the connection is reset', async (scheme, why) => {
  const ends: unknown[] = []
  let isAsked = false
  const tls = { cert: RECEIVER_CERTIFICATE, key: RECEIVER_KEY }
  const server = (scheme === 'http' ? createServer() : createTlsServer(tls)).on('request', ({ socket }) => {
    socket.once('error', ({ code }: NodeJS.ErrnoException) => ends.push(code))
    socket.once('close', () => ends.push('closed'))
    isAsked = true
  })
  const url = `${scheme}://receiver.example:${await portOf(server)}/`
  const rig = rigWith({ 'receiver.example': ['127.0.0.1'] })
  const pending = new Set<PendingRequest>()
  const answer = rig.sender.send({ ...REQUEST, url, identity: { authority: AUTHORITY } }, pending)
  await until(() => isAsked)
  if (why === 'it is abandoned') for (const request of pending) request.abandon()
  else rig.environment.advance(5_000)
  expect(await answer).toEqual({ fault: 'timeout' })
  expect(pending.size).toBe(0)
  await until(() => ends.includes('closed'))
  expect(ends).toEqual(['ECONNRESET', 'closed'])
})

it('an answer without a length is given up when it is long enough', async () => {
  let isClosed = false
  const server = createNetServer((socket) => {
    socket.on('error', () => {}).once('close', () => (isClosed = true))
    socket.once('data', () =>
      socket.write(`HTTP/1.1 200 OK\r\n\r\n${'x'.repeat(REQUEST.answerBytesMax + 1)}`),
    )
  })
  const rig = rigWith()
  expect(await rig.outcome(`http://127.0.0.1:${await portOf(server)}/`)).toBe(200)
  rig.environment.advance(5_000)
  await until(() => isClosed)
})

it('a sender closes after an answer by https that was too long', async () => {
  let isClosed = false
  const server = createTlsServer(
    { cert: RECEIVER_CERTIFICATE, key: RECEIVER_KEY },
    ({ socket }, response) => {
      socket.once('close', () => (isClosed = true))
      response.end('x'.repeat(200_000))
    },
  )
  const rig = rigWith({ 'receiver.example': ['127.0.0.1'] })
  const url = `https://receiver.example:${await portOf(server)}/`
  expect(await rig.outcome(url, { identity: { authority: AUTHORITY } })).toBe(200)
  await until(() => isClosed)
  await rig.sender.close()
})

it('a receiver that sends news about a request without an end is given up', async () => {
  const news = 'HTTP/1.1 103 Early Hints\r\n\r\n'
  const after = (count: number) =>
    portOf(
      createNetServer((socket) => {
        const answer = `${news.repeat(count)}HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n`
        socket.on('error', () => {}).once('data', () => socket.write(answer))
      }),
    )
  const rig = rigWith()
  expect(await rig.outcome(`http://127.0.0.1:${await after(20)}/`)).toBe(200)
  expect(await rig.outcome(`http://127.0.0.1:${await after(21)}/`)).toBe('network_error')
})

it('a request whose time is over before its name is known is never sent', async () => {
  let askedCount = 0
  const port = await receiver((_, response) => {
    askedCount++
    response.end()
  })
  const rig = rigWith({ 'late.example': ['127.0.0.1'] })
  const outcome = rig.outcome(`http://late.example:${port}/`)
  rig.environment.advance(5_000)
  expect(await outcome).toBe('timeout')
  expect(await rig.outcome(`http://late.example:${port}/`)).toBe(200)
  expect(askedCount).toBe(1)
})

it('connections are kept, and replaced when they are old', async () => {
  const sockets = new Set<unknown>()
  const port = await receiver((request, response) => {
    sockets.add(request.socket)
    response.end()
  })
  const rig = rigWith()
  const url = `http://127.0.0.1:${port}/`
  for (let count = 0; count < 5; count++) expect(await rig.outcome(url)).toBe(200)
  expect(sockets.size).toBe(1)
  rig.environment.advance(120_000)
  expect(await rig.outcome(url)).toBe(200)
  expect(sockets.size).toBe(2)
})

it('a request whose time is over while it waits for a connection is never sent', async () => {
  const asked: string[] = []
  const port = await receiver((request, response) => {
    asked.push(request.url!)
    response.end()
  })
  const rig = rigWith({ 'one.example': ['127.0.0.1'], 'two.example': ['127.0.0.1'] })
  // The first request loads what makes connections, so that the next one makes one at once.
  expect(await rig.outcome(`http://one.example:${port}/first`)).toBe(200)
  const late = rig.outcome(`http://two.example:${port}/late`)
  await promisesSettled()
  rig.environment.advance(4_999)
  const next = rig.outcome(`http://two.example:${port}/next`)
  await promisesSettled()
  rig.environment.advance(1)
  expect([await late, await next]).toEqual(['timeout', 200])
  expect(asked).toEqual(['/first', '/next'])
})

it('connections take descriptors, and none is made where there is none left', async () => {
  const port = await receiver((_, response) => response.end())
  const descriptors = new DescriptorBudget(1, { log: 0, connection: 1, other: 0 })
  const rig = new EgressRig(LOOPBACK, {}, descriptors)
  opened.rigs.push(rig)
  expect(await rig.outcome(`http://127.0.0.1:${port}/`)).toBe(200)
  expect(await rig.outcome(`http://127.0.0.2:${port}/`)).toBe('overloaded')
  // Nobody has used the first one for a while.
  rig.environment.advance(30_000)
  await until(() => descriptors.used('connection') === 0)
  expect(await rig.outcome(`http://127.0.0.2:${port}/`)).not.toBe('overloaded')
})

it('a receiver that hangs leaves connections to others, and to clients', async () => {
  const port = await receiver((request, response) => {
    if (request.url !== '/hang') response.end()
  })
  const descriptors = new DescriptorBudget(60, { log: 0, connection: 40, other: 0 })
  const names = { 'one.example': ['127.0.0.1'], 'two.example': ['127.0.0.1'], 'other.example': ['127.0.0.1'] }
  const rig = new EgressRig(LOOPBACK, names, descriptors)
  opened.rigs.push(rig)
  const hang = (host: string) => Array.from({ length: 100 }, () => rig.outcome(`http://${host}:${port}/hang`))
  const hanging = [...hang('one.example'), ...hang('two.example')]
  const overloaded = hanging.map((one) => one.then((outcome) => outcome === 'overloaded'))
  await until(() => descriptors.used('connection') >= 20)
  expect(await rig.outcome(`http://other.example:${port}/`)).toBe(200)
  expect(descriptors.room('connection')).toBeGreaterThanOrEqual(20)
  rig.environment.advance(5_000)
  expect((await Promise.all(overloaded)).filter((isSo) => isSo).length).toBeGreaterThan(150)
})

it('each way to fail has its name', async () => {
  const raw = (text: string) =>
    portOf(createNetServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(text))))
  const rig = rigWith()
  const [refused] = await freePorts(1)
  const outcomes = [
    await rig.outcome(`http://127.0.0.1:${refused}/`),
    await rig.outcome(`http://127.0.0.1:${await raw('')}/`),
    await rig.outcome(`http://127.0.0.1:${await raw('SSH-2.0-OpenSSH\r\n')}/`),
    await rig.outcome(`http://127.0.0.1:${await raw(`HTTP/1.1 200 OK\r\n${'a: b\r\n'.repeat(10_000)}`)}/`),
    await rig.outcome(`https://127.0.0.1:${await raw('HTTP/1.1 400 Bad Request\r\n\r\n')}/`),
  ]
  expect(outcomes).toEqual([
    'connection_refused',
    'connection_reset',
    'network_error',
    'network_error',
    'tls_error',
  ])
  for (const outcome of outcomes) expect(SEND_FAULTS).toContain(outcome)
  await rig.sender.close()
  expect(await rig.outcome(`http://127.0.0.1:${refused}/`)).toBe('network_error')
})

it('a receiver and the sender prove to each other who they are', async () => {
  const tls = { cert: RECEIVER_CERTIFICATE, key: RECEIVER_KEY, ca: AUTHORITY, requestCert: true }
  const port = await portOf(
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
  const rig = rigWith(names)
  const identity = { certificate: SENDER_CERTIFICATE, key: SENDER_KEY, authority: AUTHORITY }
  const url = `https://receiver.example:${port}/`
  for (const host of ['receiver.example', 'receiver.example.'])
    expect(await rig.sender.send({ ...REQUEST, url: `https://${host}:${port}/`, identity })).toMatchObject({
      body: 'sender.example asks receiver.example',
    })
  // An authority that nobody knows; another name than that of the certificate; a key of another certificate.
  expect(await rig.outcome(url)).toBe('tls_error')
  expect(await rig.outcome(`https://other.example:${port}/`, { identity })).toBe('tls_error')
  expect(await rig.outcome(`https://127.0.0.1:${port}/`, { identity })).toBe('tls_error')
  // Without a client certificate, older Node.js servers close the connection and newer ones send a TLS alert.
  expect(await rig.outcome(url, { identity: { authority: AUTHORITY } })).toBeOneOf([
    'connection_reset',
    'tls_error',
  ])
  expect(await rig.outcome(url, { identity: { ...identity, key: RECEIVER_KEY } })).toBe('tls_error')
  expect(await rig.outcome(url, { identity: { certificate: 'none' } })).toBe('tls_error')
})

it('the connection is used again behind an answer that is longer than what is wanted of it', async () => {
  const sockets = new Set<unknown>()
  const port = await receiver((request, response) => {
    sockets.add(request.socket)
    response.end('x'.repeat(20_000))
  })
  const { sender } = rigWith()
  const request = { ...REQUEST, url: `http://127.0.0.1:${port}/`, answerBytesMax: 10 }
  for (let count = 0; count < 10; count++)
    expect(await sender.send(request)).toMatchObject({ status: 200, body: 'x'.repeat(10) })
  // The rest may come a moment later.
  expect(sockets.size).toBeLessThan(10)
})
