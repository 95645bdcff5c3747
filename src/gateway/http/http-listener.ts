import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { Server as NetServer, Socket } from 'node:net'
import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import type { Encryption } from '../../base/encryption.ts'
import type { Environment } from '../../base/environment.ts'
import { ProblemError } from '../../base/http-problem.ts'
import type { HttpAnswer, HttpRoute } from '../../base/http-route.ts'
import type { Logger } from '../../base/logger.ts'
import { plainHost } from '../../base/plain-host.ts'
import { type Entry, rightsOf, sightOf } from '../../base/rights.ts'
import { BrowserCheck } from './browser-check.ts'
import { EndedLogins } from './ended-logins.ts'
import { Entrance } from './entrance.ts'
import type { Framework } from './framework.ts'
import { HttpConnections } from './http-connections.ts'
import type { HttpRoutes } from './http-routes.ts'
import { problemAnswer } from './problem.ts'
import { failed, serve } from './serving.ts'

export interface HttpListenerOptions {
  readonly host: string
  /** 0: one that is free. */
  readonly port: number
  /** The routes that are there when the listener opens. */
  readonly routes: HttpRoutes
  /** Loads the framework before anybody can connect; else the first request that needs it does, and holds all others for 0.1 s. */
  readonly isLoadedAtOnce: boolean
  readonly environment: Environment
  readonly logger: Logger
  readonly connectionsMax: number
  /**
   * The descriptors that the process may have open. A connection takes one of the others' share, so that whoever looks at
   * a broker can do so while its clients have taken theirs. No limit if there is none.
   */
  readonly descriptors?: DescriptorBudget | undefined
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
const TIMEOUT_CHECK_MS_MAX = 1000

/**
 * One HTTP port: serves routes within the limits, and answers everything else with a problem of RFC 9457. Plain routes
 * are served as they are; for all others the framework is loaded.
 */
export class HttpListener {
  readonly #options: HttpListenerOptions
  readonly #server: Server
  readonly #plain: ReadonlyMap<string, HttpRoute>
  readonly #connections: HttpConnections
  readonly #entrance: Entrance
  readonly #browserCheck: BrowserCheck
  readonly #endedLogins: EndedLogins
  /** Requests of this turn of the event loop. */
  #arrived: (readonly [IncomingMessage, ServerResponse])[] = []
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
      (request, response) => this.#arrive(request, response),
    )
    this.#connections = new HttpConnections(options.connectionsMax)
    this.#entrance = new Entrance(options.entry)
    // A browser sends no credentials for a rebound name, and rejects the broker's certificate for it.
    const isRebindable = options.entry.authenticator === null && !options.encryption
    this.#browserCheck = new BrowserCheck(isRebindable ? (options.hostNames ?? []) : ['*'])
    this.#endedLogins = new EndedLogins(options.environment, this.#entrance, () =>
      this.#connections.unanswered(),
    )
    this.#server.on('clientError', refuse)
    // Before anything is read of it.
    this.#server.prependListener('connection', (socket: Socket) => {
      if (!this.#mayStay(socket)) socket.destroy()
    })
    if (options.encryption) this.#encrypt(options.encryption)
  }

  /** Has the encrypted socket take the place of the accepted one, for all who hear of connections, after the handshake. */
  #encrypt(encryption: Encryption): void {
    const server = this.#server
    const serving = server.listeners('connection')
    server.removeAllListeners('connection')
    server.on('connection', (accepted: Socket) =>
      encryption.welcome(accepted, (client) => {
        if (client === null) return
        if (client.user !== null) this.#entrance.welcome(client.socket, client.user)
        for (const serve of serving) serve.call(server, client.socket)
      }),
    )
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
      this.#server.listen(bound ?? { host, port }, () => {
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
    for (const response of this.#connections.unanswered()) endConnection(response)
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

  #mayStay(socket: Socket): boolean {
    const { descriptors } = this.#options
    if (!this.#connections.add(socket)) return false
    if (descriptors === undefined) return true
    if (!descriptors.take('other')) return false
    socket.once('close', () => descriptors.release('other'))
    return true
  }

  /**
   * Takes up a request, to be served at the end of the turn together with the others that have come in it. All of them go
   * through each step before the next one then, whose code is still in the processor's caches: half the time for each.
   */
  #arrive(request: IncomingMessage, response: ServerResponse): void {
    if (!this.#connections.begin(request.socket, response)) request.socket.destroy()
    else if (this.#arrived.push([request, response]) === 1)
      this.#options.environment.afterTurn(() => {
        const arrived = this.#arrived
        this.#arrived = []
        for (const [one, its] of arrived) this.#take(one, its)
      })
  }

  #take(request: IncomingMessage, response: ServerResponse): void {
    if (this.#isClosing) endConnection(response)
    const { headers, method, url = '/' } = request
    const route = method === 'GET' || method === 'HEAD' ? this.#plain.get(url.split('?', 1)[0]!) : undefined
    const refusal = route === undefined ? this.#browserCheck.check(headers) : null
    if (refusal !== null) {
      send(response, refusal)
      return
    }
    const admission = route?.needs === 'nothing' ? null : this.#entrance.admit(request)
    if (admission === null) this.#serve(route, request, response)
    else void this.#serveAdmitted(admission, route, request, response)
  }

  async #serveAdmitted(
    admission: Promise<HttpAnswer | null>,
    route: HttpRoute | undefined,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    this.#connections.know(response, false)
    try {
      const refusal = await admission
      if (refusal === null) {
        this.#connections.know(response, true)
        this.#endedLogins.follow()
        this.#serve(route, request, response)
      } else send(response, refusal)
    } catch (error) {
      if (error instanceof ProblemError) send(response, error.answer)
      else send(response, failed(error, request.url ?? '/', this.#options.logger))
    }
  }

  #serve(route: HttpRoute | undefined, request: IncomingMessage, response: ServerResponse): void {
    if (route !== undefined) void this.#serveAsItIs(route, request, response)
    else if (this.#framework !== null) this.#framework.serve(request, response)
    else void this.#serveLater(request, response)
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

  async #serveLater(request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      const framework = await this.#load()
      framework.serve(request, response)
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
