import { X509Certificate } from 'node:crypto'
import type { Socket, TcpSocketConnectOpts } from 'node:net'
import {
  connect,
  createSecureContext,
  createServer,
  type PeerCertificate,
  type SecureContext,
  type Server,
  type TLSSocket,
} from 'node:tls'
import type { EncryptedClient, MutualEncryption, OwnCertificate } from '../../base/encryption.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { Logger } from '../../base/logger.ts'
import { plainHost } from '../../base/plain-host.ts'
import { distinguishedNameOf, PrincipalRules } from './principal-rules.ts'
import { readStores, type Stores } from './stores.ts'
import { TlsError, type TlsOptions } from './tls-options.ts'

interface TlsGateOptions {
  /** The listener's, for the log. */
  readonly name: string
  /** As they are at each call: some may change while the listener is open. */
  readonly options: TlsOptions
  /** The options that count at the start where files of the others cannot be used; if not said, there is no start then. */
  readonly fallback?: TlsOptions
  readonly environment: Environment
  readonly logger: Logger
  /** The protocol that is agreed on in the handshake (ALPN), where clients expect that. */
  readonly protocol?: string | undefined
  /** The maximum number of concurrent handshakes. Default: 1,000. */
  readonly handshakesMax?: number | undefined
}

/** A client in its handshake. */
interface Arriving {
  readonly accepted: Socket
  encrypted(socket: TLSSocket): void
}

/** From the first byte to the last of a handshake. OpenSSL takes no message of over 128 KiB, and few of them. */
const HANDSHAKE_MS_MAX = 10_000
/** Handshakes under way at a listener. Who comes then takes the place of the one that has taken longest: others are done in no time. */
const ARRIVING_MAX = 1_000
const LOOK_MS = 10_000
const DAY_MS = 86_400_000
/** Told once a day from then on. */
const ENDS_SOON_MS = 30 * DAY_MS
/** The errors by which OpenSSL tells that the first bytes are no TLS. */
const PLAIN_CODES = new Set([
  'ERR_SSL_WRONG_VERSION_NUMBER',
  'ERR_SSL_HTTP_REQUEST',
  'ERR_SSL_PACKET_LENGTH_TOO_LONG',
])

const UNTRUSTED =
  "the client does not trust this listener's certificate; add the CA certificate to the client's truststore"
/** The meaning of a client's alert for whoever reads the log. */
const REASONS: Readonly<Record<string, string>> = {
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA: UNTRUSTED,
  // Java's clients say no more than that.
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN: UNTRUSTED,
  ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE: "the client rejected this listener's certificate",
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED: 'the certificate of this listener has expired',
}

/**
 * The TLS of one listener. Its certificates are read again when their files or options change: handshakes from then on see the new
 * ones, connections stay. What cannot be used as a whole changes nothing.
 */
export class TlsGate implements MutualEncryption {
  readonly #options: TlsGateOptions
  readonly #log: LogThrottle
  readonly #server: Server
  readonly #rules: PrincipalRules
  readonly #clientAuth: string
  /** The clients whose handshake is under way, by the address of the client. */
  readonly #arriving = new Map<string, Arriving>()
  /** The client whose socket is telling just now that it is closed. */
  #leaving: Socket | null = null
  #stores: Stores
  #dialling: SecureContext | null = null
  #timer: Timer | null = null
  /** The last failure that was told. */
  #fault = ''
  #toldOfEndMs = Number.NEGATIVE_INFINITY

