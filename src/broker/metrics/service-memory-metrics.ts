import type { MemoryLevel } from '../../machine/system/memory-account.ts'
import { LIMIT_CONFIGS, type MemoryUsage } from '../../machine/system/memory-budget.ts'
import type { MetricSource, Sample } from './metric-family.ts'

/** A service, as the memory metrics read it. */
export interface BudgetedService {
  readonly budget: { readonly rejections: Readonly<Record<MemoryLevel, number>> }
  memoryUsage(): Iterable<MemoryUsage>
  blockedTargetCount(): number
}

/** The metrics of the services' memory budget. */
export function serviceMemoryMetrics(services: ReadonlyMap<string, BudgetedService>): MetricSource {
  function* usage(field: 'usedBytes' | 'capacityBytes'): Iterable<Sample> {
    for (const [service, host] of services)
      for (const one of host.memoryUsage())
        yield { labels: { service, partition: one.partition, pool: one.pool }, value: one[field] }
  }
  return {
    families: [
      {
        name: 'millrace_service_memory_bytes',
        type: 'gauge',
        labels: ['service', 'partition', 'pool'],
        help: 'Estimated memory in use by each partition of a built-in service that this broker leads.',
        read: () => usage('usedBytes'),
      },
      {
        name: 'millrace_service_memory_limit_bytes',
        type: 'gauge',
        labels: ['service', 'partition', 'pool'],
        help: 'Part of service.memory.bytes that each partition of a built-in service may use.',
        read: () => usage('capacityBytes'),
      },
      {
        name: 'millrace_service_memory_rejections_total',
        type: 'counter',
        labels: ['service', 'limit'],
        help: 'Times that a built-in service rejected or postponed new state, by the config whose limit was reached.',
        *read() {
          for (const [service, { budget }] of services)
            for (const [level, limit] of Object.entries(LIMIT_CONFIGS))
              yield { labels: { service, limit }, value: budget.rejections[level as MemoryLevel] }
        },
      },
      {
        name: 'millrace_service_blocked_targets',
        type: 'gauge',
        labels: ['service'],
        help: "Unavailable topic partitions that have filled their share of a built-in service's outbox. Work for them is postponed.",
        read: () =>
          Array.from(services, ([service, host]) => ({
            labels: { service },
            value: host.blockedTargetCount(),
          })),
      },
    ],
  }
}
