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
  /** Yields the current samples. Other work can run before a family, and wherever the family yields null. */
  read(): Iterable<MetricSample | null>
}

/** A group of metric families that share an optional preparation step. */
export interface MetricSource {
  readonly families: readonly MetricFamily[]
  /** Runs before every scrape, to fetch asynchronous values or compute values that several families share. */
  prepare?(): void | Promise<void>
}

const MS_PER_SECOND = 1000

/** One series of a metric: its label values in the order of the label names, followed by what it measures. */
export type Series<Value = number> = readonly [...labelValues: (string | number)[], value: Value]

/** Returns the functions that define metrics with one series for each item, such as each topic. */
export function metricsPer<Item>(labels: readonly string[], items: () => Iterable<Series<Item>>) {
  const define =
    (type: 'counter' | 'gauge') =>
    (name: string, help: string, measure: (item: Item) => number): MetricFamily => ({
      name,
      type,
      labels,
      help,
      read: () =>
        Array.from(items(), (series) => ({
          labels: Object.fromEntries(labels.map((label, index) => [label, series[index]])) as Labels,
          value: measure(series.at(-1) as Item),
        })),
    })
  return { counter: define('counter'), gauge: define('gauge') }
}

const UNLABELED = metricsPer([], () => [[null]])
/** Defines a Prometheus counter with a single series. */
export const counter = UNLABELED.counter
/** Defines a Prometheus gauge with a single series. */
export const gauge = UNLABELED.gauge

/** Defines a Prometheus counter with labels. */
export function counterBy(labels: string[], name: string, help: string, read: () => Iterable<Series>) {
  return metricsPer(labels, read).counter(name, help, (value) => value)
}

/** Defines a Prometheus gauge with labels. */
export function gaugeBy(labels: string[], name: string, help: string, read: () => Iterable<Series>) {
  return metricsPer(labels, read).gauge(name, help, (value) => value)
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

/** Adds a first label value to each series. */
export function prefixed(labelValue: string, series: Iterable<Series>): Series[] {
  return Array.from(series, (rest) => [labelValue, ...rest])
}
