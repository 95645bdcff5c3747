import {
  AUTHORIZATION_ID_MISMATCH,
  type SaslClientInfo,
  type SaslExchange,
  type SaslMechanism,
  type SaslSession,
  type SaslStep,
  saslRejection,
} from './mechanism.ts'

/** Verifies plaintext passwords and creates sessions for the authenticated users. */
export interface PasswordAuthenticator {
  /**
   * Returns whether the password is correct. An unknown user takes as long as a wrong password. Checks are
   * queued per client address, so that one address cannot starve others.
   */
  verifyPassword(user: string, password: string, clientHost: string): boolean | Promise<boolean>
  /** Creates the session for a client whose password `verifyPassword` has just accepted. */
  passwordSession(user: string, password: string): SaslSession
}

/** Holds the user name that the client sent, before it is verified. */
interface ClaimedUser {
  user: string | null
}

/** Splitting a PLAIN message stops at this many parts. A valid message has three. */
const PARTS_MAX = 4
const NO_BYTES = Buffer.alloc(0)

/**
 * SASL/PLAIN (RFC 4616): a single message of the form `AUTHZID NUL USER NUL PASSWORD`. Error messages match
 * Kafka's, because clients display them.
 */
export class PlainMechanism implements SaslMechanism {
  readonly name = 'PLAIN'
  readonly #passwords: PasswordAuthenticator

  constructor(passwords: PasswordAuthenticator) {
    this.#passwords = passwords
  }

  createExchange({ clientHost }: SaslClientInfo): SaslExchange {
    const exchange: SaslExchange & ClaimedUser = {
      user: null,
      respond: (message) => this.#respond(message, clientHost, exchange),
    }
    return exchange
  }

  #respond(message: Buffer, clientHost: string, exchange: ClaimedUser): SaslStep | Promise<SaslStep> {
    const parts = message.toString().split('\0', PARTS_MAX)
    if (parts.length !== 3)
      return saslRejection(`Invalid SASL/PLAIN response: expected 3 tokens, got ${parts.length}`)
    const [authorizationId, user, password] = parts as [string, string, string]
    if (user === '') return saslRejection('Authentication failed: username not specified')
    exchange.user = user
    if (password === '') return saslRejection('Authentication failed: password not specified')
    const toStep = (isValid: boolean): SaslStep => {
      if (!isValid) return saslRejection('Authentication failed: Invalid username or password')
      if (authorizationId !== '' && authorizationId !== user) return AUTHORIZATION_ID_MISMATCH
      const session = this.#passwords.passwordSession(user, password)
      return { kind: 'authenticated', bytes: NO_BYTES, session }
    }
    const isValid = this.#passwords.verifyPassword(user, password, clientHost)
    return typeof isValid === 'boolean' ? toStep(isValid) : isValid.then(toStep)
  }
}
