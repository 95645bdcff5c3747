import { createHmac } from 'node:crypto'
import { jaasOptions } from '../../base/jaas-options.ts'
import { isSame } from '../../protocol/scram/keys.ts'
import type { SaslSession } from '../sasl/mechanism.ts'
import type { Passwords } from '../sasl/plain.ts'
import type { UserNames } from './tried-user.ts'

const USER = 'user_'

/** The users that a listener's configuration names, as `user_alice="PASSWORD"` in its `sasl.jaas.config`, and behind them all others. */
export class ConfiguredUsers implements Passwords, UserNames {
  readonly #secret: Buffer
  /** The HMAC of each password. */
  readonly #marks = new Map<string, Buffer>()
  readonly #others: Passwords & UserNames

  /** `secret`: 32 random bytes. */
  constructor(jaasConfig: string, others: Passwords & UserNames, secret: Buffer) {
    this.#secret = secret
    this.#others = others
    for (const [name, password] of jaasOptions(jaasConfig))
      if (name.startsWith(USER)) this.#marks.set(name.slice(USER.length), this.#markOf(password))
  }

  has(user: string): boolean {
    return this.#marks.has(user) || this.#others.has(user)
  }

  passwordSession(user: string, password: string): SaslSession {
    return this.#isConfigured(user, password)
      ? { principal: { name: user, scope: null }, expiresMs: null, isByToken: false }
      : this.#others.passwordSession(user, password)
  }

  isPassword(user: string, password: string, clientHost: string): boolean | Promise<boolean> {
    return this.#isConfigured(user, password) || this.#others.isPassword(user, password, clientHost)
  }

  #isConfigured(user: string, password: string): boolean {
    const mark = this.#marks.get(user)
    return mark !== undefined && isSame(mark, this.#markOf(password))
  }

  #markOf(password: string): Buffer {
    return createHmac('sha256', this.#secret).update(password).digest()
  }
}
