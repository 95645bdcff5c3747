import {
  arrayOf,
  boolean,
  CURSOR_SCHEMA,
  enumOf,
  exactObject,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableString,
  object,
  pageLimit,
  string,
  withOptional,
} from '../../../endpoint/json-schemas.ts'
import { JOB_STATES } from '../state/job-commands.ts'

/** The maximum size of a job's payload or result, as JSON text. */
export const VALUE_BYTES_MAX = 256 * 1024
/** The maximum number of jobs that one request can enqueue, take or report. */
const BATCH_JOBS_MAX = 1_000
/** The maximum duration of a long poll. It is limited because requests forwarded between brokers time out. */
const WAIT_MS_MAX = 10_000
const DAY_MS = 86_400_000

export const JOB_ID = string('The ID of the job. Treat it as an opaque string.', { maxLength: 300 })
const TOKEN = integer(
  "The fencing token of a worker's lease on a job. Each new lease on a job has a larger token.",
  {
    minimum: 1,
  },
)
const PAYLOAD = {
  description: 'The input of the job: any JSON value of up to 256 KiB. Its text is preserved exactly.',
} as const

export const NEW_JOB_SCHEMA = exactObject('NewJob', {
  description: 'A job to enqueue.',
  properties: {
    payload: PAYLOAD,
    delay_ms: integer('How long to wait before a worker can take the job, in milliseconds.', {
      minimum: 0,
      maximum: 366 * DAY_MS,
      default: 0,
    }),
    priority: integer('Workers receive jobs with a higher priority first.', {
      minimum: 0,
      maximum: 9,
      default: 0,
    }),
    deduplication_id: string(
      "If a job with this deduplication ID is unfinished, or was enqueued within the queue's deduplication window, that job is returned and no job is added.",
      { minLength: 1, maxLength: 200 },
    ),
  },
  required: ['payload'],
})

export const ENQUEUED_JOB_SCHEMA = object('EnqueuedJob', {
  description: 'The job is stored in the queue.',
  properties: {
    id: JOB_ID,
    duplicate: boolean('True if `id` is an existing job with the same deduplication ID.'),
  },
})

export const JOB_BATCH_SCHEMA = exactObject('JobBatch', {
  description: 'A batch of jobs to enqueue atomically.',
  properties: {
    jobs: arrayOf(NEW_JOB_SCHEMA, 'The jobs, in the order in which to enqueue them.', {
      minItems: 1,
      maxItems: BATCH_JOBS_MAX,
    }),
  },
})

export const ENQUEUED_JOBS_SCHEMA = object('EnqueuedJobs', {
  description: 'The jobs are stored in the queue.',
  properties: { jobs: arrayOf(ENQUEUED_JOB_SCHEMA, 'One entry for each job, in request order.') },
})

const JOB_FIELDS = {
  id: JOB_ID,
  queue: string('The name of the queue that holds the job.'),
  state: enumOf(JOB_STATES, 'The state of the job. A job that waits for a retry is `delayed`.'),
  priority: integer('Workers receive jobs with a higher priority first.', { minimum: 0, maximum: 9 }),
  attempt: nonNegativeInteger('The number of attempts at the job started so far.'),
  enqueued_at: string('When the job was enqueued, as an RFC 3339 timestamp.'),
  due_at: nullableString('When a delayed job becomes available to workers. Null in other states.'),
  ended_at: nullableString('When the job finished, or null if it is unfinished.'),
  owner: nullableString('The worker that holds the lease on a running job. Null in other states.'),
  stopping: boolean('True if the job is being cancelled and its worker should stop.'),
} as const

export const JOB_SUMMARY_SCHEMA = object('JobSummary', {
  description: 'A job without its payload, result and error.',
  properties: JOB_FIELDS,
})

export const JOB_SCHEMA = object('Job', {
  description: 'A job with its payload and outcome.',
  properties: {
    ...JOB_FIELDS,
    error: nullableString('The error of the most recent failed attempt at the job, or null.'),
    payload: PAYLOAD,
    result: { description: 'The JSON value that the worker returned, or null if the job has not completed.' },
  },
})

export const JOBS_QUERY = {
  state: enumOf(JOB_STATES, 'Return only jobs in this state.'),
  cursor: CURSOR_SCHEMA,
  limit: pageLimit('The maximum number of jobs per page.'),
} as const

export const JOB_PAGE_SCHEMA = object('JobPage', {
  description: 'A page of jobs.',
  properties: {
    jobs: arrayOf(JOB_SUMMARY_SCHEMA, 'The jobs, without their payloads.'),
    next: NEXT_PAGE_SCHEMA,
  },
})

