import type { QuotaClient } from './quota-levels.ts'

/** The maximum number of counters labeled with a specific user and client id. */
const NAMED_COUNTERS_MAX = 100
const OTHER = '__other'

/**
 * How often and for how long in total a quota has throttled a client. An empty user or client id stands for
 * all of them.
 */
interface ThrottleCounter extends QuotaClient {
  readonly quota: string
  count: number
  totalMs: number
}

/**
 * Throttling metrics per quota and client. To bound cardinality, clients beyond the first 100 counters share
 * one counter per quota.
 */
export class ThrottleCounters {
  readonly #counters = new Map<string, ThrottleCounter>()

  get all(): Iterable<ThrottleCounter> {
    return this.#counters.values()
  }

  record(quota: string, client: QuotaClient, ms: number): void {
    const counter = this.#counterOf(quota, client)
    counter.count++
    counter.totalMs += ms
  }

  #counterOf(quota: string, { user, clientId }: QuotaClient): ThrottleCounter {
    const key = JSON.stringify([quota, user, clientId])
    const existing = this.#counters.get(key)
    if (existing !== undefined) return existing
    if (this.#counters.size >= NAMED_COUNTERS_MAX && clientId !== OTHER)
      return this.#counterOf(quota, { user: OTHER, clientId: OTHER })
    const counter = { quota, user, clientId, count: 0, totalMs: 0 }
    this.#counters.set(key, counter)
    return counter
  }
}
