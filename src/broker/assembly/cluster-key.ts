import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { AccessStore } from '../../security/access-store.ts'
import { catchUp } from '../../security/catch-up.ts'

const NAME = 'key'
/** Holds the cluster's first key after a rotation. It is no longer valid for logins. */
const DECOY = 'decoy'
const KEY_BYTES = 32
const MARK_BYTES = 8
const RETRY_MS = 1_000

/**
 * The secret with which brokers log in to each other's Kafka listeners. The first broker that needs it generates it.
 * It is stored in the metadata log and redacted for every client that reads that log.
 */
export class ClusterKey {
  readonly #store: AccessStore
  readonly #environment: Environment
  readonly #logger: Logger
  #cached: { readonly text: string; readonly bytes: Buffer } | null = null

  constructor(store: AccessStore, environment: Environment, logger: Logger) {
    this.#store = store
    this.#environment = environment
    this.#logger = logger
  }

  /** The current key, or null if there is none yet. It is the same object until the key is rotated. */
  get bytes(): Buffer | null {
    const text = this.#text(NAME)
    if (text === undefined) return null
    if (this.#cached?.text !== text) this.#cached = { text, bytes: Buffer.from(text, 'base64') }
    return this.#cached.bytes
  }

  /** The secret for the salts of unknown users. A rotation keeps it, or changed salts would reveal which users exist. */
  get decoySecret(): Buffer | null {
    const text = this.#text(DECOY)
    return text === undefined ? this.bytes : Buffer.from(text, 'base64')
  }

  /** Replaces the key. Resolves to null when all reachable brokers use the new one, or to the reason for the failure. */
  async rotate(): Promise<string | null> {
    const decoy = this.#text(DECOY) ?? this.#text(NAME) ?? null
    const texts = [
      [NAME, this.#random(KEY_BYTES)],
      [DECOY, decoy],
    ] as const
    const [refusal = null] = await this.#store.change([{ table: 'cluster-key', name: NAME, texts }])
    return refusal
  }

  #text(name: string): string | undefined {
    return this.#store.entries('cluster-key').get(NAME)?.get(name)
  }

  /** Makes the key if nobody has. Where two brokers do so at a time the later one counts, for both: so it is to be asked for each time. */
  async ensure(): Promise<void> {
    while (this.bytes === null) {
      // The key may be there already, and this broker be behind.
      const refusal = (await catchUp(this.#store, this.#random(MARK_BYTES))) ?? (await this.#write())
      if (refusal === null) return
      this.#logger.warn("failed to store the cluster's secret key in the metadata log; will retry", {
        reason: refusal,
      })
      await new Promise<void>((resolve) => this.#environment.setTimer(RETRY_MS, resolve))
    }
  }

  async #write(): Promise<string | null> {
    if (this.bytes !== null) return null
    const text = this.#random(KEY_BYTES)
    const [refusal = null] = await this.#store.change([
      { table: 'cluster-key', name: NAME, texts: [[NAME, text]] },
    ])
    return refusal
  }

  #random(byteCount: number): string {
    return this.#environment.randomBytes(byteCount).toString('base64')
  }
}
