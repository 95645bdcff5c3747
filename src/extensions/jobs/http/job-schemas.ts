import { TIMESTAMP_PATTERN, TIMESTAMP_REQUIREMENT } from '../../../base/rfc3339.ts'
import {
  arrayOf,
  boolean,
  CURSOR_SCHEMA,
  enumOf,
  exactObject,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableInteger,
  nullableNumber,
  nullableString,
  number,
  object,
  pageLimit,
  string,
  withOptional,
  withRequirement,
} from '../../../endpoint/json-schemas.ts'
import { JOB_NAME_SCHEMA, PRIORITY_SCHEMA, RETRY_SCHEMA, TIMEOUT_BOUNDS, YEAR_MS } from '../queue-settings.ts'
import { JOB_ACTIONS, JOB_STATES, WAITING_REASONS } from '../state/job-commands.ts'
import { ATTEMPT_OUTCOMES } from '../state/job-values.ts'
import { TEXTS_MAX } from '../state/text-table.ts'

/** The maximum number of jobs that one request can enqueue, take or report. */
const BATCH_JOBS_MAX = 1_000
/** The maximum duration of a long poll. It is limited because requests forwarded between brokers time out. */
const WAIT_MS_MAX = 10_000
const DAY_MS = 86_400_000
/** The maximum number of dependencies of one job. */
const DEPENDENCIES_MAX = 1_000

export const JOB_ID = string('The ID of the job. Treat it as an opaque string.', { maxLength: 300 })
const TOKEN = integer(
  "The fencing token of a worker's lease on a job. Each new lease on a job has a larger token.",
  {
    minimum: 1,
  },
)
const PAYLOAD = {
  description:
    'The input of the job: any JSON value of up to 16 MiB (`service.value.bytes.max`). Its text is preserved exactly.',
} as const

const GROUP = string(
  "The job's group, such as a customer. Groups take turns, and can have their own limits.",
  {
    minLength: 1,
    maxLength: 200,
  },
)
const TRACE_CONTEXT = {
  traceparent: withRequirement(
    string("The W3C `traceparent` of the job's producer. The broker passes it on to the worker.", {
      pattern: '^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$',
    }),
    'be a W3C traceparent, such as 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
  ),
  tracestate: string('The W3C `tracestate` that belongs to `traceparent`.', { maxLength: 512 }),
} as const
/** The optional fields that a job has had since it was enqueued. */
const HEADER_FIELDS = {
  name: JOB_NAME_SCHEMA,
  deduplication_id: string("The application's own ID of the job."),
  group: GROUP,
  depends_on: arrayOf(JOB_ID, 'The IDs of the jobs that must complete before this job starts.'),
  ...TRACE_CONTEXT,
} as const
/** The fields of a job that a schedule has enqueued. A client cannot set them. */
const RUN_FIELDS = {
  schedule_id: string('The name of the schedule that enqueued the job.'),
  scheduled_for: string('The time for which the schedule run was planned.'),
  run_id: string('The ID of the schedule run that enqueued the job.'),
} as const

export const NEW_JOB_SCHEMA = exactObject('NewJob', {
  description: 'A job to enqueue.',
  properties: {
    payload: PAYLOAD,
    ...HEADER_FIELDS,
    delay_ms: number(
      'How long to wait before a worker can take the job, in milliseconds. A fraction is rounded up, and a negative delay means now.',
      { maximum: YEAR_MS, default: 0 },
    ),
    run_at: withRequirement(
      string(
        'When a worker can take the job, as an RFC 3339 timestamp at most 366 days ahead. A past time means now. A job cannot also have `delay_ms`.',
        { pattern: TIMESTAMP_PATTERN.source },
      ),
      TIMESTAMP_REQUIREMENT,
    ),
    priority: { ...PRIORITY_SCHEMA, default: 0 },
    deduplication_id: string(
      "If a job with the same `name` and this deduplication ID is unfinished, that job is returned and no job is added. That also applies within the queue's `deduplication_window_ms`, except to a cancelled job. To repeat a request safely, use an `Idempotency-Key` instead.",
      { minLength: 1, maxLength: 200 },
    ),
    timeout_ms: integer(
      "Each attempt fails after this many milliseconds. Default: the queue's `timeout_ms`.",
      TIMEOUT_BOUNDS,
    ),
    retry: RETRY_SCHEMA,
    debounce: boolean(
      'If true, this job replaces a job with its `name` and `deduplication_id` that is not running, and keeps the ID of that job. If that job is running, this one is `blocked` until it has finished.',
    ),
    depends_on: arrayOf(
      JOB_ID,
      'The jobs in the same queue that must complete before this job starts. Give their IDs, or in a batch, `#N` for the earlier job with index N.',
      { maxItems: DEPENDENCIES_MAX },
    ),
  },
  required: ['payload'],
})

