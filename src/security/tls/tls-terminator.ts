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
import { isSameJson } from '../../base/collections.ts'
import { calendarMs } from '../../base/environment.ts'
import { ErrorBoundary, type ErrorBoundaryOptions } from '../../base/error-boundary.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { normalizeAddress } from '../../base/normalize-address.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { CertificateWithKey, MutualEncryption, TlsClient } from '../../base/tls-termination-types.ts'
import { certificateNameOf, PrincipalMapper } from './principal-mapper.ts'
import { TlsError, type TlsOptions } from './tls-options.ts'
import { loadTlsStores, type TlsStores, withLeafCertificate } from './tls-stores.ts'

interface TlsTerminatorOptions extends ErrorBoundaryOptions {
  /** The listener name, for log messages. */
  readonly name: string
  /** A live view of the listener's `ssl.*` configs, some of which can change while it is open. */
  readonly options: TlsOptions
  /**
   * The configs to use at startup if the stores in `options` cannot be loaded. Without a fallback, startup
   * fails in that case.
   */
  readonly fallback?: TlsOptions
  /** The ALPN protocol to negotiate, if clients require one. */
  readonly protocol?: string | undefined
  /** The maximum number of concurrent handshakes. Default: 1,000. */
  readonly handshakesMax?: number | undefined
}

/** A connection whose TLS handshake is in progress. */
interface PendingHandshake {
  readonly accepted: Socket
  onSecure(socket: TLSSocket): void
}

/** The timeout for a whole TLS handshake. OpenSSL bounds its size: a few messages of at most 128 KiB each. */
const HANDSHAKE_MS_MAX = 10_000
/**
 * The default limit on concurrent handshakes per listener. At the limit, a new connection evicts the oldest
 * handshake, because normal handshakes finish quickly.
 */
const HANDSHAKES_MAX = 1_000
const RELOAD_INTERVAL_MS = 10_000
const DAY_MS = 86_400_000
/** A warning is logged daily once the certificate expires within this time. */
const EXPIRY_WARNING_MS = 30 * DAY_MS
/** The OpenSSL error codes that indicate a client sent plaintext instead of TLS. */
const PLAINTEXT_ERROR_CODES = new Set([
  'ERR_SSL_WRONG_VERSION_NUMBER',
  'ERR_SSL_HTTP_REQUEST',
  'ERR_SSL_PACKET_LENGTH_TOO_LONG',
])

const UNTRUSTED =
  "the client does not trust this listener's certificate; add the CA certificate to the client's truststore"
/** Readable log messages for common TLS alerts from clients, by OpenSSL error code. */
const ALERT_MESSAGES: Readonly<Record<string, string>> = {
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA: UNTRUSTED,
  // Java clients send only this generic alert.
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN: UNTRUSTED,
  ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE: "the client rejected this listener's certificate",
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED: 'the certificate of this listener has expired',
}

/**
 * Terminates TLS for one listener. Certificates are reloaded when their files or configs change. New
 * handshakes use the new certificates, and existing connections stay open. If a reload fails, the previous
 * certificates stay in use.
 */
export class TlsTerminator implements MutualEncryption {
  readonly #options: TlsTerminatorOptions
  readonly #log: LogThrottle
  readonly #errorBoundary: ErrorBoundary
  readonly #server: Server
  readonly #principalMapper: PrincipalMapper
  readonly #clientAuth: string
  /** The handshakes in progress, by client address. */
  readonly #handshakes = new Map<string, PendingHandshake>()
  /** The accepted socket that is currently emitting 'close', kept so that its address can be logged. */
  #closingSocket: Socket | null = null
  #stores: TlsStores
  #outboundContext: SecureContext | null = null
  readonly #reloads: PeriodicTask
  /** The last reload error that was logged, used to suppress duplicates. */
  #lastReloadError = ''
  #lastExpiryWarningMs = Number.NEGATIVE_INFINITY

