import type { Histogram } from '../../../base/histogram.ts'
import type { DecisionContext } from '../../state-machine.ts'

/** Declares a metric of a built-in service, which the broker exposes at /metrics. */
export interface ServiceMetric {
  /** The Prometheus name: `millrace_`, the subject, the unit, and `_total` for counters. */
  readonly name: string
  readonly type: 'counter' | 'gauge' | 'histogram'
  readonly labels: readonly string[]
  /** A one-sentence description. It must match docs/reference/metrics.md. */
  readonly help: string
  /** Whether the service limits the number of series itself. Default: the broker keeps 100. */
  readonly isBounded?: boolean
}

/**
 * One state machine's value of a metric for one set of labels. A sample with a missing label is added to the
 * series `__other`.
 */
export interface ServiceSample {
  readonly labels: Readonly<Record<string, string>>
  /** For a histogram, this is the sum of its observations. */
  readonly value: number
  /** The buckets of a histogram. */
  readonly histogram?: Histogram
}

/** The time at which metrics are read. */
export type ScrapeTime = Pick<DecisionContext, 'wallMs' | 'monotonicMs'>

/** Declares one metric for each field of a service's statistics. All of them have the same `labels`. */
export function metricsByField<Field extends string>(
  specs: Record<Field, readonly [name: string, type: ServiceMetric['type'], help: string]>,
  labels: readonly string[] = [],
): readonly (ServiceMetric & { readonly field: Field })[] {
  return (Object.keys(specs) as Field[]).map((field) => {
    const [name, type, help] = specs[field]
    return { name, type, labels, help, field }
  })
}
