import type { SaslStep } from './mechanism.ts'

/**
 * The rejection for a client whose SASL authorization ID differs from its user name. The message matches
 * Kafka's.
 */
export const AUTHORIZATION_ID_MISMATCH = saslRejection(
  'Authentication failed: Client requested an authorization id that is different from username',
)

/** Returns Kafka's generic authentication failure for a SASL mechanism, which does not reveal the cause. */
export function invalidCredentials(mechanism: string): SaslStep {
  return saslRejection(
    `Authentication failed during authentication due to invalid credentials with SASL mechanism ${mechanism}`,
  )
}

export function saslRejection(message: string): SaslStep {
  return { kind: 'rejected', message }
}
