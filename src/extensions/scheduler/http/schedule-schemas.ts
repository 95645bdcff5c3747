import type { JsonSchema } from '../../api/http-route.ts'
import {
  CURSOR_SCHEMA,
  exactObject,
  NEXT_PAGE_SCHEMA,
  OWNER_SCHEMA,
  pageLimit,
  withOptional,
} from '../../api/json-schemas.ts'
import { DIALECT_NAMES } from '../cron/dialect.ts'
import { DST_MODES } from '../cron/parsed-schedule.ts'
import { MISFIRE_POLICIES, OVERLAP_POLICIES } from '../definition.ts'
import { DEPENDENCY_OUTCOMES } from '../state/dag/dependencies.ts'
import { RUN_STATES } from '../state/runs/run-store.ts'

const YEAR_MS = 366 * 86_400_000
/** The maximum number of schedules per request. They are all validated in one event loop iteration. */
const BATCH_SCHEDULES_MAX = 200
const PREVIEW_RUNS_MAX = 1_000
const TEXT_LENGTH_MAX = 65_536

const ID: JsonSchema = {
  type: 'string',
  pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,199}$',
  description: 'The schedule name: up to 200 letters, digits, dots, hyphens and underscores.',
}
const TIME: JsonSchema = {
  type: 'string',
  description: 'An RFC 3339 timestamp, such as `2026-12-24T18:00:00Z`.',
}
const NULLABLE_STRING: JsonSchema = { type: ['string', 'null'] }
const COUNT: JsonSchema = { type: 'integer', minimum: 0 }

export const SCHEDULE_ID_PARAMETER: Readonly<Record<string, JsonSchema>> = { id: ID }

const MISFIRE: JsonSchema = {
  ...exactObject(
    {
      policy: {
        type: 'string',
        enum: MISFIRE_POLICIES,
        description:
          'Which missed schedule runs to catch up on: the latest (`fire_once`), all (`fire_all`), those within `window_ms` (`window`) or none (`skip`). Default: `fire_once`.',
      },
      window_ms: {
        type: 'integer',
        minimum: 0,
        maximum: YEAR_MS,
        description:
          'With the `window` misfire policy, catch up only on missed schedule runs that are at most this many milliseconds late. Default: one year.',
      },
      max: {
        type: 'integer',
        minimum: 1,
        maximum: 10_000,
        description:
          'The maximum number of missed schedule runs to catch up on. The most recent are chosen. Default: 100.',
      },
    },
    [],
  ),
  title: 'Misfire',
  description: 'How to handle schedule runs that were missed because no broker was available.',
}

const TARGET: JsonSchema = {
  ...exactObject(
    {
      topic: {
        type: 'string',
        minLength: 1,
        maxLength: 249,
        description: 'The topic that each run of the schedule writes a record to.',
      },
      webhook: {
        type: 'string',
        minLength: 1,
        maxLength: 200,
        description: 'The name of the webhook that each run of the schedule sends a record to.',
      },
      worker: {
        type: 'string',
        minLength: 1,
        maxLength: 200,
        description:
          'The name of a group of worker processes. Each run of the schedule is leased to one of the workers that poll under this name.',
      },
      lease_ms: {
        type: 'integer',
        minimum: 1_000,
        maximum: YEAR_MS,
        description:
          'For a schedule that writes to a `topic`: requires the consumer of each record to complete or renew the run within this many milliseconds. Otherwise the run is retried and the record is written again.',
      },
      key: { type: ['string', 'null'], maxLength: TEXT_LENGTH_MAX },
      value: { type: ['string', 'null'], maxLength: TEXT_LENGTH_MAX },
      headers: {
        type: 'object',
        maxProperties: 100,
        additionalProperties: { type: 'string' },
        description:
          'Headers for the record that each schedule run writes, in addition to those that the scheduler adds, such as `run-id`.',
      },
    },
    [],
  ),
  title: 'ScheduleTarget',
  description: 'What each run of the schedule does. Set exactly one of `topic`, `webhook` and `worker`.',
}

