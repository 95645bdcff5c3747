import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import {
  type FastifyError,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  fastify,
} from 'fastify'
import { ProblemError } from '../../base/http-problem.ts'
import type { HttpAnswer, HttpRequest, HttpRoute } from '../../base/http-route.ts'
import type { Logger } from '../../base/logger.ts'
import { plainHost } from '../../base/plain-host.ts'
import { rightsOf, sightOf } from '../../base/rights.ts'
import { MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { UNIT_BYTES } from '../admission/fair-queue.ts'
import type { Entrance } from './entrance.ts'
import { fenceOf } from './fence.ts'
import type { HttpExchange } from './http-connection.ts'
import { idempotencyOf } from './idempotency.ts'
import { parsedBytesOf } from './json-bytes.ts'
import { httpProblem, limitReached, type ProblemName, problemAnswer } from './problem.ts'
import { failed, serve } from './serving.ts'
import { schemaOf, shapeFault, typed } from './shape.ts'

interface FrameworkOptions {
  readonly routes: Iterable<HttpRoute>
  readonly logger: Logger
  readonly bodyBytesMax: number
  /** The place where all who come here were admitted. */
  readonly entrance: Entrance
}

/** The part of the gateway that finds routes and reads bodies, by fastify. It takes 0.1 s to load, and some 20 MB. */
export interface Framework {
  serve(exchange: HttpExchange): void
  close(): Promise<void>
}

/** A smaller response is written to the socket at once, and is not counted as request memory. */
const SMALL_RESPONSE_BYTES = 1_024
const EXCHANGE = Symbol('exchange')

type ServedRequest = IncomingMessage & { [EXCHANGE]?: HttpExchange }

const NO_JSON = 'the request body must be JSON, with the header content-type: application/json'
const NO_PATH = 'the URL path is not valid percent-encoded UTF-8: write a literal % as %25'
/** No path is longer: schemas and routes say what is wrong with a name. */
const PARAMETER_LENGTH_MAX = 16 * 1024

type Texts = Readonly<Record<string, string>>

const PROBLEM_OF_STATUS: { readonly [status: number]: ProblemName } = {
  400: 'bad-request',
  404: 'not-found',
  413: 'body-too-large',
  414: 'bad-request',
  415: 'unsupported-media-type',
}

/** Opens the framework for these routes. */
export async function openFramework(options: FrameworkOptions): Promise<Framework> {
  const { routes, logger, bodyBytesMax } = options
  const app = fastify({
    logger: false,
    bodyLimit: Math.max(1, bodyBytesMax),
    return503OnClosing: false,
    routerOptions: { maxParamLength: PARAMETER_LENGTH_MAX },
    frameworkErrors: (error, _request, reply) =>
      send(reply, problemAnswer('bad-request', error.code === 'FST_ERR_BAD_URL' ? NO_PATH : error.message)),
    ajv: {
      customOptions: { removeAdditional: false, coerceTypes: false, allowUnionTypes: true, verbose: true },
    },
    schemaErrorFormatter: ([fault], place) => new Error(shapeFault(fault!, place)),
  })
  parseJsonInSlices(app)
  for (const route of routes)
    app.route({
      method: route.method,
      url: route.path,
      exposeHeadRoute: route.waits !== true,
      schema: schemaOf(route),
      preValidation: async (request) => {
        request.params = typed(request.params as Texts, route.parameters)
        request.query = typed(singles(request.query as Record<string, string | string[]>), route.query)
        if (route.isBodyOptional === true) request.body ??= {}
        if (route.body !== undefined && request.body === undefined)
          throw httpProblem('bad-request', 'this operation requires a JSON request body')
      },
      handler: (request, reply) => handle(route, request, reply, options),
    })
  // Before a body is looked at, which may be of any kind then.
  app.addHook('onRequest', async (request, reply) => {
    // Many clients name the type of every body, also where there is none.
    if (request.method === 'DELETE' && isEmpty(request.headers)) delete request.headers['content-type']
    if (!request.is404) return
    const path = request.url.split('?', 1)[0]!
    const allowed = methodsOf(path, routes).join(', ')
    if (allowed === '')
      return send(
        reply,
        problemAnswer('not-found', `the path ${path} does not exist: see /docs for the API reference`),
      )
    void reply.header('allow', allowed)
    return send(reply, problemAnswer('method-not-allowed', `${path} only supports ${allowed}`))
  })
  app.setErrorHandler((error: FastifyError, request, reply) => {
    if (error instanceof ProblemError) return send(reply, error.answer)
    const problem = PROBLEM_OF_STATUS[error.statusCode ?? 500]
    if (problem === 'unsupported-media-type') return send(reply, problemAnswer(problem, NO_JSON))
    if (problem !== undefined)
      return send(reply, problemAnswer(problem, bodyFault(error.code, bodyBytesMax) ?? error.message))
    return send(reply, failed(error, request.url, logger))
  })
  await app.ready()
  return {
    serve(exchange) {
      const request: ServedRequest = exchange.request
      request[EXCHANGE] = exchange
      app.routing(request, exchange.response)
    },
    close: () => app.close(),
  }
}

function exchangeOf({ raw }: FastifyRequest): HttpExchange {
  return (raw as ServedRequest)[EXCHANGE]!
}

/** A body that arrives after its request was started is parsed, and its route is run, in a later slice of the user. */
function parseJsonInSlices(app: FastifyInstance): void {
  const parse = app.getDefaultJsonParser('error', 'error')
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('application/json', { parseAs: 'string' }, (request, body: string, done) => {
    const exchange = exchangeOf(request)
    const { connection, bodyBytes, heldBytes } = exchange
    const { slot } = connection
    const { queue } = slot.account
    slot.pin(heldBytes)
    const run = (): void => {
      slot.unpin(heldBytes)
      // Earlier bodies may have grown beyond their reservation.
      const { memory } = slot.account
      if (memory.usedBytes > memory.capacityBytes) {
        slot.rejected(MEMORY_LIMIT_NAME)
        done(new ProblemError(outOfMemory()))
      } else
        void parse(request, body, (error, value: unknown) => {
          connection.hold(exchange, parsedBytesOf(value))
          done(error, value)
        })
    }
    if (queue.isRunning && bodyBytes > 0) run()
    else queue.submit(1 + body.length / UNIT_BYTES, run)
  })
}

function outOfMemory(): HttpAnswer {
  return limitReached('too many requests are in progress', MEMORY_LIMIT_NAME)
}

function isEmpty(headers: IncomingHttpHeaders): boolean {
  return headers['transfer-encoding'] === undefined && Number(headers['content-length'] ?? 0) === 0
}

/** The sentence for a body that could not be read; null: the error is about something else. */
function bodyFault(code: string, bytesMax: number): string | null {
  if (code === 'FST_ERR_CTP_BODY_TOO_LARGE')
    return `the request body exceeds the limit of ${bytesMax} bytes (http.request.max.bytes)`
  if (code === 'FST_ERR_CTP_EMPTY_JSON_BODY') return 'the request body is empty: send a JSON body'
  return code === 'FST_ERR_CTP_INVALID_JSON_BODY'
    ? 'the request body is not valid JSON, or contains the forbidden key __proto__ or constructor.prototype'
    : null
}

/** The methods that a path has. */
function methodsOf(path: string, routes: Iterable<HttpRoute>): readonly string[] {
  const parts = path.split('/')
  const leadsTo = (route: HttpRoute): boolean => {
    const named = route.path.split('/')
    return (
      named.length === parts.length &&
      named.every((part, index) => part.startsWith(':') || part === parts[index])
    )
  }
  return [...routes].filter(leadsTo).map(({ method }) => method)
}

function isWaiting({ waits }: HttpRoute, body: unknown): boolean {
  return typeof waits === 'function' ? waits(body) : waits === true
}

/**
 * Runs a route. The request stays counted until the route or its stream has ended, even if the client disconnects:
 * otherwise a client could pile up work by reconnecting.
 */
async function handle(
  route: HttpRoute,
  request: FastifyRequest,
  reply: FastifyReply,
  options: FrameworkOptions,
): Promise<FastifyReply> {
  const exchange = exchangeOf(request)
  const { connection, response, heldBytes } = exchange
  const { slot } = connection
  const { account } = slot
  const { waiting } = account
  const waitingCount = isWaiting(route, request.body) ? 1 : 0
  if (waitingCount > 0 && !waiting.fits(1)) {
    const limit = `http.max.waiting.requests${waiting.hasRoom(1) ? '' : '.per.user'}`
    slot.rejected(limit)
    return send(reply, limitReached('too many long polls and streams are open', limit, 'too-many-waiting'))
  }
  waiting.add(waitingCount)
  slot.pin(heldBytes)
  const end = (): void => {
    waiting.add(-waitingCount)
    slot.unpin(heldBytes)
    if (account !== slot.account) slot.endpoint.forgetIfUnused(account)
  }
  let body: HttpAnswer['body'] = ''
  try {
    const result = await answer(route, request, reply, options)
    body = result.body
    const bytes = typeof body === 'string' ? body.length : 0
    const fits = bytes <= SMALL_RESPONSE_BYTES || connection.holdResponse(exchange, bytes)
    void send(reply, fits ? result : outOfMemory())
  } finally {
    if (typeof body === 'object' && 'pipe' in body && !body.closed) endWith(body, response, end)
    else end()
  }
  return reply
}

/** A stream closes when its source has stopped, which can be later than the response. */
function endWith(
  body: Exclude<HttpAnswer['body'], string | Buffer>,
  response: ServerResponse,
  end: () => void,
): void {
  body.once('close', end)
  if (response.destroyed) body.destroy()
  else response.once('close', () => body.destroy())
}

function answer(
  route: HttpRoute,
  request: FastifyRequest,
  reply: FastifyReply,
  { entrance, logger }: FrameworkOptions,
): Promise<HttpAnswer> {
  let gone: AbortSignal | null = null
  const exchange = exchangeOf(request)
  const caller = {
    principal: entrance.principalOf(request.raw),
    clientHost: plainHost(request.socket.remoteAddress),
  }
  const idempotency = idempotencyOf(route, request, caller.principal)
  const fence = fenceOf(route, request.headers)
  const { authorizer } = entrance.entry
  const routed = {
    principal: caller.principal,
    clientHost: caller.clientHost,
    may: rightsOf(authorizer, caller),
    sees: sightOf(authorizer, caller),
    parameters: texts(request.params as object),
    query: texts(request.query as object),
    body: request.body,
    traffic: exchange.connection.slot.account,
    flushed: () => flushed(exchange),
    headers: request.headers as Record<string, string>,
    createSignal: () => (gone ??= closedSignal(reply.raw)),
    ...(idempotency === null ? null : { idempotency }),
    ...(fence === null ? null : { fence }),
  }
  return serve(route, withLazySignal(routed), logger)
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
 * Adds `aborted`, which few routes read and which is expensive to create. All requests share one getter: V8 allocates the
 * getters of an object literal in the old generation, where they would keep each request alive until a full collection.
 */
function withLazySignal<Request extends SignalSource>(
  request: Request,
): Request & Pick<HttpRequest, 'aborted'> {
  return Object.defineProperty(request, 'aborted', LAZY_SIGNAL) as Request & Pick<HttpRequest, 'aborted'>
}

async function flushed({ connection, response }: HttpExchange): Promise<void> {
  for (;;) {
    // By the next turn, the stream has passed on all that the response accepts.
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

/** Fires when the connection is closed, or has been. */
function closedSignal(response: ServerResponse): AbortSignal {
  const closed = new AbortController()
  if (response.destroyed) closed.abort()
  else response.once('close', () => closed.abort())
  return closed.signal
}

function send(reply: FastifyReply, answer: HttpAnswer): FastifyReply {
  if (answer.headers !== undefined) void reply.headers(answer.headers)
  return reply.code(answer.status).header('content-type', answer.contentType).send(answer.body)
}

/** Parameters as routes take them: text, also where their shape is another. */
function texts(values: object): Texts {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, String(value)]))
}

/** The query's values by name: of what is given twice the last counts. */
function singles(query: Readonly<Record<string, string | string[]>>): Texts {
  return Object.fromEntries(
    Object.entries(query).map(([name, value]) => [name, Array.isArray(value) ? value.at(-1)! : value]),
  )
}
