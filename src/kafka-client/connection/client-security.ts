import type { ConnectionOptions } from 'node:tls'

/**
 * Node.js TLS options. `ca` (PEM) replaces the default trusted CAs. For a client certificate, set `cert` and
 * `key`, or `pfx`. The broker's host name is verified unless you override `checkServerIdentity`.
 */
export type TlsOptions = Pick<
  ConnectionOptions,
  | 'ca'
  | 'cert'
  | 'checkServerIdentity'
  | 'ciphers'
  | 'key'
  | 'maxVersion'
  | 'minVersion'
  | 'passphrase'
  | 'pfx'
  | 'rejectUnauthorized'
  | 'servername'
>

/** SASL authentication with a username and password. */
export interface PasswordLogin {
  /** The SASL mechanism. `plain` sends the password itself, so use it only with TLS. */
  readonly mechanism: 'plain' | 'scram-sha-256' | 'scram-sha-512'
  readonly username: string
  readonly password: string
  /** Set for a delegation token (KIP-48): `username` is the token ID, and `password` its base64 HMAC. */
  readonly isToken?: boolean
}

/** SASL/OAUTHBEARER authentication (RFC 7628). */
export interface TokenLogin {
  readonly mechanism: 'oauthbearer'
  /** Returns the bearer token. Called before each authentication and re-authentication. */
  readonly oauthBearerProvider: () => Promise<{ readonly value: string }>
}

/** SASL authentication options. */
export type SaslOptions = PasswordLogin | TokenLogin

/** TLS and SASL options, in the same format as kafkajs. */
export interface ClientSecurity {
  readonly ssl?: boolean | TlsOptions
  readonly sasl?: SaslOptions
}
