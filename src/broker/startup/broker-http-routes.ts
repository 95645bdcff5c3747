import type { HttpRoute } from '../../endpoint/http-route.ts'
import type { AdminBackend } from '../../gateway/admin/admin-backend.ts'
import { apiReferenceRoutes } from '../../gateway/http/api-reference.ts'
import { backupRoutes } from '../../gateway/http/backup-routes.ts'
import { consoleRoutes } from '../../gateway/http/console-routes.ts'
import { type HealthProbes, healthRoutes } from '../../gateway/http/health.ts'
import { HttpRoutes } from '../../gateway/http/http-routes.ts'
import type { LazyRecordHandlers } from '../../gateway/http/lazy-record-handlers.ts'
import { openApiRoute } from '../../gateway/http/openapi.ts'
import { profileRoutes } from '../../gateway/http/profile-routes.ts'
import type { Profiler } from '../../gateway/http/profiler.ts'
import { recordRoutes } from '../../gateway/http/record-routes.ts'
import { type AclRouteContext, aclAndRoleRoutes } from '../../security/acl/routes.ts'
import { apiKeyRoutes } from '../../security/api-keys/routes.ts'
import { clusterKeyRoute } from '../../security/cluster-key-routes.ts'
import { sessionRoutes } from '../../security/sessions/routes.ts'
import { loadEndpoints } from '../../state-machine/service/define-service.ts'
import type { HttpEndpointAuth } from '../auth/http-endpoint-auth.ts'
import { isReservedTopic } from '../metadata/internal-topics.ts'
import type { BrokerMetrics } from '../metrics/broker-metrics.ts'
import type { EventLoopDelayMonitor } from '../metrics/process-metrics.ts'
import type { ResolvedSettings, ServingComponents } from './broker-components.ts'
import { routingRoutes } from './routing-routes.ts'

/** The parts of the broker that HTTP routes use. The functions return nothing until the broker is ready. */
interface RouteDependencies {
  readonly health: HealthProbes
  readonly metrics: BrokerMetrics
  readonly loopDelay: EventLoopDelayMonitor
  readonly profiler: Profiler
  readonly records: LazyRecordHandlers
  readonly auth: HttpEndpointAuth
  aclContext(): AclRouteContext | null | undefined
  components(): ServingComponents | null
  adminBackend(): Promise<AdminBackend | null>
}

/** Returns all HTTP routes of a broker. The default listener loads them with its first connection (ADR 55). */
export function brokerHttpRoutes(settings: ResolvedSettings, dependencies: RouteDependencies): HttpRoutes {
  const { options, environment } = settings
  const { health, metrics, loopDelay, profiler, records, auth, aclContext, components, adminBackend } =
    dependencies
  const routes = new HttpRoutes()
  const probes = [...healthRoutes(health), metricsRoute(metrics, loopDelay)]
  routes.add(...(settings.supervision?.shareRoutes(probes) ?? probes))
  routes.add(...profileRoutes(settings.isHttpListenerOptional ? null : profiler))
  routes.add(...recordRoutes(records), ...routingRoutes(components))
  routes.add(
    ...aclAndRoleRoutes(aclContext),
    ...apiKeyRoutes(() => auth.apiKeyContext),
    ...sessionRoutes(() => auth.sessionContext),
  )
  routes.addLazily(async () => {
    const { accessCheckRoutes } = await import('../../security/acl/check-routes.ts')
    return accessCheckRoutes({
      environment,
      getAuthorizer: () => auth.sessionContext.aclAuthorizer,
      getApiKeys: () => auth.apiKeyContext?.keys,
      isReservedTopic,
    })
  })
  routes.add(clusterKeyRoute(() => components()?.security ?? null))
  routes.add(...backupRoutes(() => components()?.clusterSnapshots ?? null), ...(settings.httpRoutes ?? []))
  routes.addLazily(async () => {
    // Each import is a step of its own, which keeps the event loop free.
    await import('../../gateway/admin/admin-route.ts')
    await import('../../gateway/admin/groups/group-routes.ts')
    const { adminRoutes } = await import('../../gateway/admin/routes.ts')
    return adminRoutes(adminBackend)
  })
  routes.addLazily(async () => {
    const { writeFenceRoutes } = await import('../../gateway/http/write-fence-routes.ts')
    return writeFenceRoutes(components)
  })
  routes.addLazily(async () => {
    const { linkRoutes } = await import('../mirror/control/link-routes.ts')
    return linkRoutes(adminBackend, () => components()!.links)
  })
  routes.addLazily(async () => (await import('../archive/archive-routes.ts')).archiveRoutes(components))
  routes.addLazily(async () => {
    const { erasureRoutes } = await import('../erasure/erasure-routes.ts')
    return erasureRoutes(adminBackend, () => components()!)
  })
  routes.addLazily(async () => (await import('./invalid-entry-routes.ts')).invalidEntryRoutes(components))
  routes.addLazily(async () => (await import('./retention-hold-routes.ts')).retentionHoldRoutes(components))
  routes.addLazily(() => loadEndpoints(settings.services, 'routes'))
  routes.addLazily(async () => {
    const { relayRoutes } = await import('../relay/relay-routes.ts')
    return relayRoutes({
      services: settings.services,
      records,
      environment,
      metadata: () => components()?.metadata,
      rowCounts: () => components()?.services.relayedRows,
    })
  })
  routes.add(openApiRoute(routes, environment), ...apiReferenceRoutes())
  if (options.get('console.enable')) routes.add(...consoleRoutes())
  return routes
}

function metricsRoute(metrics: BrokerMetrics, loopDelay: EventLoopDelayMonitor): HttpRoute {
  return {
    method: 'GET',
    path: '/metrics',
    requires: { operation: 'describe', type: 'cluster' },
    operation: 'getMetrics',
    summary: 'Get Prometheus metrics',
    description: 'Returns the current metrics of this broker. In a cluster, scrape every broker.',
    example: { response: '# TYPE millrace_ready gauge\nmillrace_ready 1\n' },
    responseSchemas: {
      200: {
        type: 'string',
        contentMediaType: 'text/plain',
        description: 'The metrics in the Prometheus text format.',
      },
    },
    async handle() {
      loopDelay.task.start()
      const { contentType, text } = await metrics.scrape()
      return { status: 200, contentType, body: text }
    },
  }
}
