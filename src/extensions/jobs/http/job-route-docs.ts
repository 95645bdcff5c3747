const OF_QUEUE = { queue: 'emails' }
const OF_JOB = { ...OF_QUEUE, id: '262144-87zln' }
const SETTINGS = { retry: { attempts: 5 }, dead_letter: 'emails.dlq' }
const COUNTS = { waiting: 2, delayed: 0, blocked: 0, running: 1, completed: 14, failed: 0, cancelled: 0 }
const STATUS = {
  paused: false,
  workers: 1,
  oldest_waiting_ms: 1_200,
  unhandled: 0,
  stalled: false,
  recently_failed: 0,
}
const QUEUE = { name: 'emails', ...SETTINGS, counts: COUNTS, status: STATUS }
const PAYLOAD = { to: 'ann@example.com' }
const ENQUEUED = { id: '262144-87zln', duplicate: false }
const ENDED_AT = '2026-12-24T12:00:01.000Z'
const JOB = {
  ...OF_JOB,
  state: 'waiting',
  priority: 0,
  attempt: 0,
  enqueued_at: '2026-12-24T12:00:00.000Z',
  due_at: null,
  ended_at: null,
  owner: null,
  stopping: false,
  timeout_ms: null,
}
const LISTED_JOB = { ...JOB, error: null, error_type: null, payload: PAYLOAD }
const ATTEMPT = {
  attempt: 1,
  outcome: 'completed',
  owner: 'host-1',
  started_at: JOB.enqueued_at,
  ended_at: ENDED_AT,
  error: null,
  error_type: null,
  error_cause: null,
  error_stack: null,
  progress: 100,
  log: 'connected to the mail server',
}

