import { Readable } from 'node:stream'
import type { Environment } from '../../base/environment.ts'
import type { ErrorBoundary } from '../../base/error-boundary.ts'
import { ProblemError } from '../../endpoint/http-problem.ts'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import {
  createPermissionCheck,
  createVisibilityCheck,
  type ListenerAuth,
} from '../../model/security/permissions.ts'
import type { Exchange } from './exchange.ts'
import { parseFencingHeaders } from './fencing-headers.ts'
import { invalidCredentialsResponse } from './http-authentication.ts'
import { parseIdempotencyKey } from './idempotency.ts'
import { requireLargeMemory } from './large-bodies.ts'
import {
  gatewayProblemResponse,
  httpProblemError,
  limitReachedResponse,
  MEMORY_LIMIT_RESPONSE,
} from './problem.ts'
import { type BodyLimit, type ParsedBody, readBody } from './request-body.ts'
import { validateInput, validatorsOf } from './request-validation.ts'
import { authorizeRoute, reauthorizeAfterWait, withStreamAuthorization } from './route-authorization.ts'
import type { RouteMatch } from './route-table.ts'

/** The settings of the listener that serves a route. */
interface ServeOptions extends BodyLimit {
  readonly environment: Environment
  readonly security: ListenerAuth
  /** Whether to reject changes from browsers. */
  readonly isConsoleReadOnly?: boolean
}

/** A response up to this size is written to the socket immediately, and is not charged as request memory. */
const SMALL_RESPONSE_BYTES = 1_024
/** The request memory that a waiting request's slot covers. Idle clients would otherwise use up that of busy ones. */
const WAITING_SLOT_BYTES = 8 * 1024
const NO_BODY: ParsedBody = { value: undefined }

/**
 * Serves an authenticated request: reads and validates its input, authorizes it, runs the route's handler and
 * sends the response. Errors become problem responses. It runs up to the handler in the caller's time slice,
 * unless the body is large or the route is used for the first time.
 */
export async function serveRoute(
  exchange: Exchange,
  match: RouteMatch,
  options: ServeOptions,
): Promise<void> {
  const { route } = match
  const { slot } = exchange.connection
  const { errorBoundary } = slot.endpoint
  let end: (() => void) | null = null
  try {
    const compiling = validatorsOf(route, options.environment)
    const validators = compiling instanceof Promise ? await compiling : compiling
    const reading = route.method === 'GET' ? NO_BODY : readBody(exchange, options)
    const body = reading instanceof Promise ? await reading : reading
    const input = validateInput(exchange, match, body.value, validators)
    const request = createRequest(exchange, input, body, options)
    end = countUntilEnd(exchange, input.body)
    const forwardedCount = route.forwardedCount?.()
    const handling = authorizeRoute(route, request) ?? route.handle(request)
    exchange.handling = handling
    let response = recheckAccess(route, request, await handling)
    if (route.forwardedCount?.() !== forwardedCount)
      response = { ...response, headers: { ...response.headers, 'millrace-forwarded': 'true' } }
    const content = response.body
    if (content instanceof Readable) {
      exchange.isTimed = false
      // The stream closes once its source has stopped, which can be after the client has left.
      if (!content.closed) content.once('close', end)
      if (!content.closed) end = null
      exchange.stream(response, content, (error) => errorResponse(error, route.path, errorBoundary))
    } else {
      const bytes = typeof content === 'string' ? content.length : 0
      const fits = bytes <= SMALL_RESPONSE_BYTES || exchange.chargeResponse(bytes)
      exchange.send(fits ? response : MEMORY_LIMIT_RESPONSE)
    }
  } catch (error) {
    const response = errorResponse(error, route.path, errorBoundary)
    slot.run(() => exchange.send(response))
  }
  end?.()
}

/** Counts a request toward its user's limits until the returned function is called, even if the client leaves. */
function countUntilEnd(exchange: Exchange, body: unknown): () => void {
  const { longPolls, requires } = exchange.route!
  const { slot } = exchange.connection
  const { account } = slot
  // The reservation of a large body has ended if its client has left.
  if (exchange.largeReservation !== null && exchange.isClosed) throw new ProblemError(MEMORY_LIMIT_RESPONSE)
  const isWaiting = typeof longPolls === 'function' ? longPolls(body) : longPolls === true
  const waiting = isWaiting ? account.waiting(typeof requires === 'string' ? 'other' : requires.type) : null
  if (waiting !== null) {
    if (!waiting.fits(1)) {
      const limit = `http.max.waiting.requests${waiting.fitsLocally(1) ? '' : '.per.user'}`
      slot.recordRejection(limit)
      throw new ProblemError(
        limitReachedResponse('too many long polls and streams are open', limit, 'too-many-waiting'),
      )
    }
    waiting.add(1)
    exchange.isTimed = false
    exchange.charge(-Math.min(exchange.chargedBytes, WAITING_SLOT_BYTES))
  }
  const release = exchange.hold()
  return () => {
    waiting?.add(-1)
    release()
    if (account !== slot.account) slot.endpoint.removeAccountIfUnused(account)
  }
}