  private constructor(options: TlsGateOptions, stores: Stores) {
    const clientAuth = options.options.get('ssl.client.auth')
    this.#options = options
    this.#stores = stores
    this.#clientAuth = clientAuth
    this.#log = new LogThrottle(options.logger, options.environment)
    this.#rules = new PrincipalRules(options.options.get('ssl.principal.mapping.rules'))
    this.#server = createServer({
      ...stores.context,
      requestCert: clientAuth !== 'none',
      rejectUnauthorized: clientAuth === 'required',
      ...(options.protocol === undefined ? {} : { ALPNProtocols: [options.protocol] }),
    })
    this.#server.on('secureConnection', (socket) => {
      const taken = this.#arriving.get(addressOf(socket))
      if (taken === undefined) socket.destroy()
      else taken.encrypted(socket)
    })
    this.#server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => this.#refused(error, socket))
    this.#lookLater()
  }

  /** Reads certificates and keys. @throws TlsError */
  static async open(options: TlsGateOptions): Promise<TlsGate> {
    const gate = new TlsGate(options, await firstStores(options))
    gate.#tellOfEnd()
    return gate
  }

  get endsMs(): number | null {
    const { chain } = this.#stores
    return chain.length === 0 ? null : Math.min(...chain.map(({ validTo }) => Date.parse(validTo)))
  }

  get neededCertificate(): OwnCertificate | null {
    if (this.#clientAuth !== 'required') return null
    const { cert, key, passphrase } = this.#stores.context
    return { cert, key, passphrase }
  }

  welcome(accepted: Socket, done: (client: EncryptedClient | null) => void): void {
    if (this.#arriving.size >= (this.#options.handshakesMax ?? ARRIVING_MAX)) this.#giveUpOldest()
    const address = addressOf(accepted)
    const finish = (client: EncryptedClient | null): void => {
      timer.cancel()
      this.#arriving.delete(address)
      accepted.off('close', closed)
      done(client)
    }
    const closed = (): void => {
      this.#leaving = accepted
      queueMicrotask(() => {
        this.#leaving = null
      })
      finish(null)
    }
    const timer = this.#options.environment.setTimer(HANDSHAKE_MS_MAX, () => {
      this.#tell('TLS handshake timed out', accepted, {})
      accepted.destroy()
    })
    accepted.on('error', IGNORED)
    accepted.on('close', closed)
    const encrypted = (socket: TLSSocket): void => {
      const user = this.#userOf(socket)
      if (user === undefined) socket.destroy()
      else finish({ socket, user })
    }
    this.#arriving.set(address, { accepted, encrypted })
    if (!accepted.destroyed) this.#server.emit('connection', accepted)
  }

  /**
   * See MutualEncryption. The other side must have a certificate that it would be let in with here: a client's does not make it a broker. For which host that
   * is is not looked at, since brokers are found at addresses that their cluster knows.
   */
  dial(address: TcpSocketConnectOpts): Socket {
    this.#dialling ??= createSecureContext(this.#stores.context)
    const checkServerIdentity = (_host: string, { raw }: PeerCertificate): Error | undefined => {
      const subject = distinguishedNameOf(new X509Certificate(raw).subject)
      if (this.#rules.userOf(subject) !== null) return undefined
      return new Error(`the peer's certificate (${subject}) matches no rule in ssl.principal.mapping.rules`)
    }
    return connect({ ...address, secureContext: this.#dialling, checkServerIdentity })
  }

  /** Reads certificates and keys again. True: those that are there now are in use. */
  async reload(): Promise<boolean> {
    const { name, options, logger } = this.#options
    try {
      const stores = await readStores(options)
      if (sameContext(stores, this.#stores)) return true
      this.#server.setSecureContext(stores.context)
      this.#stores = stores
      this.#dialling = null
      this.#fault = ''
      this.#toldOfEndMs = Number.NEGATIVE_INFINITY
      logger.info('reloaded TLS certificates', { listener: name, ...this.#certificateFields() })
      this.#tellOfEnd()
      return true
    } catch (error) {
      const { message } = error as Error
      if (message !== this.#fault)
        logger.error('failed to reload TLS certificates; still using the previous ones', {
          listener: name,
          reason: message,
        })
      this.#fault = message
      return false
    }
  }

  close(): void {
    this.#timer?.cancel()
    for (const { accepted } of this.#arriving.values()) accepted.destroy()
  }

  #giveUpOldest(): void {
    const [address, { accepted }] = this.#arriving.entries().next().value!
    this.#tell('too many concurrent TLS handshakes', accepted, {})
    // Its end is heard of later, and somebody else comes in before.
    this.#arriving.delete(address)
    accepted.destroy()
  }

  #lookLater(): void {
    this.#timer = this.#options.environment.setTimer(LOOK_MS, () => {
      this.#lookLater()
      void this.reload().then(() => this.#tellOfEnd())
    })
  }

  #certificateFields(): { readonly subject?: string; readonly expires?: string } {
    const [certificate] = this.#stores.chain
    if (certificate === undefined) return {}
    return { subject: distinguishedNameOf(certificate.subject), expires: certificate.validTo }
  }

  #tellOfEnd(): void {
    const { endsMs } = this
    const { name, environment, logger } = this.#options
    const nowMs = environment.wallMs()
    if (endsMs === null || endsMs - nowMs > ENDS_SOON_MS || nowMs - this.#toldOfEndMs < DAY_MS) return
    this.#toldOfEndMs = nowMs
    const fields = {
      listener: name,
      daysLeft: Math.floor((endsMs - nowMs) / DAY_MS),
      ...this.#certificateFields(),
    }
    if (endsMs <= nowMs) logger.error('TLS certificate has expired; clients will reject it', fields)
    else logger.warn('TLS certificate expires soon', fields)
  }

  /** undefined: the client must not come in. */
  #userOf(socket: TLSSocket): string | null | undefined {
    if (this.#clientAuth === 'none') return null
    // A resumed session without a certificate counts as authorized.
    const certificate = socket.getPeerX509Certificate()
    if (certificate === undefined) {
      if (this.#clientAuth === 'requested') return null
      this.#tell('client did not send the required TLS certificate', socket, {})
      return undefined
    }
    const subject = distinguishedNameOf(certificate.subject)
    // OpenSSL does not verify the certificate of a resumed session again.
    const hasExpired =
      socket.isSessionReused() && Date.parse(certificate.validTo) < this.#options.environment.wallMs()
    if (!socket.authorized || hasExpired) {
      this.#tell('rejected a client certificate', socket, {
        subject,
        reason: hasExpired ? 'CERT_HAS_EXPIRED' : String(socket.authorizationError),
      })
      return undefined
    }
    const user = this.#rules.userOf(subject)
    if (user !== null) return user
    this.#tell('client certificate matches no rule in ssl.principal.mapping.rules', socket, { subject })
    return undefined
  }

  #refused(error: NodeJS.ErrnoException, socket: TLSSocket): void {
    // Node closes such a client after the handshake, without an event of its own, and tells when the accepted socket does: only that one
    // still knows the address.
    if (error.code === 'ECONNRESET' && socket.authorizationError)
      this.#tell('rejected a client certificate', this.#leaving ?? socket, {
        reason: String(socket.authorizationError),
      })
    else if (error.code === 'ECONNRESET') return
    else if (error.code !== undefined && PLAIN_CODES.has(error.code))
      this.#tell('client sent plaintext to a TLS listener', socket, {})
    else this.#tell('TLS handshake failed', socket, { reason: reasonOf(error) })
  }

  #tell(message: string, socket: Socket, fields: Readonly<Record<string, string>>): void {
    const client = `${plainHost(socket.remoteAddress)}:${socket.remotePort ?? 0}`
    this.#log.log('warn', `${message}; closed the connection`, {
      client,
      listener: this.#options.name,
      ...fields,
    })
  }
}

/** A file that was good when the listener was given it may be gone by now: its clients shall not be without a broker for that. */
async function firstStores({ name, options, fallback, logger }: TlsGateOptions): Promise<Stores> {
  try {
    return await readStores(options)
  } catch (error) {
    if (!(error instanceof TlsError) || fallback === undefined) throw error
    logger.error(
      'failed to load the dynamically configured TLS certificates; using those from the static configuration',
      {
        listener: name,
        reason: error.message,
      },
    )
    return readStores(fallback)
  }
}

/** The reason in plain words, where clients give it often; else OpenSSL's own, without the places in its source. */
function reasonOf(error: NodeJS.ErrnoException & { readonly reason?: string }): string {
  return REASONS[error.code ?? ''] ?? error.reason ?? error.message
}

function sameContext({ context: one }: Stores, { context: other }: Stores): boolean {
  return JSON.stringify(one) === JSON.stringify(other)
}

function addressOf(socket: Socket): string {
  return `${socket.remoteAddress} ${socket.remotePort} ${socket.localPort}`
}

const IGNORED = (): void => {}
