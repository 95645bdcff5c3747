import { CALENDAR_UNITS } from '../../base/rate/calendar-windows.ts'
import { AMOUNT_MAX, type LimitDefinition } from '../../base/rate/limit-definition.ts'
import {
  duration,
  enumOf,
  exactObject,
  type FieldsOf,
  integer,
  type JsonOf,
  number,
  string,
  withRequirement,
} from '../../endpoint/json-schemas.ts'
import { autoCreatedTopicPermissions } from '../../model/security/owner.ts'
import type { Permission } from '../../model/security/permissions.ts'

export const YEAR_MS = 366 * 86_400_000

/** The maximum number of running jobs per queue. It bounds the time that deleting the queue takes. */
export const RUNNING_JOBS_MAX = 10_000
/** The maximum nesting of a payload or result. Deeper JSON can overflow the stack of a client's parser. */
export const VALUE_DEPTH_MAX = 128
/** The bounds of the timeout of an attempt, in milliseconds. */
export const TIMEOUT_BOUNDS = { minimum: 1, maximum: 30 * 86_400_000 } as const
const RETENTION_MS_BOUNDS = { minimum: 0, maximum: YEAR_MS } as const
const RETENTION_JOBS_BOUNDS = { minimum: 0, maximum: 10_000_000 } as const

export const RETRY_SCHEMA = exactObject('Retry', {
  description: 'The retry policy for failed jobs.',
  properties: {
    attempts: integer('The maximum number of attempts per job, including the first. Default: 3.', {
      minimum: 1,
      maximum: 100,
    }),
    delay_ms: integer(
      'The delay before the first retry of a failed job, in milliseconds. It doubles with each retry. Default: 10 seconds.',
      { minimum: 0, maximum: YEAR_MS },
    ),
    delay_max_ms: integer(
      'The maximum delay between retries of a failed job, in milliseconds. Default: 1 hour.',
      { minimum: 0, maximum: YEAR_MS },
    ),
    jitter: number(
      'The largest fraction by which a retry delay is shortened at random, so that failed jobs do not all retry together. Default: 0.5.',
      { minimum: 0, maximum: 1 },
    ),
    stalls: integer(
      "How often a job can lose its worker's lease without using an attempt. A shutdown of the worker or an outage of the queue's leader does not count. With 0, every interruption uses an attempt, so a job with one attempt starts at most once. Default: 1.",
      { minimum: 0, maximum: 100 },
    ),
  },
  required: [],
})

export const JOB_NAME_SCHEMA = withRequirement(
  string('The kind of job, such as `send-email`. A worker selects its handler by this name.', {
    minLength: 1,
    maxLength: 200,
    // Python's validators of the OpenAPI document cannot compile Unicode property escapes.
    pattern: '^[^\\u0000-\\u001f\\u007f-\\u009f\\ud800-\\udfff]*$',
  }),
  'be valid Unicode without control characters',
)

const RATE_SCHEMA = exactObject('JobRateLimit', {
  description: 'A limit on how many attempts start per window.',
  properties: {
    limit: integer('The number of attempts that can start per window.', { minimum: 1, maximum: AMOUNT_MAX }),
    window: duration('The duration of the window, such as `1s` or `1m`.', CALENDAR_UNITS),
    algorithm: enumOf(
      ['sliding_window', 'fixed_window', 'token_bucket', 'leaky_bucket'],
      'The rate-limiting algorithm. Default: `sliding_window`, which never exceeds the limit in any window.',
    ),
    burst: integer(
      'The number of attempts that can start at once. Default: `limit` for `token_bucket`, and 1 for `leaky_bucket`.',
      { minimum: 1, maximum: AMOUNT_MAX },
    ),
  },
  required: ['limit', 'window'],
})

export type JobRateLimit = JsonOf<typeof RATE_SCHEMA>

export function isSameRate(a: JobRateLimit | undefined, b: JobRateLimit | undefined): boolean {
  return (['limit', 'window', 'algorithm', 'burst'] as const).every((field) => a?.[field] === b?.[field])
}

