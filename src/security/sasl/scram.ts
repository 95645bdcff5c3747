import {
  isClientProof,
  type ScramKeys,
  type ScramMechanism,
  serverSignature,
} from '../../protocol/scram/keys.ts'
import {
  type ClientFirst,
  readClientFinal,
  readClientFirst,
  serverFirst,
} from '../../protocol/scram/messages.ts'
import type { SaslExchange, SaslMechanism, SaslSession, SaslStep } from './mechanism.ts'
import { invalidCredentials, OTHER_AUTHORIZATION_ID } from './refusals.ts'

/** The port to the keys of users. */
interface ScramUsers {
  /** The session of a client that has just proved that it knows the user's password for this mechanism. */
  scramSession(user: string, mechanism: ScramMechanism): SaslSession
  /** The keys of a user, or for an unknown one such that no password has, the same ones each time. */
  keysOrDecoy(user: string, mechanism: ScramMechanism): ScramKeys
  /** Whether the user has these keys now. */
  isCurrent(user: string, mechanism: ScramMechanism, keys: ScramKeys): boolean
}

/** A delegation token by which somebody logs in (KIP-48). */
export interface LoginToken {
  /** The keys of its password, which is its HMAC in base64. */
  readonly keys: ScramKeys
  /** The name of the user who owns it, and whom it makes of a client. */
  readonly owner: string
  /** Ms since 1970. */
  readonly expiresMs: number
  /** Whether the token has been removed or has expired since. It is called for every request. */
  readonly isRevoked?: () => boolean
}

/** The port to delegation tokens: the one with this id; null: there is none now that can be used. */
type LoginTokens = (tokenId: string, mechanism: ScramMechanism) => LoginToken | null

/** The ports of a SCRAM mechanism. */
interface ScramPorts {
  readonly users: ScramUsers
  readonly tokens: LoginTokens
  readonly randomBytes: (count: number) => Buffer
}

const NONCE_BYTES = 18

/**
 * SCRAM-SHA-256 or -512 (RFC 5802, RFC 7677) without channel binding. An unknown user goes through the same steps as others, and is refused
 * in the last one; every refusal has the same words, which are Kafka's.
 */
export class ScramServer implements SaslMechanism {
  readonly name: ScramMechanism
  readonly #ports: ScramPorts

  constructor(name: ScramMechanism, ports: ScramPorts) {
    this.name = name
    this.#ports = ports
  }

  begin(): SaslExchange {
    return new ScramExchange(this.name, this.#ports)
  }
}

/** The state between the two messages of a client. */
interface Challenge {
  readonly first: ClientFirst
  readonly nonce: string
  /** The server's first message. */
  readonly text: string
  readonly keys: ScramKeys
}

class ScramExchange implements SaslExchange {
  readonly #mechanism: ScramMechanism
  readonly #ports: ScramPorts
  #challenge: Challenge | null = null
  #user: string | null = null

  constructor(mechanism: ScramMechanism, ports: ScramPorts) {
    this.#mechanism = mechanism
    this.#ports = ports
  }

  /** Of a token that there is, its owner. */
  get user(): string | null {
    return this.#user
  }

  respond(message: Buffer): SaslStep {
    return this.#challenge === null ? this.#begin(message) : this.#finish(message, this.#challenge)
  }

  #begin(message: Buffer): SaslStep {
    const first = readClientFirst(message)
    if (first === null) return invalidCredentials(this.#mechanism)
    this.#user = first.user
    if (first.authorizationId !== null && first.authorizationId !== first.user) return OTHER_AUTHORIZATION_ID
    const { users, tokens, randomBytes } = this.#ports
    const token = first.isToken ? tokens(first.user, this.#mechanism) : null
    if (token !== null) this.#user = token.owner
    const keys = token?.keys ?? users.keysOrDecoy(first.user, this.#mechanism)
    const nonce = first.nonce + randomBytes(NONCE_BYTES).toString('base64')
    const text = serverFirst({ nonce, salt: keys.salt, iterations: keys.iterations })
    this.#challenge = { first, nonce, text, keys }
    return { kind: 'challenge', bytes: Buffer.from(text) }
  }

  #finish(message: Buffer, { first, nonce, text, keys }: Challenge): SaslStep {
    const final = readClientFinal(message)
    const isRight =
      final !== null &&
      final.header === first.header &&
      // librdkafka before 2.6.1 says its own nonce once more before the whole one.
      (final.nonce === nonce || final.nonce === first.nonce + nonce)
    if (!isRight) return invalidCredentials(this.#mechanism)
    const authMessage = `${first.bare},${text},${final.withoutProof}`
    const isProven = isClientProof(this.#mechanism, keys.storedKey, authMessage, final.proof)
    // Looked at again, since the user or the token may be gone by now.
    const session = this.#sessionOf(first, keys)
    if (!isProven || session === null) return invalidCredentials(this.#mechanism)
    const signature = serverSignature(this.#mechanism, keys.serverKey, authMessage)
    return { kind: 'authenticated', bytes: Buffer.from(`v=${signature.toString('base64')}`), session }
  }

  #sessionOf({ user, isToken }: ClientFirst, keys: ScramKeys): SaslSession | null {
    const { users, tokens } = this.#ports
    const mechanism = this.#mechanism
    if (!isToken) return users.isCurrent(user, mechanism, keys) ? users.scramSession(user, mechanism) : null
    const token = tokens(user, mechanism)
    if (token?.keys.storedKey.equals(keys.storedKey) !== true) return null
    const { owner, expiresMs, isRevoked } = token
    return {
      principal: { name: owner, scope: null },
      expiresMs,
      isByToken: true,
      ...(isRevoked && { isRevoked }),
    }
  }
}
