import { readInt16 } from '../../base/bytes.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import {
  API_TABLE,
  type ApiName,
  encodeResponse,
  type RequestHeader,
  type RequestOf,
  type ResponseOf,
  readRequestHeader,
} from '../../protocol/api.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { MalformedError, Reader } from '../../protocol/reader.ts'
import type { WrittenFrame } from '../../protocol/writer.ts'
import type { SaslExchange, SaslMechanism, SaslSession, SaslStep } from '../../security/sasl/mechanism.ts'
import type { ConnectionFacts } from './connection-facts.ts'
import type { Exchange } from './exchange.ts'
import { illegalSaslState } from './untimely-request.ts'

/** How the clients of one listener say who they are. */
export interface LoginSetting {
  /** False: clients may stay who they are, ANONYMOUS or the user of a certificate. */
  readonly isRequired: boolean
  readonly environment: Environment
  /** By name; the order is the one in which they are told. */
  readonly mechanisms: ReadonlyMap<string, SaslMechanism>
  /** Mechanisms between brokers: taken, and told to nobody. */
  readonly hidden?: ReadonlyMap<string, SaslMechanism>
  /** The time after which a client must authenticate again, ms; 0 for never (KIP-368). */
  sessionMsMax(mechanism: string): number
  /** Takes note of a refused client, and says for how long its answer is held back, ms. `user`: see SaslExchange. */
  refused(client: ConnectionFacts, mechanism: string, message: string, user: string | null): number
  accepted(client: ConnectionFacts, mechanism: string, session: SaslSession): void
}

/** The largest frame of a client that has not said who it is, bytes: sasl.server.max.receive.size. */
export const LOGIN_BYTES_MAX = 512 * 1024

const HANDSHAKE = API_TABLE.SaslHandshake
const AUTHENTICATE = API_TABLE.SaslAuthenticate
const API_VERSIONS = API_TABLE.ApiVersions
/** First version of SaslHandshake behind which tokens come as requests; before, they come bare (KIP-152). */
const FRAMED_SINCE = 1
const NO_BYTES = Buffer.alloc(0)

/**
 * The authentication of one connection (KIP-43, KIP-152, KIP-368). Until it is over nothing but ApiVersions reaches the dispatcher, and
 * the connection is closed over anything else. Later it looks at the lifetime of the session alone, and takes a handshake as the
 * beginning of another authentication.
 */
export class Login {
  readonly #setting: LoginSetting
  readonly #client: ConnectionFacts
  /** Ends the connection when what it was answered has left. */
  readonly #end: () => void
  #mechanism: SaslMechanism | null = null
  #exchange: SaslExchange | null = null
  #isFramed = true
  /** A message is being looked at: what comes meanwhile is out of turn. */
  #isBusy = false
  #session: SaslSession | null = null
  /** The mechanism of the session. */
  #sessionMechanism = ''
  /** Monotonic; infinite where the session has no end. */
  #endsMs = Number.POSITIVE_INFINITY
  #delay: Timer | null = null

  constructor(client: ConnectionFacts, setting: LoginSetting, end: () => void) {
    this.#client = client
    this.#setting = setting
    this.#end = end
  }

  /** The client has said who it is, also if it is to say so again. */
  get isDone(): boolean {
    return this.#session !== null || !this.#setting.isRequired
  }

  /** The connection is gone. */
  close(): void {
    this.#delay?.cancel()
  }