export const NEXT_JOBS_SCHEMA = exactObject('NextJobsRequest', {
  description: "A worker's request to lease more jobs after its reports. It does not wait for jobs.",
  properties: {
    request_id: string(
      'A unique ID for this request, such as a UUID. A retry with the same ID returns the same leases, renewed, so a lost response costs no attempt.',
      { minLength: 1, maxLength: 64 },
    ),
    owner: string(
      'A name for this worker process, such as its host name. Shown with the work that it holds.',
      {
        maxLength: 200,
        default: '',
      },
    ),
    lease_ms: integer(
      'The lease duration in milliseconds. The attempt fails unless the worker renews the lease or reports the outcome within this time.',
      { minimum: 1_000, maximum: DAY_MS, default: 30_000 },
    ),
    max_jobs: integer('The maximum number of jobs to lease. You receive fewer if their payloads are large.', {
      minimum: 1,
      maximum: BATCH_JOBS_MAX,
      default: 1,
    }),
  },
  required: [],
})

export const TAKE_JOBS_SCHEMA = exactObject('TakeJobsRequest', {
  description: "A worker's request to lease the next available jobs.",
  properties: {
    ...NEXT_JOBS_SCHEMA.properties,
    wait_ms: integer('How long to wait if no work is available, in milliseconds.', {
      minimum: 0,
      maximum: WAIT_MS_MAX,
      default: 0,
    }),
  },
  required: [],
})

const LEASED_JOB = object('LeasedJob', {
  description: 'A job or schedule run that is leased to a worker.',
  ...withOptional(
    {
      schedule_id: string(
        "The name of the schedule, if this is a schedule run. The payload is the schedule's `target.value`.",
      ),
      scheduled_for: string('The time for which a schedule run was planned.'),
      headers: {
        type: 'object',
        additionalProperties: { type: 'string' },
        description: 'The `target.headers` of a schedule run.',
      },
    },
    {
      id: JOB_ID,
      token: TOKEN,
      attempt: integer('The number of this attempt at the job, starting at 1.', { minimum: 1 }),
      payload: PAYLOAD,
    },
  ),
})

export const LEASED_JOBS_SCHEMA = object('LeasedJobs', {
  description: 'The jobs that are now leased to the worker.',
  properties: { jobs: arrayOf(LEASED_JOB, 'The leased jobs. Empty if none was available.') },
})

export const JOB_REPORT_SCHEMA = exactObject('JobReport', {
  description: "A worker's report on one leased job.",
  properties: {
    id: JOB_ID,
    token: TOKEN,
    action: enumOf(
      ['renew', 'complete', 'fail', 'release'],
      '`renew` extends the lease by its original duration. `complete` and `fail` end the attempt. `release` returns the job to the queue without using an attempt.',
    ),
    result: { description: 'For `complete`: the result of the job, any JSON value of up to 256 KiB.' },
    error: string('For `fail`: a description of the failure. A long description is truncated.'),
    retryable: boolean(
      'For `fail`: if false, the job fails permanently even if attempts remain. Default: true.',
    ),
  },
  required: ['id', 'token', 'action'],
})

export const JOB_REPORTS_SCHEMA = exactObject('JobReports', {
  description: "A worker's reports on its leased jobs, and optionally a request for more jobs.",
  properties: {
    reports: arrayOf(JOB_REPORT_SCHEMA, 'The reports, which are applied in order.', {
      maxItems: BATCH_JOBS_MAX,
    }),
    take: NEXT_JOBS_SCHEMA,
  },
  required: ['reports'],
})

const REPORT_RESULT = object('JobReportResult', {
  description: 'The outcome of one report on a job.',
  properties: {
    status: enumOf(
      ['ok', 'stopping', 'lease-lost', 'result-too-large', 'result-dropped'],
      '`ok`: the report was accepted. `stopping`: the lease was renewed, but the job is being cancelled. `lease-lost`: the report was rejected, because the token is stale. `result-too-large`: the report was rejected and you still hold the lease. `result-dropped`: the job is completed, but the queue had no disk space for its result.',
    ),
  },
})

export const REPORT_RESULTS_SCHEMA = object('JobReportResults', {
  description: 'The outcome of each report, and the newly leased jobs.',
  properties: {
    results: arrayOf(REPORT_RESULT, 'One entry for each report, in request order.'),
    ...LEASED_JOBS_SCHEMA.properties,
  },
})
