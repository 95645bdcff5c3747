import type { SaslClient, SaslExchange, SaslMechanism, SaslSession, SaslStep } from './mechanism.ts'
import { OTHER_AUTHORIZATION_ID, refused } from './refusals.ts'

/** The port to users who say their password. */
export interface Passwords {
  /** Takes as long for an unknown user as for a wrong password. Clients of one address wait for each other, and not those of others. */
  isPassword(user: string, password: string, clientHost: string): boolean | Promise<boolean>
  /** The session of a client whose password `isPassword` has just accepted. */
  passwordSession(user: string, password: string): SaslSession
}

/** The place for the name that a client says. */
interface Named {
  user: string | null
}

/** More parts than these are not counted. */
const PARTS_MAX = 4
const NO_BYTES = Buffer.alloc(0)

/** PLAIN (RFC 4616): one message with `AUTHZID NUL USER NUL PASSWORD`. The refusals have Kafka's words, which clients show. */
export class PlainMechanism implements SaslMechanism {
  readonly name = 'PLAIN'
  readonly #passwords: Passwords

  constructor(passwords: Passwords) {
    this.#passwords = passwords
  }

  begin({ clientHost }: SaslClient): SaslExchange {
    const exchange: SaslExchange & Named = {
      user: null,
      respond: (message) => this.#respond(message, clientHost, exchange),
    }
    return exchange
  }

  #respond(message: Buffer, clientHost: string, exchange: Named): SaslStep | Promise<SaslStep> {
    const parts = message.toString().split('\0', PARTS_MAX)
    if (parts.length !== 3)
      return refused(`Invalid SASL/PLAIN response: expected 3 tokens, got ${parts.length}`)
    const [authorizationId, user, password] = parts as [string, string, string]
    if (user === '') return refused('Authentication failed: username not specified')
    exchange.user = user
    if (password === '') return refused('Authentication failed: password not specified')
    const step = (isRight: boolean): SaslStep => {
      if (!isRight) return refused('Authentication failed: Invalid username or password')
      if (authorizationId !== '' && authorizationId !== user) return OTHER_AUTHORIZATION_ID
      const session = this.#passwords.passwordSession(user, password)
      return { kind: 'authenticated', bytes: NO_BYTES, session }
    }
    const isRight = this.#passwords.isPassword(user, password, clientHost)
    return typeof isRight === 'boolean' ? step(isRight) : isRight.then(step)
  }
}