  private constructor(options: TlsTerminatorOptions, stores: TlsStores) {
    const clientAuth = options.options.get('ssl.client.auth')
    this.#options = options
    this.#stores = withLeafCertificate(stores)
    this.#clientAuth = clientAuth
    this.#log = new LogThrottle(options.logger, options.environment)
    this.#errorBoundary = ErrorBoundary.of(options)
    this.#principalMapper = new PrincipalMapper(options.options.get('ssl.principal.mapping.rules'))
    this.#server = createServer({
      ...stores.context,
      requestCert: clientAuth !== 'none',
      rejectUnauthorized: clientAuth === 'required',
      ...(options.protocol === undefined ? {} : { ALPNProtocols: [options.protocol] }),
    })
    const onSecure = (socket: TLSSocket): void => {
      const handshake = this.#handshakes.get(connectionKey(socket))
      if (handshake === undefined) socket.destroy()
      else handshake.onSecure(socket)
    }
    this.#server.on('secureConnection', this.#errorBoundary.accept(onSecure))
    this.#server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) =>
      this.#errorBoundary.run(socket, () => this.#onHandshakeError(error, socket)),
    )
    // The task does not wait for the reload, so that one hung read does not end the polling.
    const poll = () => void this.reload().then(() => this.#warnIfExpiring())
    this.#reloads = new PeriodicTask(options.environment, RELOAD_INTERVAL_MS, poll).start()
  }

  /**
   * Loads the certificates and keys, and creates the terminator.
   * @throws TlsError if a file or config is invalid
   */
  static async open(options: TlsTerminatorOptions): Promise<TlsTerminator> {
    const terminator = new TlsTerminator(options, await loadInitialStores(options))
    terminator.#warnIfExpiring()
    return terminator
  }

  get certificateExpiresMs(): number | null {
    const { chain } = this.#stores
    return chain.length === 0 ? null : Math.min(...chain.map(({ validTo }) => Date.parse(validTo)))
  }

  get clientCertificate(): CertificateWithKey | null {
    if (this.#clientAuth !== 'required') return null
    const { cert, key, passphrase } = this.#stores.context
    return { cert, key, passphrase }
  }

  handshake(accepted: Socket, done: (client: TlsClient | null) => void): void {
    if (this.#handshakes.size >= (this.#options.handshakesMax ?? HANDSHAKES_MAX)) this.#abortOldestHandshake()
    const address = connectionKey(accepted)
    const finish = (client: TlsClient | null): void => {
      timer.cancel()
      this.#handshakes.delete(address)
      accepted.off('close', onClose)
      done(client)
    }
    const onClose = (): void => {
      this.#closingSocket = accepted
      queueMicrotask(() => {
        this.#closingSocket = null
      })
      finish(null)
    }
    const timer = this.#options.environment.setTimer(HANDSHAKE_MS_MAX, () => {
      this.#logDisconnect('TLS handshake timed out', accepted, {})
      accepted.destroy()
    })
    accepted.on('error', ignoreError)
    accepted.on('close', onClose)
    // A client that ends its side during the handshake, such as a TCP health check, can never complete it.
    const { allowHalfOpen } = accepted
    accepted.allowHalfOpen = false
    const onSecure = (socket: TLSSocket): void => {
      socket.allowHalfOpen = allowHalfOpen
      const user = this.#userOf(socket)
      if (user === undefined) socket.destroy()
      else finish({ socket, user })
    }
    this.#handshakes.set(address, { accepted, onSecure })
    if (!accepted.destroyed) this.#server.emit('connection', accepted)
  }

  /**
   * Opens a mutual TLS connection to another broker. The peer needs a certificate that this listener would
   * also accept, so an ordinary client certificate cannot impersonate a broker. The host name is not
   * verified, because broker addresses come from the cluster itself.
   */
  dial(address: TcpSocketConnectOpts): Socket {
    this.#outboundContext ??= createSecureContext(this.#stores.context)
    const checkServerIdentity = (_host: string, { raw }: PeerCertificate): Error | undefined => {
      const subject = certificateNameOf(new X509Certificate(raw))
      if (this.#principalMapper.userOf(subject) !== null) return undefined
      return new Error(`the peer's certificate (${subject}) matches no rule in ssl.principal.mapping.rules`)
    }
    const socket = connect({ ...address, secureContext: this.#outboundContext, checkServerIdentity })
    // The error ends the caller's wait for the handshake.
    this.#errorBoundary.guard(socket, {
      remoteAddress: address.host,
      destroy: () => socket.destroy(new Error('internal error in this broker')),
    })
    return socket
  }

  /**
   * Reloads the certificates and keys. Resolves to false if loading failed and the previous ones are still in
   * use.
   */
  async reload(): Promise<boolean> {
    const { name, options, logger } = this.#options
    try {
      const stores = await loadTlsStores(options)
      if (isSameJson(stores.context, this.#stores.context)) return true
      this.#server.setSecureContext(stores.context)
      this.#stores = withLeafCertificate(stores)
      this.#outboundContext = null
      this.#lastReloadError = ''
      this.#lastExpiryWarningMs = Number.NEGATIVE_INFINITY
      logger.info('reloaded TLS certificates', { listener: name, ...this.#certificateFields() })
      this.#warnIfExpiring()
      return true
    } catch (error) {
      const { message } = error as Error
      if (message !== this.#lastReloadError)
        logger.error('failed to reload TLS certificates; still using the previous ones', {
          listener: name,
          reason: message,
        })
      this.#lastReloadError = message
      return false
    }
  }

  close(): void {
    this.#reloads.close()
    for (const { accepted } of this.#handshakes.values()) accepted.destroy()
  }

  #abortOldestHandshake(): void {
    const [address, { accepted }] = this.#handshakes.entries().next().value!
    this.#logDisconnect('too many concurrent TLS handshakes', accepted, {})
    // Delete the entry now, because more connections can arrive before 'close' fires.
    this.#handshakes.delete(address)
    accepted.destroy()
  }

  #certificateFields(): { readonly subject?: string; readonly expires?: string } {
    const [certificate] = this.#stores.chain
    if (certificate === undefined) return {}
    return { subject: certificateNameOf(certificate), expires: certificate.validTo }
  }

  #warnIfExpiring(): void {
    const { certificateExpiresMs } = this
    const { name, environment, logger } = this.#options
    const nowMs = calendarMs(environment)
    if (
      certificateExpiresMs === null ||
      certificateExpiresMs - nowMs > EXPIRY_WARNING_MS ||
      nowMs - this.#lastExpiryWarningMs < DAY_MS
    )
      return
    this.#lastExpiryWarningMs = nowMs
    const fields = {
      listener: name,
      daysLeft: Math.floor((certificateExpiresMs - nowMs) / DAY_MS),
      ...this.#certificateFields(),
    }
    if (certificateExpiresMs <= nowMs)
      logger.error('TLS certificate has expired; clients will reject it', fields)
    else logger.warn('TLS certificate expires soon', fields)
  }

  /**
   * Returns the user named in the client certificate, null if the client may connect without a certificate,
   * or undefined if it must be rejected.
   */
  #userOf(socket: TLSSocket): string | null | undefined {
    if (this.#clientAuth === 'none') return null
    // Node reports a resumed session without a certificate as authorized.
    const certificate = socket.getPeerX509Certificate()
    if (certificate === undefined) {
      if (this.#clientAuth === 'requested') return null
      this.#logDisconnect('client did not send the required TLS certificate', socket, {})
      return undefined
    }
    const subject = certificateNameOf(certificate)
    // OpenSSL does not verify the certificate of a resumed session again.
    const hasExpired =
      socket.isSessionReused() && Date.parse(certificate.validTo) < calendarMs(this.#options.environment)
    if (!socket.authorized || hasExpired) {
      this.#logDisconnect('rejected a client certificate', socket, {
        subject,
        reason: hasExpired ? 'CERT_HAS_EXPIRED' : String(socket.authorizationError),
      })
      return undefined
    }
    const user = this.#principalMapper.userOf(subject)
    if (user !== null) return user
    this.#logDisconnect('client certificate matches no rule in ssl.principal.mapping.rules', socket, {
      subject,
    })
    return undefined
  }

  #onHandshakeError(error: NodeJS.ErrnoException, socket: TLSSocket): void {
    // Node closes a client with an invalid certificate after the handshake, without a dedicated event. The
    // error arrives while the accepted socket closes, and only that socket still has the address.
    if (error.code === 'ECONNRESET' && socket.authorizationError)
      this.#logDisconnect('rejected a client certificate', this.#closingSocket ?? socket, {
        reason: String(socket.authorizationError),
      })
    else if (error.code === 'ECONNRESET') return
    else if (error.code !== undefined && PLAINTEXT_ERROR_CODES.has(error.code))
      this.#logDisconnect('client sent plaintext to a TLS listener', socket, {})
    else this.#logDisconnect('TLS handshake failed', socket, { reason: reasonOf(error) })
  }

  #logDisconnect(message: string, socket: Socket, fields: Readonly<Record<string, string>>): void {
    const client = `${normalizeAddress(socket.remoteAddress)}:${socket.remotePort ?? 0}`
    this.#log.log('warn', `${message}; closed the connection`, {
      client,
      listener: this.#options.name,
      ...fields,
    })
  }
}

/**
 * Loads the stores at startup, falling back to the static configs. A dynamically configured file may have
 * been deleted since it was set, and that must not keep the broker from starting.
 */
async function loadInitialStores({
  name,
  options,
  fallback,
  logger,
}: TlsTerminatorOptions): Promise<TlsStores> {
  try {
    return await loadTlsStores(options)
  } catch (error) {
    if (!(error instanceof TlsError) || fallback === undefined) throw error
    logger.error(
      'failed to load the dynamically configured TLS certificates; using those from the static configuration',
      {
        listener: name,
        reason: error.message,
      },
    )
    return loadTlsStores(fallback)
  }
}

/**
 * Returns a readable message for a common TLS alert, or else OpenSSL's reason without its source locations.
 */
function reasonOf(error: NodeJS.ErrnoException & { readonly reason?: string }): string {
  return ALERT_MESSAGES[error.code ?? ''] ?? error.reason ?? error.message
}

function connectionKey(socket: Socket): string {
  return `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress} ${socket.localPort}`
}

const ignoreError = (): void => {}
