import { groupBy } from '../../../src/base/collections.ts'

/** The time of an event at a client. `order` numbers the events of all clients, and needs no clock. */
export interface Instant {
  readonly order: number
  readonly ms: number
}

/** A lease as the clients observed it. The broker granted it between `requested` and `received`. */
export interface ObservedLease {
  readonly group: string | undefined
  /** When the take was first sent. Any of its retries may have returned the lease. */
  readonly requested: Instant
  readonly received: Instant
  /** The lease was still live at this `order`, because the broker accepted a report that was sent then. */
  heldOrder: number
}

/** A span of `order` in which a queue was certainly paused. */
export interface Pause {
  readonly start: number
  end: number
}

interface RateLimit {
  readonly limit: number
  readonly window: '1s'
}

/** The settings of a queue that limit its starts. */
export interface QueueLimits {
  readonly concurrency?: number
  readonly group_concurrency?: number
  readonly rate_limit?: RateLimit
  readonly group_rate_limit?: RateLimit
}

export type LimitRule = 'concurrency' | 'group-concurrency' | 'rate' | 'group-rate' | 'started-while-paused'

/** The tolerated difference between the clocks of a client and a broker. */
export const CLOCK_ERROR_MS = 10
const WINDOW_MS = 1_000

/**
 * Yields the limits that one queue's leases have exceeded. A lease counts only if the observations prove it,
 * so lost responses and failovers cannot cause a false report.
 */
export function* exceededLimits(
  leases: readonly ObservedLease[],
  limits: QueueLimits,
  pauses: readonly Pause[],
): Generator<readonly [LimitRule, string], void, undefined> {
  const groups = [...groupBy(leases, ({ group }) => group)].flatMap(([name, own]) => (name ? [own] : []))
  const checks = [
    ['concurrency', limits.concurrency, [leases], liveCountMax],
    ['group-concurrency', limits.group_concurrency, groups, liveCountMax],
    ['rate', limits.rate_limit?.limit, [leases], startCountMax],
    ['group-rate', limits.group_rate_limit?.limit, groups, startCountMax],
  ] as const
  for (const [rule, limit, scopes, countOf] of checks) {
    if (limit === undefined) continue
    const count = Math.max(0, ...scopes.map(countOf))
    if (count > limit) yield [rule, `had ${count} leases, but the limit is ${limit}`]
  }
  for (const { start, end } of pauses)
    if (leases.some(({ requested, received }) => requested.order > start && received.order < end))
      yield ['started-while-paused', 'granted a lease while it was paused']
}

/** Returns the largest number of leases that were certainly live at the same time. */
function liveCountMax(leases: readonly ObservedLease[]): number {
  const changes = leases
    .filter(({ received, heldOrder }) => heldOrder > received.order)
    .flatMap(({ received, heldOrder }) => [[received.order, 1] as const, [heldOrder, -1] as const])
    .sort(([a], [b]) => a - b)
  let count = 0
  let countMax = 0
  for (const [, change] of changes) {
    count += change
    countMax = Math.max(countMax, count)
  }
  return countMax
}

/** Returns the largest number of leases that certainly started within one window. */
function startCountMax(leases: readonly ObservedLease[]): number {
  const sorted = [...leases].sort((a, b) => a.requested.ms - b.requested.ms)
  let countMax = 0
  for (const [first, { requested }] of sorted.entries()) {
    const endMs = requested.ms + WINDOW_MS - 2 * CLOCK_ERROR_MS
    let count = 0
    for (let index = first; index < sorted.length && sorted[index]!.requested.ms < endMs; index++)
      if (sorted[index]!.received.ms < endMs) count++
    countMax = Math.max(countMax, count)
  }
  return countMax
}
