import { getOrCreate } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { WebhookError } from '../http/problems.ts'

const MINUTE_MS = 60_000

/** The amounts that one tenant may use on one broker, per fixed window. */
const QUOTAS = {
  /** Changes are written to the log, and test events reach other people's servers. */
  changes: { amountMax: 60, windowMs: MINUTE_MS, message: 'you can make 60 changes per minute' },
  searchMs: {
    amountMax: 20_000,
    windowMs: MINUTE_MS,
    message: 'you have loaded too many attempts in this minute',
  },
  /** Each replayed message adds to the attempts topic. */
  replayed: {
    amountMax: 10_000,
    windowMs: 60 * MINUTE_MS,
    message: 'you can resend 10,000 messages per hour',
  },
} as const

type Quota = keyof typeof QUOTAS

/** Limits the work that each tenant causes through the portal on this broker. */
export class TenantQuotas {
  readonly #environment: Environment
  readonly #windows = new Map<Quota, { readonly endMs: number; readonly used: Map<string, number> }>()
  /** The tenants that have searches in progress or waiting. */
  readonly #searches = new Map<string, { readonly queue: SerialQueue; count: number }>()

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /**
   * Adds to a tenant's usage.
   * @throws WebhookError with status 429, without adding, if the usage would exceed the quota
   */
  spend(tenant: string, quota: Quota, amount: number): void {
    const used = this.#usage(quota)
    const total = (used.get(tenant) ?? 0) + amount
    const { amountMax, message } = QUOTAS[quota]
    if (total > amountMax) throw new WebhookError('too-many-changes', `${message}: wait, then try again`)
    used.set(tenant, total)
  }

  /** Runs a search of the attempt log after the tenant's earlier ones, and charges its duration. */
  async search<Result>(tenant: string, run: () => Promise<Result>): Promise<Result> {
    const searches = getOrCreate(this.#searches, tenant, () => ({ queue: new SerialQueue(), count: 0 }))
    searches.count++
    try {
      return await searches.queue.run(() => this.#timed(tenant, run))
    } finally {
      if (--searches.count === 0) this.#searches.delete(tenant)
    }
  }

  async #timed<Result>(tenant: string, run: () => Promise<Result>): Promise<Result> {
    this.spend(tenant, 'searchMs', 0)
    const startMs = this.#environment.monotonicMs()
    try {
      return await run()
    } finally {
      const used = this.#usage('searchMs')
      used.set(tenant, (used.get(tenant) ?? 0) + this.#environment.monotonicMs() - startMs)
    }
  }

  #usage(quota: Quota): Map<string, number> {
    const nowMs = this.#environment.monotonicMs()
    if (nowMs >= (this.#windows.get(quota)?.endMs ?? nowMs))
      this.#windows.set(quota, { endMs: nowMs + QUOTAS[quota].windowMs, used: new Map() })
    return this.#windows.get(quota)!.used
  }
}
