import type { Principal } from '../../model/security/access-control.ts'

/** The server's response to one client message in a SASL exchange. */
export type SaslStep =
  /** The exchange continues, and the client must respond to these bytes. */
  | { readonly kind: 'challenge'; readonly bytes: Buffer }
  | { readonly kind: 'authenticated'; readonly bytes: Buffer; readonly session: SaslSession }
  /**
   * Authentication failed. `message` is sent to the client, and does not reveal whether the user name or the
   * password was wrong.
   */
  | { readonly kind: 'rejected'; readonly message: string }

/** The identity and restrictions established by a successful SASL authentication. */
export interface SaslSession {
  readonly principal: Principal
  /**
   * When the credential (such as a token) expires, in ms since the Unix epoch, or null if it does not expire.
   */
  readonly expiresMs: number | null
  /**
   * Whether the client authenticated with a delegation token. Such a session cannot create further tokens.
   */
  readonly isTokenAuthenticated: boolean
  /**
   * Returns whether the session's password, delegation token, JWT signing key or cluster key is no longer
   * valid.
   */
  readonly isRevoked?: () => boolean
  /** The only Kafka APIs that the session may use. Default: all. */
  readonly apiKeys?: ReadonlySet<number>
}

/** The connection details that a SASL mechanism needs to authenticate a client. */
export interface SaslClientInfo {
  /** The client's IP address, without a port. */
  readonly clientHost: string
  /** The TLS channel binding value (RFC 9266). Empty on a plaintext connection. */
  readonly channelBinding: Buffer
}

/** The server side of one SASL authentication attempt. */
export interface SaslExchange {
  /**
   * Processes the client's next message, which is borrowed until the result is ready. Invalid input produces
   * a `rejected` step, never an exception.
   */
  respond(message: Buffer): SaslStep | Promise<SaslStep>
  /**
   * The user name that the client claimed, or null or undefined if it has sent none yet. The name is
   * unverified, and may be a secret entered in the wrong field.
   */
  readonly user?: string | null
}

/** The server side of a SASL mechanism (RFC 4422). */
export interface SaslMechanism {
  /** The registered mechanism name, such as `SCRAM-SHA-256`. */
  readonly name: string
  createExchange(client: SaslClientInfo): SaslExchange
}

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
