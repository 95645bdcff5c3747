import type { Principal } from '../../model/security/access-control.ts'
import { parseJaasOptions } from '../../model/security/jaas-options.ts'
import type { SessionRouteContext } from '../../security/sessions/routes.ts'
import { Sessions } from '../../security/sessions/sessions.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import type { BrokerSecurity } from './broker-security.ts'
import { DeferredEndpointAuth, requireLoaded } from './deferred-endpoint-auth.ts'

/** Authentication and authorization for the HTTP listener, which also accepts console sessions. */
export class HttpEndpointAuth extends DeferredEndpointAuth {
  readonly #settings: BrokerSettings
  #context: SessionRouteContext | null = null

  constructor(settings: BrokerSettings) {
    super(settings.options, 'HTTP')
    this.#settings = settings
  }

  /** Enables the session routes and cookies once users and ACLs are loaded. */
  attachSessions(security: BrokerSecurity, clusterId: string): void {
    const { options, environment } = this.#settings
    const { tables: store, accounts, apiKeys, aclAuthorizer, audit, logins } = security
    const jaas = parseJaasOptions(options.forListener('HTTP', 'PLAIN').get('sasl.jaas.config') ?? '')
    const configuredPassword = (user: string) => jaas.get(`user_${user}`)
    const lifetimeMs = options.get('console.session.lifetime.ms')
    const hasAuthenticator = this.authenticator !== null
    this.#context = {
      sessions:
        hasAuthenticator && options.get('console.enable')
          ? new Sessions({
              store,
              environment,
              accounts,
              apiKeys,
              tokens: security.jwtValidatorFor('HTTP'),
              configuredPassword,
              clusterId,
              lifetimeMs,
            })
          : null,
      aclAuthorizer,
      audit,
      recordLogin: (caller, kind) =>
        logins.recordSuccess({ ...caller, listenerName: 'HTTP' }, `session-${kind}`),
      clusterId,
      hasAuthenticator,
      isEncrypted: options.protocolOf('HTTP').endsWith('SSL'),
      isReadOnly: options.get('console.read.only'),
      isExportAllowed: options.get('console.export.enable'),
    }
  }

  /**
   * The dependencies of the HTTP routes for web console sessions. Throws a `not-ready` error before
   * `attachSessions`.
   */
  get sessionContext(): SessionRouteContext {
    return requireLoaded(this.#context)
  }

  async verifySession(cookies: string): Promise<Principal | null> {
    return this.sessionContext.sessions?.principalOf(cookies) ?? null
  }
}
