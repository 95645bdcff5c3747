import {
  arrayOf,
  boolean,
  CURSOR_SCHEMA,
  definitionName,
  enumOf,
  exactObject,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableString,
  OWNER_SCHEMA,
  pageLimit,
  string,
  withOptional,
} from '../../../endpoint/json-schemas.ts'
import { SCHEDULE_FIELDS } from '../definition.ts'
import { RUN_STATES } from '../state/runs/run-store.ts'

/** The maximum number of schedules per request. They are all validated in one event loop iteration. */
const BATCH_SCHEDULES_MAX = 200
const PREVIEW_RUNS_MAX = 1_000

const ID = definitionName('schedule')
const TIME = string('An RFC 3339 timestamp, such as `2026-12-24T18:00:00Z`.')

export const SCHEDULE_ID_PARAMETER = { id: ID } as const

const RUN_SCHEMA = exactObject('Run', {
  description: 'A run of a schedule.',
  properties: {
    run_id: { type: 'string' },
    schedule_id: ID,
    scheduled_for: string('The time for which the schedule run was planned.'),
    fired_at: string('When the scheduler fired the run.'),
    state: { type: 'string', enum: RUN_STATES },
    ended_at: nullableString('When the schedule run finished, or null if it is unfinished.'),
    attempt: nonNegativeInteger("The number of attempts at the run's job started so far."),
    owner: string("The worker that holds, or last held, the lease on the run's job."),
    error: nullableString(
      "The start of the job's last error message, or why the run is blocked or failed. Otherwise null.",
    ),
    stopping: boolean("True while the overlap policy or the deadline is stopping the run's job."),
    queue: nullableString("The queue of the run's job. Null if the run writes a record."),
    job_id: nullableString("The ID of the run's job. Null until the job is enqueued."),
  },
})

const STATE = exactObject('ScheduleState', {
  ...withOptional(
    {
      owner: OWNER_SCHEMA,
      last_run: RUN_SCHEMA,
      warning: string(
        'Why the time zone or pattern is ambiguous. The schedule runs, but you must fix that to save it again.',
      ),
    },
    {
      paused: boolean('Whether a user has paused the schedule, or its owner lacks a permission.'),
      next: nullableString("The scheduled time of the schedule's next run, or null if there is none."),
      due: nullableString("When the schedule's next run will fire: its scheduled time (`next`) plus jitter."),
      last: nullableString(
        "The scheduled time of the schedule's most recent run, or null if there was none.",
      ),
      runs: nonNegativeInteger('The number of times the schedule has run so far.'),
      missed: nonNegativeInteger(
        'The number of schedule runs skipped because they were late (misfire policy), the previous run was unfinished (overlap policy), or their dependencies share no scheduled time.',
      ),
      backfill: nullableString(
        "The next scheduled time that the schedule's current backfill (a run for each time in a past range) will run, or null if no backfill is in progress.",
      ),
      blocked_reason: nullableString(
        'Why a due schedule run cannot fire, such as a deleted target topic, a full or missing queue, an earlier job that no worker can run, dependencies that share no scheduled time, or a permission that the owner has lost. Null if the schedule is not blocked.',
      ),
    },
  ),
  description:
    'The current state of a schedule and its run counts. In responses to GET, `last_run` is the newest run that has finished or has a failed attempt.',
})

/**
 * A response field that is accepted but ignored in requests, so that a client can send back a schedule as it
 * received it.
 */
const IGNORED_FIELD = {
  type: 'object',
  description: 'Ignored. Accepted so that you can send back a schedule exactly as you read it.',
} as const

const EXPORTED_STATE = {
  type: 'object',
  description:
    'The state as you read it. If `paused` is true, a new schedule starts paused. The rest is ignored.',
} as const

/** The request body of `PUT /v1/schedules/:id`. */
export const NEW_SCHEDULE_SCHEMA = exactObject('NewSchedule', {
  description: 'A schedule definition: when it runs and what each run does.',
  properties: {
    id: string('Ignored. The schedule name is taken from the path.'),
    ...SCHEDULE_FIELDS,
    state: IGNORED_FIELD,
  },
  required: ['pattern', 'target'],
})

/** The request body of `POST /v1/schedules`. */
export const SCHEDULE_BATCH_SCHEMA = exactObject('ScheduleBatch', {
  description: 'A batch of schedules to create or replace atomically.',
  properties: {
    schedules: {
      type: 'array',
      minItems: 1,
      maxItems: BATCH_SCHEDULES_MAX,
      items: exactObject('ScheduleBatchItem', {
        description: 'A schedule definition with its name, as part of a batch.',
        properties: { id: ID, ...SCHEDULE_FIELDS, state: EXPORTED_STATE },
        required: ['id', 'pattern', 'target'],
      }),
    },
  },
})

