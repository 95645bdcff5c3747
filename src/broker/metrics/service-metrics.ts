import { getOrCreate } from '../../base/collections.ts'
import { Histogram } from '../../base/histogram.ts'
import type { MemoryLevel } from '../../base/memory-pool.ts'
import type { LinkServiceStatus } from '../../model/broker/link.ts'
import type { RunningService } from '../../state-machine/service/define-service.ts'
import type { MemoryUsage } from '../../state-machine/service/memory-budget.ts'
import { LIMIT_CONFIGS } from '../../state-machine/service/memory-budget.ts'
import type { ServiceMetric } from '../../state-machine/service/status/service-metric.ts'
import type { ServiceStatus } from '../../state-machine/service/status/service-status.ts'
import type { MetricFamily, MetricSample, Series } from './metric-family.ts'
import { counterBy, gauge, gaugeBy, histogramSamples, metricsPer } from './metric-family.ts'
import { OVERFLOW_LABEL } from './topic-metrics.ts'

type ServiceMetricProvider = Pick<ServiceStatus, 'metrics' | 'samplesByPartition'>

/** The maximum number of series per service metric, not counting the `__other` series that sums the rest. */
const SERIES_MAX = 100

/** Returns the metrics that the built-in services define themselves. */
export function serviceMetrics(services: Iterable<ServiceMetricProvider>): MetricFamily[] {
  return [...services].flatMap((service) =>
    service.metrics.map((metric) => ({
      ...metric,
      read:
        metric.type === 'histogram'
          ? () => readHistograms(service, metric)
          : createBoundedReader(service, metric),
    })),
  )
}

/** Reads a histogram, and merges the samples that have the same labels. The service must bound their number. */
function* readHistograms(
  service: ServiceMetricProvider,
  { name }: ServiceMetric,
): Iterable<MetricSample | null> {
  const merged = new Map<string, Histogram>()
  for (const samples of service.samplesByPartition(name))
    for (const { labels, histogram } of [...samples]) {
      getOrCreate(merged, JSON.stringify(labels), () => new Histogram(histogram!.bounds)).add(histogram!)
      yield null
    }
  for (const [labels, histogram] of merged) yield* histogramSamples(JSON.parse(labels), histogram, 1)
}

/**
 * Returns a function that reads a metric with at most `SERIES_MAX` series, and sums the rest into `__other`.
 * A label set keeps its series for as long as it has samples, so that series keep their meaning across
 * scrapes.
 */
function createBoundedReader(
  service: ServiceMetricProvider,
  { name, labels, isBounded }: ServiceMetric,
): MetricFamily['read'] {
  let reportedIds = new Set<string>()
  const overflowLabels = Object.fromEntries(labels.map((label) => [label, OVERFLOW_LABEL]))
  return function* () {
    const sums = new Map<string, MetricSample>()
    for (const samples of service.samplesByPartition(name))
      for (const sample of [...samples]) {
        const id = JSON.stringify(labels.map((label) => sample.labels[label]))
        sums.set(id, { labels: sample.labels, value: sample.value + (sums.get(id)?.value ?? 0) })
        yield null
      }
    reportedIds = new Set([...reportedIds].filter((id) => sums.has(id)))
    let overflowSum: number | null = null
    for (const [id, sum] of sums)
      if (
        labels.every((label) => label in sum.labels) &&
        // A user can name a resource `__other`, and a scrape must not have the same series twice.
        (labels.length === 0 || labels.some((label) => sum.labels[label] !== OVERFLOW_LABEL)) &&
        (isBounded || reportedIds.has(id) || reportedIds.size < SERIES_MAX)
      ) {
        reportedIds.add(id)
        yield sum
      } else overflowSum = (overflowSum ?? 0) + sum.value
    if (overflowSum !== null) yield { labels: overflowLabels, value: overflowSum }
  }
}

