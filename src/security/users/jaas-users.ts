import { createHmac } from 'node:crypto'
import { parseJaasOptions } from '../../model/security/jaas-options.ts'
import { constantTimeEquals } from '../../protocol/scram/keys.ts'
import type { SaslSession } from '../sasl/mechanism.ts'
import type { PasswordAuthenticator } from '../sasl/plain.ts'
import type { UserNames } from './loggable-user-name.ts'

const USER_OPTION_PREFIX = 'user_'

/** Returns the names and passwords of the static users in a `sasl.jaas.config`. */
export function parseJaasUsers(jaasConfig: string): [user: string, password: string][] {
  return [...parseJaasOptions(jaasConfig)].flatMap(([name, password]) =>
    name.startsWith(USER_OPTION_PREFIX) ? [[name.slice(USER_OPTION_PREFIX.length), password]] : [],
  )
}

/**
 * Authenticates the static users in a listener's `sasl.jaas.config` (`user_alice="PASSWORD"`), and delegates
 * all other logins to a fallback.
 */
export class JaasUsers implements PasswordAuthenticator, UserNames {
  readonly #secret: Buffer
  /** The HMAC of each configured password, by user name. */
  readonly #passwordHmacs = new Map<string, Buffer>()
  readonly #fallback: PasswordAuthenticator & UserNames

  /**
   * Loads the static users of a listener's `sasl.jaas.config`.
   * @param secret 32 random bytes, used as the HMAC key for the passwords held in memory.
   */
  constructor(jaasConfig: string, fallback: PasswordAuthenticator & UserNames, secret: Buffer) {
    this.#secret = secret
    this.#fallback = fallback
    for (const [user, password] of parseJaasUsers(jaasConfig))
      this.#passwordHmacs.set(user, this.#hmacOf(password))
  }

  has(user: string): boolean {
    return this.#passwordHmacs.has(user) || this.#fallback.has(user)
  }

  passwordSession(user: string, password: string): SaslSession {
    return this.#isConfigured(user, password)
      ? { principal: { name: user, scope: null }, expiresMs: null, isTokenAuthenticated: false }
      : this.#fallback.passwordSession(user, password)
  }

  verifyPassword(user: string, password: string, clientHost: string): boolean | Promise<boolean> {
    return this.#isConfigured(user, password) || this.#fallback.verifyPassword(user, password, clientHost)
  }

  #isConfigured(user: string, password: string): boolean {
    const hmac = this.#passwordHmacs.get(user)
    return hmac !== undefined && constantTimeEquals(hmac, this.#hmacOf(password))
  }

  #hmacOf(password: string): Buffer {
    return createHmac('sha256', this.#secret).update(password).digest()
  }
}
