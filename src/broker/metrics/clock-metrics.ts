import { type MetricSource, scalarMetric } from './metric-family.ts'

/** The result of comparing this broker's system clock with those of the other brokers. */
export interface ClockState {
  readonly skewMs: number
  readonly isTrusted: boolean
}

/** Returns the metrics for the skew between this broker's clock and the cluster time. */
export function clockMetrics(clock: ClockState): MetricSource {
  return {
    families: [
      scalarMetric(
        'gauge',
        'millrace_clock_trusted',
        '1 if the system clock agrees with the cluster time, otherwise 0. While it is 0, this broker deletes nothing by age.',
        () => (clock.isTrusted ? 1 : 0),
      ),
      scalarMetric(
        'gauge',
        'millrace_clock_skew_seconds',
        'How far the system clock is ahead of the cluster time, in seconds. Negative if it is behind. 0 if it is within 10 s, or if the cluster time is unknown.',
        () => clock.skewMs / 1000,
      ),
    ],
  }
}
