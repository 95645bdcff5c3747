/** A metric of a system, which the broker shows at /metrics. */
export interface SystemMetric {
  /** The name in Prometheus' form: `millrace_`, the thing, its unit, and `_total` behind counters. */
  readonly name: string
  readonly type: 'counter' | 'gauge'
  readonly labels: readonly string[]
  /** The description, one sentence; docs/reference/metrics.md says the same. */
  readonly help: string
}

/** The value of a metric for one set of labels, in one machine. A sample that lacks a label is added to the series `__other`. */
export interface SystemSample {
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}
