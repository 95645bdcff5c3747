import type { ServiceMetric } from '../../state-machine/service/service-metric.ts'

/** The values that the scheduler exports as metrics. */
export type SchedulerCounts = Readonly<
  Record<'schedules' | 'runs' | 'failed' | 'missed' | 'lateness' | 'setBack', number>
>

type MetricSpec = readonly [name: string, type: ServiceMetric['type'], help: string]

const METRIC_SPECS: Readonly<Record<keyof SchedulerCounts, MetricSpec>> = {
  schedules: ['millrace_schedules', 'gauge', 'Number of schedules.'],
  runs: ['millrace_schedule_runs_total', 'counter', 'Schedule runs fired.'],
  failed: [
    'millrace_schedule_failed_total',
    'counter',
    'Schedule runs that failed permanently: the last attempt failed, the deadline passed, or the record could not be written.',
  ],
  missed: [
    'millrace_schedule_missed_total',
    'counter',
    'Schedule runs skipped because they were late (misfire policy), the previous run was unfinished (overlap policy), or their dependencies share no scheduled time.',
  ],
  lateness: [
    'millrace_schedule_lateness_seconds_total',
    'counter',
    'Total time between when schedule runs were due and when they fired, in seconds.',
  ],
  setBack: [
    'millrace_schedule_clock_set_back_total',
    'counter',
    'Times the scheduler detected that the system clock moved back by more than a minute.',
  ],
}

export const SCHEDULER_METRICS: readonly ServiceMetric[] = Object.values(METRIC_SPECS).map(
  ([name, type, help]) => ({
    name,
    type,
    labels: [],
    help,
  }),
)

/** Returns the field of `SchedulerCounts` that holds the value of a metric. */
export function countKeyOfMetric(metric: string): keyof SchedulerCounts {
  return (Object.keys(METRIC_SPECS) as (keyof SchedulerCounts)[]).find(
    (key) => METRIC_SPECS[key][0] === metric,
  )!
}
