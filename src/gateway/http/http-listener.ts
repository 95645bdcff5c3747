import { createServer, type Server } from 'node:http'
import type { Server as NetServer, Socket } from 'node:net'
import { boundPort } from '../../base/node-network.ts'
import { normalizeAddress } from '../../base/normalize-address.ts'
import { registerServer } from '../../base/socket-hand-off.ts'
import { certificatePrincipal } from '../../base/tls-termination-types.ts'
import type { HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import { DEFAULT_ADMISSION_LIMITS, LISTEN_BACKLOG } from '../admission/admission-control.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { Endpoint, type SocketListenerOptions } from '../admission/endpoint.ts'
import { HttpRequestStats } from '../admission/http-request-stats.ts'
import { type ClientConnection, type ConnectionOwner, KEEP_ALIVE_MS } from './client-connection.ts'
import type { Exchange } from './exchange.ts'
import { authenticate } from './http-authentication.ts'
import { HttpConnection, HttpExchange } from './http-connection.ts'
import type { HttpRoutes } from './http-routes.ts'
import { OriginGuard } from './origin-guard.ts'
import { gatewayProblemResponse, limitReachedResponse, MEMORY_LIMIT_RESPONSE } from './problem.ts'
import { loadCompiler } from './request-validation.ts'
import { RevocationMonitor } from './revocation-monitor.ts'
import { type RouteMatch, RouteTable } from './route-table.ts'
import { errorResponse, serveRoute } from './serve-route.ts'

export interface HttpListenerOptions extends SocketListenerOptions {
  /** The routes to serve. They must be registered before the listener opens. */
  readonly routes: HttpRoutes
  /**
   * Whether to load all routes while the listener opens. Otherwise the first request that needs one triggers the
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

const TIMEOUT_CHECK_MS_MAX = 1000
/** The handshake of a `SocketConnection`. The handler gets only the requests that are not one. */
const SOCKET_ROUTE: HttpRoute = {
  method: 'GET',
  path: '/v1/socket',
  requires: 'authentication',
  isUnlisted: true,
  handle: () => gatewayProblemResponse('bad-request', '/v1/socket only accepts the handshake of a WebSocket'),
}

/**
 * The HTTP server of a broker. It admits connections, checks the origin and the credentials of each request, and
 * passes it to `serveRoute`. Errors are RFC 9457 problems.
 */
export class HttpListener implements ConnectionOwner {
  readonly stats: HttpRequestStats
  readonly connections = new Set<ClientConnection>()
  readonly #options: HttpListenerOptions
  readonly #server: Server
  readonly #routes: RouteTable
  readonly #endpoint: Endpoint
  /** Node's 'connection' event handlers, which attach the HTTP parser to any duplex stream. */
  readonly #connectionHandlers: readonly ((connection: HttpConnection) => void)[]
  readonly #originGuard: OriginGuard
  readonly #revocationMonitor: RevocationMonitor
  #isClosing = false

  private constructor(options: HttpListenerOptions) {
    this.#options = options
    this.stats = options.stats ?? new HttpRequestStats(options.environment)
    this.#routes = new RouteTable(options.routes, options.environment)
    this.#routes.add(SOCKET_ROUTE)
    // The server has no 'upgrade' listener, which would also get the requests in which clients offer HTTP/2.
    this.#server = createServer(
      {
        keepAliveTimeout: KEEP_ALIVE_MS,
        headersTimeout: options.headerTimeoutMs,
        requestTimeout: options.headerTimeoutMs * 2,
        connectionsCheckingInterval: Math.min(TIMEOUT_CHECK_MS_MAX, options.headerTimeoutMs),
      },
      (request, response) => (request.socket as unknown as HttpConnection).receive(request, response),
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
    // A browser sends no credentials for a rebound name, and rejects the broker's certificate for it.
    const isRebindable = options.security.authenticator === null && !options.encryption
    this.#originGuard = new OriginGuard(
      isRebindable ? (options.hostNames ?? []) : ['*'],
      options.publicOrigins,
    )
    this.#revocationMonitor = new RevocationMonitor(options.environment, () => this.#pendingExchanges())
    this.#server.on('clientError', handleClientError)
    this.#connectionHandlers = this.#server.listeners('connection') as ((
      connection: HttpConnection,
    ) => void)[]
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
      await listener.#routes.addLoaded()
      await listener.#listen(boundServer)
      if (options.isRouterPreloaded) await loadCompiler().then(() => listener.#routes.loadAll())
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
    const deadline = this.#options.environment.setTimer(timeoutMs, () => {
      for (const connection of this.connections) connection.destroy()
    })
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
      for (const connection of this.connections) connection.closeIfIdle()
    })
    deadline.cancel()
    this.#revocationMonitor.close()
  }

  isReleasing(): boolean {
    return this.#isClosing || this.#options.isolation?.isIsolated === true
  }

  /** Other connections close after their response. A stream would only go silent, so it is closed at once. */
  #releaseConnections(): void {
    for (const exchange of [...this.#pendingExchanges()])
      if (exchange.isStreaming) exchange.connection.destroy()
      else exchange.endConnection()
  }

  *#pendingExchanges(): Generator<Exchange, void, undefined> {
    for (const { exchanges } of this.connections) yield* exchanges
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
    const principal = certificateUser === null ? ANONYMOUS : certificatePrincipal(certificateUser, socket)
    const connection = new HttpConnection(socket, slot, principal, this)
    for (const handler of this.#connectionHandlers) handler.call(this.#server, connection)
    connection.on('data', connection.collectBody)
  }

  start(exchange: Exchange): void {
    const match = this.#routes.find(exchange)
    // The handshake of a WebSocket has passed the checks for all of its calls.
    const isChecked = !(exchange instanceof HttpExchange) || match?.route.requires === 'nothing'
    const rejection = isChecked ? null : this.#checkBeforeLogin(exchange)
    if (isChecked || rejection !== null || this.#options.security.authenticator === null)
      this.#serve(exchange, match, rejection)
    else
      this.#whenSettled(exchange, this.#logIn(exchange as HttpExchange, match), (failure) =>
        this.#serve(exchange, match, failure),
      )
  }

  #checkBeforeLogin({ headers, url }: Exchange): HttpResponse | null {
    if (this.#options.isPortal !== true) return this.#originGuard.check(headers)
    return url.startsWith('/api/') ? null : gatewayProblemResponse('not-found', 'no such page')
  }

  /** Continues with the error response of `work`, or with null. Closes the connection if `next` throws. */
  #whenSettled(
    { connection, url }: Exchange,
    work: Promise<HttpResponse | null>,
    next: (failure: HttpResponse | null) => void,
  ): void {
    const { errorBoundary } = this.#endpoint
    const resume = (failure: HttpResponse | null): void => connection.slot.run(() => next(failure))
    work.then(resume, (error: unknown) => resume(errorResponse(error, url, errorBoundary)))
  }

  /**
   * Authenticates a request and assigns the connection to the user. Resolves to an error response, or to
   * null in a time slice of that user.
   */
  async #logIn(exchange: HttpExchange, match: RouteMatch | null): Promise<HttpResponse | null> {
    const rejection = await authenticate(exchange, this.#options, match?.route.allowsSignedOut)
    const { principal, connection, headers } = exchange
    // A signed-out console stays within the limits for unauthenticated connections.
    if (rejection !== null || principal === ANONYMOUS) return rejection
    const authorization = headers['authorization'] ?? principal.session?.id
    if (authorization === connection.authorization) return null
    const limit = this.#endpoint.logIn(connection.slot, principal.name)
    if (limit !== null) {
      exchange.endConnection()
      return limitReachedResponse('too many connections', limit)
    }
    connection.authorization = authorization
    await connection.slot.account.nextSlice(exchange.body?.length ?? 0)
    return null
  }

  #serve(exchange: Exchange, match: RouteMatch | null, rejection: HttpResponse | null): void {
    const { connection } = exchange
    if (connection.destroyed) return
    if (exchange.principal.isRevoked !== undefined) this.#revocationMonitor.scheduleCheck()
    exchange.route = match?.route ?? null
    if (rejection !== null) exchange.send(rejection)
    // Unread responses may have filled the user's share since this request arrived.
    else if (!exchange.isAdmitted || !connection.slot.fits(1)) {
      connection.slot.recordRejection(MEMORY_LIMIT_NAME)
      exchange.send(MEMORY_LIMIT_RESPONSE)
    } else if (match !== null && !isHandshake(exchange)) void serveRoute(exchange, match, this.#options)
    else {
      const work = isHandshake(exchange) ? this.#upgrade(exchange) : this.#loadRoute(exchange)
      this.#whenSettled(exchange, work, (failure) =>
        this.#serve(exchange, this.#routes.find(exchange), failure),
      )
      return
    }
    if (connection instanceof HttpConnection) connection.startNext()
  }

  /** Resolves to an error response, or to null if the request now has a route. */
  async #loadRoute(exchange: Exchange): Promise<HttpResponse | null> {
    await this.#routes.loadAll()
    if (this.#routes.find(exchange) !== null) return null
    const hint = this.#options.isPortal ? '' : ': see /docs for the API reference'
    return this.#routes.missingRouteResponse(exchange.url, hint)
  }

  /** Switches a connection to a WebSocket. Resolves to an error response, or to null on success. */
  async #upgrade(exchange: HttpExchange): Promise<HttpResponse | null> {
    const { SocketConnection } = await import('./socket-connection.ts')
    if (this.isReleasing())
      return gatewayProblemResponse(
        'not-ready',
        'the broker is shutting down, or is isolated from its cluster',
      )
    if (exchange.connection.exchanges.size > 1)
      return gatewayProblemResponse('bad-request', 'the handshake of a WebSocket cannot be pipelined')
    if (!exchange.isClosed) new SocketConnection(exchange)
    return null
  }
}

function isHandshake(exchange: Exchange): exchange is HttpExchange {
  const { route, method, headers, declaredBytes } = exchange
  if (route !== SOCKET_ROUTE || !(exchange instanceof HttpExchange)) return false
  if (headers['sec-websocket-version'] !== '13' || headers['sec-websocket-key'] === undefined) return false
  return method === 'GET' && declaredBytes === 0 && headers['upgrade']?.toLowerCase() === 'websocket'
}

/**
 * Responds to malformed HTTP, oversized headers or a request timeout if the socket is still writable, then
 * closes it.
 */
function handleClientError(error: NodeJS.ErrnoException, socket: HttpConnection): void {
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
    socket.end(`${head}content-length: ${Buffer.byteLength(String(body))}\r\n\r\n${String(body)}`)
}
