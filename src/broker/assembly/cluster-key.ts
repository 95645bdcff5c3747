import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { AccessStore } from '../../security/access-store.ts'
import { catchUp } from '../../security/catch-up.ts'

const NAME = 'key'
const KEY_BYTES = 32
const MARK_BYTES = 8
const RETRY_MS = 1_000

/** The secret that the brokers of a cluster share. It is made by the first that needs it, and never told outside of the metadata. */
export class ClusterKey {
  readonly #store: AccessStore
  readonly #environment: Environment
  readonly #logger: Logger

  constructor(store: AccessStore, environment: Environment, logger: Logger) {
    this.#store = store
    this.#environment = environment
    this.#logger = logger
  }

  /** null: there is none yet. */
  get bytes(): Buffer | null {
    const text = this.#store.entries('cluster-key').get(NAME)?.get(NAME)
    return text === undefined ? null : Buffer.from(text, 'base64')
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
