import {
  arrayOf,
  boolean,
  definitionName,
  enumOf,
  exactObject,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableInteger,
  object,
  ownershipProperties,
  string,
  withOptional,
} from '../../../endpoint/json-schemas.ts'
import { QUEUE_FIELDS } from '../queue-settings.ts'
import { LISTED_WORKERS_MAX, MISSING_HANDLERS_MAX } from '../state/queue-activity.ts'

const IGNORED = 'Ignored. Accepted so that you can send back a queue exactly as you read it.'

export const QUEUE_NAME = definitionName('queue')

export const QUEUE_SETTINGS_SCHEMA = exactObject('QueueSettings', {
  description: 'The settings of a job queue. All are optional.',
  properties: {
    ...QUEUE_FIELDS,
    name: string(IGNORED),
    counts: { type: 'object', description: IGNORED },
    status: { type: 'object', description: IGNORED },
    owner: string(IGNORED),
    blocked_reason: string(IGNORED),
  },
  required: [],
})

const COUNTS = object('JobCounts', {
  description: 'The number of jobs in each state. Finished jobs count only while the queue retains them.',
  properties: {
    waiting: nonNegativeInteger('The number of jobs that are available to workers.'),
    delayed: nonNegativeInteger('The number of jobs that wait for their delay or for a retry.'),
    blocked: nonNegativeInteger('The number of jobs that wait for their dependencies.'),
    running: nonNegativeInteger('The number of jobs that are leased to workers.'),
    completed: nonNegativeInteger('The number of jobs that succeeded.'),
    failed: nonNegativeInteger('The number of jobs that failed permanently.'),
    cancelled: nonNegativeInteger('The number of jobs that were cancelled.'),
  },
})

const STATUS = object('QueueStatus', {
  description: 'Whether the jobs of a queue are being processed.',
  properties: {
    paused: boolean('True if an operator has paused the queue, so that no job starts.'),
    workers: nonNegativeInteger('The number of workers, by `owner`, that wait for a job or hold a lease.'),
    oldest_waiting_ms: nullableInteger(
      'How long the oldest waiting job has been available, to within a second. Null if no job waits.',
    ),
    unhandled: nonNegativeInteger(
      'The number of waiting jobs for which none of the workers has a handler. 0 if there are no workers.',
    ),
    stalled: boolean(
      'True if jobs wait, but none has started for 1 minute without workers, or for 15 minutes with busy workers. Also true if jobs have had no handler for 1 minute.',
    ),
    recently_failed: nonNegativeInteger(
      'The number of failed jobs that ended in the last hour. Jobs that were retried or removed do not count.',
    ),
  },
})

export const QUEUE_SCHEMA = object('Queue', {
  description: 'A job queue with its settings and job counts.',
  ...withOptional(
    { ...QUEUE_FIELDS, ...ownershipProperties('writing dead letters') },
    { name: QUEUE_NAME, counts: COUNTS, status: STATUS },
  ),
})

export const QUEUE_PAGE_SCHEMA = object('QueuePage', {
  description: 'A page of job queues.',
  properties: { queues: arrayOf(QUEUE_SCHEMA, 'The queues, sorted by name.'), next: NEXT_PAGE_SCHEMA },
})

const WORKER = object('QueueWorker', {
  description: 'A worker that waits for a job or holds a lease.',
  properties: {
    owner: string('The name that the worker gave itself.'),
    running: nonNegativeInteger('The number of jobs that are leased to the worker.'),
    longest_running_ms: nullableInteger('How long its oldest attempt has run. Null if it runs no job.'),
    polling: boolean('True if the worker is waiting for another job.'),
    missing_handlers: arrayOf(
      { type: 'string' },
      `The first ${MISSING_HANDLERS_MAX} names for which the worker is known to have no handler, among those of the queue's jobs and other workers.`,
    ),
  },
})

const JOB_NAME = object('QueueJobName', {
  description: 'The jobs of a queue that have one name.',
  properties: {
    name: string('The name. Empty for jobs without one.'),
    counts: COUNTS,
    handler: enumOf(
      ['present', 'missing', 'unknown'],
      'Whether any worker has a handler for the name. It is `unknown` without workers, and can be after a failover.',
    ),
  },
})

const MINUTE = object('QueueMinute', {
  description: 'The events of a queue in one minute.',
  properties: {
    started_at: string('The start of the minute, as an RFC 3339 timestamp.'),
    enqueued: nonNegativeInteger('The number of jobs that were added.'),
    completed: nonNegativeInteger('The number of jobs that succeeded.'),
    failed: nonNegativeInteger('The number of jobs that failed permanently.'),
    retried: nonNegativeInteger('The number of failed attempts at jobs that had attempts left.'),
    wait_mean_ms: nullableInteger(
      'How long the jobs that started had waited for a worker, on average. Null if none started.',
    ),
    wait_max_ms: nullableInteger('The longest of those waits. Null if no job started.'),
  },
})

export const QUEUE_ACTIVITY_SCHEMA = object('QueueActivity', {
  description: 'The workers, job names and recent history of a queue.',
  properties: {
    workers: arrayOf(WORKER, `The first ${LISTED_WORKERS_MAX} workers, sorted by \`owner\`.`),
    names: arrayOf(JOB_NAME, 'The names of the jobs in the queue, sorted.'),
    history: arrayOf(
      MINUTE,
      'Up to 60 minutes, oldest first. The minutes before a failover, restart or clock step are unknown and omitted. The first and the last can be partial.',
    ),
  },
})
