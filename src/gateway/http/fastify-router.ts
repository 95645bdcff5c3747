import { isUtf8 } from 'node:buffer'
import type { IncomingMessage, ServerResponse } from 'node:http'
import {
  type FastifyError,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  fastify,
} from 'fastify'
import type { Environment } from '../../base/environment.ts'
import type { ErrorBoundary } from '../../base/error-boundary.ts'
import { attachSources } from '../../base/exact-json.ts'
import {
  hasLongKey,
  JSON_KEY_BYTES_MAX,
  parseJsonEnvelopeInSteps,
  SCAN_STEP_BYTES,
} from '../../base/json-syntax.ts'
import { type Steps, TimeSlice } from '../../base/time-slice.ts'
import { ProblemError } from '../../endpoint/http-problem.ts'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import { VALUE_BYTES_CEILING } from '../../model/broker/large-values.ts'
import { createPermissionCheck, createVisibilityCheck } from '../../model/security/permissions.ts'
import { MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { UNIT_BYTES } from '../admission/fair-queue.ts'
import { parseFencingHeaders } from './fencing-headers.ts'
import type { HttpAuthentication } from './http-authentication.ts'
import type { HttpExchange } from './http-connection.ts'
import { digestEnvelope, parseIdempotencyKey } from './idempotency.ts'
import { estimateJsonHeapBytes } from './json-heap-size.ts'
import { reserveLargeBody, SMALL_BODY_BYTES_MAX } from './large-bodies.ts'
import {
  gatewayProblemResponse,
  httpProblemError,
  limitReachedResponse,
  type ProblemName,
} from './problem.ts'
import {
  coerceParameters,
  emptyFilterError,
  fastifySchemaOf,
  formatValidationError,
  hasEmptyBody,
  ignoredInputError,
} from './request-validation.ts'
import { internalErrorResponse, SECURITY_HEADERS, sendResponse, serveRoute } from './serve-route.ts'

export interface FastifyRouterOptions {
  readonly routes: Iterable<HttpRoute>
  readonly environment: Environment
  readonly errorBoundary: ErrorBoundary
  readonly bodyBytesMax: number
  readonly isConsoleReadOnly?: boolean
  /** If true, errors do not refer to the HTTP API's reference and configs. */
  readonly isPortal?: boolean
  /** Provides the principal of each request. Requests are authenticated before they reach the router. */
  readonly authentication: HttpAuthentication
}

/**
 * Routes HTTP requests and parses their bodies with Fastify. Loading Fastify costs 0.1 s and about 20 MB of
 * memory.
 */
export interface FastifyRouter {
  serve(exchange: HttpExchange): void
  close(): Promise<void>
}

/** A response up to this size is written to the socket immediately, and is not charged as request memory. */
const SMALL_RESPONSE_BYTES = 1_024
/** From this size, parsing a request body and running its handler take separate time slices. */
const LARGE_BODY_BYTES = 256 * 1_024
/** The request memory of a large body that waits to be read. Node reads ahead this far. */
const READ_AHEAD_BYTES = 128 * 1_024
const EXCHANGE = Symbol('exchange')

type RequestWithExchange = IncomingMessage & { [EXCHANGE]?: HttpExchange }

const BODY_REQUIRED = 'this operation requires a JSON request body'
const JSON_REQUIRED = 'the request body must be JSON, with the header content-type: application/json'
const INVALID_PATH = 'the URL path is not valid percent-encoded UTF-8: write a literal % as %25'
/**
 * The router's limit on a path parameter. No path is longer, so invalid names are reported by the route or
 * its schema instead.
 */
const PARAMETER_LENGTH_MAX = 16 * 1024

type RouteTypes = { Params: HttpRequest['parameters']; Querystring: HttpRequest['query'] }

const PROBLEM_BY_STATUS: { readonly [status: number]: ProblemName } = {
  400: 'bad-request',
  404: 'not-found',
  413: 'body-too-large',
  414: 'bad-request',
  415: 'unsupported-media-type',
}

/** Creates a Fastify instance that serves the given routes. The instance does not listen on a port itself. */
export async function createFastifyRouter(options: FastifyRouterOptions): Promise<FastifyRouter> {
  const { routes, bodyBytesMax } = options
  const timeSlice = new TimeSlice(options.environment)
  const { createValidatorCompiler } = await import('./validator-compiler.ts')
  if (timeSlice.isExpired) await timeSlice.next()
  const app = fastify({
    logger: false,
    bodyLimit: Math.max(1, bodyBytesMax),
    return503OnClosing: false,
    routerOptions: { maxParamLength: PARAMETER_LENGTH_MAX },
    frameworkErrors: ({ code, message }, _request, reply) =>
      send(reply, gatewayProblemResponse('bad-request', code === 'FST_ERR_BAD_URL' ? INVALID_PATH : message)),
    // Prevents Fastify from loading its own compilers.
    schemaController: {
      compilersFactory: { buildValidator: unusedCompiler, buildSerializer: unusedCompiler },
    },
    schemaErrorFormatter: (errors, location) => new Error(formatValidationError(errors, location)),
  })
  parseJsonInSlices(app)
  registerErrorHandler(app, options)
  const compiler = createValidatorCompiler()
  for (const route of routes) {
    if (timeSlice.isExpired) await timeSlice.next()
    const schema = fastifySchemaOf(route)
    const afterWarmUp = onceInSlices(options.environment, function* () {
      yield* compiler.precompile(Object.values(schema))
      route.warmUp?.()
      yield
    })
    app.route<RouteTypes>({
      method: route.method,
      url: route.path,
      exposeHeadRoute: route.longPolls !== true,
      schema,
      ...(route.valueLimit && { bodyLimit: VALUE_BYTES_CEILING + SMALL_BODY_BYTES_MAX }),
      validatorCompiler: compiler.forFastify,
      // The hooks take callbacks, because Fastify's support for promises costs several microseconds per request.
      onRequest(request, _reply, done) {
        exchangeOf(request).route = route
        const bytes = route.valueLimit ? Number(request.headers['content-length']) : 0
        if (bytes > SMALL_BODY_BYTES_MAX)
          admitLargeBody(exchangeOf(request), bytes).then(() => afterWarmUp(done), done)
        else afterWarmUp(done)
      },
      preValidation(request, _reply, done) {
        request.params = coerceParameters(request.params, route.parameters)
        request.query = coerceParameters(request.query, route.query)
        if (route.isBodyOptional === true || route.body === undefined) request.body ??= {}
        const error =
          request.body === undefined
            ? BODY_REQUIRED
            : (ignoredInputError(route, request.headers) ?? emptyFilterError(route, request.query))
        done(error === null ? undefined : httpProblemError('bad-request', error))
      },
      handler: (request, reply) => handle(route, request, reply, options),
    })
    // Otherwise Fastify would set up all routes in one step.
    await app.after()
  }
  rejectUnknownRoutes(app, options)
  await app.ready()
  if (timeSlice.isExpired) await timeSlice.next()
  return {
    serve(exchange) {
      const request: RequestWithExchange = exchange.request
      request[EXCHANGE] = exchange
      app.routing(request, exchange.response)
    },
    close: () => app.close(),
  }
}

/** Returns a hook whose first call starts `steps`. Calls wait for the steps, and afterwards continue synchronously. */
function onceInSlices(
  environment: Environment,
  steps: () => Steps<void>,
): (done: (error?: Error) => void) => void {
  let running: Promise<void> | null = null
  let isDone = false
  return (done) => {
    if (isDone) return done()
    running ??= new TimeSlice(environment).run(steps()).then(() => {
      isDone = true
    })
    running.then(() => done(), done)
  }
}

function rejectUnknownRoutes(app: FastifyInstance, { routes, isPortal }: FastifyRouterOptions): void {
  const hint = isPortal ? '' : ': see /docs for the API reference'
  // Runs before body parsing, so that 404 and 405 are returned regardless of the content type.
  app.addHook('onRequest', (request, reply, done) => {
    // Many clients send Content-Type even if there is no body.
    if (request.method === 'DELETE' && hasEmptyBody(request.headers)) delete request.headers['content-type']
    if (!request.is404) return done()
    const path = request.url.split('?', 1)[0]!
    const allowed = allowedMethods(path, routes).join(', ')
    if (allowed === '')
      return void send(reply, gatewayProblemResponse('not-found', `the path ${path} does not exist${hint}`))
    void reply.header('allow', allowed)
    void send(reply, gatewayProblemResponse('method-not-allowed', `${path} only supports ${allowed}`))
  })
}

function unusedCompiler(): never {
  throw new Error('a route must have its own validator compiler, and no response schema')
}

function registerErrorHandler(
  app: FastifyInstance,
  { errorBoundary, bodyBytesMax, isPortal }: FastifyRouterOptions,
): void {
  const limit = `${bodyBytesMax} bytes${isPortal ? '' : ' (http.request.max.bytes)'}`
  app.setErrorHandler((error: FastifyError, request, reply) => {
    if (error instanceof ProblemError) return send(reply, error.response)
    const problem = PROBLEM_BY_STATUS[error.statusCode ?? 500]
    if (problem === 'unsupported-media-type')
      return send(reply, gatewayProblemResponse(problem, JSON_REQUIRED))
    if (problem === undefined) return send(reply, internalErrorResponse(error, request.url, errorBoundary))
    const { route } = exchangeOf(request)
    const ownError =
      problem === 'body-too-large' && route?.valueLimit && bodySizeError(route, Number.POSITIVE_INFINITY)
    if (ownError) return send(reply, ownError.response)
    const detail = bodyErrorMessage(error.code, limit) ?? error.message
    return send(reply, gatewayProblemResponse(problem, detail))
  })
}

function exchangeOf({ raw }: FastifyRequest): HttpExchange {
  return (raw as RequestWithExchange)[EXCHANGE]!
}

/**
 * Installs a JSON body parser that respects fair scheduling. If a body arrives after its request was started,
 * parsing and the route handler run in a later time slice of the user.
 */
function parseJsonInSlices(app: FastifyInstance): void {
  const parse = createJsonParser(app)
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('application/json', { parseAs: 'buffer' }, (request, body: Buffer, done) => {
    const exchange = exchangeOf(request)
    const { connection, bodyBytes } = exchange
    const { slot } = connection
    const run = (): void => {
      // Earlier bodies may have grown beyond their reservation.
      const { memory } = slot.account
      if (memory.usedBytes > memory.capacityBytes) {
        slot.recordRejection(MEMORY_LIMIT_NAME)
        done(new ProblemError(memoryLimitResponse()))
      } else resume()
    }
    const steps = parse(request, body)
    const resume = (): void => {
      let step: IteratorResult<void, unknown>
      try {
        step = steps.next()
      } catch (error) {
        done(error as Error)
        return
      }
      const { value } = step
      if (step.done) connection.chargeMemory(exchange, estimateJsonHeapBytes(value))
      if (!step.done) runInLaterSlice(exchange, SCAN_STEP_BYTES, resume)
      else if (body.length < LARGE_BODY_BYTES) done(null, value)
      else runInLaterSlice(exchange, body.length, () => done(null, value))
    }
    if (slot.account.queue.isRunning && bodyBytes > 0) run()
    else runInLaterSlice(exchange, body.length, run)
  })
}

/** Queues work on `bytes` of a request. The request's memory stays charged even if its client disconnects. */
function runInLaterSlice(
  { connection: { slot }, chargedBytes }: HttpExchange,
  bytes: number,
  run: () => void,
): void {
  slot.pin(chargedBytes)
  slot.submit(1 + bytes / UNIT_BYTES, () => {
    slot.unpin(chargedBytes)
    run()
  })
}

/** Returns a body parser that leaves a route's `rawJsonFields` unparsed, and keeps the text of other opaque JSON. */
function createJsonParser(app: FastifyInstance) {
  const parseAll = app.getDefaultJsonParser('error', 'error')
  return function* (request: FastifyRequest, sent: Buffer): Steps<unknown> {
    // A parser may ignore a byte order mark (RFC 8259, section 8.1). `curl -d @file` sends the file's.
    const body = sent[0] === 0xef && sent[1] === 0xbb && sent[2] === 0xbf ? sent.subarray(3) : sent
    const exchange = exchangeOf(request)
    const { rawJsonFields } = exchange.route!
    let error: Error | null = bodySizeError(exchange.route!, body.length)
    if (error !== null) throw error
    let value: unknown
    try {
      if (!isUtf8(body)) throw new SyntaxError('invalid UTF-8')
      if (rawJsonFields !== undefined) {
        if (body.length > 0) value = yield* parseJsonEnvelopeInSteps(body, rawJsonFields)
        const needsDigest = body.length > SMALL_BODY_BYTES_MAX && 'idempotency-key' in request.headers
        exchange.rawBody = needsDigest ? yield* digestEnvelope(value, rawJsonFields) : body
        return value
      }
      if (hasLongKey(body)) throw new SyntaxError(`a key is longer than ${JSON_KEY_BYTES_MAX} bytes`)
      const text = body.toString()
      // This parser is synchronous.
      void parseAll(request, text, (failure, parsed) => {
        error = failure
        value = parsed
      })
      if (error === null) return attachSources(value, text)
    } catch (cause) {
      error = httpProblemError('bad-request', `cannot parse the request body: ${(cause as Error).message}`)
    }
    throw error
  }
}

/**
 * Checks a route's own size limit. A body with `rawJsonFields` has one even if `http.request.max.bytes` is higher,
 * because it is stored atomically, in one batch of a service's log.
 */
function bodySizeError(
  { rawJsonFields, bodyBytesMax, valueLimit }: HttpRoute,
  bytes: number,
): ProblemError | null {
  if (bytes <= (bodyBytesMax ?? (rawJsonFields ? SMALL_BODY_BYTES_MAX : bytes))) return null
  const limit = valueLimit?.()
  const bytesMax = bodyBytesMax ?? SMALL_BODY_BYTES_MAX + (limit?.bytes ?? 0)
  if (bytes <= bytesMax) return null
  const advice = limit
    ? `a payload or result may have ${limit.bytes} bytes, and the rest 1 MiB: ${limit.hint}`
    : 'send smaller batches'
  return httpProblemError(
    'body-too-large',
    `the request body exceeds this operation's limit of ${bytesMax} bytes: ${advice}`,
  )
}

/** Rejects a large request before its body is read, or waits for the body's memory. */
async function admitLargeBody(exchange: HttpExchange, bytes: number): Promise<void> {
  const error = bodySizeError(exchange.route!, bytes)
  if (error !== null) throw error
  const freedBytes = Math.max(0, exchange.chargedBodyBytes - READ_AHEAD_BYTES)
  exchange.connection.chargeMemory(exchange, -freedBytes)
  exchange.chargedBodyBytes -= freedBytes
  await requireLargeMemory(exchange, bytes)
}

async function requireLargeMemory(exchange: HttpExchange, bytes: number): Promise<void> {
  if (!(await reserveLargeBody(exchange, bytes))) throw new ProblemError(memoryLimitResponse())
}

function memoryLimitResponse(): HttpResponse {
  return limitReachedResponse('too many requests are in progress', MEMORY_LIMIT_NAME)
}

/** Returns the message for a Fastify body parsing error, or null for any other error code. */
function bodyErrorMessage(code: string, limit: string): string | null {
  if (code === 'FST_ERR_CTP_BODY_TOO_LARGE') return `the request body exceeds the limit of ${limit}`
  if (code === 'FST_ERR_CTP_EMPTY_JSON_BODY') return 'the request body is empty: send a JSON body'
  return code === 'FST_ERR_CTP_INVALID_JSON_BODY'
    ? 'the request body is not valid JSON, or contains the forbidden key __proto__ or constructor.prototype'
    : null
}

/** Returns the HTTP methods that have a route for this path. */
function allowedMethods(path: string, routes: Iterable<HttpRoute>): readonly string[] {
  const parts = path.split('/')
  const matchesPath = (route: HttpRoute): boolean => {
    const routeParts = route.path.split('/')
    return (
      routeParts.length === parts.length &&
      routeParts.every((part, index) => part.startsWith(':') || part === parts[index])
    )
  }
  return [...routes].filter(matchesPath).map(({ method }) => method)
}

/** The request memory that a waiting request's slot covers. Idle clients would otherwise use up that of busy ones. */
const WAITING_SLOT_BYTES = 8 * 1024

function isLongLived({ longPolls }: HttpRoute, body: unknown): boolean {
  return typeof longPolls === 'function' ? longPolls(body) : longPolls === true
}

/**
 * Runs a route. The request counts toward the user's limits until the route or its stream ends, even if the
 * client disconnects. Otherwise a client could pile up work by reconnecting.
 */
async function handle(
  route: HttpRoute,
  request: FastifyRequest<RouteTypes>,
  reply: FastifyReply,
  options: FastifyRouterOptions,
): Promise<FastifyReply | undefined> {
  const exchange = exchangeOf(request)
  const { connection, response } = exchange
  const { slot } = connection
  const { account } = slot
  const waiting = account.waiting(typeof route.requires === 'string' ? 'other' : route.requires.type)
  const waitingCount = isLongLived(route, request.body) ? 1 : 0
  if (waitingCount > 0 && !waiting.fits(1)) {
    const limit = `http.max.waiting.requests${waiting.fitsLocally(1) ? '' : '.per.user'}`
    slot.recordRejection(limit)
    return send(
      reply,
      limitReachedResponse('too many long polls and streams are open', limit, 'too-many-waiting'),
    )
  }
  exchange.isTimed = waitingCount === 0
  waiting.add(waitingCount)
  if (waitingCount > 0)
    connection.chargeMemory(exchange, -Math.min(exchange.chargedBytes, WAITING_SLOT_BYTES))
  const { chargedBytes } = exchange
  slot.pin(chargedBytes)
  const end = (): void => {
    waiting.add(-waitingCount)
    slot.unpin(chargedBytes)
    if (account !== slot.account) slot.endpoint.removeAccountIfUnused(account)
  }
  let body: HttpResponse['body'] = ''
  try {
    // The reservation of a large body has ended if its client has disconnected.
    if (exchange.largeReservation && response.destroyed) throw new ProblemError(memoryLimitResponse())
    const handling = invokeRoute(route, request, reply, options)
    if (exchange.largeReservation) exchange.handling = handling
    const result = await handling
    body = result.body
    if (typeof body === 'object' && 'pipe' in body) exchange.isTimed = false
    const bytes = typeof body === 'string' ? body.length : 0
    const fits = bytes <= SMALL_RESPONSE_BYTES || connection.chargeResponse(exchange, bytes)
    if (fits && bytes > 0 && result.contentType === 'application/json')
      sendResponse(response, result, 'application/json; charset=utf-8')
    else void send(reply, fits ? result : memoryLimitResponse())
  } finally {
    if (typeof body === 'object' && 'pipe' in body && !body.closed) onStreamClosed(body, response, end)
    else end()
  }
  // Returning the reply makes Fastify wait for the end of the response. That is slow, and only a stream needs it.
  return reply.sent ? undefined : reply
}

/**
 * Calls `end` when the body stream closes. The stream closes once its source has stopped, which can be after
 * the response has closed.
 */
function onStreamClosed(
  body: Exclude<HttpResponse['body'], string | Buffer>,
  response: ServerResponse,
  end: () => void,
): void {
  body.once('close', end)
  if (response.destroyed) body.destroy()
  else response.once('close', () => body.destroy())
}

function invokeRoute(
  route: HttpRoute,
  request: FastifyRequest<RouteTypes>,
  reply: FastifyReply,
  { authentication, errorBoundary, isConsoleReadOnly }: FastifyRouterOptions,
): Promise<HttpResponse> {
  let signal: AbortSignal | null = null
  const exchange = exchangeOf(request)
  const caller = {
    principal: authentication.principalOf(request.raw),
    clientHost: exchange.connection.slot.host,
  }
  const body = route.body === undefined ? undefined : request.body
  const sent = { url: request.url, headers: request.headers, body, rawBody: exchange.rawBody }
  const idempotency = parseIdempotencyKey(route, sent, caller.principal)
  const fence = parseFencingHeaders(route, request.headers)
  const { authorizer } = authentication.security
  const routeRequest = withLazySignal({
    principal: caller.principal,
    clientHost: caller.clientHost,
    isAllowed: createPermissionCheck(authorizer, caller),
    isVisible: createVisibilityCheck(authorizer, caller),
    parameters: request.params,
    query: request.query,
    body,
    traffic: exchange.connection.slot.account,
    reserveResponse: (bytes: number) => requireLargeMemory(exchange, bytes),
    flushed: () => waitForFlush(exchange),
    headers: request.headers as Record<string, string>,
    createSignal: () => (signal ??= closedSignal(reply.raw)),
    ...(idempotency === null ? null : { idempotency }),
    ...(fence === null ? null : { fence }),
  })
  if (isConsoleReadOnly === true && isChangeFromBrowser(route, routeRequest))
    throw httpProblemError(
      'read-only',
      'this broker rejects changes from browsers (console.read.only): use the CLI',
    )
  return serveRoute(route, routeRequest, errorBoundary)
}

/**
 * Returns whether a request comes from a browser and changes state. Browsers send Origin with every method
 * but GET and HEAD, and a change with a session cookie requires it.
 */
function isChangeFromBrowser({ method, isReadOnly }: HttpRoute, request: HttpRequest): boolean {
  if (method === 'GET' || request.headers?.['origin'] === undefined) return false
  return isReadOnly !== true && isReadOnly?.(request) !== true
}

interface SignalSource {
  createSignal(): AbortSignal
}

const LAZY_SIGNAL = {
  enumerable: true,
  get(this: SignalSource): AbortSignal {
    return this.createSignal()
  },
}

/**
 * Adds `aborted`, which few routes read and which is expensive to create. All requests share one getter: V8
 * allocates the getters of an object literal in the old generation, where they would keep each request alive
 * until a full collection.
 */
function withLazySignal<Request extends SignalSource>(
  request: Request,
): Request & Pick<HttpRequest, 'aborted'> {
  return Object.defineProperty(request, 'aborted', LAZY_SIGNAL) as Request & Pick<HttpRequest, 'aborted'>
}

async function waitForFlush({ connection, response }: HttpExchange): Promise<void> {
  for (;;) {
    // By the next event loop iteration, the stream has written as much as the response accepts.
    await connection.slot.account.nextSlice(0)
    if (response.destroyed || !response.writableNeedDrain) return
    await new Promise<void>((resolve) => {
      const done = (): void => {
        response.off('drain', done).off('close', done)
        resolve()
      }
      response.on('drain', done).on('close', done)
    })
  }
}

/**
 * Returns a signal that aborts when the response closes, or is already aborted if the response has closed.
 */
function closedSignal(response: ServerResponse): AbortSignal {
  const closed = new AbortController()
  if (response.destroyed) closed.abort()
  else response.once('close', () => closed.abort())
  return closed.signal
}

function send(reply: FastifyReply, response: HttpResponse): FastifyReply {
  void reply.headers(SECURITY_HEADERS)
  if (response.headers !== undefined) void reply.headers(response.headers)
  return reply.code(response.status).header('content-type', response.contentType).send(response.body)
}
