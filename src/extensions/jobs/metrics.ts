import { metricsByField, type ServiceMetric } from '../../state-machine/service/status/service-metric.ts'

/** The histogram buckets for the wait and run times of jobs. */
export const DURATION_BOUNDS_SECONDS = [0.01, 0.05, 0.25, 1, 2.5, 10, 30, 60, 300, 900, 3_600, 21_600]

const JOBS_METRIC: ServiceMetric = {
  name: 'millrace_jobs',
  type: 'gauge',
  labels: ['queue', 'state'],
  help: 'Number of jobs in each queue and state. Finished jobs count until retention removes them.',
}

export const JOB_COUNTERS = metricsByField(
  {
    enqueued: ['millrace_jobs_enqueued_total', 'counter', 'Jobs added to queues, without duplicates.'],
    completed: ['millrace_jobs_completed_total', 'counter', 'Jobs that workers completed.'],
    failed: ['millrace_jobs_failed_total', 'counter', 'Jobs that failed permanently.'],
    cancelled: ['millrace_jobs_cancelled_total', 'counter', 'Jobs that were cancelled.'],
    retried: ['millrace_jobs_retried_total', 'counter', 'Failed attempts at jobs that had attempts left.'],
    timedOut: ['millrace_jobs_timed_out_total', 'counter', 'Attempts at jobs that exceeded their timeout.'],
    leaseLost: [
      'millrace_jobs_lease_expired_total',
      'counter',
      'Attempts at jobs that ended because the worker did not renew its lease.',
    ],
    resultDropped: [
      'millrace_jobs_results_dropped_total',
      'counter',
      'Completed jobs whose result was not stored, because it was too large or not serializable, or the queue had no disk space.',
    ],
  },
  ['queue'],
)

export const QUEUE_GAUGES = metricsByField(
  {
    oldestWaitingMs: [
      'millrace_jobs_oldest_waiting_seconds',
      'gauge',
      'How long the oldest waiting job has been available to workers, or 0 if no job waits.',
    ],
    workerCount: ['millrace_jobs_workers', 'gauge', 'Number of workers that wait for a job or hold a lease.'],
    prefetchedCount: [
      'millrace_jobs_prefetched',
      'gauge',
      'Number of running jobs that still wait in the workers that have prefetched them.',
    ],
    unhandledCount: [
      'millrace_jobs_unhandled',
      'gauge',
      'Number of waiting jobs for which none of the workers has a handler, or 0 without workers.',
    ],
    hasHandlerMismatch: [
      'millrace_jobs_handler_mismatch',
      'gauge',
      '1 if two workers share some of their job names but not all, as during a deployment.',
    ],
    isAlmostFull: [
      'millrace_jobs_queue_almost_full',
      'gauge',
      '1 if the queue uses at least 80% of its memory or disk space. A full queue rejects new jobs.',
    ],
    isPaused: ['millrace_jobs_queue_paused', 'gauge', '1 if the queue is paused.'],
    isStalled: [
      'millrace_jobs_queue_stalled',
      'gauge',
      '1 if jobs wait, but none has started for 1 minute without workers or without a handler, or for 15 minutes with busy workers.',
    ],
  },
  ['queue'],
)

export const JOB_HISTOGRAMS = metricsByField(
  {
    waitTime: [
      'millrace_jobs_wait_seconds',
      'histogram',
      'Time from when a job became available until an attempt started.',
    ],
    runTime: ['millrace_jobs_run_seconds', 'histogram', 'Duration of attempts at jobs.'],
  },
  ['queue'],
)

/** Its name is the prefix of all metrics by job name. */
export const JOBS_BY_NAME_METRIC: ServiceMetric = {
  name: 'millrace_jobs_by_name',
  type: 'gauge',
  labels: ['queue', 'name', 'state'],
  help: 'Number of jobs with each name and state. Only queues that use job names have the metrics by name.',
}

export const NAME_COUNTERS = metricsByField(
  {
    completed: ['millrace_jobs_by_name_completed_total', 'counter', 'Completed jobs with each name.'],
    failed: ['millrace_jobs_by_name_failed_total', 'counter', 'Permanently failed jobs with each name.'],
    retried: [
      'millrace_jobs_by_name_retried_total',
      'counter',
      'Failed attempts at jobs with each name that had attempts left.',
    ],
    runSeconds: [
      'millrace_jobs_by_name_run_seconds_total',
      'counter',
      'Total duration of the attempts at jobs with each name.',
    ],
  },
  ['queue', 'name'],
)

/** All metrics of the job queues. `QueueMonitor` bounds their series. */
export const JOB_METRICS: readonly ServiceMetric[] = [
  JOBS_METRIC,
  ...JOB_COUNTERS,
  ...QUEUE_GAUGES,
  ...JOB_HISTOGRAMS,
  JOBS_BY_NAME_METRIC,
  ...NAME_COUNTERS,
].map((metric) => ({ ...metric, isBounded: true }))
