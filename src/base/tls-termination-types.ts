import type { Socket, TcpSocketConnectOpts } from 'node:net'
import type { SecureContextOptions, TLSSocket } from 'node:tls'

/** A client that has completed the TLS handshake. */
export interface TlsClient {
  /**
   * The TLS socket, which replaces the accepted socket. Nothing has been read from it, and it may or may not
   * be paused.
   */
  readonly socket: Socket
  /** The user name from the client certificate, or null if the client presented none. */
  readonly user: string | null
}

/**
 * Returns the principal of a client that authenticated as `user` with a TLS certificate. The principal
 * expires with the certificate.
 */
export function certificatePrincipal(
  user: string,
  socket: Socket,
): { name: string; scope: null; expiresMs?: number } {
  const expiresMs = Date.parse((socket as Partial<TLSSocket>).getPeerCertificate?.()?.valid_to ?? '')
  return { name: user, scope: null, ...(Number.isNaN(expiresMs) ? {} : { expiresMs }) }
}

/** A TLS certificate and its private key. */
export type CertificateWithKey = Pick<SecureContextOptions, 'cert' | 'key' | 'passphrase'>

/** The server side of TLS for one listener. */
export interface Encryption {
  /** The earliest expiry among the certificates presented to clients, in epoch ms, or null if unknown. */
  readonly certificateExpiresMs: number | null
  /**
   * The listener's own certificate, for use as a client certificate when connecting to it. Null if the
   * listener requires no client certificate.
   */
  readonly clientCertificate: CertificateWithKey | null
  /**
   * Runs the TLS handshake on an accepted socket that has not been read from. Calls `done` exactly once,
   * asynchronously. On failure the socket is closed, the reason is logged, and `done` receives null. Destroy
   * the socket to cancel.
   */
  handshake(accepted: Socket, done: (client: TlsClient | null) => void): void
  /** Called when the listener closes. No handshake starts afterwards. */
  close(): void
}

/** Mutual TLS between peers, which both accept and open connections. */
export interface MutualEncryption extends Encryption {
  /**
   * Connects to a peer. The socket emits `secureConnect` once certificates are exchanged and the peer's is
   * verified against the trusted CAs.
   */
  dial(address: TcpSocketConnectOpts): Socket
}
