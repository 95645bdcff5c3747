import type { Environment } from '../../../base/environment.ts'
import type { ResolveHost } from '../host-connection-limits.ts'
import { QuotaBucket, QuotaBuckets } from './quota-buckets.ts'
import { decodeQuotaEntity, encodeQuotaEntity } from './quota-entity.ts'
import type { QuotaTable } from './quota-levels.ts'

/**
 * Enforces connection_creation_rate per IP address (KIP-612). Connections above the rate are rejected and not
 * charged. Host names are resolved when the quota is set and when the broker starts.
 */
export class ConnectionQuotas {
  readonly #table: QuotaTable
  readonly #burstSeconds: number
  readonly #environment: Environment
  readonly #resolve: ResolveHost
  readonly #buckets = new QuotaBuckets((size) => new QuotaBucket(size))
  readonly #hostNameByAddress = new Map<string, string>()

  /**
   * Creates the enforcer of per-IP connection rate quotas. Call `onQuotaChanged` after every change to
   * `table`. Up to `burstSeconds` of unused quota can accumulate.
   */
  constructor(table: QuotaTable, burstSeconds: number, environment: Environment, resolve: ResolveHost) {
    this.#table = table
    this.#burstSeconds = burstSeconds
    this.#environment = environment
    this.#resolve = resolve
    for (const entity of table.keys()) this.onQuotaChanged(entity)
  }

  onQuotaChanged(entity: string): void {
    const name = decodeQuotaEntity(entity).get('ip') ?? null
    if (name === null || !this.#table.has(entity)) return
    this.#resolve(name).then(
      (addresses) => {
        for (const address of addresses) this.#hostNameByAddress.set(address, name)
      },
      () => {},
    )
  }

  /**
   * Charges a connection from `host` and returns 0, or returns the throttle time in ms if the quota is
   * exceeded.
   */
  admit(host: string): number {
    if (this.#table.size === 0) return 0
    const perSecond = this.#rateOf(host)
    if (perSecond === null) return 0
    const nowMs = this.#environment.monotonicMs()
    const size = { perSecond, burst: Math.max(1, perSecond * this.#burstSeconds) }
    const bucket = this.#buckets.getOrCreate(host, size, nowMs)
    const waitMs = bucket.waitMs(1, nowMs)
    if (waitMs === 0) bucket.charge(1, nowMs)
    return waitMs
  }

  #rateOf(host: string): number | null {
    const rate =
      this.#quotaOf(host) ?? this.#quotaOf(this.#hostNameByAddress.get(host) ?? null) ?? this.#quotaOf(null)
    return rate === undefined ? null : Number(rate)
  }

  #quotaOf(ip: string | null): string | undefined {
    return this.#table.get(encodeQuotaEntity(new Map([['ip', ip]])))?.get('connection_creation_rate')
  }
}
