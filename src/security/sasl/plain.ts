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
  /** Creates a session without verifying the password. To authenticate a client, use `logInWithPassword`. */
  passwordSession(user: string, password: string): SaslSession
}

/** Returns the session for a correct password, and otherwise null. */
export function logInWithPassword(
  passwords: PasswordAuthenticator,
  user: string,
  password: string,
  clientHost: string,
): SaslSession | null | Promise<SaslSession | null> {
  // A session that was created after the check could belong to a password that was set in between.
  const session = passwords.passwordSession(user, password)
  const toSession = (isValid: boolean) => (isValid && session.isRevoked?.() !== true ? session : null)
  const isValid = passwords.verifyPassword(user, password, clientHost)
  return typeof isValid === 'boolean' ? toSession(isValid) : isValid.then(toSession)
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
    const toStep = (session: SaslSession | null): SaslStep => {
      if (session === null) return saslRejection('Authentication failed: Invalid username or password')
      if (authorizationId !== '' && authorizationId !== user) return AUTHORIZATION_ID_MISMATCH
      return { kind: 'authenticated', bytes: NO_BYTES, session }
    }
    const login = logInWithPassword(passwords, user, password, clientHost)
    return login instanceof Promise ? login.then(toStep) : toStep(login)
  }
  return exchange
}
