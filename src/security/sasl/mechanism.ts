import type { Principal } from '../../base/access.ts'

/** The answer of the server to one message of a client. */
export type SaslStep =
  /** The client is to answer these bytes. */
  | { readonly kind: 'challenge'; readonly bytes: Buffer }
  | { readonly kind: 'authenticated'; readonly bytes: Buffer; readonly session: SaslSession }
  /** `message`: as the client is told. Whether the user or the password is wrong does not show in it. */
  | { readonly kind: 'refused'; readonly message: string }

/** The facts that an authentication has shown. */
export interface SaslSession {
  readonly principal: Principal
  /** The end of what has been shown, as that of a token, ms since 1970; null: it has none. */
  readonly expiresMs: number | null
  /** It was a delegation token: such a session can't have further ones. */
  readonly isByToken: boolean
  /**
   * Whether its user or delegation token has been deleted, or its cluster key rotated. A password change does not end a
   * Kafka session.
   */
  readonly isRevoked?: () => boolean
  /** The only Kafka APIs that the session may use. Default: all. */
  readonly apiKeys?: ReadonlySet<number>
}

/** The connection of a client that wants to authenticate. */
export interface SaslClient {
  /** The address, without a port. */
  readonly clientHost: string
  /** Bytes that only the two ends of an encrypted connection know (RFC 9266); none where it is not encrypted. */
  readonly channelBinding: Buffer
}

/** One client on its way to be authenticated. */
export interface SaslExchange {
  /** Takes the next message, which is borrowed until the answer. Never rejects over what a client has sent. */
  respond(message: Buffer): SaslStep | Promise<SaslStep>
  /**
   * The name by which the client has come, be there such a user or not; null, and if not said: it has named none yet. A secret may stand in
   * the place of the name.
   */
  readonly user?: string | null
}

/** One way to authenticate (RFC 4422). */
export interface SaslMechanism {
  /** As registered: `SCRAM-SHA-256`. */
  readonly name: string
  begin(client: SaslClient): SaslExchange
}