/** Converts a queue's rate limit to the rate limiter's form. */
export function toLimitDefinition({
  algorithm = 'sliding_window',
  ...fields
}: JobRateLimit): LimitDefinition {
  return { ...fields, algorithm, ...(algorithm === 'sliding_window' && { rounding: 'conservative' }) }
}

/** The schemas of a job queue's settings. Settings are stored as sent, so these are also the disk format. */
export const QUEUE_FIELDS = {
  retry: RETRY_SCHEMA,
  timeout_ms: integer(
    'An attempt at a job fails after this many milliseconds, unless the job has its own timeout. Default: no timeout.',
    TIMEOUT_BOUNDS,
  ),
  concurrency: integer('The maximum number of running jobs, across all workers.', {
    minimum: 1,
    maximum: RUNNING_JOBS_MAX,
  }),
  rate_limit: RATE_SCHEMA,
  group_concurrency: integer('The maximum number of running jobs of each group, across all workers.', {
    minimum: 1,
    maximum: RUNNING_JOBS_MAX,
  }),
  group_rate_limit: RATE_SCHEMA,
  dead_letter: string('The dead-letter topic for jobs that fail permanently.', {
    minLength: 1,
    maxLength: 249,
  }),
  retention_ms: integer(
    'How long to keep a completed or cancelled job, in milliseconds. Default: 7 days.',
    RETENTION_MS_BOUNDS,
  ),
  retention_jobs: integer(
    'The maximum number of completed jobs to keep, and of cancelled jobs. Default: 10,000.',
    RETENTION_JOBS_BOUNDS,
  ),
  failed_retention_ms: integer(
    'How long to keep a failed job, in milliseconds. Default: until it is retried or deleted, or `retention_ms` if its worker has handled the failure.',
    RETENTION_MS_BOUNDS,
  ),
  failed_retention_jobs: integer(
    'The maximum number of failed jobs to keep, and of handled failures. Default: no limit, or `retention_jobs` for handled failures.',
    RETENTION_JOBS_BOUNDS,
  ),
  deduplication_window_ms: integer(
    'How long a deduplication ID stays in use after its job was enqueued, even if the job has finished, in milliseconds. Default: 0.',
    { minimum: 0, maximum: YEAR_MS },
  ),
} as const

/** The settings of a job queue, as clients send and receive them over HTTP. */
export type QueueSettings = FieldsOf<typeof QUEUE_FIELDS, never>

/** Returns the permissions that a job queue's owner needs to write its dead letters. */
export function queueOwnerPermissions({
  name,
  settings: { dead_letter: topic },
}: {
  readonly name: string
  readonly settings: QueueSettings
}): readonly Permission[] {
  if (topic === undefined) return []
  // Dead letters contain the payloads.
  return [{ operation: 'read', type: 'queue', name }, ...autoCreatedTopicPermissions(topic)]
}

export const PRIORITY_MAX = 255
/** The first feature level at which a priority can be outside 0 to 9. */
const WIDE_PRIORITY_LEVEL = 2

export const PRIORITY_SCHEMA = withRequirement(
  integer('Workers receive jobs with a higher priority first. Default: 0.', {
    minimum: -PRIORITY_MAX,
    maximum: PRIORITY_MAX,
  }),
  `be an integer from -${PRIORITY_MAX} to ${PRIORITY_MAX}`,
)

/**
 * Returns why the cluster cannot store a priority yet, or null. The routes must check it too: a leader of the previous
 * release would write the extra bits over a job's flags.
 */
export function priorityError(
  { priority = 0 }: { priority?: number | undefined },
  featureLevel: number,
): string | null {
  if (featureLevel >= WIDE_PRIORITY_LEVEL || (priority >= 0 && priority <= 9)) return null
  return `the priority is ${priority}, but must be from 0 to 9 until the upgrade is finalized: run 'millrace cluster features --upgrade'`
}
