import { createHmac } from 'node:crypto'
import { setNewest } from '../../base/collections.ts'
import {
  constantTimeEquals,
  deriveScramKeys,
  type ScramKeys,
  type ScramMechanism,
  saltPassword,
} from '../../protocol/scram/keys.ts'
import { clientNetworkOf } from './failed-login-throttle.ts'
import { FairSemaphore } from './fair-semaphore.ts'

/** The maximum number of passwords hashed concurrently. Each hash takes several milliseconds. */
const CONCURRENT_HASHES_MAX = 2
/** The maximum number of successful verifications cached. */
const CACHE_ENTRIES_MAX = 10_000
/** Passwords with more characters than this are rejected without hashing. */
const PASSWORD_LENGTH_MAX = 4_096

/**
 * Verifies plaintext passwords against SCRAM keys. Hashing costs milliseconds of CPU, so it runs off the main
 * thread with limited concurrency, and successes are cached. The cache key is an HMAC of the password and its
 * SCRAM keys under a random per-process secret. The cache thus holds no passwords, and its entries do not
 * match new keys.
 */
export class PasswordVerifier {
  readonly #secret: Buffer
  readonly #hash: typeof saltPassword
  /** The cache keys of verified passwords, least recently used first. */
  readonly #cache = new Map<string, true>()
  /** The verifications in progress, by cache key. Identical requests share one. */
  readonly #inFlight = new Map<string, Promise<boolean>>()
  readonly #semaphore = new FairSemaphore(CONCURRENT_HASHES_MAX)

  /**
   * Creates a password verifier that caches successful checks.
   * @param secret 32 random bytes, used as the HMAC key for cache entries.
   */
  constructor(secret: Buffer, hash = saltPassword) {
    this.#secret = secret
    this.#hash = hash
  }

  /**
   * Returns whether the password matches the SCRAM keys, synchronously on a cache hit. `host` is the client's
   * address, used to schedule hashing fairly between clients.
   */
  verify(
    mechanism: ScramMechanism,
    keys: ScramKeys,
    password: string,
    host: string,
  ): boolean | Promise<boolean> {
    if (password.length > PASSWORD_LENGTH_MAX) return false
    const cacheKey = createHmac('sha256', this.#secret)
      .update(keys.serverKey)
      .update(password)
      .digest('base64')
    if (this.#cache.delete(cacheKey)) {
      this.#cache.set(cacheKey, true)
      return true
    }
    const pending = this.#inFlight.get(cacheKey)
    if (pending !== undefined) return pending
    const check = this.#check(mechanism, keys, password, host).then((isValid) => {
      if (isValid) setNewest(this.#cache, cacheKey, true, CACHE_ENTRIES_MAX)
      return isValid
    })
    this.#inFlight.set(cacheKey, check)
    return check.finally(() => this.#inFlight.delete(cacheKey))
  }

  async #check(mechanism: ScramMechanism, keys: ScramKeys, password: string, host: string): Promise<boolean> {
    if (!(await this.#semaphore.acquire(clientNetworkOf(host)))) return false
    try {
      const { salt, iterations, storedKey } = keys
      const salted = await this.#hash(mechanism, password, salt, iterations)
      return constantTimeEquals(deriveScramKeys(mechanism, salted, salt, iterations).storedKey, storedKey)
    } finally {
      this.#semaphore.release()
    }
  }
}
