import type { Histogram } from '../../base/histogram.ts'

type Labels = Readonly<Record<string, string | number>>

/** One line of Prometheus output. For histograms, `suffix` is appended to the metric name. */
export interface MetricSample {
  readonly labels: Labels
  readonly value: number
  readonly suffix?: 'bucket' | 'sum' | 'count'
}

/**
 * A Prometheus metric with all its series. It stores no values: `read` gets them from the measured component
 * at scrape time.
 */
export interface MetricFamily {
  /** The metric name, following Prometheus conventions: base units, and a `_total` suffix for counters. */
  readonly name: string
  readonly type: 'counter' | 'gauge' | 'histogram'
  readonly labels: readonly string[]
  /** The help text. docs/reference/metrics.md is generated from it. */
  readonly help: string
  /**
   * Returns the current samples. It is synchronous so that all metrics in a scrape reflect the same instant.
   */
  read(): Iterable<MetricSample>
}

/** A group of metric families that share an optional preparation step. */
export interface MetricSource {
  readonly families: readonly MetricFamily[]
  /** Runs before every scrape, to fetch asynchronous values or compute values that several families share. */
  prepare?(): void | Promise<void>
}

const NO_LABELS: Labels = {}
const MS_PER_SECOND = 1000

/** Creates a counter or gauge with a single series and no labels. */
export function scalarMetric(
  type: 'counter' | 'gauge',
  name: string,
  help: string,
  value: () => number,
): MetricFamily {
  return { name, type, labels: [], help, read: () => [{ labels: NO_LABELS, value: value() }] }
}

/**
 * Yields the cumulative buckets, the sum and the count of a Prometheus histogram. Bucket bounds and the sum
 * are divided by `scale`.
 */
export function* histogramSamples(labels: Labels, values: Histogram, scale: number): Iterable<MetricSample> {
  let count = 0
  for (const [index, bound] of values.bounds.entries()) {
    count += values.counts[index]!
    yield { labels: { ...labels, le: bound / scale }, value: count, suffix: 'bucket' }
  }
  count += values.counts[values.bounds.length]!
  yield { labels: { ...labels, le: '+Inf' }, value: count, suffix: 'bucket' }
  yield { labels, value: values.sum / scale, suffix: 'sum' }
  yield { labels, value: count, suffix: 'count' }
}

/** Returns the histogram samples, in seconds, for durations that were recorded in milliseconds. */
export function durationSamples(labels: Labels, values: Histogram): Iterable<MetricSample> {
  return histogramSamples(labels, values, MS_PER_SECOND)
}

/** Counts how often each value occurs. */
export function countBy<Value extends string>(values: Iterable<Value>): Map<Value, number> {
  const counts = new Map<Value, number>()
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1)
  return counts
}
