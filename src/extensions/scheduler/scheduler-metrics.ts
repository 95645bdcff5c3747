import type { SystemMetric } from '../../machine/system/system-metric.ts'

/** The numbers that the machine of schedules tells. */
export type SchedulerCounts = Readonly<
  Record<'held' | 'runs' | 'failed' | 'missed' | 'lateness' | 'setBack', number>
>

type Told = readonly [name: string, type: SystemMetric['type'], help: string]

const TOLD: Readonly<Record<keyof SchedulerCounts, Told>> = {
  held: ['millrace_schedules', 'gauge', 'Number of schedules.'],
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

export const SCHEDULER_METRICS: readonly SystemMetric[] = Object.values(TOLD).map(([name, type, help]) => ({
  name,
  type,
  labels: [],
  help,
}))

/** The number that a metric tells. */
export function countOf(metric: string): keyof SchedulerCounts {
  return (Object.keys(TOLD) as (keyof SchedulerCounts)[]).find((count) => TOLD[count][0] === metric)!
}
