import { loadEndpoints } from '../../state-machine/service/define-service.ts'
import type { BrokerSecurity } from '../auth/broker-security.ts'
import { DeferredEndpointAuth } from '../auth/deferred-endpoint-auth.ts'
import { openListenerTls } from '../auth/listener-tls.ts'
import type { BoundAddress } from '../broker-settings.ts'
import type { NonKafkaListener } from '../options/listeners.ts'
import type { ResolvedSettings } from './broker-components.ts'
import type { BrokerHttpServer } from './broker-http-server.ts'

/** A handle to an open gRPC, Redis or portal listener. */
interface GatewayListener {
  readonly port: number
  close(timeoutMs: number): Promise<void>
}

/**
 * How long shutdown waits for in-flight requests. It is short because Envoy times out after 20 ms by default,
 * and Redis clients also expect fast responses.
 */
const CLOSE_TIMEOUT_MS = 1_000

/**
 * The listeners that expose built-in services to clients other than those of the HTTP API: Envoy's rate limit
 * service (gRPC), the Redis protocol (RESP) and the webhook portal.
 */
export class GatewayListeners {
  readonly #listeners: GatewayListener[] = []
  /** The bound address of Envoy's rate limit service (RLS), or null if it is not configured. */
  rls: BoundAddress | null = null
  /** The bound address of the Redis protocol listener, or null if it is not configured. */
  resp: BoundAddress | null = null
  /** The bound address of the webhook portal, or null if it is not configured. */
  portal: BoundAddress | null = null

  /** Opens the configured listeners. The code for a protocol is imported only if it has a listener. */
  async open(
    settings: ResolvedSettings,
    security: BrokerSecurity,
    httpServer: BrokerHttpServer | null,
  ): Promise<void> {
    const { options, services, environment, logger, descriptors, admission, isolation, errorBoundary } =
      settings
    const { rlsListener, respListener, portalListener } = options
    const createAuth = (listener: NonKafkaListener): DeferredEndpointAuth => {
      const auth = new DeferredEndpointAuth(options, listener)
      auth.attach(security)
      return auth
    }
    const dependencies = { environment, logger, descriptors, admission, isolation, errorBoundary }
    // Under a supervisor, these ports are private. Its ready line has the addresses that clients use.
    const level = settings.supervision === undefined ? 'info' : 'debug'
    if (rlsListener !== null) {
      const { RlsListener } = await import('../../gateway/rls/rls-listener.ts')
      const methods = await loadEndpoints(services, 'methods')
      const listener = await RlsListener.open({
        ...rlsListener,
        methods,
        connectionsMax: options.get('rls.max.connections'),
        security: createAuth('RLS'),
        encryption: await openListenerTls(settings, { name: 'RLS', protocol: 'h2' }),
        ...dependencies,
      })
      this.rls = this.#add(rlsListener, listener)
      logger[level]('serving rate limits over gRPC', { ...this.rls })
    }
    if (respListener !== null) {
      const { RespListener } = await import('../../gateway/resp/resp-listener.ts')
      const commands = await loadEndpoints(services, 'commands')
      const listener = await RespListener.open({
        ...respListener,
        commands,
        infoSources: await loadEndpoints(services, 'infoSources'),
        connectionsMax: options.get('resp.max.connections'),
        security: createAuth('RESP'),
        encryption: await openListenerTls(settings, { name: 'RESP' }),
        ...dependencies,
      })
      this.resp = this.#add(respListener, listener)
      logger[level]('serving the Redis protocol', { ...this.resp })
    }
    if (portalListener !== null) {
      const { openPortalListener } = await import('./portal-listener.ts')
      this.portal = this.#add(portalListener, await openPortalListener(settings, httpServer))
      logger[level]('serving the webhook portal', {
        ...this.portal,
        url: options.portalUrl(this.portal.port),
      })
    }
  }

  #add({ host }: { readonly host: string }, listener: GatewayListener): BoundAddress {
    this.#listeners.push(listener)
    return { host, port: listener.port }
  }

  async close(): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener.close(CLOSE_TIMEOUT_MS)))
  }
}