function createRequest(
  exchange: Exchange,
  { parameters, query, body }: Pick<HttpRequest, 'parameters' | 'query' | 'body'>,
  { raw }: ParsedBody,
  { security: { authorizer }, isConsoleReadOnly }: ServeOptions,
): HttpRequest {
  const { principal, headers, connection } = exchange
  const route = exchange.route!
  const caller = { principal, clientHost: connection.slot.host }
  const request = withLazySignal({
    principal,
    clientHost: caller.clientHost,
    isAllowed: createPermissionCheck(authorizer, caller),
    isVisible: createVisibilityCheck(authorizer, caller),
    parameters,
    query,
    body,
    headers: headers as Record<string, string>,
    idempotency: parseIdempotencyKey(route, exchange, body, raw) ?? undefined,
    fence: parseFencingHeaders(route, headers) ?? undefined,
    traffic: connection.slot.account,
    localPort: connection.localPort,
    reserveResponse: (bytes: number) => requireLargeMemory(exchange, bytes),
    flushed: () => waitForFlush(exchange),
    exchange,
  })
  if (isConsoleReadOnly === true && isChangeFromBrowser(route, request))
    throw httpProblemError(
      'read-only',
      'this broker rejects changes from browsers (console.read.only): use the CLI',
    )
  // The credentials may have expired while the client was sending the body.
  if (principal.isRevoked?.() === true) throw new ProblemError(invalidCredentialsResponse(headers))
  return request
}

/** Returns the response, unless the client lost its access while it waited for data. */
function recheckAccess(route: HttpRoute, request: HttpRequest, response: HttpResponse): HttpResponse {
  // The result of a change is always returned, because it was applied.
  if (route.method !== 'GET' || response.body instanceof Readable)
    return withStreamAuthorization(route, request, response)
  if (request.principal.isRevoked?.() === true) return invalidCredentialsResponse(request.headers)
  return response.status === 403 ? response : (reauthorizeAfterWait(route, request) ?? response)
}

/**
 * Returns whether a request comes from a browser and changes state. Browsers send Origin with every method
 * but GET and HEAD, and a change with a session cookie requires it.
 */
function isChangeFromBrowser({ method, isReadOnly }: HttpRoute, request: HttpRequest): boolean {
  if (method === 'GET' || request.headers?.['origin'] === undefined) return false
  return isReadOnly !== true && isReadOnly?.(request) !== true
}

const LAZY_SIGNAL = {
  enumerable: true,
  get(this: { readonly exchange: Exchange }): AbortSignal {
    return this.exchange.signal
  },
}

/**
 * Adds `aborted`, which few routes read. All requests share one getter: V8 allocates the getters of an object
 * literal in the old generation, where they would keep each request alive until a full collection.
 */
function withLazySignal<Request extends { readonly exchange: Exchange }>(
  request: Request,
): Request & Pick<HttpRequest, 'aborted'> {
  return Object.defineProperty(request, 'aborted', LAZY_SIGNAL) as Request & Pick<HttpRequest, 'aborted'>
}

async function waitForFlush(exchange: Exchange): Promise<void> {
  do {
    // By the next event loop iteration, the stream has written as much as the response accepts.
    await exchange.connection.slot.account.nextSlice(0)
  } while (await exchange.waitForDrain())
}

/** Returns the response of a `ProblemError`. Reports any other error, and returns a 500 response. */
export function errorResponse(error: unknown, path: string, errorBoundary: ErrorBoundary): HttpResponse {
  if (error instanceof ProblemError) return error.response
  // In a microtask, so that a rethrown AssertionError is an uncaught exception.
  queueMicrotask(() => errorBoundary.report(error, 'HTTP request failed with an internal error', { path }))
  return gatewayProblemResponse(
    'internal',
    'the request failed with an unexpected error: see the broker log for details',
  )
}