export const ENQUEUED_JOB_SCHEMA = object('EnqueuedJob', {
  description: 'The job is stored in the queue.',
  properties: {
    id: JOB_ID,
    duplicate: boolean(
      'True if `id` is an existing job with the same name and deduplication ID. With `debounce`, it was replaced.',
    ),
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
  state: enumOf(
    JOB_STATES,
    'The state of the job. A job that waits for a retry is `delayed`, and one that waits for its dependencies is `blocked`.',
  ),
  priority: PRIORITY_SCHEMA,
  attempt: nonNegativeInteger('The number of attempts at the job started so far.'),
  enqueued_at: string('When the job was enqueued, as an RFC 3339 timestamp.'),
  due_at: nullableString('When a delayed job becomes available to workers. Null in other states.'),
  ended_at: nullableString('When the job finished, or null if it is unfinished.'),
  owner: nullableString('The worker that holds the lease on a running job. Null in other states.'),
  stopping: boolean('True if the job is being cancelled and its worker should stop.'),
  timeout_ms: nullableInteger("The job's own timeout per attempt, or null."),
} as const

const OPTIONAL_JOB_FIELDS = {
  prefetched: boolean('True if the job is `running`, but still waits in the worker that has prefetched it.'),
  name: JOB_NAME_SCHEMA,
  retry: RETRY_SCHEMA,
  waiting_reason: enumOf(
    WAITING_REASONS,
    "Why the job does not start. `no-handler`: none of the queue's workers has a handler for its name. `isolated`: its workers have died, so it needs one that runs no other job. `debounced`: an earlier job with its deduplication ID is unfinished.",
  ),
} as const

export const JOB_SUMMARY_SCHEMA = object('JobSummary', {
  description: 'A job without its payload, result and error.',
  ...withOptional(OPTIONAL_JOB_FIELDS, JOB_FIELDS),
})

const LISTED_FIELDS = {
  ...JOB_FIELDS,
  error: nullableString("The error of the job's last attempt, such as `Error: no paper`, or null."),
  error_type: nullableString('The class of that error, or null.'),
  payload: PAYLOAD,
} as const

const LISTED_JOB = object('ListedJob', {
  description: 'A job with its payload and last error.',
  ...withOptional(
    {
      ...HEADER_FIELDS,
      ...RUN_FIELDS,
      ...OPTIONAL_JOB_FIELDS,
      payload_omitted: boolean(
        'Set if the payload exceeds 512 KiB. `payload` is then null, and the fields that are stored with it, such as `group`, are missing. Get the job to see them.',
      ),
    },
    LISTED_FIELDS,
  ),
})

const ATTEMPT = object('JobAttempt', {
  description: 'One attempt at a job.',
  properties: {
    attempt: nonNegativeInteger(
      'The number of the attempt. A lost lease that uses no attempt repeats the number.',
    ),
    outcome: enumOf(['running', ...ATTEMPT_OUTCOMES], 'How the attempt ended, or `running`.'),
    owner: string('The worker. Empty if the job did not start because of a dependency.'),
    started_at: string('When the attempt started, as an RFC 3339 timestamp.'),
    ended_at: nullableString('When the attempt ended, or null if it is running.'),
    error: nullableString('The error message, or null.'),
    error_type: nullableString('The class of the error, or null.'),
    error_cause: nullableString('The errors that caused it, or null.'),
    error_stack: nullableString('The stack trace, or null.'),
    progress: nullableNumber('The last progress that the handler reported, in percent, or null.'),
    log: string('The last lines that the handler logged, separated by line feeds.'),
  },
})

export const JOB_SCHEMA = object('Job', {
  description: 'A job with its payload, result and attempts.',
  ...withOptional(
    {
      ...HEADER_FIELDS,
      ...RUN_FIELDS,
      ...OPTIONAL_JOB_FIELDS,
      payload_omitted: boolean('Set if `payload` is null because of `omit_large`.'),
      result_omitted: boolean('Set if `result` is null because of `omit_large`.'),
    },
    {
      ...LISTED_FIELDS,
      result: {
        description:
          'The JSON value that the worker returned, or null if the job has not completed. If the result was dropped, it is also null, and `error_type` is `ResultDropped`.',
      },
      attempts: arrayOf(
        ATTEMPT,
        'The last 10 attempts that ended, oldest first, and then the running attempt.',
      ),
    },
  ),
})

/** The conditions that select jobs, all of which must hold. */
export const JOB_FILTER = {
  state: enumOf(JOB_STATES, 'Select only jobs in this state.'),
  id: string('Select only the job with this ID.', { maxLength: 300 }),
  name: string('Select only jobs with this name. The empty name selects jobs without one.', {
    maxLength: 200,
  }),
  deduplication_id: string(
    'Select only the latest job of each name with this deduplication ID, and the job behind which it was debounced. This uses an index.',
    { minLength: 1, maxLength: 200 },
  ),
  search: string(
    'Select only jobs whose payload, deduplication ID, group, trace ID, last error or result contains this text, in any case.',
    // V8 finds a text in linear time only if it has up to 250 characters, also in lower case.
    { minLength: 1, maxLength: 120 },
  ),
  error_type: string('Select only jobs whose last attempt had an error of this class.', { maxLength: 200 }),
  error_fingerprint: string('Select only jobs whose last error has this `fingerprint` from `job-errors`.', {
    pattern: '^[0-9a-f]{8}$',
  }),
  since: string('Select only jobs that were enqueued at or after this RFC 3339 timestamp.'),
  until: string('Select only jobs that were enqueued before this RFC 3339 timestamp.'),
} as const

export const JOB_QUERY = {
  omit_large: boolean('If true, a payload or result above 512 KiB is left out.'),
  include_expired: boolean(
    'If true, a job that ended in the last 10 seconds is returned even if retention has removed it, unless its queue is nearly full. Set this when you poll for the outcome.',
  ),
} as const

const JOB_CURSOR = withRequirement(
  { ...CURSOR_SCHEMA, pattern: '^([0-9]{1,14}-[0-9]{1,14})?$' },
  'be the `next` value of an earlier response',
)

export const JOBS_QUERY = {
  ...JOB_FILTER,
  cursor: JOB_CURSOR,
  limit: pageLimit('The maximum number of jobs per page.'),
} as const

export const JOB_PAGE_SCHEMA = object('JobPage', {
  description:
    'A page of jobs. It can be short or empty although `next` is set, because each request scans a limited part of the queue.',
  properties: {
    jobs: arrayOf(LISTED_JOB, 'The jobs. The one that was enqueued last comes first.'),
    next: NEXT_PAGE_SCHEMA,
  },
})

export const BULK_ACTION_SCHEMA = exactObject('BulkJobAction', {
  description:
    'An action, and the filter that selects its jobs. Without a filter, it applies to all jobs. For `retry`, the default `state` is `failed`.',
  properties: {
    action: enumOf(JOB_ACTIONS, 'What to do with each job. `promote` runs a delayed job now.'),
    dry_run: boolean(
      'If true, nothing changes, and `changed` counts the selected jobs whose state allows the action.',
    ),
    ...JOB_FILTER,
    selection: withRequirement(
      string(
        'The `selection` of a dry run with the same action and filter. It excludes the jobs that were enqueued or started to match after that dry run began.',
        { pattern: '^[0-9]{1,14}-[0-9]{1,14}$' },
      ),
      'be the `selection` value of a dry run',
    ),
    cursor: JOB_CURSOR,
  },
  required: ['action'],
})

export const BULK_RESULT_SCHEMA = object('BulkJobResult', {
  description: 'The outcome of one step of a bulk action.',
  properties: {
    changed: nonNegativeInteger('The number of jobs that this step changed.'),
    skipped: nonNegativeInteger('The number of selected jobs whose state did not allow the action.'),
    remaining: nonNegativeInteger(
      'The number of jobs, in any state, that later steps will scan. A dry run does not count them.',
    ),
    next: nullableString('Repeat the request with this value as `cursor`. Null when the action is complete.'),
    selection: string(
      "Only for a dry run. To change at most the jobs that it has counted, send its first step's value with each step of the action.",
    ),
  },
  required: ['changed', 'skipped', 'remaining', 'next'],
})

const ERROR_MESSAGE = object('JobErrorMessage', {
  description:
    'The failed jobs whose error messages are equal, apart from hexadecimal IDs and numbers other than status and error codes.',
  properties: {
    error: string('The error message of the job that failed last, which is `job_id`.'),
    count: nonNegativeInteger('The number of failed jobs.'),
    job_id: JOB_ID,
    fingerprint: string(
      'Identifies this class and message within the queue. Pass it as `error_fingerprint`.',
    ),
  },
})

const ERROR_GROUP = object('JobErrorGroup', {
  description: 'The failed jobs whose last error has the same class.',
  properties: {
    error_type: string('The class of the error. Empty if the worker reported none.'),
    count: nonNegativeInteger('The number of failed jobs.'),
    messages: arrayOf(
      ERROR_MESSAGE,
      'Up to 10 messages, the most frequent first. With many classes, up to 3.',
    ),
    failed_at: string('When the last of these jobs failed, as an RFC 3339 timestamp.'),
  },
})

export const JOB_ERRORS_SCHEMA = object('JobErrors', {
  description: "A queue's failed jobs, grouped by the class of their error.",
  properties: {
    errors: arrayOf(ERROR_GROUP, 'The 20 most frequent classes among the last 10,000 failed jobs.'),
    other: nonNegativeInteger('The number of failed jobs that `errors` does not count.'),
    truncated: boolean('True if some failed jobs belong to none of the listed messages.'),
  },
})

export const NEXT_JOBS_SCHEMA = exactObject('NextJobsRequest', {
  description: "A worker's request to lease more jobs after its reports. It does not wait for jobs.",
  properties: {
    request_id: string(
      'A unique ID for this request, such as a UUID. A retry with the same ID and `owner` returns the same leases, renewed, so a lost response costs no attempt. It omits at-most-once jobs that the worker has renewed.',
      { minLength: 1, maxLength: 64 },
    ),
    owner: string(
      'A unique name for this worker process, such as its host name and process ID. Shown with the work that it holds.',
      {
        maxLength: 200,
        default: '',
      },
    ),
    names: arrayOf(
      { type: 'string', maxLength: 200 },
      'The job names that this worker has handlers for. Other jobs wait for another worker. The empty name selects jobs without one. Default: all jobs.',
      { maxItems: TEXTS_MAX },
    ),
    lease_ms: integer(
      'The lease duration in milliseconds. The attempt ends unless the worker renews the lease or reports the outcome within this time.',
      { minimum: 1_000, maximum: DAY_MS, default: 30_000 },
    ),
    prefetch: boolean(
      'If true, the jobs wait in the worker, and cannot time out until you renew them with `start`. Default: false.',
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
    max_jobs: integer(
      'The maximum number of jobs to lease. You receive fewer if their payloads are large. With 0, the request leases nothing and returns as soon as a job is `available`, so one free slot can wait for several queues.',
      { minimum: 0, maximum: BATCH_JOBS_MAX, default: 1 },
    ),
    wait_ms: integer('How long to wait if no work is available, in milliseconds.', {
      minimum: 0,
      maximum: WAIT_MS_MAX,
      default: 0,
    }),
  },
  required: [],
})

const LEASED_JOB = object('LeasedJob', {
  description: 'A job that is leased to a worker.',
  ...withOptional(
    {
      ...HEADER_FIELDS,
      timeout_ms: integer('The timeout of this attempt, in milliseconds. Stop the work when it has passed.'),
      redelivered: boolean(
        'True if the job was leased before, even if that used no attempt. Otherwise omitted.',
      ),
      ...RUN_FIELDS,
    },
    {
      id: JOB_ID,
      token: TOKEN,
      attempt: integer('The number of this attempt at the job, starting at 1.', { minimum: 1 }),
      max_attempts: integer(
        "The maximum number of attempts at the job, by its own or its queue's retry policy.",
        {
          minimum: 1,
        },
      ),
      enqueued_at: JOB_FIELDS.enqueued_at,
      last_attempt: boolean('True if the job fails permanently when this attempt fails.'),
      at_most_once: boolean(
        'True if the job also fails permanently when this attempt is interrupted, as by a crash or a shutdown.',
      ),
      payload: PAYLOAD,
    },
  ),
})

export const LEASED_JOBS_SCHEMA = object('LeasedJobs', {
  description: 'The jobs that are now leased to the worker.',
  properties: {
    jobs: arrayOf(LEASED_JOB, 'The leased jobs. Empty if none was available.'),
    available: boolean(
      'Only with `max_jobs: 0`: whether a job is available to this worker. Another worker can still take it first.',
    ),
  },
  required: ['jobs'],
})

export const JOB_REPORT_SCHEMA = exactObject('JobReport', {
  description: "A worker's report on one leased job.",
  properties: {
    id: JOB_ID,
    token: TOKEN,
    action: enumOf(
      ['renew', 'complete', 'fail', 'release', 'abandon'],
      '`renew` extends the lease by its original duration. `complete` and `fail` end the attempt. `release` returns the job to the queue. It uses an attempt only if `retry.stalls` is 0 or the job is at-most-once, and never with `safe_to_repeat`. `abandon` has the effect of an expired lease: send it if you have stopped the work because you could not renew.',
    ),
    result: {
      description:
        'For `complete`: the result of the job, any JSON value of up to 16 MiB (`service.value.bytes.max`).',
    },
    error: string(
      'For `fail`: the error message. For `complete`: why the worker cannot send the result. It is truncated to 10,000 characters.',
    ),
    error_type: string(
      'For `fail`: the class of the error, by which failed jobs are grouped. Use `JobTimeout` for a timeout. It is truncated to 200 characters.',
    ),
    error_cause: string('For `fail`: the errors that caused this one. It is truncated to 4,000 characters.'),
    error_stack: string('For `fail`: the stack trace. It is truncated to 8,000 characters.'),
    delay_ms: integer('For `release`: how long to snooze the job, in milliseconds. Default: 0.', {
      minimum: 0,
      maximum: YEAR_MS,
    }),
    safe_to_repeat: boolean(
      'For `release`: true if the handler has not started, or has asked to run again. Without it, an at-most-once job fails. Default: false.',
    ),
    at_most_once: boolean(
      'For `renew`: if true, the job is at-most-once from now on, whatever its retry policy. Start the work after the status `ok`.',
    ),
    start: boolean(
      'For `renew`: if true, a job that was taken with `prefetch` starts, and so does its timeout.',
    ),
    progress: number("The attempt's progress in percent. A report with `progress` or `log` replaces both.", {
      minimum: 0,
      maximum: 100,
    }),
    log: string(
      'All log lines of the attempt so far, separated by line feeds. The last 4,000 characters are kept.',
    ),
    cancel: boolean(
      'For `fail`: if true, the job is `cancelled` with this error. If you have enqueued another job that retries its work, also set `retryable`, so that the metrics count a retry. Default: false.',
    ),
    handled: boolean(
      'For `fail`: true if you have passed the failure on to the application, such as through a result backend. If the job fails permanently, it then expires like a completed job. Default: false.',
    ),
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
      ['ok', 'stopping', 'lease-lost', 'result-dropped'],
      '`ok`: the report was accepted. `stopping`: the job is being cancelled, and its lease was not extended. `lease-lost`: the report was rejected, because the token is stale. `result-dropped`: the job is completed, but without its result. The `error` of the job gives the reason.',
    ),
  },
})

export const REPORT_RESULTS_SCHEMA = object('JobReportResults', {
  description: 'The outcome of each report, and the newly leased jobs.',
  properties: {
    results: arrayOf(REPORT_RESULT, 'One entry for each report, in request order.'),
    jobs: LEASED_JOBS_SCHEMA.properties.jobs,
  },
})
