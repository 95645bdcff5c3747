import { createPublicKey } from 'node:crypto'
import type {
  CompactJWSHeaderParameters,
  CryptoKey,
  FlattenedJWSInput,
  JSONWebKeySet,
  JWK,
  LocalJWKSet,
} from 'jose'
import { backoffMs } from '../../base/backoff.ts'
import { getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { messageOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { sleep, withTimeout } from '../../base/timing.ts'
import { JWKS_TIMEOUT_MS, type JwksSource } from './jwks-source.ts'

/** The JWKS refresh and retry intervals, from Kafka's `sasl.oauthbearer.jwks.endpoint.*` configs. */
interface JwksRefreshOptions {
  /** The interval at which the keys are reloaded. */
  readonly refreshMs: number
  /** The initial backoff after a failed load. It doubles with each further failure. */
  readonly retryMs: number
  readonly retryMsMax: number
}

/** A public key of the token issuer. The sessions of the JWTs that it signed end when it is withdrawn. */
export interface SigningKey {
  /** The key's thumbprint (RFC 7638). A `kid` is optional, and the issuer can reuse it for another key. */
  readonly id: string
  /** Returns whether the key is missing from the cached JWKS. */
  readonly isWithdrawn: () => boolean
}

/**
 * The minimum interval between reloads triggered by an unknown key ID, which any unauthenticated client can
 * send.
 */
const RELOAD_INTERVAL_MS_MIN = 10_000
/** Keeps a configured interval of 0 from flooding the issuer. */
const REFRESH_MS_MIN = 100
/** Each login searches all keys. */
const KEYS_MAX = 100

/**
 * Caches the token issuer's public keys (JWKS). Only the lookup of an unknown key waits for the issuer, and
 * for at most `JWKS_TIMEOUT_MS`. If a reload fails, the cached keys stay in use.
 */
export class JwksCache {
  readonly #source: JwksSource
  readonly #options: JwksRefreshOptions
  readonly #environment: Environment
  readonly #logger: Logger
  #keys: LocalJWKSet | null = null
  #thumbprints: ReadonlySet<string | null> = new Set()
  readonly #signingKeys = new WeakMap<CryptoKey, Promise<SigningKey>>()
  /** The monotonic time of the last load attempt. */
  #lastAttemptMs = Number.NEGATIVE_INFINITY
  #failures = 0
  #loading: Promise<void> | null = null

  constructor(source: JwksSource, options: JwksRefreshOptions, environment: Environment, logger: Logger) {
    this.#source = source
    this.#options = options
    this.#environment = environment
    this.#logger = logger
  }

  /** Loads the keys now and then periodically, also without logins. Never rejects; failures are logged. */
  async refreshUntil(closed: AbortSignal): Promise<void> {
    const { refreshMs, retryMs, retryMsMax } = this.#options
    while (!closed.aborted) {
      await this.#loadCoalesced()
      const waitMs = this.#failures === 0 ? refreshMs : backoffMs(this.#failures - 1, retryMs, retryMsMax)
      await sleep(this.#environment, Math.max(waitMs, REFRESH_MS_MIN), closed)
    }
  }

  /** Returns the public key that matches a token's header. Rejects with a `jose` error if no key matches. */
  async keyOf(header: CompactJWSHeaderParameters, token: FlattenedJWSInput): Promise<CryptoKey> {
    const { errors } = await import('jose')
    try {
      return await this.#find(header, token)
    } catch (error) {
      if (this.#keys !== null && !(error instanceof errors.JWKSNoMatchingKey)) throw error
    }
    await this.#reloadForUnknownKey()
    return await this.#find(header, token)
  }

  /** Returns the signing key for a result of `keyOf`. */
  identify(key: CryptoKey): Promise<SigningKey> {
    return getOrCreate(this.#signingKeys, key, async () => {
      const { calculateJwkThumbprint } = await import('jose')
      return this.#signingKey(await calculateJwkThumbprint(key))
    })
  }

  /** Returns the signing key with this ID. Reloads an unknown key, which another broker may have seen first. */
  async findById(id: string): Promise<SigningKey> {
    if (!this.#thumbprints.has(id)) await this.#reloadForUnknownKey()
    return this.#signingKey(id)
  }

  #signingKey(id: string): SigningKey {
    return { id, isWithdrawn: () => !this.#thumbprints.has(id) }
  }

  /** Waits for the load in progress, or starts one unless the last was recent. */
  async #reloadForUnknownKey(): Promise<void> {
    const isRecent = this.#environment.monotonicMs() - this.#lastAttemptMs < RELOAD_INTERVAL_MS_MIN
    if (isRecent && this.#loading === null) return
    // A read from a hanging file system cannot be aborted.
    await withTimeout(this.#environment, JWKS_TIMEOUT_MS, this.#loadCoalesced(), undefined)
  }

  async #find(header: CompactJWSHeaderParameters, token: FlattenedJWSInput): Promise<CryptoKey> {
    if (this.#keys !== null) return await this.#keys(header, token)
    const { errors } = await import('jose')
    throw new errors.JWKSInvalid("the identity provider's signing keys (JWKS) have not been loaded yet")
  }

  #loadCoalesced(): Promise<void> {
    this.#loading ??= this.#load().finally(() => {
      this.#loading = null
    })
    return this.#loading
  }

  async #load(): Promise<void> {
    try {
      const { createLocalJWKSet } = await import('jose')
      const jwks: JSONWebKeySet = JSON.parse(await this.#source())
      if (jwks.keys?.length > KEYS_MAX) throw new Error(`the JWKS has more than ${KEYS_MAX} keys`)
      const keys = createLocalJWKSet(jwks)
      const thumbprints = new Set<string | null>()
      const timeSlice = new TimeSlice(this.#environment)
      for (const key of jwks.keys) {
        if (timeSlice.isExpired) await timeSlice.next()
        thumbprints.add(await thumbprintOf(key))
      }
      this.#thumbprints = thumbprints
      this.#keys = keys
      this.#failures = 0
    } catch (error) {
      this.#failures++
      this.#logger.warn("failed to load the identity provider's signing keys (JWKS)", {
        reason: messageOf(error),
        usingCachedKeys: this.#keys !== null,
      })
    }
    this.#lastAttemptMs = this.#environment.monotonicMs()
  }
}

/** Returns null for an unusable key. The import normalizes the key, because some issuers pad its numbers. */
async function thumbprintOf(jwk: JWK): Promise<string | null> {
  const { calculateJwkThumbprint } = await import('jose')
  try {
    return await calculateJwkThumbprint(createPublicKey({ key: { ...jwk }, format: 'jwk' }))
  } catch {
    return null
  }
}
