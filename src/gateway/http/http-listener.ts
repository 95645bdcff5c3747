import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { Server as NetServer, Socket } from 'node:net'
import { boundPort } from '../../base/node-network.ts'
import { normalizeAddress } from '../../base/normalize-address.ts'
import { registerServer } from '../../base/socket-hand-off.ts'
import { ProblemError } from '../../endpoint/http-problem.ts'
import type { HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import { createPermissionCheck, createVisibilityCheck } from '../../model/security/permissions.ts'
import { DEFAULT_ADMISSION_LIMITS, LISTEN_BACKLOG } from '../admission/admission-control.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { Endpoint, type SocketListenerOptions } from '../admission/endpoint.ts'
import { HttpRequestStats } from '../admission/http-request-stats.ts'
import type { FastifyRouter } from './fastify-router.ts'
import { HttpAuthentication } from './http-authentication.ts'
import { HttpConnection, type HttpExchange } from './http-connection.ts'
import type { HttpRoutes } from './http-routes.ts'
import { loadRouter } from './load-router.ts'
import { OriginGuard } from './origin-guard.ts'
import { gatewayProblemResponse, limitReachedResponse } from './problem.ts'
import { RevocationMonitor } from './revocation-monitor.ts'
import { internalErrorResponse, sendResponse, serveRoute } from './serve-route.ts'

export interface HttpListenerOptions extends SocketListenerOptions {
  /** The routes to serve. They must be registered before the listener opens. */
  readonly routes: HttpRoutes
  /**
   * Whether to load Fastify while the listener opens. Otherwise the first request that needs it triggers the
   * load, and waits for it.
   */
  readonly isRouterPreloaded: boolean
  /** The maximum number of authenticated connections. */
  readonly connectionsMax: number
  readonly bodyBytesMax: number
  /** The time allowed to receive the request headers. The whole request may take twice as long. */
  readonly headerTimeoutMs: number
  /** The names that an unauthenticated client may use in the Host header. See `OriginGuard`. */
  readonly hostNames?: readonly string[]
  /** The origins of reverse proxies from which browsers may send requests. */
  readonly publicOrigins?: readonly string[]
  /** Whether to reject changes from browsers. */
  readonly isConsoleReadOnly?: boolean
  /**
   * Whether this is the webhook portal's listener. Its only credential is a bearer token, which a browser never
   * adds by itself, so it accepts any Origin and Host. Its errors do not refer to the HTTP API.
   */
  readonly isPortal?: boolean
  /** Receives the status and duration of each request. */
  readonly stats?: HttpRequestStats
}

const KEEP_ALIVE_MS = 75_000
/** An idle connection stays open a little longer than advertised, so that the client closes it first. */
const KEEP_ALIVE_MARGIN_MS = 1_000
const TIMEOUT_CHECK_MS_MAX = 1000

/**
 * The HTTP server of a broker. It serves routes under admission control and reports errors as RFC 9457
 * problems. Simple GET routes such as health checks are served directly; all others go through Fastify, which
 * is loaded on demand.
 */
export class HttpListener {
  readonly #options: HttpListenerOptions
  readonly #server: Server
  readonly #directRoutes: ReadonlyMap<string, HttpRoute>
  readonly #endpoint: Endpoint
  readonly #connections = new Map<Socket, HttpConnection>()
  /** Node's original 'connection' event handlers, which attach the HTTP parser to a socket. */
  readonly #connectionHandlers: readonly ((socket: Socket) => void)[]
  readonly #authentication: HttpAuthentication
  readonly #originGuard: OriginGuard
  readonly #revocationMonitor: RevocationMonitor
  readonly #stats: HttpRequestStats
  #router: FastifyRouter | null = null
  #loading: Promise<FastifyRouter> | null = null
  #isClosing = false

  private constructor(options: HttpListenerOptions) {
    this.#options = options
    this.#stats = options.stats ?? new HttpRequestStats(options.environment)
    this.#directRoutes = new Map(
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
    const { connectionsMax, admission, isPortal = false } = options
    const limits = admission?.limits ?? DEFAULT_ADMISSION_LIMITS
    // Long polls and streams must leave connections available for other requests.
    const waitingMax = Math.min(limits['http.max.waiting.requests'], Math.ceil(connectionsMax / 2))
    this.#endpoint = new Endpoint(isPortal ? 'portal' : 'http', options, {
      connectionsLimitName: isPortal ? 'webhook.portal.max.connections' : 'http.max.connections',
      connectionsMax,
      waitingMax,
      waitingPerUserMax: Math.min(limits['http.max.waiting.requests.per.user'], waitingMax),
    })
    this.#authentication = new HttpAuthentication(options.security, isPortal)
    // A browser sends no credentials for a rebound name, and rejects the broker's certificate for it.
    const isRebindable = options.security.authenticator === null && !options.encryption
    this.#originGuard = new OriginGuard(
      isRebindable ? (options.hostNames ?? []) : ['*'],
      options.publicOrigins,
    )
    this.#revocationMonitor = new RevocationMonitor(options.environment, this.#authentication, () =>
      this.#pendingResponses(),
    )
    this.#server.on('clientError', handleClientError)
    this.#server.on('timeout', (socket: Socket) => this.#connections.get(socket)?.closeIfIdle())
    this.#connectionHandlers = this.#server.listeners('connection') as ((socket: Socket) => void)[]
    const accept = this.#endpoint.errorBoundary.accept((socket: Socket) => this.#accept(socket))
    this.#server.removeAllListeners('connection').on('connection', accept)
  }

  /**
   * Starts listening. Rejects with the operating system's error, such as EADDRINUSE.
   * @param boundServer A server that has already bound the port. The listener takes over its socket.
   */
  static async open(options: HttpListenerOptions, boundServer?: NetServer): Promise<HttpListener> {
    const listener = new HttpListener(options)
    options.isolation?.onIsolated(() => listener.#releaseConnections())
    try {
      await listener.#listen(boundServer)
      if (options.isRouterPreloaded) await listener.#loadRouter()
      return listener
    } catch (error) {
      await listener.close(0)
      throw error
    }
  }

  async #listen(boundServer?: NetServer): Promise<void> {
    const { host, port, logger } = this.#options
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen(boundServer ?? { host, port }, LISTEN_BACKLOG, () => {
        this.#server.off('error', reject)
        registerServer(this.#server)
        resolve()
      })
    })
    this.#server.on('error', (error) =>
      logger.error('failed to accept an HTTP connection', { reason: error.message }),
    )
  }

  /** Serves a connection that another server accepted. No bytes may have been read from it yet. */
  adoptSocket(socket: Socket): void {
    this.#server.emit('connection', socket)
    socket.resume()
  }

  /** The port that the listener is bound to. */
  get port(): number {
    return boundPort(this.#server)
  }

  /**
   * Stops accepting connections and waits for pending responses. Closes any remaining connections after
   * `timeoutMs`.
   */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosing = true
    this.#options.encryption?.close()
    const deadline = this.#options.environment.setTimer(timeoutMs, () => this.#server.closeAllConnections())
    for (const response of this.#pendingResponses()) disableKeepAlive(response)
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
      this.#server.closeIdleConnections()
    })
    deadline.cancel()
    this.#revocationMonitor.close()
    await this.#loading?.then(
      (router) => router.close(),
      () => {},
    )
  }

  /** Closes each busy connection after its response. A stream would only go silent, so it is closed at once. */
  #releaseConnections(): void {
    for (const response of [...this.#pendingResponses()])
      if (response.headersSent && !response.writableEnded) response.destroy()
      else disableKeepAlive(response)
  }

  *#pendingResponses(): Generator<ServerResponse, void, undefined> {
    for (const { pendingExchanges } of this.#connections.values())
      for (const { response } of pendingExchanges) yield response
  }

  #accept(socket: Socket): void {
    const slot = this.#endpoint.accept(normalizeAddress(socket.remoteAddress), () => socket.destroy())
    if (slot === null) {
      socket.destroy()
      return
    }
    socket.once('close', () => slot.release())
    const { encryption } = this.#options
    if (!encryption) this.#connect(socket, slot, null)
    else encryption.handshake(socket, (client) => client && this.#connect(client.socket, slot, client.user))
  }

  /**
   * Starts serving HTTP on an admitted socket. `certificateUser` is the user named in the client certificate,
   * if any.
   */
  #connect(socket: Socket, slot: ClientSlot, certificateUser: string | null): void {
    const user = this.#options.security.authenticator === null ? (certificateUser ?? ANONYMOUS.name) : null
    if (user !== null && this.#endpoint.logIn(slot, user) !== null) {
      socket.destroy()
      return
    }
    if (certificateUser !== null) this.#authentication.setCertificateUser(socket, certificateUser)
    this.#connections.set(socket, new HttpConnection(socket, slot, this.#stats, this.#start))
    socket.once('close', () => this.#connections.delete(socket))
    for (const handler of this.#connectionHandlers) handler.call(this.#server, socket)
    // Node pauses its parser while responses are backed up, and fails the request with "Parse Error: Paused"
    // if more input reaches it. With a `data` listener, input passes through the stream, which holds it
    // during a pause.
    socket.on('data', () => {})
    // Node would create a keep-alive timer after each response. With thousands of connections, these timers
    // live long enough to reach the old generation. One timer per socket is enough, because every read and
    // write restarts it.
    socket.setTimeout(KEEP_ALIVE_MS + KEEP_ALIVE_MARGIN_MS)
    socket.setTimeout = () => socket
  }

  readonly #start = (exchange: HttpExchange): void => {
    const { connection, request, response } = exchange
    if (this.#isClosing || this.#options.isolation?.isIsolated) disableKeepAlive(response)
    const { method } = request
    const route = method === 'GET' || method === 'HEAD' ? this.#directRouteOf(pathOf(request)) : undefined
    exchange.route = route ?? null
    const isPublic = route?.requires === 'nothing'
    const rejection = isPublic ? null : this.#checkBeforeLogin(request)
    const login =
      rejection !== null || isPublic
        ? null
        : this.#authentication.authenticate(request, connection.slot, route?.allowsSignedOut)
    if (login === null) this.#serve(exchange, route, rejection)
    else
      this.#closeOnError(
        exchange,
        this.#logIn(exchange, login).then((failure) => this.#serve(exchange, route, failure)),
      )
  }

  #checkBeforeLogin(request: IncomingMessage): HttpResponse | null {
    if (this.#options.isPortal !== true) return this.#originGuard.check(request.headers)
    return pathOf(request).startsWith('/api/') ? null : gatewayProblemResponse('not-found', 'no such page')
  }

  #closeOnError({ connection }: HttpExchange, work: Promise<void>): void {
    work.catch((error: unknown) => this.#endpoint.errorBoundary.close(connection.slot, error))
  }

  #directRouteOf(path: string): HttpRoute | undefined {
    return (
      this.#directRoutes.get(path) ?? this.#directRoutes.get(`${path.slice(0, path.lastIndexOf('/'))}/:file`)
    )
  }

  /**
   * Completes authentication and assigns the connection to the user. Resolves to an error response, or to
   * null in a time slice of that user.
   */
  async #logIn(exchange: HttpExchange, login: Promise<HttpResponse | null>): Promise<HttpResponse | null> {
    const { request, response, connection, bodyBytes } = exchange
    try {
      const rejection = await login
      if (rejection !== null) return rejection
    } catch (error) {
      return error instanceof ProblemError
        ? error.response
        : internalErrorResponse(error, request.url ?? '/', this.#endpoint.errorBoundary)
    }
    const principal = this.#authentication.principalOf(request)
    // A signed-out console stays within the limits for unauthenticated connections.
    if (principal === ANONYMOUS) return null
    this.#revocationMonitor.scheduleCheck()
    const authorization = request.headers.authorization ?? principal.session?.id
    if (authorization === connection.authorization) return null
    const limit = this.#endpoint.logIn(connection.slot, principal.name)
    if (limit !== null) {
      disableKeepAlive(response)
      return limitReachedResponse('too many connections', limit)
    }
    connection.authorization = authorization
    await connection.slot.account.nextSlice(bodyBytes)
    return null
  }

  #serve(exchange: HttpExchange, route: HttpRoute | undefined, rejection: HttpResponse | null): void {
    const { connection, request, response } = exchange
    if (request.socket.destroyed) return
    if (rejection !== null) sendResponse(response, rejection)
    else if (!connection.reserveBody(exchange))
      sendResponse(response, limitReachedResponse('too many requests are in progress', MEMORY_LIMIT_NAME))
    else if (route !== undefined) this.#closeOnError(exchange, this.#serveDirectly(route, request, response))
    else if (this.#router !== null) this.#router.serve(exchange)
    else this.#closeOnError(exchange, this.#loadRouterAndServe(exchange))
    connection.startNext()
  }

  async #serveDirectly(route: HttpRoute, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const abortController = new AbortController()
    response.once('close', () => abortController.abort())
    const principal = this.#authentication.principalOf(request)
    const caller = { principal, clientHost: normalizeAddress(request.socket.remoteAddress) }
    const { authorizer } = this.#options.security
    const routeRequest = {
      ...caller,
      isAllowed: createPermissionCheck(authorizer, caller),
      isVisible: createVisibilityCheck(authorizer, caller),
      parameters: route.path.endsWith(':file') ? { file: pathOf(request).split('/').at(-1) } : {},
      headers: request.headers as Record<string, string>,
      localPort: request.socket.localPort,
      query: {},
      body: undefined,
      aborted: abortController.signal,
    }
    sendResponse(response, await serveRoute(route, routeRequest, this.#endpoint.errorBoundary))
  }

  async #loadRouterAndServe(exchange: HttpExchange): Promise<void> {
    const { request, response } = exchange
    try {
      const router = await this.#loadRouter()
      router.serve(exchange)
    } catch (error) {
      sendResponse(response, internalErrorResponse(error, request.url ?? '/', this.#endpoint.errorBoundary))
    }
  }

  async #loadRouter(): Promise<FastifyRouter> {
    this.#loading ??= loadRouter({
      ...this.#options,
      errorBoundary: this.#endpoint.errorBoundary,
      authentication: this.#authentication,
    })
    this.#router = await this.#loading
    return this.#router
  }
}

function pathOf({ url = '/' }: IncomingMessage): string {
  return url.split('?', 1)[0]!
}

/** Sets `Connection: close` on the response, unless its headers have already been sent. */
function disableKeepAlive(response: ServerResponse): void {
  if (!response.headersSent) response.setHeader('connection', 'close')
}

/**
 * Responds to malformed HTTP, oversized headers or a request timeout if the socket is still writable, then
 * closes it.
 */
function handleClientError(error: NodeJS.ErrnoException, socket: Socket): void {
  if (error.code === 'ECONNRESET' || socket.destroyed) return
  const [status, title] =
    error.code === 'ERR_HTTP_REQUEST_TIMEOUT'
      ? [408, 'Request Timeout']
      : error.code === 'HPE_HEADER_OVERFLOW'
        ? [431, 'Request Header Fields Too Large']
        : [400, 'Bad Request']
  const { body } = gatewayProblemResponse('bad-request', error.message, { title, status })
  const head = `HTTP/1.1 ${status} ${title}\r\ncontent-type: application/problem+json\r\nconnection: close\r\n`
  if (socket.writable)
    socket.write(`${head}content-length: ${Buffer.byteLength(String(body))}\r\n\r\n${String(body)}`)
  socket.destroySoon()
}