const RETRY: JsonSchema = {
  ...exactObject(
    {
      attempts: {
        type: 'integer',
        minimum: 1,
        maximum: 100,
        description: 'The maximum number of attempts per schedule run, including the first. Default: 3.',
      },
      delay_ms: {
        type: 'integer',
        minimum: 0,
        maximum: YEAR_MS,
        description:
          'The delay before the first retry of a failed schedule run, in milliseconds. It doubles with each retry. Default: 10 seconds.',
      },
      delay_max_ms: {
        type: 'integer',
        minimum: 0,
        maximum: YEAR_MS,
        description:
          'The maximum delay between retries of a failed schedule run, in milliseconds. Default: 1 hour.',
      },
    },
    [],
  ),
  title: 'Retry',
  description:
    'The retry policy for failed schedule runs. Requires a target with `worker` or `lease_ms`, because only those runs report an outcome.',
}

const DEPENDENCY_LIST: JsonSchema = {
  type: 'array',
  minItems: 1,
  maxItems: 100,
  items: {
    ...exactObject(
      {
        id: ID,
        on: {
          type: 'string',
          enum: DEPENDENCY_OUTCOMES,
          description:
            "The outcome that the upstream schedule's run must have before this schedule runs; `completion` accepts success or failure. Default: `success`.",
        },
      },
      ['id'],
    ),
    title: 'Dependency',
    description: 'A schedule that must run before this one, and its required outcome.',
  },
}

const DEPENDENCIES: JsonSchema = {
  ...exactObject({ all: DEPENDENCY_LIST, any: DEPENDENCY_LIST }, []),
  title: 'Dependencies',
  description:
    'Runs this schedule after `all` or `any` of the listed schedules have finished a run for the same scheduled time.',
}

const DEFINITION_FIELDS = {
  pattern: {
    type: 'string',
    maxLength: 1_000,
    description:
      'When the schedule runs: a cron expression, or a shorthand such as `@daily`, `@every 90m`, `@at 2026-12-24T18:00:00Z` or `@manually`.',
  },
  dialect: {
    type: 'string',
    enum: DIALECT_NAMES,
    description:
      'The cron syntax of `pattern` and `exclude`: `unix` (Vixie cron), `kubernetes` (CronJob), `quartz` or `millrace`. If you omit it, `millrace` is used, and a pattern that has another meaning in another dialect is rejected.',
  },
  zone: {
    type: 'string',
    description: "The IANA time zone of the schedule's cron pattern, such as `Europe/Berlin`. Default: UTC.",
  },
  dst: {
    type: 'string',
    enum: DST_MODES,
    description:
      'How to handle schedule run times that a daylight saving time change skips or repeats. Default: `vixie` (as in Vixie cron), or the behaviour of Kubernetes or Quartz with those dialects.',
  },
  jitter_ms: {
    type: 'integer',
    minimum: 0,
    maximum: YEAR_MS,
    description:
      'Delays each run of the schedule by a pseudo-random amount of less than this many milliseconds.',
  },
  exclude: {
    type: 'array',
    maxItems: 1_020,
    items: { type: 'string', maxLength: 1_000 },
    description: 'Cron patterns and dates on which the schedule does not run.',
  },
  start: { ...TIME, description: 'The schedule does not run before this time.' },
  end: { ...TIME, description: 'The schedule does not run at or after this time.' },
  limit: {
    type: 'integer',
    minimum: 1,
    maximum: 10_000,
    description: 'The maximum number of runs of the schedule, counted from its `start` time.',
  },
  misfire: MISFIRE,
  target: TARGET,
  overlap: {
    type: 'string',
    enum: OVERLAP_POLICIES,
    description: 'What to do if a schedule run is due while the previous run is unfinished. Default: `skip`.',
  },
  priority: {
    type: 'integer',
    minimum: 0,
    maximum: 9,
    description: 'Workers receive schedule runs with a higher priority first. Default: 0.',
  },
  retry: RETRY,
  deadline_ms: {
    type: 'integer',
    minimum: 1_000,
    maximum: YEAR_MS,
    description:
      'A schedule run fails if it has not finished this many milliseconds after it became available to workers, including retries.',
  },
  depends_on: DEPENDENCIES,
  dead_letter: {
    type: 'string',
    description: 'The dead-letter topic for schedule runs that fail permanently.',
  },
} satisfies Readonly<Record<string, JsonSchema>>

