import { addAbortListener } from 'node:events'
import { Readable } from 'node:stream'
import { permissionDeniedResponse } from '../../endpoint/http-problem.ts'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import { CLUSTER_RESOURCE_NAME } from '../../model/security/access-control.ts'
import { ALLOW_ALL_CHECK, findMissingPermission, type Permission } from '../../model/security/permissions.ts'

/**
 * Returns a 403 response if the client is missing a permission that the route requires, or null if it is
 * authorized.
 */
export function authorizeRoute(route: HttpRoute, request: HttpRequest): HttpResponse | null {
  if (request.isAllowed === ALLOW_ALL_CHECK) return null
  if (
    route.isSelfAuditing === true &&
    findMissingPermission(request.isVisible, requiredPermissions(route, request)) === null
  )
    return null
  const missing = findMissingPermission(request.isAllowed, requiredPermissions(route, request))
  return missing === null ? null : permissionDeniedResponse(request, missing)
}

/**
 * Returns the error response if the client lost a permission while its long poll was waiting, otherwise null.
 */
export function reauthorizeAfterWait(route: HttpRoute, request: HttpRequest): HttpResponse | null {
  if (route.longPolls === undefined || request.isAllowed === ALLOW_ALL_CHECK) return null
  // An allowed request has been audited already.
  return findMissingPermission(request.isVisible, requiredPermissions(route, request)) === null
    ? null
    : authorizeRoute(route, request)
}

/**
 * Wraps a streaming response so that the login and its permissions are checked before each chunk. The
 * stream ends once access is denied. Other responses are returned unchanged.
 */
export function withStreamAuthorization(
  route: HttpRoute,
  request: HttpRequest,
  response: HttpResponse,
): HttpResponse {
  const { body } = response
  if (!(body instanceof Readable)) return response
  const { isRevoked } = request.principal
  if (request.isAllowed === ALLOW_ALL_CHECK && isRevoked === undefined) return response
  const permissions = [...requiredPermissions(route, request)]
  // The generator alone would not stop until the next chunk arrives.
  addAbortListener(request.aborted, () => body.destroy())
  const chunks = authorizedChunks(
    body,
    () => isRevoked?.() !== true && findMissingPermission(request.isAllowed, permissions) === null,
  )
  return { ...response, body: Readable.from(chunks, { objectMode: false }) }
}

async function* authorizedChunks(body: Readable, isAllowed: () => boolean): AsyncGenerator<unknown> {
  try {
    // By default, an early return would destroy the stream with an error.
    for await (const chunk of body.iterator({ destroyOnReturn: false })) {
      if (!isAllowed()) return
      yield chunk
    }
  } finally {
    body.destroy()
  }
}

function* requiredPermissions(
  { requires, extraPermissions }: HttpRoute,
  request: HttpRequest,
): Generator<Permission> {
  if (typeof requires === 'object') {
    const { operation, type } = requires
    const name =
      type === 'cluster'
        ? CLUSTER_RESOURCE_NAME
        : (request.parameters[requires.nameParameter] ?? request.query[requires.nameParameter])
    yield { operation, type, name: String(name ?? '') }
  }
  // A fenced request reveals whether another client has acquired the lock, so it requires permission on the
  // lock.
  if (request.fence !== undefined) yield { operation: 'write', type: 'lock', name: request.fence.lock }
  if (extraPermissions !== undefined) yield* extraPermissions(request)
}
