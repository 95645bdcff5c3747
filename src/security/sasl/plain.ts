import {
  AUTHORIZATION_ID_MISMATCH,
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

/** Splitting a PLAIN message stops at this many parts. A valid message has three. */
const PARTS_MAX = 4
const NO_BYTES = Buffer.alloc(0)

/**
 * SASL/PLAIN (RFC 4616): a single message of the form `AUTHZID NUL USER NUL PASSWORD`. Error messages match
 * Kafka's, because clients display them.
 */
export function plainMechanism(passwords: PasswordAuthenticator): SaslMechanism {
  return { name: 'PLAIN', createExchange: ({ clientHost }) => createExchange(passwords, clientHost) }
}

function createExchange(passwords: PasswordAuthenticator, clientHost: string): SaslExchange {
  const exchange = { user: null as string | null, respond }
  function respond(message: Buffer): SaslStep | Promise<SaslStep> {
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
      const session = passwords.passwordSession(user, password)
      return { kind: 'authenticated', bytes: NO_BYTES, session }
    }
    const isValid = passwords.verifyPassword(user, password, clientHost)
    return typeof isValid === 'boolean' ? toStep(isValid) : isValid.then(toStep)
  }
  return exchange
}
