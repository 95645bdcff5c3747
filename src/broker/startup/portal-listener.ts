import { AdmissionControl } from '../../gateway/admission/admission-control.ts'
import { portalPageRoutes } from '../../gateway/http/console-routes.ts'
import { HttpListener } from '../../gateway/http/http-listener.ts'
import { HttpRoutes } from '../../gateway/http/http-routes.ts'
import { ALLOW_ALL_AUTHORIZER, type Authenticator } from '../../model/security/access-control.ts'
import { loadEndpoints } from '../../state-machine/service/define-service.ts'
import { openListenerTls } from '../auth/listener-tls.ts'
import { warnIfPortalIsUnencrypted } from '../options/insecure-listeners.ts'
import type { ResolvedSettings } from './broker-components.ts'
import type { BrokerHttpServer } from './broker-http-server.ts'

const BODY_BYTES_MAX = 64 * 1024
const TENANT_WAITING_MAX = 16
/** The fraction of the free file descriptors for the portal's authenticated connections, and for its others. */
const DESCRIPTOR_SHARE = 1 / 4
const REJECT_ALL: Authenticator = { verifyPassword: async () => null, verifyToken: async () => null }

/**
 * Opens the listener on `webhook.portal.listener`. It serves only the customer portal's page and API, and accepts
 * only the tokens of portal links.
 *
 * The listener is meant to be public, so it has its own admission control. Its clients cannot evict those of
 * other listeners, and all tenants together get as much event loop time as the other listeners' users.
 */
export async function openPortalListener(
  settings: ResolvedSettings,
  httpServer: BrokerHttpServer | null,
): Promise<HttpListener> {
  const { options, environment, logger, descriptors, errorBoundary } = settings
  const address = options.portalListener!
  const connectionsMax = Math.min(
    options.get('webhook.portal.max.connections'),
    Math.ceil(descriptors.limit('other') * DESCRIPTOR_SHARE),
  )
  const { limits } = settings.admission
  const admission = new AdmissionControl(environment, {
    ...limits,
    'endpoint.max.unauthenticated.connections': Math.min(
      limits['endpoint.max.unauthenticated.connections'],
      connectionsMax,
    ),
    'http.max.waiting.requests.per.user': TENANT_WAITING_MAX,
  })
  httpServer?.admissions.push(admission)
  settings.admission.otherTraffic.push(() => admission.sliceCount)
  const [portal] = await loadEndpoints(settings.services, 'portals')
  const routes = new HttpRoutes()
  const branding = {
    name: options.get('webhook.portal.application.name'),
    logoUrl: options.get('webhook.portal.application.logo.url'),
    url: options.get('webhook.portal.application.url'),
  }
  routes.add(
    ...portalPageRoutes({ branding, frameOrigins: options.get('webhook.portal.frame.origins') ?? [] }),
  )
  // With fencing headers, a tenant could probe locks.
  routes.add(
    ...(portal?.routes ?? []).map((route) => ({ ...route, isIdempotent: true, rejectsFencing: true })),
  )
  const listener = await HttpListener.open({
    ...address,
    isPortal: true,
    routes,
    isRouterPreloaded: true,
    security: { authenticator: portal?.authenticator ?? REJECT_ALL, authorizer: ALLOW_ALL_AUTHORIZER },
    encryption: await openListenerTls(settings, { name: 'PORTAL' }),
    connectionsMax,
    bodyBytesMax: BODY_BYTES_MAX,
    headerTimeoutMs: options.get('http.header.timeout.ms'),
    ...(httpServer && { stats: httpServer.portalStats }),
    environment,
    logger,
    descriptors,
    admission,
    isolation: settings.isolation,
    errorBoundary,
  })
  warnIfPortalIsUnencrypted(options, listener.port, logger)
  return listener
}
