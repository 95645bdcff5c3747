import { metricsByField, type ServiceMetric } from '../../state-machine/service/status/service-metric.ts'

export const JOBS_METRIC: ServiceMetric = {
  name: 'millrace_jobs',
  type: 'gauge',
  labels: ['queue', 'state'],
  isBounded: true,
  help: 'Number of jobs in each queue and state. Finished jobs count until retention removes them.',
}

export const JOB_COUNTERS = metricsByField({
  enqueuedJobs: ['millrace_jobs_enqueued_total', 'counter', 'Jobs added to queues, without duplicates.'],
  completedJobs: ['millrace_jobs_completed_total', 'counter', 'Jobs that workers completed.'],
  droppedResults: [
    'millrace_jobs_results_dropped_total',
    'counter',
    'Completed jobs whose result was not stored, because the queue had no disk space.',
  ],
  retriedJobs: ['millrace_jobs_retried_total', 'counter', 'Failed attempts at jobs that had attempts left.'],
  failedJobs: ['millrace_jobs_failed_total', 'counter', 'Jobs that failed permanently.'],
  expiredJobs: [
    'millrace_jobs_lease_expired_total',
    'counter',
    'Attempts at jobs that failed because the worker did not renew its lease.',
  ],
})
