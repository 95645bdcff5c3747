import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'
import { describe, expect, it, onTestFinished } from 'vitest'
import { AUTHORITY, RECEIVER_CERTIFICATE, RECEIVER_KEY } from '../../test/support/data/certificates.ts'
import { seededRandom } from '../../test/support/data/seeded-random.ts'
import { EgressFixture, REQUEST } from '../../test/support/fixtures/egress-fixture.ts'
import { settled, until } from '../../test/support/runtime/wait.ts'
import type { OutboundRequest } from '../base/http-sender.ts'

const LINE = 'HTTP/1.1 200 OK\r\n'
const REST = 'Content-Length: 2\r\n\r\nok'
const OK = LINE + REST
const FAILED = `HTTP/1.1 500 Failed\r\n${REST}`
const CONTINUE = 'HTTP/1.1 100 Continue\r\n\r\n'
const HINTS = 'HTTP/1.1 103 Early Hints\r\nLink: </a>\r\nRetry-After: 9\r\n\r\n'
const CHUNKED = 'Transfer-Encoding: chunked\r\n\r\n'
const ODD_HEADER = 'Set-Cookie: a\x01b\r\n'

/** Each row has a name, the text that a receiver sends before it closes the connection, and the result. */
const RESPONSES: readonly (readonly [string, string, number | string])[] = [
  ['a control character in a value', LINE + ODD_HEADER + REST, 200],
  ['a control character in a name', `${LINE}a\x00b: c\r\n${REST}`, 200],
  ['spaces in a name', `${LINE}a b : c\r\n${REST}`, 200],
  ['non-ASCII text', `HTTP/1.1 200 Très bien\r\né: é\r\n${REST}`, 200],
  ['a folded header', `${LINE}a: b\r\n c\r\n${REST}`, 200],
  ['a header without a colon', `${LINE}warning\r\n${REST}`, 200],
  ['bare line feeds', (CONTINUE + OK).replaceAll('\r', ''), 200],
  ['two lengths', `${LINE}Content-Length: 3\r\n${REST}`, 200],
  ['an invalid length', `${LINE}Content-Length: -x\r\n\r\n`, 200],
  ['a length and chunks', `${LINE}Content-Length: 2\r\n${CHUNKED}2\r\nok\r\n0\r\n\r\n`, 200],
  ['a bad chunk', `${LINE}${CHUNKED}ok\r\n`, 200],
  ['a huge header', `${LINE}a: ${'b'.repeat(100_000)}\r\n${REST}`, 200],
  ['many headers', LINE + 'a: b\r\n'.repeat(10_000) + REST, 200],
  ['no reason phrase', `HTTP/1.1 202\r\n${REST}`, 202],
  ['an empty first line', `\r\n${OK}`, 200],
  ['HTTP/1.0', 'HTTP/1.0 200 OK\r\n\r\nok', 200],
  ['a 204 with a body', `HTTP/1.1 204 No Content\r\n${REST}`, 204],
  ['a longer body', `${OK}ay`, 200],
  ['a shorter body', OK.slice(0, -1), 200],
  ['only a status line', LINE, 200],
  ['interim responses', `${CONTINUE}HTTP/1.1 102 Processing\r\n\r\n${HINTS}${CONTINUE}${OK}`, 200],
  ['a malformed interim response', `HTTP/1.1 103 Hints\r\n${ODD_HEADER}\r\n${OK}`, 200],
  ['a malformed 410', `HTTP/1.1 410 Gone\r\n${ODD_HEADER}${REST}`, 410],
  ['a malformed 503', `${CONTINUE}HTTP/1.1 503 Busy\r\n${CHUNKED}?`, 503],
  ['a 200 after a 500', FAILED + OK, 500],
  ['a 200 among the headers of a 500', `HTTP/1.1 500 Failed\r\n${OK}`, 500],
  ['only a 100', CONTINUE, 'connection_reset'],
  ['an incomplete status line', LINE.slice(0, -1), 'connection_reset'],
  ['a status of four digits', `HTTP/1.1 2000 OK\r\n${REST}`, 'network_error'],
  ['text before the status line', `hello\r\n${OK}`, 'network_error'],
  ['a 101', `HTTP/1.1 101 Switching Protocols\r\n\r\n${OK}`, 'network_error'],
  ['many interim responses', CONTINUE.repeat(100) + OK, 200],
  ['over 32 KiB of interim responses', CONTINUE.repeat(1_400) + OK, 'network_error'],
  ['too many empty lines', '\r\n'.repeat(40_000) + OK, 'network_error'],
]