/** Returns the gauge of paused webhooks, schedules and other definitions. `read` counts them by service. */
export function pausedDefinitionMetric(read: () => Iterable<Series>): MetricFamily {
  return gaugeBy(
    ['service'],
    'millrace_service_paused_definitions',
    'Definitions (such as webhooks, schedules or delay topics) that are paused because their owner lacks a permission or their target topic has fence.required.',
    read,
  )
}

/** Returns the metrics for the counter namespaces and rate limit domains that this broker syncs over links. */
export function linkServiceMetrics(read: () => readonly LinkServiceStatus[]): MetricFamily[] {
  const per = (isReported: (status: LinkServiceStatus) => boolean) =>
    metricsPer<LinkServiceStatus>(['link', 'service', 'name'], () =>
      read()
        .filter(isReported)
        .map((status) => [status.link, status.service, status.name, status]),
    )
  return [
    per(({ isPaused }) => !isPaused).gauge(
      'millrace_link_service_up',
      '1 if a counter namespace or rate limit domain was synced with the other cluster in the last 10 seconds and has no error, otherwise 0. Absent while the link is paused.',
      ({ ageMs, error }) => Number(error === null && ageMs !== null && ageMs < 10_000),
    ),
    per(({ ageMs }) => ageMs !== null).gauge(
      'millrace_link_service_sync_age_seconds',
      'Time since this broker last completed a sync of a counter namespace or rate limit domain with the other cluster. Absent before the first sync.',
      ({ ageMs }) => ageMs! / 1_000,
    ),
  ]
}

/** Returns the metrics for the memory usage and limits of the built-in services. */
export function serviceMemoryMetrics(
  services: ReadonlyMap<string, RunningService>,
  budgetBytes: () => number,
): MetricFamily[] {
  const perPool = metricsPer<MemoryUsage>(['service', 'partition', 'pool'], function* () {
    for (const [service, host] of services)
      for (const usage of host.status.memoryUsage()) yield [service, usage.partition, usage.pool, usage]
  })
  return [
    gauge(
      'millrace_service_memory_budget_bytes',
      'The effective value of service.memory.bytes, which is that of the smallest broker.',
      budgetBytes,
    ),
    perPool.gauge(
      'millrace_service_memory_bytes',
      'Estimated memory in use by each partition of a built-in service that this broker leads.',
      ({ usedBytes }) => usedBytes,
    ),
    perPool.gauge(
      'millrace_service_memory_limit_bytes',
      'Memory that each partition of a built-in service may use now. It falls when other partitions borrow memory.',
      ({ capacityBytes }) => capacityBytes,
    ),
    counterBy(
      ['service', 'limit'],
      'millrace_service_memory_rejections_total',
      'Times that a built-in service rejected or postponed new state, by the config whose limit was reached.',
      function* () {
        for (const [service, { budget }] of services)
          for (const [level, limit] of Object.entries(LIMIT_CONFIGS))
            yield [service, limit, budget.rejections[level as MemoryLevel]]
      },
    ),
    gaugeBy(
      ['service'],
      'millrace_service_idempotency_key_bytes',
      "Memory for callers' idempotency keys of jobs and counter increments, in the partitions that this broker leads.",
      () => Array.from(services, ([service, { budget }]): Series => [service, budget.receipts.usedBytes]),
    ),
    gaugeBy(
      ['service'],
      'millrace_service_idempotency_key_usage_ratio',
      "Highest fraction that any user's idempotency keys of jobs or counter increments take of the memory available to them. At 1, new keys are rejected.",
      () => Array.from(services, ([service, { budget }]): Series => [service, budget.receipts.usageRatio]),
    ),
    gaugeBy(
      ['service'],
      'millrace_service_blocked_targets',
      "Unavailable topic partitions that have filled their share of a built-in service's output buffer. Work for them is postponed.",
      () => Array.from(services, ([service, host]): Series => [service, host.status.blockedTargetCount()]),
    ),
  ]
}
