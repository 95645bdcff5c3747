import type { Environment } from '../base/environment.ts'
import { ERROR_CODES } from '../protocol/error-codes.ts'
import { ScramClient, ScramError, ScramPassword } from '../protocol/scram/client.ts'
import type { ScramMechanism } from '../protocol/scram/keys.ts'
import { BadAnswerError, KafkaError, UnsupportedError } from './client-error.ts'
import type { SaslOptions, TlsOptions, TokenLogin } from './client-security.ts'
import type { Connection } from './connection.ts'

/** The logins of one client on its connections. */
export interface ConnectionLogin {
  /** Logs in on a connection that knows the broker's versions. Throws ClientError. */
  logIn(connection: Connection): Promise<void>
}

/** The way into a cluster of a client that has a login of its own. */
export interface ClusterAccess {
  readonly ssl: boolean | TlsOptions
  readonly login: ConnectionLogin
}

/** The client's side of one login. */
interface LoginExchange {
  first(): Buffer | Promise<Buffer>
  /** Answers the broker; null: it was its last word. Throws ScramError where the broker does not keep to the mechanism. */
  next(challenge: Buffer): Buffer | null | Promise<Buffer | null>
}

/** The part of a session after which it is renewed: by chance, so that many that began together are not renewed together. */
const RENEWAL_SHARE = 0.85
const RENEWAL_SPREAD = 0.1
const NONCE_BYTES = 18

/** The logins of one client on all of its connections. */
export class Login implements ConnectionLogin {
  readonly #sasl: SaslOptions
  readonly #environment: Environment
  readonly #begin: () => LoginExchange

  constructor(sasl: SaslOptions, environment: Environment) {
    this.#sasl = sasl
    this.#environment = environment
    this.#begin = exchangesOf(sasl, environment)
  }

  /** Logs in on a connection that knows the broker's versions, and again before that login ends. Throws ClientError. */
  async logIn(connection: Connection): Promise<void> {
    const beganMs = this.#environment.monotonicMs()
    const lifetimeMs = await this.#authenticate(connection)
    if (lifetimeMs === 0) return
    const share = RENEWAL_SHARE + RENEWAL_SPREAD * this.#environment.random()
    connection.setSession({
      renewalMs: beganMs + lifetimeMs * share,
      renew: () => this.logIn(connection),
    })
  }

  /** Returns how long the login holds, ms; 0: for as long as the connection. */
  async #authenticate(connection: Connection): Promise<number> {
    const mechanism = this.#sasl.mechanism.toUpperCase()
    if (connection.versionOf('SaslHandshake') === 0)
      throw new UnsupportedError("the broker is too old for this client's SASL authentication")
    const shaken = await connection.request('SaslHandshake', { mechanism }, { isLogin: true })
    if (shaken.errorCode !== 0)
      throw new KafkaError(shaken.errorCode, `authenticate with ${mechanism}`, haves(shaken.mechanisms))
    const exchange = this.#begin()
    let authBytes = await exchange.first()
    for (;;) {
      const answer = await connection.request('SaslAuthenticate', { authBytes }, { isLogin: true })
      if (answer.errorCode !== 0) throw this.#refusal(answer.errorCode, answer.errorMessage)
      const next = await answered(exchange, answer.authBytes)
      if (next === null) return answer.sessionLifetimeMs
      authBytes = next
    }
  }

  #refusal(errorCode: number, brokerMessage: string | null): KafkaError {
    const sasl = this.#sasl
    if (sasl.mechanism !== 'oauthbearer') {
      // Kafka's text for a failed SCRAM login is long and does not name the cause.
      const details = brokerMessage?.includes('due to invalid credentials')
        ? { brokerMessage: 'wrong user name or password', hint: "check the client's credentials" }
        : { brokerMessage }
      return new KafkaError(errorCode, `authenticate as ${sasl.username}`, details)
    }
    if (errorCode !== ERROR_CODES.SASL_AUTHENTICATION_FAILED)
      return new KafkaError(errorCode, 'authenticate with the OAuth token', { brokerMessage })
    return new KafkaError(errorCode, 'authenticate with the OAuth token', {
      brokerMessage: `the broker rejected the token${brokerMessage ? ` (${brokerMessage})` : ''}`,
      hint: 'get a new token, and check that it was issued for this broker',
    })
  }
}

function haves(mechanisms: readonly string[]): { readonly brokerMessage?: string } {
  return mechanisms.length === 0 ? {} : { brokerMessage: `the broker supports only ${mechanisms.join(', ')}` }
}

async function answered(exchange: LoginExchange, challenge: Buffer): Promise<Buffer | null> {
  try {
    return await exchange.next(challenge)
  } catch (error) {
    if (error instanceof ScramError) throw new BadAnswerError(`cannot authenticate: ${error.message}`)
    throw error
  }
}

/** Returns what begins one login after the other. */
function exchangesOf(sasl: SaslOptions, environment: Environment): () => LoginExchange {
  if (sasl.mechanism === 'oauthbearer') return () => tokenExchange(sasl)
  const { mechanism, username, password, isToken = false } = sasl
  // RFC 4616.
  if (mechanism === 'plain')
    return () => ({ first: () => Buffer.from(`\0${username}\0${password}`), next: () => null })
  const scramPassword = new ScramPassword(mechanism.toUpperCase() as ScramMechanism, password)
  return () => {
    const nonce = environment.randomBytes(NONCE_BYTES).toString('base64')
    return scramExchange(new ScramClient({ user: username, password: scramPassword, nonce, isToken }))
  }
}

/** RFC 5802. */
function scramExchange(client: ScramClient): LoginExchange {
  let hasAnswered = false
  return {
    first: () => client.first,
    next(challenge) {
      if (hasAnswered) client.check(challenge)
      else {
        hasAnswered = true
        return client.answer(challenge)
      }
      return null
    },
  }
}

/** RFC 7628, 3.1: a refusal has a reason, and is complete when the client has answered it. */
function tokenExchange({ oauthBearerProvider }: TokenLogin): LoginExchange {
  let isRefused = false
  return {
    async first() {
      const { value } = await oauthBearerProvider()
      return Buffer.from(`n,,\x01auth=Bearer ${value}\x01\x01`)
    },
    next(challenge) {
      if (challenge.length === 0) return null
      if (isRefused)
        throw new ScramError('the broker did not end the SASL exchange after rejecting the OAuth token')
      isRefused = true
      return Buffer.from('\x01')
    },
  }
}
