import { unsharedCopy } from '../../base/bytes.ts'
import { stringifyJson, verbatimJson } from '../../base/exact-json.ts'
import { parseRfc3339, TIMESTAMP_REQUIREMENT } from '../../base/rfc3339.ts'
import {
  arrayOf,
  enumOf,
  exactObject,
  type FieldsOf,
  integer,
  type JsonOf,
  string,
} from '../../endpoint/json-schemas.ts'
import type { Owner } from '../../model/security/owner.ts'
import {
  JOB_NAME_SCHEMA,
  PRIORITY_SCHEMA,
  RETRY_SCHEMA,
  TIMEOUT_BOUNDS,
  YEAR_MS,
} from '../jobs/queue-settings.ts'
import { DIALECT_NAMES } from './cron/dialect.ts'
import { nextRun } from './cron/next-run.ts'
import { findAmbiguity, parseSchedule, type ScheduleSettings } from './cron/parse-schedule.ts'
import { DST_MODES, type ParsedSchedule } from './cron/parsed-schedule.ts'
import { ScheduleError } from './cron/schedule-error.ts'
import type { TimeZoneCache } from './cron/time-zone-cache.ts'
import { DEPENDENCIES_SCHEMA, type ScheduleDependencies, upstreamIdsOf } from './state/dag/dependencies.ts'

/**
 * The policies for runs that were missed because no broker was available:
 *
 * - `fire_once`: fire only the latest missed run.
 * - `fire_all`: fire the missed runs in order.
 * - `skip`: fire no missed run.
 * - `window`: fire the missed runs that are at most `window_ms` late.
 */
export const MISFIRE_POLICIES = ['fire_once', 'fire_all', 'skip', 'window'] as const

/** How a schedule handles missed runs, with the field names of the HTTP API. */
export type MisfireSettings = JsonOf<typeof MISFIRE>

/**
 * The policies for a run that is due while an earlier run of its schedule is unfinished. They match those of
 * Temporal.
 *
 * - `skip`: skip the new run.
 * - `buffer_one`: start the new run when the earlier run finishes, and skip further runs.
 * - `buffer_all`: queue the runs and start them one at a time.
 * - `cancel_other`: signal the earlier run's worker to stop, and start the new run when it has stopped.
 * - `terminate_other`: end the earlier run immediately. Its worker loses the lease.
 * - `allow_all`: start the new run concurrently.
 */
export const OVERLAP_POLICIES = [
  'skip',
  'buffer_one',
  'buffer_all',
  'cancel_other',
  'terminate_other',
  'allow_all',
] as const
export type OverlapPolicy = (typeof OVERLAP_POLICIES)[number]

const TEXT_LENGTH_MAX = 65_536
const MISFIRE = exactObject('Misfire', {
  description: 'How to handle schedule runs that were missed because no broker was available.',
  properties: {
    policy: enumOf(
      MISFIRE_POLICIES,
      'Which missed schedule runs to catch up on: the latest (`fire_once`), all (`fire_all`), those within `window_ms` (`window`) or none (`skip`). Default: `fire_once`.',
    ),
    window_ms: integer(
      'With the `window` misfire policy, catch up only on missed schedule runs that are at most this many milliseconds late. Default: one year.',
      { minimum: 0, maximum: YEAR_MS },
    ),
    max: integer(
      'The maximum number of missed schedule runs to catch up on. The most recent are chosen. Default: 100.',
      { minimum: 1, maximum: 10_000 },
    ),
  },
  required: [],
})

/** The options of the job that each run enqueues. */
const JOB_FIELDS = {
  name: JOB_NAME_SCHEMA,
  payload: { description: "The payload of each run's job: any JSON value. Default: null." },
  priority: PRIORITY_SCHEMA,
  retry: RETRY_SCHEMA,
  timeout_ms: integer(
    "Each attempt fails after this many milliseconds. Default: the queue's `timeout_ms`.",
    TIMEOUT_BOUNDS,
  ),
  group: string("The group of each run's job, to which the queue's group limits apply.", {
    minLength: 1,
    maxLength: 200,
  }),
} as const

