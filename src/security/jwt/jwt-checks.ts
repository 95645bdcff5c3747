import type { JWTClaimVerificationOptions, JWTPayload } from 'jose'
import type { Environment } from '../../base/environment.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { Logger } from '../../base/logger.ts'
import type { KeySet } from './key-set.ts'

/** The rules that a JWT has to meet beside its signature. */
export interface JwtRules {
  /** The claim that names the user. */
  readonly userClaim: string
  readonly scopeClaim: string
  /** Every one of them has to be there. */
  readonly scopes: readonly string[]
  /** One of them has to be there, unless there are none. */
  readonly audiences: readonly string[]
  readonly issuer: string | null
  /** How far the clock of the issuer may be from ours, s. */
  readonly clockSkewSeconds: number
}

/** The result of checking a token. The status of a refusal is one that OAuth has (RFC 6750, section 3.1). */
export type JwtVerdict =
  | { readonly isValid: true; readonly user: string /** Ms since 1970. */; readonly expiresMs: number }
  | { readonly isValid: false; readonly status: 'invalid_token' | 'insufficient_scope' }

/** The signatures that are taken: those by a key pair. Whoever knows a public key could make any other. */
const ALGORITHMS = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES256', 'ES384', 'ES512', 'EdDSA']
const TOKEN_LENGTH_MAX = 64 * 1024
/** The last moment that a Date can be. */
const EXPIRES_MS_MAX = 8.64e15
const INVALID: JwtVerdict = { isValid: false, status: 'invalid_token' }

/** The checks of JSON Web Tokens (RFC 7519) by which somebody says who they are. Why one is refused stands in the log alone. */
export class JwtChecks {
  /** null: tokens without a signature, which anybody can make, and only those. */
  readonly #keys: KeySet | null
  readonly #rules: JwtRules
  readonly #environment: Environment
  readonly #log: LogThrottle

  constructor(keys: KeySet | null, rules: JwtRules, environment: Environment, logger: Logger) {
    this.#keys = keys
    this.#rules = rules
    this.#environment = environment
    this.#log = new LogThrottle(logger, environment)
  }

  /** Never rejects over what the token is. */
  async check(token: string): Promise<JwtVerdict> {
    if (token.length > TOKEN_LENGTH_MAX)
      return this.#refuse(`the OAuth token is longer than ${TOKEN_LENGTH_MAX} characters`)
    try {
      return this.#judge(await this.#claimsOf(token))
    } catch (error) {
      // Not only errors of jose's: a key of the set may be one that Node's own cryptography can't read.
      return this.#refuse(error instanceof Error ? error.message : String(error))
    }
  }

  async #claimsOf(token: string): Promise<JWTPayload> {
    const { jwtVerify, UnsecuredJWT } = await import('jose')
    const { audiences, issuer, clockSkewSeconds } = this.#rules
    const keys = this.#keys
    const options: JWTClaimVerificationOptions = {
      currentDate: new Date(this.#environment.wallMs()),
      clockTolerance: clockSkewSeconds,
      requiredClaims: keys === null ? ['exp'] : ['exp', 'iat'],
      ...(audiences.length > 0 && { audience: [...audiences] }),
      ...(issuer !== null && { issuer }),
    }
    if (keys === null) return UnsecuredJWT.decode(token, options).payload
    const verified = await jwtVerify(token, (header, input) => keys.keyOf(header, input), {
      ...options,
      algorithms: ALGORITHMS,
    })
    return verified.payload
  }

  #judge(claims: JWTPayload): JwtVerdict {
    const { userClaim, scopeClaim, scopes, clockSkewSeconds } = this.#rules
    const user = Object.hasOwn(claims, userClaim) ? claims[userClaim] : undefined
    if (typeof user !== 'string' || user.trim() === '')
      return this.#refuse(`the OAuth token has no user name in its ${userClaim} claim`)
    const given = scopesOf(Object.hasOwn(claims, scopeClaim) ? claims[scopeClaim] : undefined)
    const missing = scopes.filter((scope) => !given.includes(scope))
    if (missing.length > 0) {
      this.#refuse(`the OAuth token is missing the required scope ${missing.join(' ')}`)
      return { isValid: false, status: 'insufficient_scope' }
    }
    const endMs = claims.exp! * 1_000
    // One that counts for the sake of the other clock alone does so until that is over.
    const isOver = endMs <= this.#environment.wallMs()
    const expiresMs = Math.floor(isOver ? endMs + clockSkewSeconds * 1_000 : endMs)
    return { isValid: true, user, expiresMs: Math.min(expiresMs, EXPIRES_MS_MAX) }
  }

  #refuse(reason: string): JwtVerdict {
    this.#log.log('info', 'rejected an OAuth token', { reason })
    return INVALID
  }
}

/** The scopes of a claim: a text with spaces between them (RFC 8693), or a list. */
function scopesOf(claim: unknown): readonly unknown[] {
  if (typeof claim === 'string') return claim.split(' ')
  return Array.isArray(claim) ? claim : []
}