describe.each(['http', 'https'])('over %s', (scheme) => {
  /** Starts a receiver whose responses the test writes itself. */
  async function start() {
    const arrivals: Socket[] = []
    const tcpByPort = new Map<number | undefined, Socket>()
    const serve = (socket: Socket) =>
      socket.on('error', () => {}).on('data', (data) => data.includes('POST /') && arrivals.push(socket))
    const tls = { cert: RECEIVER_CERTIFICATE, key: RECEIVER_KEY }
    const server = scheme === 'http' ? createServer(serve) : createTlsServer(tls, serve)
    server.on('connection', (tcp: Socket) => tcpByPort.set(tcp.remotePort, tcp.setNoDelay()))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const { sender, environment } = new EgressFixture(['127.0.0.0/8'], { 'receiver.example': ['127.0.0.1'] })
    onTestFinished(async () => {
      await sender.close()
      server.close()
    })
    const url = `${scheme}://receiver.example:${(server.address() as AddressInfo).port}/`
    /** Sends a request, and resolves when the receiver has its first bytes. */
    async function send(overrides: Partial<OutboundRequest> = {}) {
      const response = sender.send({ ...REQUEST, url, identity: { ca: AUTHORITY }, ...overrides })
      const outcome = response.then((result) => ('error' in result ? result.error : result.status))
      await until(() => arrivals.length > 0)
      const socket = arrivals.shift()!
      return { socket, response, outcome, reset: () => tcpByPort.get(socket.remotePort)!.resetAndDestroy() }
    }
    /** Completes a request, and returns the receiver's side of its connection. */
    async function exchange(text = OK, status = 200): Promise<Socket> {
      const { socket, outcome } = await send()
      socket.write(text)
      expect(await outcome).toBe(status)
      return socket
    }
    /** Uses up the time slice for TLS. Resolves to a function that renews it. */
    async function exhaustTimeSlice(busy: Socket): Promise<() => void> {
      let clockReadCount = 0
      environment.monotonicMs = () => 10 * clockReadCount++
      const postponed: (() => void)[] = []
      const { defer } = environment
      environment.defer = (callback) => postponed.push(callback)
      busy.write(LINE)
      await until(() => postponed.length > 0)
      return () => {
        environment.defer = defer
        for (const callback of postponed) callback()
      }
    }
    return { send, exchange, exhaustTimeSlice, environment }
  }

  it.each(RESPONSES)('reads %s on a new and a reused connection', async (_, text, expected) => {
    const { send, exchange } = await start()
    for (const isReused of [false, true]) {
      const used = isReused ? await exchange() : null
      const { socket, outcome } = await send()
      expect(socket === used).toBe(isReused)
      socket.end(text)
      expect(await outcome).toBe(expected)
      await until(() => socket.destroyed)
    }
  })

  it('gives the same result wherever the bytes are split', async () => {
    const { send, exchange } = await start()
    const random = seededRandom(7)
    for (const [name, text, expected] of [...RESPONSES, ...RESPONSES]) {
      if (random() < 0.5) await exchange()
      const { socket, outcome } = await send()
      const bytes = Buffer.from(text)
      for (let position = 0; position < bytes.length; await settled(2)) {
        const end = position + 1 + Math.floor(random() ** 3 * bytes.length)
        socket.write(bytes.subarray(position, end))
        position = end
      }
      socket.end()
      expect(await outcome, name).toBe(expected)
      await until(() => socket.destroyed)
    }
  })

  it.each(['close', 'reset'])('needs exactly the status line before a %s at any byte', async (ending) => {
    const { send } = await start()
    for (let length = 0; length <= (CONTINUE + OK).length; length++) {
      const { socket, outcome, reset } = await send()
      await new Promise((resolve) => socket.write((CONTINUE + OK).slice(0, length), resolve))
      if (ending === 'close') socket.end()
      else reset()
      expect(await outcome).toBe(length >= (CONTINUE + LINE).length ? 200 : 'connection_reset')
    }
  })

  it.each([LINE, `${LINE}a: b`, OK.slice(0, -1), `${LINE}\r\nok`, `${LINE}${CHUNKED}2\r\nok\r\n`])(
    'returns the status a second after %j, and closes the connection at the timeout',
    async (text) => {
      const { send, exchange, environment } = await start()
      const { socket, response } = await send()
      socket.write(text)
      await settled()
      environment.advance(1_000)
      expect(await response).toMatchObject({ status: 200, body: '' })
      expect(await exchange(FAILED, 500)).not.toBe(socket)
      expect(socket.destroyed).toBe(false)
      environment.advance(REQUEST.timeoutMs - 1_000)
      await until(() => socket.destroyed)
    },
  )

  it.each([
    [CONTINUE, 'timeout'],
    ['HTTP/1.1 200 OK', 'timeout'],
    [LINE, 200],
  ])('ends %j at a short timeout with %s', async (text, expected) => {
    const { send, environment } = await start()
    const { socket, outcome } = await send({ timeoutMs: 500 })
    socket.write(text)
    await settled()
    environment.advance(500)
    expect(await outcome).toBe(expected)
  })

  it('keeps the readable headers of a malformed response, and closes only its connection', async () => {
    const { send, exchange } = await start()
    const other = await send()
    const odd = await send()
    odd.socket.write(`${HINTS}HTTP/1.1 429 Slow\r\n${ODD_HEADER}Retry-After: 30 \r\n\r\na: b\r\n`)
    expect(await odd.response).toEqual({ status: 429, headers: { 'retry-after': '30' }, body: '' })
    await until(() => odd.socket.destroyed)
    other.socket.write(HINTS + CONTINUE + OK)
    expect(await other.response).toEqual({ status: 200, headers: { 'content-length': '2' }, body: 'ok' })
    expect(await exchange()).toBe(other.socket)
  })

  it.runIf(scheme === 'http')('keeps its caller waiting once 100 responses have stalled', async () => {
    const { send, environment } = await start()
    const statuses: unknown[] = []
    for (let count = 0; count < 102; count++) {
      const { socket, outcome } = await send({ timeoutMs: 200_000 })
      void outcome.then((status) => statuses.push(status))
      socket.write(LINE)
      await settled()
      environment.advance(1_000)
    }
    await settled()
    expect(statuses).toHaveLength(100)
    environment.advance(200_000)
    await settled()
    expect(statuses).toEqual(Array(102).fill(200))
  })

  it('fails a cut response if the caller needs its body', async () => {
    const { socket, outcome } = await (await start()).send({ needsBody: true })
    socket.end(OK.slice(0, -1))
    expect(await outcome).toBe('connection_reset')
  })

  it('reads an early response although the rest of the request cannot be written', async () => {
    const { send, exhaustTimeSlice } = await start()
    const busy = await send()
    const { socket, outcome, reset } = await send({ body: Buffer.alloc(32 * 1024 * 1024) })
    socket.pause()
    const renew = scheme === 'https' ? await exhaustTimeSlice(busy.socket) : null
    socket.write(OK, reset)
    await settled()
    renew?.()
    expect(await outcome).toBe(200)
  })

  it.each([OK, LINE, 'HTTP/1.1 2', CONTINUE + OK])('never takes a stray %j as a status', async (stray) => {
    const { exchange } = await start()
    const first = await exchange(OK + stray)
    const second = await exchange(FAILED, 500)
    second.write(stray)
    const third = await exchange(FAILED, 500)
    expect(new Set([first, second, third]).size).toBe(3)
  })

  it.runIf(scheme === 'https')('never takes bytes that waited for their time slice as a status', async () => {
    const { send, exchange, exhaustTimeSlice } = await start()
    const busy = await send()
    const idle = await exchange()
    const renew = await exhaustTimeSlice(busy.socket)
    idle.write(OK)
    await settled()
    const { socket, outcome } = await send()
    expect(socket).toBe(idle)
    renew()
    expect(await outcome).toBe('network_error')
  })
})
