import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { sleep } from '../../base/timing.ts'
import { changeEntry, type SecurityStore, syncSecurityStore } from '../../security/security-store.ts'

const KEY_NAME = 'key'
/**
 * The field that preserves the brokers' first shared login key after a rotation, to derive fake SCRAM salts
 * for unknown users. That key is no longer valid for logins.
 */
const DECOY_FIELD = 'decoy'
const KEY_BYTES = 32
const BARRIER_NONCE_BYTES = 8
const RETRY_MS = 1_000

/**
 * The secret with which brokers log in to each other's Kafka listeners. The first broker that needs it
 * generates it. It is stored in the metadata log and redacted for every client that reads that log.
 */
export class ClusterKey {
  readonly #store: SecurityStore
  readonly #environment: Environment
  readonly #logger: Logger
  #cached: { readonly text: string; readonly bytes: Buffer } | null = null

  constructor(store: SecurityStore, environment: Environment, logger: Logger) {
    this.#store = store
    this.#environment = environment
    this.#logger = logger
  }

  /**
   * The secret with which brokers log in to each other, or null if there is none yet. It is the same object
   * until it is rotated.
   */
  get bytes(): Buffer | null {
    const text = this.#readField(KEY_NAME)
    if (text === undefined) return null
    if (this.#cached?.text !== text) this.#cached = { text, bytes: Buffer.from(text, 'base64') }
    return this.#cached.bytes
  }

  /**
   * The secret from which fake SCRAM salts for unknown users are derived. It survives key rotation, because
   * changing salts would reveal which users exist.
   */
  get decoySecret(): Buffer | null {
    const text = this.#readField(DECOY_FIELD)
    return text === undefined ? this.bytes : Buffer.from(text, 'base64')
  }

  /**
   * Replaces the secret with which brokers log in to each other. Resolves to null when all reachable brokers
   * use the new one, or to the reason for the failure.
   */
  async rotate(): Promise<string | null> {
    const decoy = this.#readField(DECOY_FIELD) ?? this.#readField(KEY_NAME) ?? null
    const fields = [
      [KEY_NAME, this.#randomBase64(KEY_BYTES)],
      [DECOY_FIELD, decoy],
    ] as const
    return changeEntry(this.#store, { table: 'cluster-key', name: KEY_NAME, fields })
  }

  #readField(name: string): string | undefined {
    return this.#store.entries('cluster-key').get(KEY_NAME)?.get(name)
  }

  /**
   * Creates the brokers' shared login key if the cluster has none, retrying until it is stored. If two
   * brokers create a key concurrently, the last write wins, so callers must not cache `bytes`.
   */
  async ensure(): Promise<void> {
    while (this.bytes === null) {
      // Catch up first: the key may already exist in metadata that this broker has not received yet.
      const error =
        (await syncSecurityStore(this.#store, this.#randomBase64(BARRIER_NONCE_BYTES))) ??
        (await this.#createIfMissing())
      if (error === null) return
      this.#logger.warn("failed to store the cluster's secret key in the metadata log; will retry", {
        reason: error,
      })
      await sleep(this.#environment, RETRY_MS)
    }
  }

  async #createIfMissing(): Promise<string | null> {
    if (this.bytes !== null) return null
    const text = this.#randomBase64(KEY_BYTES)
    return changeEntry(this.#store, { table: 'cluster-key', name: KEY_NAME, fields: [[KEY_NAME, text]] })
  }

  #randomBase64(byteCount: number): string {
    return this.#environment.randomBytes(byteCount).toString('base64')
  }
}
