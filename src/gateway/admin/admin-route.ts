import { bindRoutes, type UnboundRoute } from '../../endpoint/define-route.ts'
import { createProblemResponse, PERMISSION_DENIED } from '../../endpoint/http-problem.ts'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import { gatewayProblemResponse } from '../http/problem.ts'
import type { AdminBackend } from './admin-backend.ts'
import { adminErrorResponse } from './admin-error-response.ts'
import { openCallerCluster, runChange } from './caller-cluster.ts'

/** The second argument of an admin route's handler. */
export interface AdminContext {
  /** A Kafka client that acts as the HTTP caller. A disconnect ends a read, but a change can finish. */
  readonly cluster: Cluster
  readonly backend: AdminBackend
}

/** Resolves to the broker's backend, or to null while the broker is starting or shutting down. */
export type LoadBackend = () => Promise<AdminBackend | null>

/** Completes admin API routes, keyed by operation ID, with their OpenAPI tag and an `AdminContext` per request. */
export function bindAdminRoutes(
  tag: string,
  routes: Record<string, UnboundRoute<AdminContext>>,
  loadBackend: LoadBackend,
): readonly HttpRoute[] {
  const served: Record<string, UnboundRoute<LoadBackend>> = {}
  for (const [id, route] of Object.entries(routes))
    served[id] = { ...route, handle: async (request, load) => serve(route, request, await load()) }
  return bindRoutes(tag, {}, loadBackend, served)
}

async function serve(
  route: UnboundRoute<AdminContext>,
  request: HttpRequest,
  backend: AdminBackend | null,
): Promise<HttpResponse> {
  if (backend === null)
    return gatewayProblemResponse('not-ready', 'the broker is starting or shutting down: retry shortly')
  if (request.principal === ANONYMOUS && !backend.acceptsAnonymous)
    return createProblemResponse(
      PERMISSION_DENIED,
      'the admin API requires authentication because every Kafka listener does: add HTTP:SASL_SSL to listener.security.protocol.map',
    )
  try {
    const { method, isReadOnly } = route
    const handle = (cluster: Cluster) => route.handle(request, { cluster, backend })
    if (method === 'GET' || isReadOnly === true || isReadOnly?.(request))
      return await handle(await openCallerCluster(backend, request, method === 'GET' ? 'read' : 'change'))
    return await runChange(backend, request, handle)
  } catch (error) {
    return adminErrorResponse(error)
  }
}
