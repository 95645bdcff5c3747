import type { Environment } from '../base/environment.ts'
import { sleep } from '../base/timing.ts'

/** Limits the rate at which a backup copies bytes. */
export class BackupThrottle {
  readonly #environment: Environment
  readonly #bytesPerSecond: number | null
  #dueMs = 0

  /** Pass null as `bytesPerSecond` for no limit. */
  constructor(environment: Environment, bytesPerSecond: number | null) {
    this.#environment = environment
    this.#bytesPerSecond = bytesPerSecond
  }

  /** Accounts for `byteLength` copied bytes, and resolves when the rate limit allows more. */
  async consume(byteLength: number): Promise<void> {
    if (this.#bytesPerSecond === null) return
    const nowMs = this.#environment.monotonicMs()
    this.#dueMs = Math.max(this.#dueMs, nowMs) + (byteLength * 1000) / this.#bytesPerSecond
    await sleep(this.#environment, this.#dueMs - nowMs)
  }
}
