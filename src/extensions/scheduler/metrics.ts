import { metricsByField, type ServiceMetric } from '../../state-machine/service/status/service-metric.ts'

export const JOBS_METRIC: ServiceMetric = {
  name: 'millrace_jobs',
  type: 'gauge',
  labels: ['queue', 'state'],
  help: 'Number of jobs in each queue and state. Finished jobs count until retention removes them.',
}

export const SCHEDULER_METRICS = metricsByField({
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
  enqueuedJobs: ['millrace_jobs_enqueued_total', 'counter', 'Jobs added to queues, without duplicates.'],
  completedJobs: ['millrace_jobs_completed_total', 'counter', 'Jobs that workers completed.'],
  retriedJobs: ['millrace_jobs_retried_total', 'counter', 'Failed attempts at jobs that had attempts left.'],
  failedJobs: ['millrace_jobs_failed_total', 'counter', 'Jobs that failed permanently.'],
  expiredJobs: [
    'millrace_jobs_lease_expired_total',
    'counter',
    'Attempts at jobs that failed because the worker did not renew its lease.',
  ],
})
