import type { CompactJWSHeaderParameters, CryptoKey, FlattenedJWSInput, LocalJWKSet } from 'jose'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { KeySetSource } from './key-set-source.ts'

/** The times of a key set, as Kafka's options sasl.oauthbearer.jwks.endpoint.* have them, ms. */
interface KeySetTimes {
  /** The age at which it is read anew. */
  readonly refreshMs: number
  /** The wait behind a failure, which doubles with each further one. */
  readonly retryMs: number
  readonly retryMsMax: number
}

/** Strangers can name keys that nobody has: for their sake it is read no more often than this. */
const SEARCH_MS = 10_000

/**
 * The public keys of who issues tokens. They are read when a token is to be checked and they have got old, or have not the key that it
 * names. Where that fails, the last ones that could be had go on to count.
 */
export class KeySet {
  readonly #source: KeySetSource
  readonly #times: KeySetTimes
  readonly #environment: Environment
  readonly #logger: Logger
  #keys: LocalJWKSet | null = null
  /** When they were read, or last tried to be; monotonic. */
  #triedMs = Number.NEGATIVE_INFINITY
  /** When they are to be read again. */
  #dueMs = Number.NEGATIVE_INFINITY
  #failures = 0
  #reading: Promise<void> | null = null

  constructor(source: KeySetSource, times: KeySetTimes, environment: Environment, logger: Logger) {
    this.#source = source
    this.#times = times
    this.#environment = environment
    this.#logger = logger
  }

  /** Reads them where it is time to. Never rejects: a failure is in the log. */
  async refresh(): Promise<void> {
    if (this.#environment.monotonicMs() >= this.#dueMs) await this.#readOnce()
  }

  /** The key of a token, by the names that its header has. Rejects with an error of jose's where there is none. */
  async keyOf(header: CompactJWSHeaderParameters, token: FlattenedJWSInput): Promise<CryptoKey> {
    await this.refresh()
    const { errors } = await import('jose')
    try {
      return await this.#find(header, token)
    } catch (error) {
      const isNew = error instanceof errors.JWKSNoMatchingKey
      if (!isNew || this.#environment.monotonicMs() - this.#triedMs < SEARCH_MS) throw error
    }
    await this.#readOnce()
    return await this.#find(header, token)
  }

  async #find(header: CompactJWSHeaderParameters, token: FlattenedJWSInput): Promise<CryptoKey> {
    if (this.#keys !== null) return await this.#keys(header, token)
    const { errors } = await import('jose')
    throw new errors.JWKSInvalid("the identity provider's signing keys (JWKS) have not been loaded yet")
  }

  #readOnce(): Promise<void> {
    this.#reading ??= this.#read().finally(() => {
      this.#reading = null
    })
    return this.#reading
  }

  async #read(): Promise<void> {
    const { refreshMs, retryMs, retryMsMax } = this.#times
    try {
      const { createLocalJWKSet } = await import('jose')
      this.#keys = createLocalJWKSet(JSON.parse(await this.#source()))
      this.#failures = 0
      this.#dueMs = this.#environment.monotonicMs() + refreshMs
    } catch (error) {
      const waitMs = Math.min(retryMsMax, retryMs * 2 ** this.#failures++)
      this.#dueMs = this.#environment.monotonicMs() + waitMs
      this.#logger.warn("failed to load the identity provider's signing keys (JWKS)", {
        reason: error instanceof Error ? error.message : String(error),
        usingCachedKeys: this.#keys !== null,
      })
    }
    this.#triedMs = this.#environment.monotonicMs()
  }
}
