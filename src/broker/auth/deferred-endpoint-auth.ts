import { httpProblemError } from '../../gateway/http/problem.ts'
import {
  ALLOW_ALL_AUTHORIZER,
  type Authenticator,
  type Authorizer,
} from '../../model/security/access-control.ts'
import type { ListenerAuth } from '../../model/security/permissions.ts'
import type { ApiKeyRouteContext } from '../../security/api-keys/routes.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { NonKafkaListener } from '../options/listeners.ts'
import type { BrokerSecurity } from './broker-security.ts'

/**
 * Authentication and authorization for the HTTP, Redis or gRPC listener, which may open before users and ACLs
 * are loaded. Until `attach` is called, the configured checks fail with a `not-ready` error.
 */
export class DeferredEndpointAuth implements ListenerAuth {
  readonly authenticator: Authenticator | null
  readonly authorizer: Authorizer
  readonly #listener: NonKafkaListener
  #security: BrokerSecurity | null = null
  #delegate: Authenticator | null = null

  constructor(options: BrokerOptions, listener: NonKafkaListener) {
    this.#listener = listener
    this.authenticator = options.protocolOf(listener).startsWith('SASL')
      ? {
          verifyPassword: async (...args) => requireLoaded(this.#delegate).verifyPassword(...args),
          verifyToken: async (...args) => requireLoaded(this.#delegate).verifyToken(...args),
        }
      : null
    this.authorizer =
      options.get('authorizer.class.name') === ''
        ? ALLOW_ALL_AUTHORIZER
        : {
            ...lazyAuthorizer(() => this.#loadedAuthorizer),
            unaudited: lazyAuthorizer(() => this.#loadedAuthorizer.unaudited ?? this.#loadedAuthorizer),
          }
  }

  /** Enables authentication and authorization checks once users and ACLs are loaded. */
  attach(security: BrokerSecurity): void {
    this.#security = security
    this.#delegate = this.authenticator && security.authenticatorFor(this.#listener)
  }

  /** The key store and audit log for the API key routes, or null until they are loaded. */
  get apiKeyContext(): ApiKeyRouteContext | null {
    return this.#security && { keys: this.#security.apiKeys, audit: this.#security.audit }
  }

  get #loadedAuthorizer(): Authorizer {
    return requireLoaded(this.#security).authorizer!
  }
}

/**
 * Returns `value`, or throws a `not-ready` HTTP error if it is null because users and ACLs are still loading.
 */
export function requireLoaded<Value>(value: Value | null): Value {
  if (value === null)
    throw httpProblemError('not-ready', 'the broker is still loading users and ACLs: try again')
  return value
}

/** Returns an authorizer that resolves its delegate on every call. */
function lazyAuthorizer(getAuthorizer: () => Authorizer): Authorizer {
  return {
    allows: (...args) => getAuthorizer().allows(...args),
    allowsAny: (...args) => getAuthorizer().allowsAny(...args),
  }
}
