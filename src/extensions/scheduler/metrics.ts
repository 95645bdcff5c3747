import { metricsByField } from '../../state-machine/service/status/service-metric.ts'

export const SCHEDULER_METRICS = metricsByField({
  schedules: ['millrace_schedules', 'gauge', 'Number of schedules.'],
  runs: ['millrace_schedule_runs_total', 'counter', 'Schedule runs fired.'],
  failed: [
    'millrace_schedule_failed_total',
    'counter',
    'Schedule runs that failed permanently: the job failed, the deadline passed, or the record could not be written.',
  ],
  blocked: [
    'millrace_schedule_blocked_runs',
    'gauge',
    'Schedule runs that cannot enqueue their job because the queue is full or missing, or whose job no worker can run.',
  ],
  missed: [
    'millrace_schedule_missed_total',
    'counter',
    'Schedule runs skipped because they were late (misfire policy), the previous run was unfinished (overlap policy), or their dependencies share no scheduled time or are over 100 runs apart.',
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
})
