import type { MemoryLevel } from '../../state-machine/service/memory-account.ts'
import { LIMIT_CONFIGS, type MemoryUsage } from '../../state-machine/service/memory-budget.ts'
import type { MetricSample, MetricSource } from './metric-family.ts'

/** The memory usage and rejection counters that a built-in service exposes for metrics. */
export interface ServiceMemoryStats {
  readonly budget: { readonly rejections: Readonly<Record<MemoryLevel, number>> }
  memoryUsage(): Iterable<MemoryUsage>
  blockedTargetCount(): number
}

/** Returns the metrics for the memory usage and limits of the built-in services. */
export function serviceMemoryMetrics(services: ReadonlyMap<string, ServiceMemoryStats>): MetricSource {
  function* usageSamples(field: 'usedBytes' | 'capacityBytes'): Iterable<MetricSample> {
    for (const [service, host] of services)
      for (const poolUsage of host.memoryUsage())
        yield {
          labels: { service, partition: poolUsage.partition, pool: poolUsage.pool },
          value: poolUsage[field],
        }
  }
  return {
    families: [
      {
        name: 'millrace_service_memory_bytes',
        type: 'gauge',
        labels: ['service', 'partition', 'pool'],
        help: 'Estimated memory in use by each partition of a built-in service that this broker leads.',
        read: () => usageSamples('usedBytes'),
      },
      {
        name: 'millrace_service_memory_limit_bytes',
        type: 'gauge',
        labels: ['service', 'partition', 'pool'],
        help: 'Part of service.memory.bytes that each partition of a built-in service may use.',
        read: () => usageSamples('capacityBytes'),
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