const STATE: JsonSchema = {
  ...withOptional(
    { owner: OWNER_SCHEMA },
    {
      paused: {
        type: 'boolean',
        description: 'Whether a user has paused the schedule, or its owner lacks a permission.',
      },
      next: {
        ...NULLABLE_STRING,
        description: "The scheduled time of the schedule's next run, or null if there is none.",
      },
      due: {
        ...NULLABLE_STRING,
        description: "When the schedule's next run will fire: its scheduled time (`next`) plus jitter.",
      },
      last: {
        ...NULLABLE_STRING,
        description: "The scheduled time of the schedule's most recent run, or null if there was none.",
      },
      runs: { ...COUNT, description: 'The number of times the schedule has run so far.' },
      missed: {
        ...COUNT,
        description:
          'The number of schedule runs skipped because they were late (misfire policy), the previous run was unfinished (overlap policy), or their dependencies share no scheduled time.',
      },
      backfill: {
        ...NULLABLE_STRING,
        description:
          "The next scheduled time that the schedule's current backfill (a run for each time in a past range) will run, or null if no backfill is in progress.",
      },
      blocked_reason: {
        ...NULLABLE_STRING,
        description:
          'Why a due schedule run cannot fire, such as a deleted target topic, dependencies that share no scheduled time, or a permission that the owner has lost. Null if the schedule is not blocked.',
      },
    },
  ),
  title: 'ScheduleState',
  description: 'The current state of a schedule and its run counts.',
}

/**
 * A response field that is accepted but ignored in requests, so that a client can send back a schedule as it
 * received it.
 */
const IGNORED_FIELD = {
  type: 'object',
  description: 'Ignored. Accepted so that you can send back a schedule exactly as you read it.',
}

/** The request body of `PUT /v1/schedules/:id`. */
export const NEW_SCHEDULE_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      id: { type: 'string', description: 'Ignored. The schedule name is taken from the path.' },
      ...DEFINITION_FIELDS,
      state: IGNORED_FIELD,
    },
    ['pattern', 'target'],
  ),
  title: 'NewSchedule',
  description: 'A schedule definition: when it runs and what each run does.',
}

/** The request body of `POST /v1/schedules`. */
export const SCHEDULE_BATCH_SCHEMA: JsonSchema = {
  ...exactObject({
    schedules: {
      type: 'array',
      minItems: 1,
      maxItems: BATCH_SCHEDULES_MAX,
      items: {
        ...exactObject({ id: ID, ...DEFINITION_FIELDS, state: IGNORED_FIELD }, ['id', 'pattern', 'target']),
        title: 'ScheduleBatchItem',
        description: 'A schedule definition with its name, as part of a batch.',
      },
    },
  }),
  title: 'ScheduleBatch',
  description: 'A batch of schedules to create or replace atomically.',
}

export const SCHEDULE_SCHEMA: JsonSchema = {
  ...exactObject({ id: ID, ...DEFINITION_FIELDS, state: STATE }, ['id', 'pattern', 'target', 'state']),
  title: 'Schedule',
  description: 'A schedule definition and its current state.',
}

export const SCHEDULE_BATCH_RESPONSE_SCHEMA: JsonSchema = {
  ...exactObject({ schedules: { type: 'array', items: SCHEDULE_SCHEMA } }),
  title: 'Schedules',
  description: 'The schedules that were created or replaced.',
}

