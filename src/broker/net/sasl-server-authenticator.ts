import { readInt16 } from '../../base/bytes.ts'
import { calendarMs, type Environment, type Timer } from '../../base/environment.ts'
import {
  API_TABLE,
  type ApiName,
  encodeResponse,
  type RequestHeader,
  type RequestOf,
  type ResponseOf,
  readRequestHeader,
} from '../../protocol/api.ts'
import { apiError, ERROR_CODES } from '../../protocol/error-codes.ts'
import { MalformedError, Reader } from '../../protocol/reader.ts'
import type { EncodedFrame } from '../../protocol/writer.ts'
import type { SaslExchange, SaslMechanism, SaslSession, SaslStep } from '../../security/sasl/mechanism.ts'
import type { ClientConnectionInfo } from './client-connection-info.ts'
import { illegalSaslStateResponse } from './illegal-sasl-state-response.ts'
import type { KafkaExchange } from './kafka-exchange.ts'

/** The SASL configuration and callbacks of one Kafka listener. */
export interface SaslServerOptions {
  /** If false, clients may skip SASL and remain ANONYMOUS or the principal of their TLS certificate. */
  readonly isRequired: boolean
  readonly environment: Environment
  /** The enabled mechanisms by name, in the order in which they are advertised. */
  readonly mechanisms: ReadonlyMap<string, SaslMechanism>
  /** Inter-broker mechanisms, which are accepted but not advertised. */
  readonly internalMechanisms?: ReadonlyMap<string, SaslMechanism>
  /** Returns the time in ms after which a client must re-authenticate, or 0 for never (KIP-368). */
  sessionMsMax(mechanism: string): number
  /**
   * Records a failed authentication and returns how long to delay the response, in ms. For `user`, see
   * `SaslExchange`.
   */
  onFailure(client: ClientConnectionInfo, mechanism: string, message: string, user: string | null): number
  onSuccess(client: ClientConnectionInfo, mechanism: string, session: SaslSession): void
}

/** The maximum request size for an unauthenticated client (sasl.server.max.receive.size). */
export const SASL_REQUEST_BYTES_MAX = 512 * 1024

const HANDSHAKE = API_TABLE.SaslHandshake
const AUTHENTICATE = API_TABLE.SaslAuthenticate
const API_VERSIONS = API_TABLE.ApiVersions
/**
 * The first SaslHandshake version after which tokens arrive in SaslAuthenticate requests instead of as raw
 * frames (KIP-152).
 */
const FRAMED_SINCE = 1
const NO_BYTES = Buffer.alloc(0)

/**
 * Runs SASL authentication for one Kafka connection (KIP-43, KIP-152, KIP-368). Before authentication, only
 * ApiVersions reaches the dispatcher, and other non-SASL requests close the connection. Afterwards, the
 * authenticator enforces the session lifetime and treats a new handshake as re-authentication.
 */
export class SaslServerAuthenticator {
  readonly #options: SaslServerOptions
  readonly #client: ClientConnectionInfo
  /** Closes the connection after its pending responses have been sent. */
  readonly #endConnection: () => void
  #mechanism: SaslMechanism | null = null
  #saslExchange: SaslExchange | null = null
  #isFramed = true
  /** Whether a SASL message is being verified. A request that arrives meanwhile violates the protocol. */
  #isBusy = false
  #session: SaslSession | null = null
  #sessionMechanism = ''
  /** The monotonic time at which the session expires, or Infinity if it never does. */
  #expiresAtMs = Number.POSITIVE_INFINITY
  #failureTimer: Timer | null = null
  /** The request that `#failureTimer` settles. Its memory stays reserved until then. */
  #rejectedExchange: KafkaExchange | null = null

  constructor(client: ClientConnectionInfo, options: SaslServerOptions, endConnection: () => void) {
    this.#client = client
    this.#options = options
    this.#endConnection = endConnection
  }

  /** Whether the client has authenticated or does not need to. Stays true during re-authentication. */
  get isAuthenticated(): boolean {
    return this.#session !== null || !this.#options.isRequired
  }

