import type { ServiceMetric, ServiceSample } from '../../state-machine/service/service-metric.ts'
import type { MetricFamily, MetricSample, MetricSource } from './metric-family.ts'
import { OVERFLOW_LABEL } from './topic-metrics.ts'

/** The metric definitions and current samples that a built-in service provides. */
export interface ServiceMetricProvider {
  readonly metrics: readonly ServiceMetric[]
  /** Returns the samples of a metric from all of the service's state machines that this broker leads. */
  samples(metric: string): Iterable<ServiceSample>
}

/** The maximum number of series per service metric, not counting the `__other` series that sums the rest. */
const SERIES_MAX = 100

/** Returns the metrics that the built-in services define themselves. */
export function serviceMetrics(services: Iterable<ServiceMetricProvider>): MetricSource {
  return {
    families: Array.from(services, (service) =>
      service.metrics.map((metric) => ({ ...metric, read: createBoundedReader(service, metric) })),
    ).flat(),
  }
}

/**
 * Returns a function that reads a metric with at most `SERIES_MAX` series, and sums the rest into `__other`.
 * A label set keeps its series for as long as it has samples, so that series keep their meaning across
 * scrapes.
 */
function createBoundedReader(
  service: ServiceMetricProvider,
  { name, labels }: ServiceMetric,
): MetricFamily['read'] {
  let reportedIds = new Set<string>()
  const overflowLabels = Object.fromEntries(labels.map((label) => [label, OVERFLOW_LABEL]))
  return () => {
    const sums = new Map<string, MetricSample>()
    for (const sample of service.samples(name)) {
      const id = JSON.stringify(labels.map((label) => sample.labels[label]))
      sums.set(id, { labels: sample.labels, value: sample.value + (sums.get(id)?.value ?? 0) })
    }
    reportedIds = new Set([...reportedIds].filter((id) => sums.has(id)))
    const samples: MetricSample[] = []
    let overflowSum: number | null = null
    for (const [id, sum] of sums)
      if (
        labels.every((label) => label in sum.labels) &&
        (reportedIds.has(id) || reportedIds.size < SERIES_MAX)
      ) {
        reportedIds.add(id)
        samples.push(sum)
      } else overflowSum = (overflowSum ?? 0) + sum.value
    return overflowSum === null ? samples : [...samples, { labels: overflowLabels, value: overflowSum }]
  }
}

const PAUSED_DEFINITIONS_METRIC: ServiceMetric = {
  name: 'millrace_service_paused_definitions',
  type: 'gauge',
  labels: ['service'],
  help: 'Definitions (such as webhooks, schedules or delay topics) that are paused because their owner lacks a permission or their target topic has fence.required.',
}

/**
 * Returns the gauge of paused webhooks, schedules and other service definitions. `monitor` is null if the
 * broker hosts no services.
 */
export function pausedDefinitionMetrics(
  monitor: { samples(): Iterable<ServiceSample> } | null,
): MetricSource {
  return serviceMetrics([{ metrics: [PAUSED_DEFINITIONS_METRIC], samples: () => monitor?.samples() ?? [] }])
}
