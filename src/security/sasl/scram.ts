import {
  isClientProofValid,
  type ScramKeys,
  type ScramMechanism,
  serverSignature,
} from '../../protocol/scram/keys.ts'
import {
  type ClientFirst,
  formatServerFirst,
  parseClientFinal,
  parseClientFirst,
} from '../../protocol/scram/messages.ts'
import type { UserAccounts } from '../users/user-accounts.ts'
import {
  AUTHORIZATION_ID_MISMATCH,
  invalidCredentials,
  type SaslExchange,
  type SaslMechanism,
  type SaslSession,
  type SaslStep,
} from './mechanism.ts'

/** Provides the stored SCRAM credentials of users. */
type ScramUsers = Pick<UserAccounts, 'passwordSession' | 'keysOrDecoy' | 'isCurrent'>

/** The data needed to authenticate a client with a delegation token (KIP-48). */
export interface TokenCredential {
  /** The SCRAM keys derived from the token's password, which is its HMAC in base64. */
  readonly keys: ScramKeys
  /** The token's owner, which is the user that the client authenticates as. */
  readonly owner: string
  /** The token's expiry time, in ms since the Unix epoch. */
  readonly expiresMs: number
  /** Returns whether the token has been deleted or has expired since login. Called for every request. */
  readonly isRevoked?: () => boolean
}

/** Returns the credential of a delegation token, or null if the token is unknown or expired. */
type TokenCredentialLookup = (tokenId: string, mechanism: ScramMechanism) => TokenCredential | null

interface ScramDependencies {
  readonly users: ScramUsers
  readonly tokens: TokenCredentialLookup
  readonly randomBytes: (count: number) => Buffer
}

const NONCE_BYTES = 18

/**
 * SASL/SCRAM-SHA-256 and -512 (RFC 5802, RFC 7677), without channel binding. To prevent user enumeration, an
 * unknown user is rejected only in the last step, with the same Kafka error message as for a wrong password.
 */
export function scramMechanism(name: ScramMechanism, dependencies: ScramDependencies): SaslMechanism {
  return { name, createExchange: () => new ScramExchange(name, dependencies) }
}

/** The server's state between the SCRAM client-first and client-final messages. */
interface Challenge {
  readonly first: ClientFirst
  readonly nonce: string
  /** The SCRAM server-first message. */
  readonly text: string
  readonly keys: ScramKeys
}

class ScramExchange implements SaslExchange {
  readonly #mechanism: ScramMechanism
  readonly #dependencies: ScramDependencies
  #challenge: Challenge | null = null
  /** The user name that the client sent or, for a valid delegation token ID, the token's owner. */
  user: string | null = null

  constructor(mechanism: ScramMechanism, dependencies: ScramDependencies) {
    this.#mechanism = mechanism
    this.#dependencies = dependencies
  }

  respond(message: Buffer): SaslStep {
    return this.#challenge === null
      ? this.#handleClientFirst(message)
      : this.#handleClientFinal(message, this.#challenge)
  }

  #handleClientFirst(message: Buffer): SaslStep {
    const first = parseClientFirst(message)
    if (first === null) return invalidCredentials(this.#mechanism)
    this.user = first.user
    if (first.authorizationId !== null && first.authorizationId !== first.user)
      return AUTHORIZATION_ID_MISMATCH
    const { users, tokens, randomBytes } = this.#dependencies
    const token = first.isToken ? tokens(first.user, this.#mechanism) : null
    if (token !== null) this.user = token.owner
    const keys = token?.keys ?? users.keysOrDecoy(first.user, this.#mechanism)
    const nonce = first.nonce + randomBytes(NONCE_BYTES).toString('base64')
    const text = formatServerFirst({ nonce, salt: keys.salt, iterations: keys.iterations })
    this.#challenge = { first, nonce, text, keys }
    return { kind: 'challenge', bytes: Buffer.from(text) }
  }

  #handleClientFinal(message: Buffer, { first, nonce, text, keys }: Challenge): SaslStep {
    const final = parseClientFinal(message)
    const isValid =
      final !== null &&
      final.header === first.header &&
      // librdkafka before 2.6.1 repeats the client nonce in front of the combined nonce.
      (final.nonce === nonce || final.nonce === first.nonce + nonce)
    if (!isValid) return invalidCredentials(this.#mechanism)
    const authMessage = `${first.bare},${text},${final.withoutProof}`
    const isProofValid = isClientProofValid(this.#mechanism, keys.storedKey, authMessage, final.proof)
    // Check again, because the user or token may have been deleted since the first message.
    const session = this.#sessionOf(first, keys)
    if (!isProofValid || session === null) return invalidCredentials(this.#mechanism)
    const signature = serverSignature(this.#mechanism, keys.serverKey, authMessage)
    return { kind: 'authenticated', bytes: Buffer.from(`v=${signature.toString('base64')}`), session }
  }

  #sessionOf({ user, isToken }: ClientFirst, keys: ScramKeys): SaslSession | null {
    const { users, tokens } = this.#dependencies
    const mechanism = this.#mechanism
    if (!isToken) return users.isCurrent(user, mechanism, keys) ? users.passwordSession(user) : null
    const token = tokens(user, mechanism)
    if (token?.keys.storedKey.equals(keys.storedKey) !== true) return null
    const { owner, expiresMs, isRevoked } = token
    const revocation = isRevoked && { isRevoked }
    return {
      principal: { name: owner, scope: null, ...revocation },
      expiresMs,
      isTokenAuthenticated: true,
      ...revocation,
    }
  }
}