export const SCHEDULE_PAGE_SCHEMA: JsonSchema = {
  ...exactObject({
    schedules: { type: 'array', items: SCHEDULE_SCHEMA, description: 'The schedules, sorted by name.' },
    next: NEXT_PAGE_SCHEMA,
  }),
  title: 'SchedulePage',
  description: 'A page of schedules.',
}

export const TRIGGERED_RUN_SCHEMA: JsonSchema = {
  ...exactObject({
    run_id: {
      type: 'string',
      description:
        'The ID of the schedule run. It is also in the `run-id` header of the record that the run writes.',
    },
  }),
  title: 'TriggeredRun',
  description: 'The schedule run that was triggered manually.',
}

export const PREVIEW_QUERY: Readonly<Record<string, JsonSchema>> = {
  n: {
    type: 'integer',
    minimum: 1,
    maximum: PREVIEW_RUNS_MAX,
    default: 10,
    description: 'The number of upcoming schedule runs to return.',
  },
}

export const NEXT_RUNS_SCHEMA: JsonSchema = {
  ...exactObject({
    runs: {
      type: 'array',
      items: {
        ...exactObject({
          run_id: { type: 'string' },
          scheduled_for: TIME,
          due: { ...TIME, description: 'When the schedule run will fire: `scheduled_for` plus jitter.' },
        }),
        title: 'NextRun',
        description: 'An upcoming run of a schedule.',
      },
    },
  }),
  title: 'NextRuns',
  description: 'The upcoming runs of the schedule.',
}

export const BACKFILL_REQUEST_SCHEMA: JsonSchema = {
  ...exactObject({
    start: { ...TIME, description: 'The start of the time range to backfill with schedule runs, inclusive.' },
    end: {
      ...TIME,
      description:
        'The end of the time range to backfill with schedule runs, exclusive. A future time is treated as now.',
    },
  }),
  title: 'Backfill',
  description: 'The past time range to run a schedule for.',
}

export const BACKFILL_RESPONSE_SCHEMA: JsonSchema = {
  ...exactObject({ runs: { ...COUNT, description: 'The number of schedule runs in the backfill.' } }),
  title: 'BackfillResult',
  description: 'The backfill was started: the schedule runs once for each of its times in the past range.',
}

export const RUNS_QUERY: Readonly<Record<string, JsonSchema>> = {
  schedule: { type: 'string', default: '', description: 'Return only the runs of this schedule.' },
  state: { type: 'string', enum: RUN_STATES, description: 'Return only schedule runs in this state.' },
  cursor: CURSOR_SCHEMA,
  limit: pageLimit(
    "The target number of schedule runs per page. A page can be longer, because one schedule's runs are never split.",
  ),
}

export const RUN_SCHEMA: JsonSchema = {
  ...exactObject({
    run_id: { type: 'string' },
    schedule_id: ID,
    scheduled_for: { ...TIME, description: 'The time for which the schedule run was planned.' },
    fired_at: { ...TIME, description: 'When the scheduler fired the run.' },
    state: { type: 'string', enum: RUN_STATES },
    ended_at: {
      ...NULLABLE_STRING,
      description: 'When the schedule run finished, or null if it is unfinished.',
    },
    attempt: { ...COUNT, description: 'The number of attempts at the schedule run started so far.' },
    owner: {
      type: 'string',
      description: 'The worker that holds, or last held, the lease on the schedule run.',
    },
    error: {
      type: ['string', 'null'],
      description: 'The error from the most recent failed attempt at the schedule run, or null.',
    },
    stopping: {
      type: 'boolean',
      description: 'True if the schedule run is being cancelled and its worker should stop.',
    },
  }),
  title: 'Run',
  description: 'A run of a schedule.',
}

export const RUN_PAGE_SCHEMA: JsonSchema = {
  ...exactObject({
    runs: {
      type: 'array',
      items: RUN_SCHEMA,
      description: 'The schedule runs, sorted by schedule name and then newest first.',
    },
    next: NEXT_PAGE_SCHEMA,
  }),
  title: 'RunPage',
  description: 'A page of schedule runs.',
}
