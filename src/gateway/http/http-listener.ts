import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { Server as NetServer, Socket } from 'node:net'
import { ANONYMOUS } from '../../base/access.ts'
import type { Encryption } from '../../base/encryption.ts'
import { ProblemError } from '../../base/http-problem.ts'
import type { HttpAnswer, HttpRoute } from '../../base/http-route.ts'
import { plainHost } from '../../base/plain-host.ts'
import { type Entry, rightsOf, sightOf } from '../../base/rights.ts'
import { DEFAULT_LIMITS, LISTEN_BACKLOG } from '../admission/admission.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { Endpoint, type EndpointOptions } from '../admission/endpoint.ts'
import { BrowserCheck } from './browser-check.ts'
import { EndedLogins } from './ended-logins.ts'
import { Entrance } from './entrance.ts'
import type { Framework } from './framework.ts'
import { HttpConnection, type HttpExchange } from './http-connection.ts'
import type { HttpRoutes } from './http-routes.ts'
import { limitReached, problemAnswer } from './problem.ts'
import { failed, serve } from './serving.ts'

export interface HttpListenerOptions extends EndpointOptions {
  readonly host: string
  /** 0: one that is free. */
  readonly port: number
  /** The routes that are there when the listener opens. */
  readonly routes: HttpRoutes
  /** Loads the framework before anybody can connect; else the first request that needs it does, and holds all others for 0.1 s. */
  readonly isLoadedAtOnce: boolean
  /** The maximum number of authenticated connections. */
  readonly connectionsMax: number
  readonly bodyBytesMax: number
  /** The time for the head of a request; for all of it twice that. */
  readonly headerTimeoutMs: number
  /** TLS, which is closed with the listener; null or none: what clients say is not encrypted. */
  readonly encryption?: Encryption | null
  readonly entry: Entry
  /** The names that an unauthenticated client may use in the Host header: see `BrowserCheck`. */
  readonly hostNames?: readonly string[]
}

const KEEP_ALIVE_MS = 75_000
/** An idle connection stays open a little longer than advertised, so that the client closes it first. */
const KEEP_ALIVE_MARGIN_MS = 1_000
const TIMEOUT_CHECK_MS_MAX = 1000

/**
 * One HTTP port: serves routes within the limits, and answers everything else with a problem of RFC 9457. Plain routes
 * are served as they are; for all others the framework is loaded.
 */
export class HttpListener {
  readonly #options: HttpListenerOptions
  readonly #server: Server
  readonly #plain: ReadonlyMap<string, HttpRoute>
  readonly #endpoint: Endpoint
  readonly #connections = new Map<Socket, HttpConnection>()
  /** The server's own listeners for new connections, which start to read requests. */
  readonly #readers: readonly ((socket: Socket) => void)[]
  readonly #entrance: Entrance
  readonly #browserCheck: BrowserCheck
  readonly #endedLogins: EndedLogins
  #framework: Framework | null = null
  #loading: Promise<Framework> | null = null
  #isClosing = false

