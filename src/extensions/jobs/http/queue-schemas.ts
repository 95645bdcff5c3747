import {
  arrayOf,
  boolean,
  definitionName,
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