export const SCHEDULE_SCHEMA = exactObject('Schedule', {
  description: 'A schedule definition and its current state.',
  properties: { id: ID, ...SCHEDULE_FIELDS, state: STATE },
  required: ['id', 'pattern', 'target', 'state'],
})

export const SCHEDULE_BATCH_RESPONSE_SCHEMA = exactObject('Schedules', {
  description: 'The schedules that were created or replaced.',
  properties: { schedules: { type: 'array', items: SCHEDULE_SCHEMA } },
})

export const SCHEDULE_PAGE_SCHEMA = exactObject('SchedulePage', {
  description: 'A page of schedules.',
  properties: {
    schedules: arrayOf(SCHEDULE_SCHEMA, 'The schedules, sorted by name.'),
    next: NEXT_PAGE_SCHEMA,
  },
})

export const TRIGGERED_RUN_SCHEMA = exactObject('TriggeredRun', {
  description: 'The schedule run that was triggered manually.',
  properties: {
    run_id: string(
      'The ID of the schedule run. It is also in the `run-id` header of the record that the run writes, or in the `run_id` of its job.',
    ),
  },
})

export const PREVIEW_QUERY = {
  n: integer('The number of upcoming schedule runs to return.', {
    minimum: 1,
    maximum: PREVIEW_RUNS_MAX,
    default: 10,
  }),
} as const

export const NEXT_RUNS_SCHEMA = exactObject('NextRuns', {
  description: 'The upcoming runs of the schedule.',
  properties: {
    runs: {
      type: 'array',
      items: exactObject('NextRun', {
        description: 'An upcoming run of a schedule.',
        properties: {
          run_id: { type: 'string' },
          scheduled_for: TIME,
          due: string('When the schedule run will fire: `scheduled_for` plus jitter.'),
          due_local: string("`due` in the schedule's time zone, with its UTC offset."),
        },
      }),
    },
  },
})

export const CRON_PREVIEW_QUERY = {
  pattern: { ...SCHEDULE_FIELDS.pattern, default: '' },
  zone: { ...SCHEDULE_FIELDS.zone, maxLength: 64 },
  dialect: SCHEDULE_FIELDS.dialect,
  dst: SCHEDULE_FIELDS.dst,
  start: { ...SCHEDULE_FIELDS.start, maxLength: 64 },
  end: { ...SCHEDULE_FIELDS.end, maxLength: 64 },
  exclude: string('Cron patterns and dates on which the schedule does not run, one per line.', {
    maxLength: 2_000,
    default: '',
  }),
  name: string('The name of the schedule, which determines the value of `H` in a cron pattern.', {
    maxLength: 200,
    default: 'preview',
  }),
} as const

export const CRON_PREVIEW_SCHEMA = exactObject('CronPreview', {
  description: 'The next run times of a cron pattern, or why the pattern is invalid.',
  properties: {
    times: arrayOf(TIME, 'The next five run times of the cron pattern, or fewer if it ends.'),
    local_times: arrayOf(TIME, "The same times in the pattern's time zone, with their UTC offsets."),
    error: nullableString(
      'Why the cron pattern or one of its settings is invalid, or null if all are valid.',
    ),
  },
})

export const BACKFILL_REQUEST_SCHEMA = exactObject('Backfill', {
  description: 'The past time range to run a schedule for.',
  properties: {
    start: string('The start of the time range to backfill with schedule runs, inclusive.'),
    end: string(
      'The end of the time range to backfill with schedule runs, exclusive. A future time is treated as now.',
    ),
  },
})

export const BACKFILL_RESPONSE_SCHEMA = exactObject('BackfillResult', {
  description: 'The backfill was started: the schedule runs once for each of its times in the past range.',
  properties: { runs: nonNegativeInteger('The number of schedule runs in the backfill.') },
})

export const RUNS_QUERY = {
  schedule: string('Return only the runs of this schedule.', { default: '' }),
  state: enumOf(RUN_STATES, 'Return only schedule runs in this state.'),
  cursor: CURSOR_SCHEMA,
  limit: pageLimit(
    "The target number of schedule runs per page. A page can be longer, because one schedule's runs are never split.",
  ),
} as const

export const RUN_PAGE_SCHEMA = exactObject('RunPage', {
  description: 'A page of schedule runs.',
  properties: {
    runs: arrayOf(RUN_SCHEMA, 'The schedule runs, sorted by schedule name and then newest first.'),
    next: NEXT_PAGE_SCHEMA,
    truncated: boolean(
      'True if a schedule that this page covers has had older runs, which only the `__runs` topic still has.',
    ),
  },
})
