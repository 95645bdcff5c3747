import type { Environment } from '../../base/environment.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { ScramClient, ScramError, ScramPassword } from '../../protocol/scram/client.ts'
import type { ScramMechanism } from '../../protocol/scram/keys.ts'
import { InvalidResponseError, KafkaError, throwOnError, UnsupportedError } from '../client-error.ts'
import type { SaslOptions, TlsOptions, TokenLogin } from './client-security.ts'
import type { Connection } from './connection.ts'

/** Authenticates a client's connections to brokers. */
export interface ClientAuthenticator {
  /**
   * Authenticates a connection whose API versions are already negotiated.
   * @throws ClientError if authentication fails
   */
  authenticate(connection: Connection): Promise<void>
}

/** The TLS options and custom authenticator with which a client connects to a cluster. */
export interface ClusterAccess {
  readonly ssl: boolean | TlsOptions
  readonly login: ClientAuthenticator
}

/** The client side of one SASL exchange. */
interface SaslClientExchange {
  first(): Buffer | Promise<Buffer>
  /**
   * Returns the response to a broker's challenge, or null if the exchange is complete.
   * @throws ScramError if the broker violates the mechanism
   */
  next(challenge: Buffer): Buffer | null | Promise<Buffer | null>
}

/**
 * The fraction of a SASL session's lifetime after which the client re-authenticates. Random jitter is added
 * so that sessions that started together do not renew together.
 */
const RENEWAL_FRACTION = 0.85
const RENEWAL_JITTER = 0.1
const NONCE_BYTES = 18

/** Authenticates a client's connections with SASL PLAIN, SCRAM or OAUTHBEARER. */
export class SaslClient implements ClientAuthenticator {
  readonly #sasl: SaslOptions
  readonly #environment: Environment
  readonly #createExchange: () => SaslClientExchange

  constructor(sasl: SaslOptions, environment: Environment) {
    this.#sasl = sasl
    this.#environment = environment
    this.#createExchange = createExchangeFactory(sasl, environment)
  }

  /**
   * Authenticates a connection whose API versions are already negotiated, and sets up re-authentication
   * before the session expires.
   * @throws ClientError if authentication fails
   */
  async authenticate(connection: Connection): Promise<void> {
    const startMs = this.#environment.monotonicMs()
    const lifetimeMs = await this.#runExchange(connection)
    if (lifetimeMs === 0) return
    const fraction = RENEWAL_FRACTION + RENEWAL_JITTER * this.#environment.random()
    connection.setSession({
      renewalMs: startMs + lifetimeMs * fraction,
      renew: () => this.authenticate(connection),
    })
  }

  /**
   * Runs the SASL handshake and exchange. Returns the session lifetime in milliseconds, or 0 if it does not
   * expire.
   */
  async #runExchange(connection: Connection): Promise<number> {
    const mechanism = this.#sasl.mechanism.toUpperCase()
    if (connection.versionOf('SaslHandshake') === 0)
      throw new UnsupportedError("the broker is too old for this client's SASL authentication")
    const handshake = await connection.request('SaslHandshake', { mechanism }, { isLogin: true })
    const enabled = handshake.mechanisms.join(', ')
    const reason = enabled === '' ? null : `the broker supports only ${enabled}`
    throwOnError(handshake.errorCode, `authenticate with ${mechanism}`, reason)
    const exchange = this.#createExchange()
    let authBytes = await exchange.first()
    for (;;) {
      const response = await connection.request('SaslAuthenticate', { authBytes }, { isLogin: true })
      if (response.errorCode !== 0) throw this.#authenticationError(response.errorCode, response.errorMessage)
      const next = await respondToChallenge(exchange, response.authBytes)
      if (next === null) return response.sessionLifetimeMs
      authBytes = next
    }
  }

  #authenticationError(errorCode: number, brokerMessage: string | null): KafkaError {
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

async function respondToChallenge(exchange: SaslClientExchange, challenge: Buffer): Promise<Buffer | null> {
  try {
    return await exchange.next(challenge)
  } catch (error) {
    if (error instanceof ScramError) throw new InvalidResponseError(`cannot authenticate: ${error.message}`)
    throw error
  }
}

/** Returns a function that starts a new exchange for the configured SASL mechanism. */
function createExchangeFactory(sasl: SaslOptions, environment: Environment): () => SaslClientExchange {
  if (sasl.mechanism === 'oauthbearer') return () => oauthBearerExchange(sasl)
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

/** Creates the client side of a SCRAM exchange (RFC 5802). */
function scramExchange(client: ScramClient): SaslClientExchange {
  let hasSentProof = false
  return {
    first: () => client.firstMessage,
    next(challenge) {
      if (hasSentProof) client.verifyServerFinal(challenge)
      else {
        hasSentProof = true
        return client.respond(challenge)
      }
      return null
    },
  }
}

/**
 * Creates the client side of an OAUTHBEARER exchange (RFC 7628, 3.1). The broker rejects a token with an
 * error challenge, which the client must acknowledge.
 */
function oauthBearerExchange({ oauthBearerProvider }: TokenLogin): SaslClientExchange {
  let isRejected = false
  return {
    async first() {
      const { value } = await oauthBearerProvider()
      return Buffer.from(`n,,\x01auth=Bearer ${value}\x01\x01`)
    },
    next(challenge) {
      if (challenge.length === 0) return null
      if (isRejected)
        throw new ScramError('the broker did not end the SASL exchange after rejecting the OAuth token')
      isRejected = true
      return Buffer.from('\x01')
    },
  }
}
