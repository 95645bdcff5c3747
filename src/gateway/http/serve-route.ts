import type { ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import type { ErrorBoundary } from '../../base/error-boundary.ts'
import { ProblemError } from '../../endpoint/http-problem.ts'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import { invalidCredentialsResponse } from './http-authentication.ts'
import { gatewayProblemResponse } from './problem.ts'
import { authorizeRoute, reauthorizeAfterWait, withStreamAuthorization } from './route-authorization.ts'

/** The headers of every response. A route can override them, for example to allow caching. */
export const SECURITY_HEADERS = {
  'cache-control': 'no-store',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
}

const SECURITY_FIELDS = Object.entries(SECURITY_HEADERS).flat()

/** Sends a response without Fastify, whose reply object costs 5 % of a rate limit check. The body is no stream. */
export function sendResponse(
  response: ServerResponse,
  result: HttpResponse,
  contentType = result.contentType,
): void {
  const { status, headers, body } = result
  // A flat list of names and values. Extending a copied object would create a hidden class for each response.
  const fields = [...SECURITY_FIELDS]
  for (const key in headers) {
    const name = key.toLowerCase()
    if (name in SECURITY_HEADERS) fields[fields.indexOf(name) + 1] = headers[key]!
    else fields.push(name, headers[key]!)
  }
  fields.push(
    'content-type',
    contentType,
    'content-length',
    String(Buffer.byteLength(body as string | Buffer)),
  )
  response.writeHead(status, fields).end(body)
}

/** Authorizes a request and runs its route handler. Errors are converted to problem responses. */
export async function serveRoute(
  route: HttpRoute,
  request: HttpRequest,
  errorBoundary: ErrorBoundary,
): Promise<HttpResponse> {
  // The credentials may have expired while the client was sending the body.
  if (request.principal.isRevoked?.() === true) return invalidCredentialsResponse(request.headers)
  try {
    const rejection = authorizeRoute(route, request)
    if (rejection !== null) return rejection
    const forwardedCount = route.forwardedCount?.()
    let response = await route.handle(request)
    if (route.forwardedCount?.() !== forwardedCount)
      response = { ...response, headers: { ...response.headers, 'millrace-forwarded': 'true' } }
    // The result of a change is always returned, because it was applied.
    if (route.method !== 'GET' || response.body instanceof Readable)
      return withStreamAuthorization(route, request, response)
    // A long poll may have outlasted the login or a permission.
    return request.principal.isRevoked?.() === true
      ? invalidCredentialsResponse(request.headers)
      : (reauthorizeAfterWait(route, request) ?? response)
  } catch (error) {
    if (error instanceof ProblemError) return error.response
    return internalErrorResponse(error, route.path, errorBoundary)
  }
}

/** Reports an unexpected error and returns a 500 response. */
export function internalErrorResponse(
  error: unknown,
  path: string,
  errorBoundary: ErrorBoundary,
): HttpResponse {
  // In a microtask, so that Fastify cannot catch a rethrown AssertionError.
  queueMicrotask(() => errorBoundary.report(error, 'HTTP request failed with an internal error', { path }))
  return gatewayProblemResponse(
    'internal',
    'the request failed with an unexpected error: see the broker log for details',
  )
}