  private constructor(options: HttpListenerOptions) {
    this.#options = options
    this.#plain = new Map(
      [...options.routes].filter((route) => route.isPlain).map((route) => [route.path, route]),
    )
    this.#server = createServer(
      {
        keepAliveTimeout: KEEP_ALIVE_MS,
        headersTimeout: options.headerTimeoutMs,
        requestTimeout: options.headerTimeoutMs * 2,
        connectionsCheckingInterval: Math.min(TIMEOUT_CHECK_MS_MAX, options.headerTimeoutMs),
      },
      (request, response) =>
        this.#connections.get(request.socket)?.receive(request, response, options.bodyBytesMax),
    )
    const { connectionsMax, admission } = options
    const limits = admission?.limits ?? DEFAULT_LIMITS
    // Requests that wait must leave connections to those that do not.
    const waitingMax = Math.min(limits['http.max.waiting.requests'], Math.ceil(connectionsMax / 2))
    this.#endpoint = new Endpoint('http', options, {
      connectionsLimit: 'http.max.connections',
      connectionsMax,
      waitingMax,
      waitingPerUserMax: Math.min(limits['http.max.waiting.requests.per.user'], waitingMax),
    })
    this.#entrance = new Entrance(options.entry)
    // A browser sends no credentials for a rebound name, and rejects the broker's certificate for it.
    const isRebindable = options.entry.authenticator === null && !options.encryption
    this.#browserCheck = new BrowserCheck(isRebindable ? (options.hostNames ?? []) : ['*'])
    this.#endedLogins = new EndedLogins(options.environment, this.#entrance, () => this.#unanswered())
    this.#server.on('clientError', refuse)
    this.#server.on('timeout', (socket: Socket) => this.#connections.get(socket)?.closeIfIdle())
    this.#readers = this.#server.listeners('connection') as ((socket: Socket) => void)[]
    this.#server.removeAllListeners('connection').on('connection', (socket: Socket) => this.#accept(socket))
  }

  /**
   * Resolves when clients can connect; rejects with the system's error (EADDRINUSE and the like). `bound`: a server that has the
   * port already, and is no more needed then.
   */
  static async open(options: HttpListenerOptions, bound?: NetServer): Promise<HttpListener> {
    const listener = new HttpListener(options)
    try {
      await listener.#listen(bound)
      if (options.isLoadedAtOnce) await listener.#load()
      return listener
    } catch (error) {
      await listener.close(0)
      throw error
    }
  }

  async #listen(bound?: NetServer): Promise<void> {
    const { host, port, logger } = this.#options
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen(bound ?? { host, port }, LISTEN_BACKLOG, () => {
        this.#server.off('error', reject)
        resolve()
      })
    })
    this.#server.on('error', (error) =>
      logger.error('failed to accept an HTTP connection', { reason: error.message }),
    )
  }

  /** Serves a client that another server has accepted, and of whom nothing was read. */
  take(socket: Socket): void {
    this.#server.emit('connection', socket)
    socket.resume()
  }

  /** The port as bound. */
  get port(): number {
    const address = this.#server.address()
    return address === null || typeof address === 'string' ? 0 : address.port
  }

  /** Accepts nobody any more. Resolves when what was asked is answered, or cut off after `deadlineMs`. */
  async close(deadlineMs: number): Promise<void> {
    this.#isClosing = true
    this.#options.encryption?.close()
    const deadline = this.#options.environment.setTimer(deadlineMs, () => this.#server.closeAllConnections())
    for (const response of this.#unanswered()) endConnection(response)
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
      this.#server.closeIdleConnections()
    })
    deadline.cancel()
    this.#endedLogins.close()
    await this.#loading?.then(
      (framework) => framework.close(),
      () => {},
    )
  }

  *#unanswered(): Generator<ServerResponse, void, undefined> {
    for (const { unanswered } of this.#connections.values())
      for (const { response } of unanswered) yield response
  }

  #accept(socket: Socket): void {
    const slot = this.#endpoint.accept(plainHost(socket.remoteAddress), () => socket.destroy())
    if (slot === null) {
      socket.destroy()
      return
    }
    socket.once('close', () => slot.release())
    const { encryption } = this.#options
    if (!encryption) this.#connect(socket, slot, null)
    else encryption.welcome(socket, (client) => client && this.#connect(client.socket, slot, client.user))
  }

  /** `certified`: the user that the client's certificate names. */
  #connect(socket: Socket, slot: ClientSlot, certified: string | null): void {
    const user = this.#options.entry.authenticator === null ? (certified ?? ANONYMOUS.name) : null
    if (user !== null && this.#endpoint.logIn(slot, user) !== null) {
      socket.destroy()
      return
    }
    if (certified !== null) this.#entrance.welcome(socket, certified)
    this.#connections.set(socket, new HttpConnection(socket, slot, this.#start))
    socket.once('close', () => this.#connections.delete(socket))
    for (const read of this.#readers) read.call(this.#server, socket)
    // Node pauses its parser while responses are backed up, and fails the request with "Parse Error: Paused" if more
    // input reaches it. With a `data` listener, input passes through the stream, which holds it during a pause.
    socket.on('data', () => {})
    // Node would create a keep-alive timer after each response. With thousands of connections, these timers live long
    // enough to reach the old generation. One timer per socket is enough, because every read and write restarts it.
    socket.setTimeout(KEEP_ALIVE_MS + KEEP_ALIVE_MARGIN_MS)
    socket.setTimeout = () => socket
  }

  readonly #start = (exchange: HttpExchange): void => {
    const { connection, request, response } = exchange
    if (this.#isClosing) endConnection(response)
    const { headers, method, url = '/' } = request
    const route = method === 'GET' || method === 'HEAD' ? this.#plain.get(url.split('?', 1)[0]!) : undefined
    const isPublic = route?.needs === 'nothing'
    const refusal = isPublic ? null : this.#browserCheck.check(headers)
    const login = refusal !== null || isPublic ? null : this.#entrance.admit(request, connection.slot)
    if (login === null) this.#serve(exchange, route, refusal)
    else void this.#logIn(exchange, login).then((failure) => this.#serve(exchange, route, failure))
  }

  /** Resolves to the error response, or to null in a time slice of the authenticated user. */
  async #logIn(exchange: HttpExchange, login: Promise<HttpAnswer | null>): Promise<HttpAnswer | null> {
    const { request, response, connection, bodyBytes } = exchange
    try {
      const refusal = await login
      if (refusal !== null) return refusal
    } catch (error) {
      return error instanceof ProblemError
        ? error.answer
        : failed(error, request.url ?? '/', this.#options.logger)
    }
    this.#endedLogins.follow()
    const { authorization } = request.headers
    if (authorization === connection.authorization) return null
    const limit = this.#endpoint.logIn(connection.slot, this.#entrance.principalOf(request).name)
    if (limit !== null) {
      endConnection(response)
      return limitReached('too many connections', limit)
    }
    connection.authorization = authorization
    await connection.slot.account.nextSlice(bodyBytes)
    return null
  }

  #serve(exchange: HttpExchange, route: HttpRoute | undefined, refusal: HttpAnswer | null): void {
    const { connection, request, response } = exchange
    if (request.socket.destroyed) return
    if (refusal !== null) send(response, refusal)
    else if (!connection.reserveBody(exchange))
      send(response, limitReached('too many requests are in progress', MEMORY_LIMIT_NAME))
    else if (route !== undefined) void this.#serveAsItIs(route, request, response)
    else if (this.#framework !== null) this.#framework.serve(exchange)
    else void this.#serveLater(exchange)
    connection.started()
  }

  async #serveAsItIs(route: HttpRoute, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const gone = new AbortController()
    response.once('close', () => gone.abort())
    const principal = this.#entrance.principalOf(request)
    const caller = { principal, clientHost: plainHost(request.socket.remoteAddress) }
    const { authorizer } = this.#options.entry
    const rights = { may: rightsOf(authorizer, caller), sees: sightOf(authorizer, caller) }
    const asked = { ...caller, ...rights, parameters: {}, query: {}, body: undefined, aborted: gone.signal }
    send(response, await serve(route, asked, this.#options.logger))
  }

  async #serveLater(exchange: HttpExchange): Promise<void> {
    const { request, response } = exchange
    try {
      const framework = await this.#load()
      framework.serve(exchange)
    } catch (error) {
      send(response, failed(error, request.url ?? '/', this.#options.logger))
    }
  }

  async #load(): Promise<Framework> {
    this.#loading ??= import('./framework.ts').then(({ openFramework }) =>
      openFramework({ ...this.#options, entrance: this.#entrance }),
    )
    this.#framework = await this.#loading
    return this.#framework
  }
}

/** The answer to a plain route, or a refusal: never a stream. */
function send(response: ServerResponse, { status, contentType, headers, body }: HttpAnswer): void {
  // A cached buffer is shared between responses, so that slow clients do not each hold a copy.
  const bytes = typeof body === 'string' ? Buffer.from(body) : (body as Buffer)
  response
    .writeHead(status, { ...headers, 'content-type': contentType, 'content-length': bytes.length })
    .end(bytes)
}

/** Has the connection end with this answer, where its head has not left yet. */
function endConnection(response: ServerResponse): void {
  if (!response.headersSent) response.setHeader('connection', 'close')
}

/** Answers input that is no HTTP, too large in its head, or too slow, if it can be answered, then closes. */
function refuse(error: NodeJS.ErrnoException, socket: Socket): void {
  if (error.code === 'ECONNRESET' || socket.destroyed) return
  const [status, title] =
    error.code === 'ERR_HTTP_REQUEST_TIMEOUT'
      ? [408, 'Request Timeout']
      : error.code === 'HPE_HEADER_OVERFLOW'
        ? [431, 'Request Header Fields Too Large']
        : [400, 'Bad Request']
  const { body } = problemAnswer('bad-request', error.message, { title, status })
  const head = `HTTP/1.1 ${status} ${title}\r\ncontent-type: application/problem+json\r\nconnection: close\r\n`
  if (socket.writable)
    socket.write(`${head}content-length: ${Buffer.byteLength(String(body))}\r\n\r\n${String(body)}`)
  socket.destroySoon()
}