  /** True: the request is for the dispatcher. Else it is a part of the authentication, and is answered here. */
  admits(exchange: Exchange, frame: Buffer): boolean {
    if (this.#session?.isRevoked?.() === true) exchange.closeConnection()
    else if (this.#exchange !== null || this.#isBusy || this.#delay !== null) this.#continue(exchange, frame)
    else {
      const apiKey = frame.length >= 2 ? readInt16(frame, 0) : -1
      if (this.#session?.apiKeys?.has(apiKey) === false) {
        this.#noteRefusal(`the session may not use API key ${apiKey}`)
        exchange.closeConnection()
        return false
      }
      const isLasting = this.#endsMs === Number.POSITIVE_INFINITY
      if (this.#session !== null && isLasting) return true
      if (apiKey === HANDSHAKE.key) return this.#handshake(exchange, frame)
      if (!this.#setting.isRequired) return true
      if (this.#session !== null) return this.#isCurrent(exchange)
      if (apiKey === API_VERSIONS.key) return true
      this.#outOfTurn(exchange)
    }
    return false
  }

  #isCurrent(exchange: Exchange): boolean {
    if (this.#setting.environment.monotonicMs() < this.#endsMs) return true
    exchange.closeConnection()
    return false
  }

  #outOfTurn(exchange: Exchange): void {
    this.#noteRefusal('the client sent a request before authenticating')
    exchange.closeConnection()
  }

  /** True: there is nothing to authenticate with here, as the dispatcher says. */
  #handshake(exchange: Exchange, frame: Buffer): boolean {
    const asked = this.#read(exchange, frame, 'SaslHandshake')
    if (asked === null) return false
    const { header, request } = asked
    const { mechanisms, hidden } = this.#setting
    const mechanism = mechanisms.get(request.mechanism) ?? hidden?.get(request.mechanism)
    if (mechanism === undefined && !this.#setting.isRequired) return true
    const errorCode = mechanism === undefined ? ERROR_CODES.UNSUPPORTED_SASL_MECHANISM : ERROR_CODES.NONE
    const answer = answerOf('SaslHandshake', header, { errorCode, mechanisms: [...mechanisms.keys()] })
    if (mechanism === undefined) {
      this.#refuse(exchange, answer, 'the client requested an unsupported SASL mechanism')
      return false
    }
    this.#mechanism = mechanism
    this.#exchange = mechanism.begin(this.#client)
    this.#isFramed = header.apiVersion >= FRAMED_SINCE
    exchange.answer(answer)
    return false
  }

  #continue(exchange: Exchange, frame: Buffer): void {
    const sasl = this.#exchange
    if (sasl === null || this.#isBusy) {
      this.#outOfTurn(exchange)
      return
    }
    if (!this.#isFramed) {
      this.#respond(exchange, sasl, frame, null)
      return
    }
    const apiKey = frame.length >= 2 ? readInt16(frame, 0) : -1
    if (apiKey !== AUTHENTICATE.key) {
      this.#refuse(
        exchange,
        illegalSaslState(frame),
        'the client sent an unexpected request during SASL authentication',
      )
      return
    }
    const asked = this.#read(exchange, frame, 'SaslAuthenticate')
    if (asked !== null) this.#respond(exchange, sasl, asked.request.authBytes, asked.header)
  }

  #respond(exchange: Exchange, sasl: SaslExchange, message: Buffer, header: RequestHeader | null): void {
    const step = sasl.respond(message)
    if (!(step instanceof Promise)) {
      this.#settle(exchange, step, header)
      return
    }
    this.#isBusy = true
    step.then(
      (value) => {
        this.#isBusy = false
        this.#settle(exchange, value, header)
      },
      (error: unknown) => {
        queueMicrotask(() => {
          throw error
        })
      },
    )
  }

  #settle(exchange: Exchange, step: SaslStep, header: RequestHeader | null): void {
    if (step.kind === 'challenge') {
      exchange.answer(authenticated(header, { authBytes: step.bytes }))
      return
    }
    const refusal = step.kind === 'refused' ? step.message : this.#changeFault(step.session)
    if (step.kind === 'refused' || refusal !== null) {
      this.#refuse(
        exchange,
        header === null ? null : authenticated(header, { errorMessage: refusal, authBytes: NO_BYTES }),
        refusal ?? '',
      )
      return
    }
    this.#exchange = null
    const sessionLifetimeMs = this.#begin(step.session)
    exchange.answer(authenticated(header, { authBytes: step.bytes, sessionLifetimeMs }))
  }

  /** Why a session may not take the place of the one before (KIP-368); null: it may. */
  #changeFault({ principal }: SaslSession): string | null {
    if (this.#session === null) return null
    const before = this.#session.principal.name
    if (principal.name !== before)
      return `Cannot change principals during re-authentication from User.${before}: User.${principal.name}`
    return this.#mechanism!.name === this.#sessionMechanism
      ? null
      : `Cannot change the SASL mechanism during re-authentication: this connection uses ${this.#sessionMechanism}`
  }

  /** Returns the time that the session has, ms; 0: no end. */
  #begin(session: SaslSession): number {
    const { environment } = this.#setting
    const mechanism = this.#mechanism!.name
    const sessionMsMax = this.#setting.sessionMsMax(mechanism)
    const ownMs =
      session.expiresMs === null ? Number.POSITIVE_INFINITY : session.expiresMs - environment.wallMs()
    const lifetimeMs = Math.max(
      1,
      Math.min(ownMs, sessionMsMax === 0 ? Number.POSITIVE_INFINITY : sessionMsMax),
    )
    this.#endsMs = environment.monotonicMs() + lifetimeMs
    this.#session = session
    this.#sessionMechanism = mechanism
    this.#client.principal = session.principal
    this.#client.isByToken = session.isByToken
    this.#client.session = { endsMs: this.#endsMs, isRevoked: session.isRevoked }
    this.#setting.accepted(this.#client, mechanism, session)
    return lifetimeMs === Number.POSITIVE_INFINITY ? 0 : lifetimeMs
  }

  /** Answers, or not, and closes: both late, so that guesses take their time. */
  #refuse(exchange: Exchange, answer: WrittenFrame | null, reason: string): void {
    const delayMs = this.#noteRefusal(reason)
    // Nothing more is taken of who has been refused.
    this.#exchange = null
    this.#delay = this.#setting.environment.setTimer(delayMs, () => {
      if (answer === null) exchange.closeConnection()
      else {
        exchange.answer(answer)
        this.#end()
      }
    })
  }

  #noteRefusal(reason: string): number {
    const mechanism = this.#mechanism?.name ?? ''
    return this.#setting.refused(this.#client, mechanism, reason, this.#exchange?.user ?? null)
  }

  /** Reads a request of the authentication itself; null: it is none, and the connection is being closed. */
  #read<Name extends 'SaslHandshake' | 'SaslAuthenticate'>(
    exchange: Exchange,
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
    this.#outOfTurn(exchange)
    return null
  }
}

function answerOf<Name extends ApiName>(
  name: Name,
  { apiVersion, correlationId }: RequestHeader,
  response: ResponseOf<Name>,
): WrittenFrame {
  return encodeResponse(API_TABLE[name], apiVersion, correlationId, response)
}

/** The answer to a message of a client: a response, or for old clients (no header) the bytes behind their length. */
function authenticated(
  header: RequestHeader | null,
  answer: {
    readonly authBytes: Buffer
    readonly errorMessage?: string | null
    readonly sessionLifetimeMs?: number
  },
): WrittenFrame {
  const { authBytes, errorMessage = '', sessionLifetimeMs = 0 } = answer
  if (header !== null) {
    const errorCode =
      answer.errorMessage === undefined ? ERROR_CODES.NONE : ERROR_CODES.SASL_AUTHENTICATION_FAILED
    return answerOf('SaslAuthenticate', header, { errorCode, errorMessage, authBytes, sessionLifetimeMs })
  }
  const length = Buffer.alloc(4)
  length.writeInt32BE(authBytes.length)
  return { pieces: [length, authBytes], byteLength: length.length + authBytes.length, errorCodes: [] }
}