const TARGET = exactObject('ScheduleTarget', {
  description: 'What each run of the schedule does. Set exactly one of `topic`, `webhook` and `queue`.',
  properties: {
    topic: string('The topic that each run of the schedule writes a record to.', {
      minLength: 1,
      maxLength: 249,
    }),
    webhook: string('The name of the webhook that each run of the schedule sends a record to.', {
      minLength: 1,
      maxLength: 200,
    }),
    queue: string('The name of an existing job queue. Each run of the schedule enqueues one job.', {
      minLength: 1,
      maxLength: 200,
    }),
    ...JOB_FIELDS,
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
  required: [],
})

/** The schemas of a schedule's fields. Definitions are stored as sent, except for `target.payload`, so these are also the disk format. */
export const SCHEDULE_FIELDS = {
  pattern: string(
    'When the schedule runs: a cron expression, or a shorthand such as `@daily`, `@every 90m`, `@at 2026-12-24T18:00:00Z` or `@manually`.',
    { maxLength: 1_000 },
  ),
  dialect: enumOf(
    DIALECT_NAMES,
    'The cron syntax of `pattern` and `exclude`: `unix` (Vixie cron), `kubernetes` (CronJob), `quartz` or `millrace`. If you omit it, `millrace` is used, and a pattern that has another meaning in another dialect is rejected.',
  ),
  zone: string("The IANA time zone of the schedule's cron pattern, such as `Europe/Berlin`. Default: UTC."),
  dst: enumOf(
    DST_MODES,
    'How to handle schedule run times that a daylight saving time change skips or repeats. Default: `vixie` (as in Vixie cron), or the behaviour of Kubernetes or Quartz with those dialects.',
  ),
  jitter_ms: integer(
    'Delays each run of the schedule by a pseudo-random amount of less than this many milliseconds.',
    { minimum: 0, maximum: YEAR_MS },
  ),
  exclude: arrayOf(
    { type: 'string', maxLength: 1_000 },
    'Cron patterns and dates on which the schedule does not run.',
    { maxItems: 1_020 },
  ),
  start: string('The schedule does not run before this time.'),
  end: string('The schedule does not run at or after this time.'),
  limit: integer('The maximum number of runs of the schedule, counted from its `start` time.', {
    minimum: 1,
    maximum: 10_000,
  }),
  misfire: MISFIRE,
  target: TARGET,
  overlap: enumOf(
    OVERLAP_POLICIES,
    'What to do if a schedule run is due while the previous run is unfinished. Default: `skip`.',
  ),
  deadline_ms: integer(
    'A schedule run and its job fail if they have not finished within this many milliseconds. The time includes retries, but not the wait for earlier runs.',
    { minimum: 1_000, maximum: YEAR_MS },
  ),
  depends_on: DEPENDENCIES_SCHEMA,
} as const

/**
 * The destination and content of the record that each run of a schedule produces. Exactly one of `topic`,
 * `webhook` and `queue` is set.
 */
export type ScheduleTarget = JsonOf<typeof TARGET>

/** A schedule as clients send and receive it over HTTP: when it runs and what each run does. */
export type ScheduleDefinition = FieldsOf<typeof SCHEDULE_FIELDS, 'pattern' | 'target'>

/**
 * A validated schedule definition with its name and owner. `endMs` is the exclusive end of its run times, or
 * null if it never ends.
 */
export interface NamedSchedule {
  readonly id: string
  readonly definition: ScheduleDefinition
  readonly endMs: number | null
  readonly owner?: Owner | undefined
}

/** The maximum size of a schedule definition, serialized as JSON. */
const DEFINITION_BYTES_MAX = 100_000

/**
 * Validates a schedule definition. Converts its run limit to an end time, so that the state machine never has
 * to count the runs. Stores a payload as JSON text in `target.value`.
 */
export function validateSchedule(
  id: string,
  definition: ScheduleDefinition,
  zones: TimeZoneCache,
): NamedSchedule | ScheduleError {
  const { payload, ...target } = definition.target
  const value = payload === undefined ? undefined : unsharedCopy(stringifyJson(payload))
  if (Buffer.byteLength(stringifyJson(definition)) > DEFINITION_BYTES_MAX)
    return new ScheduleError(
      `the schedule definition exceeds the maximum of ${DEFINITION_BYTES_MAX} bytes of JSON`,
    )
  const error = validateTarget(definition) ?? validateDependsOn(id, definition.depends_on)
  if (error !== null) return new ScheduleError(error)
  const times = { start: definition.start, end: definition.end }
  for (const [name, text] of Object.entries(times))
    if (text !== undefined && parseRfc3339(text) === null)
      return new ScheduleError(`${name} must ${TIMESTAMP_REQUIREMENT}, got ${text}`)
  const schedule = parse(
    id,
    definition,
    { endMs: parseRfc3339(definition.end) ?? undefined, limit: definition.limit },
    zones,
  )
  if (schedule instanceof ScheduleError) return schedule
  if (definition.depends_on !== undefined && schedule.timetable.kind !== 'manual')
    return new ScheduleError(
      'a schedule with depends_on runs after its dependencies, so its pattern must be @manually (no run times of its own)',
    )
  return {
    id,
    definition: value === undefined ? definition : { ...definition, target: { ...target, value } },
    endMs: schedule.endMs === Number.POSITIVE_INFINITY ? null : schedule.endMs,
  }
}

/** Returns a stored definition as the client sent it, for `stringifyJson`. See `validateSchedule`. */
export function toSentDefinition(definition: ScheduleDefinition): ScheduleDefinition {
  const { value, ...target } = definition.target
  if (target.queue === undefined || value == null) return definition
  return { ...definition, target: { ...target, payload: verbatimJson(value) } }
}

/** Parses the run times of a definition that `validateSchedule` has accepted. */
export function parseStoredSchedule(
  { id, definition, endMs }: NamedSchedule,
  zones: TimeZoneCache,
): ParsedSchedule {
  const { limit, end } = definition
  let schedule = parse(id, definition, { endMs: endMs ?? undefined, isStored: true }, zones)
  // A run limit ends just after the last run, unless other time zone data has moved that run.
  if (
    limit !== undefined &&
    endMs !== null &&
    (schedule instanceof ScheduleError || nextRun(schedule, endMs - 2) === null)
  )
    schedule = parse(id, definition, { endMs: parseRfc3339(end) ?? undefined, limit, isStored: true }, zones)
  // Time zones are occasionally renamed or removed. A schedule that no longer parses does not run.
  return schedule instanceof ScheduleError
    ? (parseSchedule('@manually', {}, zones) as ParsedSchedule)
    : schedule
}

/** Returns the warning for a stored schedule that would be rejected as ambiguous today, or null. */
export function scheduleWarning({
  id,
  definition: { pattern, dialect, zone, exclude },
}: NamedSchedule): string | null {
  const ambiguity = findAmbiguity(pattern, { name: id, dialect, zone, exclude })
  return ambiguity && `the schedule runs as before, but ${ambiguity}`
}

/** Returns whether two schedules agree in every setting that affects their run times. */
export function isSameTiming(a: NamedSchedule, b: NamedSchedule): boolean {
  const timing = ({ definition, endMs }: NamedSchedule) => {
    const { pattern, dialect, zone, dst, jitter_ms: jitterMs, exclude, start, end, limit } = definition
    return JSON.stringify([pattern, dialect, zone, dst, jitterMs, exclude, start, end, limit, endMs])
  }
  return timing(a) === timing(b)
}

/** Returns up to `count` scheduled times after `afterMs`, in Unix milliseconds. */
export function nextRuns(schedule: ParsedSchedule, afterMs: number, count: number): readonly number[] {
  const found: number[] = []
  for (let at = nextRun(schedule, afterMs); at !== null && found.length < count; at = nextRun(schedule, at))
    found.push(at)
  return found
}

function parse(
  id: string,
  { pattern, dialect, zone, dst, jitter_ms: jitterMs, exclude, start }: ScheduleDefinition,
  others: Pick<ScheduleSettings, 'endMs' | 'limit' | 'isStored'>,
  zones: TimeZoneCache,
): ParsedSchedule | ScheduleError {
  // The first release accepted a start such as February 30.
  const startMs = start === undefined ? undefined : Date.parse(start)
  const settings = { name: id, dialect, zone, dst, jitterMs, exclude, startMs, ...others }
  return parseSchedule(pattern, settings, zones)
}

function validateTarget(definition: ScheduleDefinition): string | null {
  const { topic, webhook, queue, value, payload } = definition.target
  const firstSet = (fields: Readonly<Record<string, unknown>>, names: readonly string[]) =>
    names.find((name) => fields[name] !== undefined)
  if ([topic, webhook, queue].filter((item) => item !== undefined).length !== 1)
    return "a schedule's target must have exactly one of topic, webhook and queue"
  if (queue !== undefined) {
    if (value !== undefined)
      return 'a queue target takes a JSON payload: use target.payload instead of target.value'
    const field = firstSet(definition.target, ['key', 'headers'])
    return field
      ? `target.${field} cannot be used with a queue target: put the data into target.payload`
      : null
  }
  if (payload !== undefined) return 'target.payload requires a queue target: use target.value for a record'
  const option = firstSet(definition.target, Object.keys(JOB_FIELDS))
  if (option) return `target.${option} requires a queue target, because it is an option of a job`
  const field = firstSet(definition, ['overlap', 'deadline_ms'])
  return field
    ? `the schedule field ${field} requires a queue target, because other runs complete as soon as their record is written`
    : null
}

function validateDependsOn(id: string, dependencies: ScheduleDependencies | undefined): string | null {
  if (dependencies === undefined) return null
  if ((dependencies.all === undefined) === (dependencies.any === undefined))
    return "a schedule's depends_on must have exactly one of all and any"
  const ids = upstreamIdsOf({ depends_on: dependencies })
  return new Set(ids).size === ids.length
    ? null
    : `depends_on of ${id} lists the same schedule more than once`
}
