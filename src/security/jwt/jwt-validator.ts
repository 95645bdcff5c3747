import type { CryptoKey, JWTClaimVerificationOptions, JWTPayload } from 'jose'
import { calendarMs, type Environment } from '../../base/environment.ts'
import { messageOf } from '../../base/errors.ts'
import { JSON_KEY_BYTES_MAX } from '../../base/json-syntax.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { Logger } from '../../base/logger.ts'
import type { JwksCache, SigningKey } from './jwks-cache.ts'

/** The requirements on a JWT's claims, checked in addition to its signature. */
export interface JwtClaimRules {
  /** The claim that contains the user name. */
  readonly userClaim: string
  readonly scopeClaim: string
  /** The required scopes. A token must have all of them. */
  readonly scopes: readonly string[]
  /** The accepted audiences. A token must have at least one of them, unless this list is empty. */
  readonly audiences: readonly string[]
  readonly issuer: string | null
  /** The tolerated difference between the issuer's clock and the broker's. */
  readonly clockSkewSeconds: number
}

/** The result of validating a JWT. On failure, `status` is an OAuth error code (RFC 6750, section 3.1). */
export type JwtValidationResult =
  | {
      readonly isValid: true
      readonly user: string
      /** In ms since the Unix epoch. */
      readonly expiresMs: number
      /** Absent for an unsigned token. */
      readonly signingKey?: SigningKey
    }
  | { readonly isValid: false; readonly status: 'invalid_token' | 'insufficient_scope' }

/**
 * The accepted signature algorithms. All are asymmetric, because any other signature could be forged from the
 * public key.
 */
const ALGORITHMS = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES256', 'ES384', 'ES512', 'EdDSA']
const TOKEN_LENGTH_MAX = 64 * 1024
/** The largest timestamp that a `Date` can represent. */
const EXPIRES_MS_MAX = 8.64e15
const INVALID: JwtValidationResult = { isValid: false, status: 'invalid_token' }

/**
 * Validates JSON Web Tokens (RFC 7519) for authentication. The detailed reason for a rejection is logged, but
 * never sent to the client.
 */
export class JwtValidator {
  /** The issuer's public keys. If null, only unsigned tokens are accepted, which any client can forge. */
  readonly #keys: JwksCache | null
  readonly #rules: JwtClaimRules
  readonly #environment: Environment
  readonly #log: LogThrottle

  constructor(keys: JwksCache | null, rules: JwtClaimRules, environment: Environment, logger: Logger) {
    this.#keys = keys
    this.#rules = rules
    this.#environment = environment
    this.#log = new LogThrottle(logger, environment)
  }

  /**
   * Validates a token's signature and claims. An invalid token produces a failure result, never a rejected
   * promise.
   */
  async validate(token: string): Promise<JwtValidationResult> {
    if (token.length > TOKEN_LENGTH_MAX)
      return this.#reject(`the OAuth token is longer than ${TOKEN_LENGTH_MAX} characters`)
    // The header is parsed before the signature is checked.
    if (token.indexOf('.') > JSON_KEY_BYTES_MAX)
      return this.#reject(`the OAuth token's header is longer than ${JSON_KEY_BYTES_MAX} characters`)
    try {
      return await this.#verify(token)
    } catch (error) {
      // Catch more than jose's errors: the JWKS may contain a key that Node's crypto module cannot import.
      return this.#reject(messageOf(error))
    }
  }

  /** Returns the key that signed a token which any broker validated earlier. */
  findSigningKey(id: string): Promise<SigningKey> | undefined {
    return this.#keys?.findById(id)
  }

  async #verify(token: string): Promise<JwtValidationResult> {
    const { jwtVerify, UnsecuredJWT } = await import('jose')
    const { audiences, issuer, clockSkewSeconds } = this.#rules
    const keys = this.#keys
    const options: JWTClaimVerificationOptions = {
      currentDate: new Date(calendarMs(this.#environment)),
      clockTolerance: clockSkewSeconds,
      requiredClaims: keys === null ? ['exp'] : ['exp', 'iat'],
      ...(audiences.length > 0 && { audience: [...audiences] }),
      ...(issuer !== null && { issuer }),
    }
    if (keys === null) return this.#validateClaims(UnsecuredJWT.decode(token, options).payload)
    const verified = await jwtVerify(token, (header, input) => keys.keyOf(header, input), {
      ...options,
      algorithms: ALGORITHMS,
    })
    const result = this.#validateClaims(verified.payload)
    return result.isValid ? { ...result, signingKey: await keys.identify(verified.key as CryptoKey) } : result
  }

  #validateClaims(claims: JWTPayload): JwtValidationResult {
    const { userClaim, scopeClaim, scopes, clockSkewSeconds } = this.#rules
    const user = Object.hasOwn(claims, userClaim) ? claims[userClaim] : undefined
    if (typeof user !== 'string' || user.trim() === '')
      return this.#reject(`the OAuth token has no user name in its ${userClaim} claim`)
    const granted = scopesOf(Object.hasOwn(claims, scopeClaim) ? claims[scopeClaim] : undefined)
    const missing = scopes.filter((scope) => !granted.includes(scope))
    if (missing.length > 0) {
      this.#reject(`the OAuth token is missing the required scope ${missing.join(' ')}`)
      return { isValid: false, status: 'insufficient_scope' }
    }
    const claimedExpiryMs = claims.exp! * 1_000
    // A token accepted only because of the clock skew tolerance stays valid until that tolerance ends.
    const isExpired = claimedExpiryMs <= calendarMs(this.#environment)
    const expiresMs = Math.floor(isExpired ? claimedExpiryMs + clockSkewSeconds * 1_000 : claimedExpiryMs)
    return { isValid: true, user, expiresMs: Math.min(expiresMs, EXPIRES_MS_MAX) }
  }

  #reject(reason: string): JwtValidationResult {
    this.#log.log('info', 'rejected an OAuth token', { reason })
    return INVALID
  }
}

/** Parses a scope claim, which is a space-separated string (RFC 8693) or an array. */
function scopesOf(claim: unknown): readonly unknown[] {
  if (typeof claim === 'string') return claim.split(' ')
  return Array.isArray(claim) ? claim : []
}