/** The OpenAPI documentation of the routes for queues and jobs, by operation ID. */
export const JOB_ROUTE_DOCS = {
  listQueues: {
    summary: 'List job queues',
    description:
      'Returns the job queues on which you have the `describe` permission, with their job counts by state.',
    example: { response: { queues: [QUEUE], next: null } },
  },
  getQueue: {
    summary: 'Get a job queue',
    description: 'Returns the settings of a job queue and its job counts by state.',
    example: { parameters: OF_QUEUE, response: QUEUE },
  },
  getQueueActivity: {
    summary: 'Get the activity of a job queue',
    description:
      'Returns the live workers of a queue, its job counts by name, and the throughput, failures and waiting time of the last hour.',
    example: {
      parameters: OF_QUEUE,
      response: {
        workers: [
          { owner: 'host-1', running: 1, longest_running_ms: 250, polling: false, missing_handlers: [] },
        ],
        names: [{ name: 'welcome', counts: COUNTS, handler: 'present' }],
        history: [
          {
            started_at: JOB.enqueued_at,
            enqueued: 17,
            completed: 14,
            failed: 0,
            retried: 1,
            wait_mean_ms: 40,
            wait_max_ms: 900,
          },
        ],
      },
    },
  },
  putQueue: {
    summary: 'Create or replace a job queue',
    description:
      'Creates a job queue, or replaces all its settings and keeps its jobs. To set a dead-letter topic, you also need `write` on that topic and `read` on the queue.',
    responses: { 200: 'The queue was updated.', 201: 'The queue was created.' },
    example: { parameters: OF_QUEUE, request: SETTINGS, response: QUEUE },
  },
  patchQueue: {
    summary: 'Create a job queue, or change some of its settings',
    description:
      'Settings that you omit keep their values. Without settings, the request only creates a missing queue.',
    responses: { 200: 'The job queue existed.', 201: 'The job queue was created.' },
    example: { parameters: OF_QUEUE, request: SETTINGS, response: QUEUE },
  },
  deleteQueue: {
    summary: 'Delete a job queue',
    description: 'Deletes a job queue with all its jobs. Workers lose their leases on those jobs.',
    responses: { 200: 'The queue was deleted. The body is its last state.' },
    example: { parameters: OF_QUEUE, response: QUEUE },
  },
  pauseQueue: {
    summary: 'Pause a job queue',
    description: 'Stops leasing jobs to workers. Running jobs continue, and you can still enqueue.',
    responses: { 200: 'The queue is paused.' },
    example: { parameters: OF_QUEUE, response: { ...QUEUE, status: { ...STATUS, paused: true } } },
  },
  resumeQueue: {
    summary: 'Resume a job queue',
    description: 'Leases the jobs of a paused queue to workers again.',
    responses: { 200: 'The queue is not paused.' },
    example: { parameters: OF_QUEUE, response: QUEUE },
  },
  enqueueJob: {
    summary: 'Enqueue a job',
    description:
      'Adds a job to an existing queue, and responds when the job is durable. Fails with `queue-not-found` (404), `invalid-dependency` (400) or `payload-too-large` (413).',
    example: {
      parameters: OF_QUEUE,
      request: { payload: PAYLOAD, deduplication_id: 'welcome-ann' },
      response: ENQUEUED,
    },
  },
  enqueueJobs: {
    summary: 'Enqueue a batch of jobs',
    description: 'Adds up to 1,000 jobs to an existing queue. If one job is rejected, none is added.',
    example: {
      parameters: OF_QUEUE,
      request: { jobs: [{ payload: PAYLOAD, delay_ms: 60_000 }] },
      response: { jobs: [ENQUEUED] },
    },
  },
  listJobs: {
    summary: 'List the jobs of a queue',
    description:
      'Returns the unfinished jobs of a queue and the finished jobs that it still retains, newest first. A search has no index: follow `next` until it is null.',
    example: { parameters: OF_QUEUE, response: { jobs: [LISTED_JOB], next: null } },
  },
  listJobErrors: {
    summary: 'Group the failed jobs of a queue by error',
    description:
      'Counts the failed jobs by the class of their last error. To get the jobs of one class, list them with `error_type`. For one message, use `error_fingerprint`.',
    example: {
      parameters: OF_QUEUE,
      response: {
        errors: [
          {
            error_type: 'TypeError',
            count: 600,
            messages: [
              { error: 'TypeError: fetch failed', count: 600, job_id: OF_JOB.id, fingerprint: '5f3a9c01' },
            ],
            failed_at: ENDED_AT,
          },
        ],
        other: 0,
        truncated: false,
      },
    },
  },
  changeJobs: {
    summary: 'Retry, cancel, promote or delete jobs in bulk',
    description:
      'Runs one step of a bulk action, which changes up to 500 jobs. Deletion starts with the newest job, and the other actions with the oldest. Repeat the request with `cursor` until `next` is null. Jobs that are enqueued after the first step are not affected. To change no more than you have confirmed, send a dry run first, and then pass its `selection`. You need `read` on the queue, and also `delete` to delete jobs or `write` for the other actions. With only `deduplication_id` and `state` as the filter, the action is atomic and needs no `read`.',
    example: {
      parameters: OF_QUEUE,
      request: { action: 'retry', state: 'failed', error_type: 'TypeError' },
      response: { changed: 500, skipped: 0, remaining: 100, next: '262643-262744' },
    },
  },
  getJob: {
    summary: 'Get a job',
    description:
      "Returns a job with its payload, result and attempts. Fails with `job-not-found` (404) once the queue's retention has removed the job.",
    example: {
      parameters: OF_JOB,
      response: {
        ...LISTED_JOB,
        state: 'completed',
        attempt: 1,
        ended_at: ENDED_AT,
        result: 'sent',
        attempts: [ATTEMPT],
      },
    },
  },
  cancelJob: {
    summary: 'Cancel a job',
    description:
      'Cancels an unfinished job. If the job is running, its worker receives `stopping` at the next renewal, and the job ends within one lease. Fails with `job-state-conflict` (409) if the job has completed or failed.',
    responses: { 200: 'The job was cancelled, or is stopping.' },
    example: { parameters: OF_JOB, response: { ...JOB, state: 'cancelled', ended_at: ENDED_AT } },
  },
  retryJob: {
    summary: 'Retry a job',
    description:
      'Returns a failed or cancelled job to its queue. Fails with `job-state-conflict` (409) in any other state, or if one of its dependencies has failed.',
    responses: { 200: 'The job is back in the queue.' },
    example: { parameters: OF_JOB, response: JOB },
  },
  promoteJob: {
    summary: 'Run a delayed job now',
    description:
      "Ends a job's delay, retry backoff or snooze. Fails with `job-state-conflict` (409) unless the job is delayed.",
    responses: { 200: 'The job is available to workers.' },
    example: { parameters: OF_JOB, response: JOB },
  },
  deleteJob: {
    summary: 'Delete a job',
    description:
      'Deletes a job. Its worker loses the lease, and jobs that still wait for it fail. Fails with `job-state-conflict` (409) if unfinished jobs need its result.',
    responses: { 200: 'The job was deleted. The body is its last state.' },
    example: { parameters: OF_JOB, response: JOB },
  },
  takeJobs: {
    summary: 'Lease the next available jobs',
    description:
      'Leases jobs to the calling worker. Waits up to `wait_ms` for the first one. Report on each job with its fencing token before the lease expires.',
    example: {
      parameters: OF_QUEUE,
      request: { request_id: 'c1f0a7e2', owner: 'host-1', max_jobs: 10, wait_ms: 10_000 },
      response: {
        jobs: [
          {
            id: '262144-87zln',
            token: 42,
            attempt: 1,
            max_attempts: 3,
            last_attempt: false,
            at_most_once: false,
            enqueued_at: '2026-01-15T09:30:00.000Z',
            payload: PAYLOAD,
          },
        ],
      },
    },
  },
  reportJobs: {
    summary: 'Renew, complete, fail or release leased jobs',
    description:
      "Applies a worker's reports and, with `take`, leases more jobs in the same commit. Repeating an accepted `complete` or `fail` returns `ok` and changes nothing.",
    example: {
      parameters: OF_QUEUE,
      request: {
        reports: [{ id: '262144-87zln', token: 42, action: 'complete', result: 'sent' }],
        take: { max_jobs: 1 },
      },
      response: { results: [{ status: 'ok' }], jobs: [] },
    },
  },
} as const
