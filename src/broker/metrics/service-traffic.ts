import type { TimeSlice } from '../../base/time-slice.ts'
import {
  METERED_SERVICES,
  type MeteredService,
  type SERVICE_FIGURES,
  type ServicePart,
  type ServiceTraffic,
} from '../../model/broker/service-traffic.ts'
import type { ServiceStatus } from '../../state-machine/service/status/service-status.ts'

/** The running services by name, and the counts of outbox rows. */
export interface MeteredServices {
  readonly hosts: ReadonlyMap<string, { readonly status: ServiceStatus }>
  readonly relayedRows: { readonly applied: number; readonly failed: number }
}

/** Adds up a metric's samples, or only those with this `state` label. */
type Sum<Result = number> = (metric: string, state?: string) => Result

/** How to read each service's figures. `host` is the name in its manifest. */
export const SERVICE_SOURCES: {
  readonly [Service in MeteredService]: {
    readonly host: string
    /** Set for the services whose topics an outbox relay creates even if the application does not use them. */
    isEmpty?(sum: Sum, hasSamples: (metric: string) => boolean): boolean
    read(
      sum: Sum<Promise<number>>,
      services: MeteredServices,
    ): Promise<Record<keyof (typeof SERVICE_FIGURES)[Service], number>>
  }
} = {
  jobs: {
    host: 'jobs',
    isEmpty: (_, hasSamples) => !hasSamples('millrace_jobs'),
    read: async (sum) => ({
      enqueued: await sum('millrace_jobs_enqueued_total'),
      completed: await sum('millrace_jobs_completed_total'),
      failed: (await sum('millrace_jobs_failed_total')) + (await sum('millrace_jobs_retried_total')),
      waiting_count: await sum('millrace_jobs', 'waiting'),
      failed_count: await sum('millrace_jobs', 'failed'),
    }),
  },
  schedules: {
    host: 'scheduler',
    read: async (sum) => ({
      fired: await sum('millrace_schedule_runs_total'),
      missed: await sum('millrace_schedule_missed_total'),
      failed: await sum('millrace_schedule_failed_total'),
    }),
  },
  webhooks: {
    host: 'webhooks',
    read: async (sum) => {
      // Both sums start in the same event loop iteration, so their difference is exact.
      const metric = 'millrace_webhook_attempts_total'
      const [delivered, all] = await Promise.all([sum(metric, 'delivered'), sum(metric)])
      return { delivered, failed: all - delivered }
    },
  },
  limits: {
    host: 'rate-limiter',
    read: async (sum) => ({
      allowed: await sum('millrace_limit_allowed_total'),
      rejected: await sum('millrace_limit_rejected_total'),
    }),
  },
  counters: {
    host: 'counters',
    isEmpty: (sum, hasSamples) =>
      !hasSamples('millrace_counters') &&
      sum('millrace_counter_sketches') + sum('millrace_counter_skipped_records_total') === 0,
    read: async (sum) => ({
      increments: await sum('millrace_counter_increments_total'),
      skipped: await sum('millrace_counter_skipped_records_total'),
    }),
  },
  locks: {
    host: 'locks',
    read: async (sum) => ({
      acquired: await sum('millrace_lock_grants_total'),
      expired: await sum('millrace_lock_expired_total'),
      held_count: await sum('millrace_locks_held'),
      waiting_count: await sum('millrace_lock_waiters'),
    }),
  },
  keyspace: {
    host: 'keyspace',
    read: async (sum) => ({
      commands: await sum('millrace_keyspace_commands_total'),
      rolled_back: await sum('millrace_keyspace_rollbacks_total'),
      key_count: await sum('millrace_keyspace_keys'),
    }),
  },
  outbox: { host: 'relay', read: async (_, { relayedRows }) => relayedRows },
}

/** Returns the totals of the service partitions that this broker serves. */
export async function readServiceTotals(
  services: MeteredServices,
  timeSlice: TimeSlice,
): Promise<ServiceTraffic[]> {
  const totals: ServiceTraffic[] = []
  for (const service of METERED_SERVICES) {
    const { host, read } = SERVICE_SOURCES[service]
    const status = services.hosts.get(host)?.status
    const partitions = status?.partitions() ?? []
    const figures = await read(async (metric, state) => {
      const total = sumOf(status)(metric, state)
      if (timeSlice.isExpired) await timeSlice.next()
      return total
    }, services)
    // After a leader change between two sums, the figures cover no partition reliably.
    const isStable = status?.partitions().join() === partitions.join()
    totals.push({ service, partitions: isStable ? partitions : [], figures: Object.entries(figures) })
  }
  return totals
}

/** Returns the services that are known to hold nothing in the partitions that this broker serves. */
export function readEmptyServices({ hosts }: MeteredServices): ServicePart[] {
  return METERED_SERVICES.flatMap((service) => {
    const { host, isEmpty } = SERVICE_SOURCES[service]
    const status = hosts.get(host)?.status
    if (status === undefined || isEmpty === undefined) return []
    const hasSamples = (metric: string) => !status.samples(metric)[Symbol.iterator]().next().done
    return isEmpty(sumOf(status), hasSamples) ? [{ service, partitions: status.partitions() }] : []
  })
}

/**
 * Derives rates from results of `readServiceTotals`, oldest first. A leader change or a deletion resets totals, so
 * only the samples after it count. Omits a service that has no two such samples.
 */
export function serviceRates(
  samples: readonly { readonly timeMs: number; readonly services: readonly ServiceTraffic[] }[],
): ServiceTraffic[] {
  const last = samples.at(-1)!
  return last.services.flatMap((totals, index) => {
    const first = samples.findLast(
      ({ services }, at) => at === 0 || !continues(samples[at - 1]!.services[index]!, services[index]!),
    )!
    if (first === last) return []
    const seconds = (last.timeMs - first.timeMs) / 1_000
    const before = first.services[index]!.figures
    const figures = totals.figures.map(
      ([name, value], at) => [name, isGauge(name) ? value : (value - before[at]![1]) / seconds] as const,
    )
    return [{ ...totals, figures }]
  })
}

function sumOf(status: ServiceStatus | undefined): Sum {
  return (metric, state) => {
    let total = 0
    for (const { labels, value } of status?.samples(metric) ?? [])
      if (state === undefined || labels['state'] === state) total += value
    return total
  }
}

function continues(before: ServiceTraffic, after: ServiceTraffic): boolean {
  return (
    before.partitions.join() === after.partitions.join() &&
    before.figures.every(([name, value], at) => isGauge(name) || value <= after.figures[at]![1])
  )
}

function isGauge(name: string): boolean {
  return name.endsWith('_count')
}
