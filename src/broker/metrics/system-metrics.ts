import type { SystemMetric, SystemSample } from '../../machine/system/system-metric.ts'
import type { MetricFamily, MetricSource, Sample } from './metric-family.ts'
import { OTHER } from './topic-metrics.ts'

/** A system on the log, as far as it is measured. */
export interface MeasuredSystem {
  readonly metrics: readonly SystemMetric[]
  /** The values of a metric in all machines that are led here. */
  samples(metric: string): Iterable<SystemSample>
}

/** The most series of one metric, beside the one of all others. */
const SERIES_MAX = 100

/** The metrics that systems on the log have of their own. */
export function systemMetrics(systems: Iterable<MeasuredSystem>): MetricSource {
  return {
    families: Array.from(systems, (system) =>
      system.metrics.map((metric) => ({ ...metric, read: boundedRead(system, metric) })),
    ).flat(),
  }
}

/** Reads one metric. A series of its own stays one until what it tells of is gone, so that none changes what it stands for. */
function boundedRead(system: MeasuredSystem, { name, labels }: SystemMetric): MetricFamily['read'] {
  let own = new Set<string>()
  const others = Object.fromEntries(labels.map((label) => [label, OTHER]))
  return () => {
    const sums = new Map<string, Sample>()
    for (const sample of system.samples(name)) {
      const id = JSON.stringify(labels.map((label) => sample.labels[label]))
      sums.set(id, { labels: sample.labels, value: sample.value + (sums.get(id)?.value ?? 0) })
    }
    own = new Set([...own].filter((id) => sums.has(id)))
    const shown: Sample[] = []
    let rest: number | null = null
    for (const [id, sum] of sums)
      if (labels.every((label) => label in sum.labels) && (own.has(id) || own.size < SERIES_MAX)) {
        own.add(id)
        shown.push(sum)
      } else rest = (rest ?? 0) + sum.value
    return rest === null ? shown : [...shown, { labels: others, value: rest }]
  }
}

const PAUSED: SystemMetric = {
  name: 'millrace_service_paused_definitions',
  type: 'gauge',
  labels: ['service'],
  help: 'Definitions (such as webhooks, schedules or delay topics) that are paused because their owner lacks a permission or their target topic has fence.required.',
}

/** The metric of paused definitions. `monitor` is null if the broker hosts no services. */
export function pauseMetrics(monitor: { samples(): Iterable<SystemSample> } | null): MetricSource {
  return systemMetrics([{ metrics: [PAUSED], samples: () => monitor?.samples() ?? [] }])
}
