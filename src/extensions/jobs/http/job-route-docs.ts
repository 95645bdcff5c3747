const OF_QUEUE = { queue: 'emails' }
const OF_JOB = { ...OF_QUEUE, id: '262144-87zln' }
const SETTINGS = { retry: { attempts: 5 }, dead_letter: 'emails.dlq' }
const COUNTS = { waiting: 2, delayed: 0, running: 1, completed: 14, failed: 0, cancelled: 0 }
const QUEUE = { name: 'emails', ...SETTINGS, counts: COUNTS }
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
  putQueue: {
    summary: 'Create or update a job queue',
    description:
      'Creates a job queue, or replaces all its settings and keeps its jobs. To set a dead-letter topic, you also need `write` on that topic and `read` on the queue.',
    responses: { 200: 'The queue was updated.', 201: 'The queue was created.' },
    example: { parameters: OF_QUEUE, request: SETTINGS, response: QUEUE },
  },
  deleteQueue: {
    summary: 'Delete a job queue',
    description: 'Deletes a job queue with all its jobs. Workers lose their leases on those jobs.',
    responses: { 200: 'The queue was deleted. The body is its last state.' },
    example: { parameters: OF_QUEUE, response: QUEUE },
  },
  enqueueJob: {
    summary: 'Enqueue a job',
    description:
      'Adds a job to an existing queue, and responds when the job is durable. Fails with `queue-not-found` (404) or `payload-too-large` (413).',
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
      'Returns the unfinished jobs of a queue and the finished jobs that it still retains, without their payloads.',
    example: { parameters: OF_QUEUE, response: { jobs: [JOB], next: null } },
  },
  getJob: {
    summary: 'Get a job',
    description:
      "Returns a job with its payload, result and error. Fails with `job-not-found` (404) once the queue's retention has removed the job.",
    example: {
      parameters: OF_JOB,
      response: {
        ...JOB,
        state: 'completed',
        attempt: 1,
        ended_at: ENDED_AT,
        error: null,
        payload: PAYLOAD,
        result: 'sent',
      },
    },
  },
  cancelJob: {
    summary: 'Cancel a job',
    description:
      'Cancels an unfinished job. If the job is running, its worker receives `stopping` at the next renewal. Fails with `job-state-conflict` (409) if the job has completed or failed.',
    responses: { 200: 'The job was cancelled, or is stopping.' },
    example: { parameters: OF_JOB, response: { ...JOB, state: 'cancelled', ended_at: ENDED_AT } },
  },
  retryJob: {
    summary: 'Retry a job',
    description:
      'Returns a failed or cancelled job to its queue. Fails with `job-state-conflict` (409) in any other state.',
    responses: { 200: 'The job is back in the queue.' },
    example: { parameters: OF_JOB, response: JOB },
  },
  takeJobs: {
    summary: 'Lease the next available jobs',
    description:
      'Leases jobs, and the runs of schedules that target the queue, to the calling worker. Waits up to `wait_ms` for the first one. Report on each job with its fencing token before the lease expires.',
    example: {
      parameters: OF_QUEUE,
      request: { request_id: 'c1f0a7e2', owner: 'host-1', max_jobs: 10, wait_ms: 10_000 },
      response: { jobs: [{ id: '262144-87zln', token: 42, attempt: 1, payload: PAYLOAD }] },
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