  /** Cancels any delayed failure response. Call when the connection closes. */
  close(): void {
    this.#failureTimer?.cancel()
    if (this.#rejectedExchange?.outcome === 'pending') this.#rejectedExchange.closeConnection()
  }

  /**
   * Returns true if the request should go to the dispatcher. Otherwise the authenticator responds or closes
   * the connection.
   */
  admit(exchange: KafkaExchange, frame: Buffer): boolean {
    if (this.#session?.isRevoked?.() === true) exchange.closeConnection()
    else if (this.#saslExchange !== null || this.#isBusy || this.#failureTimer !== null)
      this.#continueAuthentication(exchange, frame)
    else {
      const apiKey = frame.length >= 2 ? readInt16(frame, 0) : -1
      if (this.#session?.apiKeys?.has(apiKey) === false) {
        this.#recordFailure(`the session may not use API key ${apiKey}`)
        exchange.closeConnection()
        return false
      }
      const hasNoExpiry = this.#expiresAtMs === Number.POSITIVE_INFINITY
      if (this.#session !== null && hasNoExpiry) return true
      if (apiKey === HANDSHAKE.key) return this.#handleHandshake(exchange, frame)
      if (!this.#options.isRequired) return true
      if (this.#session !== null) return this.#checkSessionExpiry(exchange)
      if (apiKey === API_VERSIONS.key) return true
      this.#rejectUnexpectedRequest(exchange)
    }
    return false
  }

  #checkSessionExpiry(exchange: KafkaExchange): boolean {
    if (this.#options.environment.monotonicMs() < this.#expiresAtMs) return true
    exchange.closeConnection()
    return false
  }

  #rejectUnexpectedRequest(exchange: KafkaExchange): void {
    this.#recordFailure('the client sent a request before authenticating')
    exchange.closeConnection()
  }

  /**
   * Handles SaslHandshake. Returns true to leave the response to the dispatcher, if SASL is optional and the
   * mechanism is unknown.
   */
  #handleHandshake(exchange: KafkaExchange, frame: Buffer): boolean {
    const parsed = this.#parseRequest(exchange, frame, 'SaslHandshake')
    if (parsed === null) return false
    const { header, request } = parsed
    const { mechanisms, internalMechanisms } = this.#options
    const mechanism = mechanisms.get(request.mechanism) ?? internalMechanisms?.get(request.mechanism)
    if (mechanism === undefined && !this.#options.isRequired) return true
    const errorCode = mechanism === undefined ? ERROR_CODES.UNSUPPORTED_SASL_MECHANISM : ERROR_CODES.NONE
    const response = encodeSaslResponse('SaslHandshake', header, {
      errorCode,
      mechanisms: [...mechanisms.keys()],
    })
    if (mechanism === undefined) {
      this.#reject(exchange, response, 'the client requested an unsupported SASL mechanism')
      return false
    }
    this.#mechanism = mechanism
    this.#saslExchange = mechanism.createExchange(this.#client)
    this.#isFramed = header.apiVersion >= FRAMED_SINCE
    exchange.respond(response)
    return false
  }

  #continueAuthentication(exchange: KafkaExchange, frame: Buffer): void {
    const sasl = this.#saslExchange
    if (sasl === null || this.#isBusy) {
      this.#rejectUnexpectedRequest(exchange)
      return
    }
    if (!this.#isFramed) {
      this.#respond(exchange, sasl, frame, null)
      return
    }
    const apiKey = frame.length >= 2 ? readInt16(frame, 0) : -1
    if (apiKey !== AUTHENTICATE.key) {
      this.#reject(
        exchange,
        illegalSaslStateResponse(frame),
        'the client sent an unexpected request during SASL authentication',
      )
      return
    }
    const parsed = this.#parseRequest(exchange, frame, 'SaslAuthenticate')
    if (parsed !== null) this.#respond(exchange, sasl, parsed.request.authBytes, parsed.header)
  }

  #respond(exchange: KafkaExchange, sasl: SaslExchange, message: Buffer, header: RequestHeader | null): void {
    const step = sasl.respond(message)
    if (!(step instanceof Promise)) {
      this.#settle(exchange, step, header)
      return
    }
    this.#isBusy = true
    step
      .then((value) => {
        this.#isBusy = false
        this.#settle(exchange, value, header)
      })
      .catch((error: unknown) => exchange.abort(error))
  }

  #settle(exchange: KafkaExchange, step: SaslStep, header: RequestHeader | null): void {
    if (step.kind === 'challenge') {
      exchange.respond(encodeAuthenticateResponse(header, step.bytes))
      return
    }
    const rejection = step.kind === 'rejected' ? step.message : this.#validateReauthentication(step.session)
    if (step.kind === 'rejected' || rejection !== null) {
      const error = apiError('SASL_AUTHENTICATION_FAILED', rejection)
      const response = { ...error, authBytes: NO_BYTES, sessionLifetimeMs: 0 }
      this.#reject(
        exchange,
        header && encodeSaslResponse('SaslAuthenticate', header, response),
        rejection ?? '',
      )
      return
    }
    this.#saslExchange = null
    const sessionLifetimeMs = this.#startSession(step.session)
    exchange.respond(encodeAuthenticateResponse(header, step.bytes, sessionLifetimeMs))
  }

