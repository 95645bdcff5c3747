import { type Authenticator, type Authorizer, EVERYTHING } from '../../base/access.ts'
import type { Entry } from '../../base/rights.ts'
import { httpProblem } from '../../gateway/http/problem.ts'
import type { KeyBook } from '../../security/api-keys/routes.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { OwnListener } from '../options/listeners.ts'
import type { Security } from './security.ts'

/** The way into a listener that is not Kafka's, as the options have it, and which may be open before the users are known. */
export class OwnEntry implements Entry {
  readonly authenticator: Authenticator | null
  readonly authorizer: Authorizer
  readonly #listener: OwnListener
  #security: Security | null = null
  #users: Authenticator | null = null

  constructor(options: BrokerOptions, listener: OwnListener) {
    this.#listener = listener
    this.authenticator = options.protocolOf(listener).startsWith('SASL')
      ? {
          byPassword: async (...given) => this.#known(this.#users).byPassword(...given),
          byToken: async (...given) => this.#known(this.#users).byToken(...given),
        }
      : null
    this.authorizer =
      options.get('authorizer.class.name') === ''
        ? EVERYTHING
        : {
            ...askedLater(() => this.#rules),
            silent: askedLater(() => this.#rules.silent ?? this.#rules),
          }
  }

  /** The users and rules are there. */
  open(security: Security): void {
    this.#security = security
    this.#users = this.authenticator && security.usersOf(this.#listener)
  }

  /** null: they are not there yet. */
  get keyBook(): KeyBook | null {
    return this.#security && { keys: this.#security.apiKeys, audit: this.#security.audit }
  }

  get #rules(): Authorizer {
    return this.#known(this.#security).authorizer!
  }

  #known<Part>(part: Part | null): Part {
    if (part === null) throw httpProblem('not-ready', 'the broker is still loading users and ACLs: try again')
    return part
  }
}

/** The authorizer that is there when something is asked. */
function askedLater(authorizer: () => Authorizer): Authorizer {
  return {
    allows: (...asked) => authorizer().allows(...asked),
    allowsAny: (...asked) => authorizer().allowsAny(...asked),
  }
}
