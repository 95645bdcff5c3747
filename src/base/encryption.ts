import type { Socket, TcpSocketConnectOpts } from 'node:net'
import type { SecureContextOptions, TLSSocket } from 'node:tls'
import type { Principal } from './access.ts'

/** A client whose connection is encrypted from here on. */
export interface EncryptedClient {
  /** Paused or not, and nothing was read of it. It stands in the place of the one that was accepted. */
  readonly socket: Socket
  /** The user that its certificate names; null: it has shown none. */
  readonly user: string | null
}

/** The principal of a client that has authenticated as `user` with the certificate of its TLS connection. */
export function certificatePrincipal(user: string, socket: Socket): Principal {
  const expiresMs = Date.parse((socket as Partial<TLSSocket>).getPeerCertificate?.()?.valid_to ?? '')
  return { name: user, scope: null, ...(Number.isNaN(expiresMs) ? {} : { expiresMs }) }
}

/** A certificate with its key. */
export type OwnCertificate = Pick<SecureContextOptions, 'cert' | 'key' | 'passphrase'>

/** The encryption of one listener, as a port: TLS, where there is one. */
export interface Encryption {
  /** The end of the certificate that ends first of those that are shown to clients, ms since 1970; null: it is not known. */
  readonly endsMs: number | null
  /** The certificate that clients must show too, since they are asked for one: that of the listener itself; null: they need none. */
  readonly neededCertificate: OwnCertificate | null
  /**
   * Takes an accepted socket, of which nothing was read, through the handshake. `done` is called exactly once, later: with the client,
   * or with null where there is none. Then the socket is closed, and why has been logged. Whoever does not want to wait destroys it.
   */
  welcome(accepted: Socket, done: (client: EncryptedClient | null) => void): void
  /** The listener closes: nobody comes any more. */
  close(): void
}

/** The encryption of a listener among equals, who also connect to each other. */
export interface MutualEncryption extends Encryption {
  /** Connects to another one. `secureConnect`: it has shown a certificate of our authorities, and has been shown ours. */
  dial(address: TcpSocketConnectOpts): Socket
}