  /**
   * Returns an error message if re-authentication changes the principal or the mechanism (KIP-368), or null
   * if it is valid.
   */
  #validateReauthentication({ principal }: SaslSession): string | null {
    if (this.#session === null) return null
    const previousName = this.#session.principal.name
    if (principal.name !== previousName)
      return `Cannot change principals during re-authentication from User.${previousName}: User.${principal.name}`
    return this.#mechanism!.name === this.#sessionMechanism
      ? null
      : `Cannot change the SASL mechanism during re-authentication: this connection uses ${this.#sessionMechanism}`
  }

  /** Starts the session and returns its lifetime in ms, or 0 if it never expires. */
  #startSession(session: SaslSession): number {
    const { environment } = this.#options
    const mechanism = this.#mechanism!.name
    const sessionMsMax = this.#options.sessionMsMax(mechanism)
    const credentialLifetimeMs =
      session.expiresMs === null ? Number.POSITIVE_INFINITY : session.expiresMs - calendarMs(environment)
    const lifetimeMs = Math.max(
      1,
      Math.min(credentialLifetimeMs, sessionMsMax === 0 ? Number.POSITIVE_INFINITY : sessionMsMax),
    )
    this.#expiresAtMs = environment.monotonicMs() + lifetimeMs
    this.#session = session
    this.#sessionMechanism = mechanism
    this.#client.principal = session.principal
    this.#client.isTokenAuthenticated = session.isTokenAuthenticated
    this.#client.session = { expiresAtMs: this.#expiresAtMs, isRevoked: session.isRevoked }
    this.#options.onSuccess(this.#client, mechanism, session)
    return lifetimeMs === Number.POSITIVE_INFINITY ? 0 : lifetimeMs
  }

  /**
   * Sends the failure response, if any, and closes the connection. Both are delayed to slow down password
   * guessing.
   */
  #reject(exchange: KafkaExchange, response: EncodedFrame | null, reason: string): void {
    const delayMs = this.#recordFailure(reason)
    // Accept no further SASL messages from a rejected client.
    this.#saslExchange = null
    this.#rejectedExchange = exchange
    this.#failureTimer = this.#options.environment.setTimer(delayMs, () => {
      if (response === null) exchange.closeConnection()
      else {
        exchange.respond(response)
        this.#endConnection()
      }
    })
  }

  #recordFailure(reason: string): number {
    const mechanism = this.#mechanism?.name ?? ''
    return this.#options.onFailure(this.#client, mechanism, reason, this.#saslExchange?.user ?? null)
  }

  /**
   * Decodes a SASL request. If it is malformed or has an unsupported version, closes the connection and
   * returns null.
   */
  #parseRequest<Name extends 'SaslHandshake' | 'SaslAuthenticate'>(
    exchange: KafkaExchange,
    frame: Buffer,
    name: Name,
  ): { readonly header: RequestHeader; readonly request: RequestOf<Name> } | null {
    const api = API_TABLE[name]
    try {
      const reader = new Reader(frame)
      const header = readRequestHeader(reader)
      if (header.apiVersion >= api.versionMin && header.apiVersion <= api.versionMax)
        return { header, request: api.readRequest(reader, header.apiVersion) as RequestOf<Name> }
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
    }
    this.#rejectUnexpectedRequest(exchange)
    return null
  }
}

function encodeSaslResponse<Name extends ApiName>(
  name: Name,
  { apiVersion, correlationId }: RequestHeader,
  response: ResponseOf<Name>,
): EncodedFrame {
  return encodeResponse(API_TABLE[name], apiVersion, correlationId, response)
}

/**
 * Encodes a SaslAuthenticate response, or a raw length-prefixed token for a legacy client (`header` is null).
 */
function encodeAuthenticateResponse(
  header: RequestHeader | null,
  authBytes: Buffer,
  sessionLifetimeMs = 0,
): EncodedFrame {
  const response = { ...apiError('NONE', ''), authBytes, sessionLifetimeMs }
  if (header !== null) return encodeSaslResponse('SaslAuthenticate', header, response)
  const length = Buffer.alloc(4)
  length.writeInt32BE(authBytes.length)
  return { pieces: [length, authBytes], byteLength: length.length + authBytes.length, errorCodes: [] }
}
