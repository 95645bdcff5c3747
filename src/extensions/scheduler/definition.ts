import { parseRfc3339, TIMESTAMP_REQUIREMENT } from '../../base/rfc3339.ts'
import type { Owner } from '../../security/model/owner.ts'
import type { DialectName } from './cron/dialect.ts'
import { nextRun } from './cron/next-run.ts'
import { parseSchedule } from './cron/parse-schedule.ts'
import type { DstMode, ParsedSchedule } from './cron/parsed-schedule.ts'
import { ScheduleError } from './cron/schedule-error.ts'
import type { TimeZoneCache } from './cron/time-zone-cache.ts'
import { dependenciesOf, type ScheduleDependencies } from './state/dag/dependencies.ts'

/**
 * The policies for runs that were missed because no broker was available:
 *
 * - `fire_once`: fire only the latest missed run.
 * - `fire_all`: fire the missed runs in order.
 * - `skip`: fire no missed run.
 * - `window`: fire the missed runs that are at most `window_ms` late.
 */
export const MISFIRE_POLICIES = ['fire_once', 'fire_all', 'skip', 'window'] as const
type MisfirePolicy = (typeof MISFIRE_POLICIES)[number]

/** How a schedule handles missed runs, with the field names of the HTTP API. */
export interface MisfireSettings {
  readonly policy?: MisfirePolicy
  readonly window_ms?: number
  /** The maximum number of missed runs to fire. The newest are chosen. */
  readonly max?: number
}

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

/** The retry policy for schedule runs that a worker executes. */
interface RunRetrySettings {
  /** The maximum number of attempts, including the first. */
  readonly attempts?: number
  /** The delay before the first retry. It doubles with each retry, up to `delay_max_ms`. */
  readonly delay_ms?: number
  readonly delay_max_ms?: number
}

/**
 * The destination and content of the record that each run of a schedule produces. Exactly one of `topic`,
 * `webhook` and `worker` is set.
 */
export interface ScheduleTarget {
  readonly topic?: string
  readonly webhook?: string
  readonly worker?: string
  /**
   * The time within which the record's consumer must finish the run or renew its lease. Valid only with
   * `topic`.
   */
  readonly lease_ms?: number
  readonly key?: string | null
  readonly value?: string | null
  readonly headers?: Readonly<Record<string, string>>
}

/** A schedule as clients send and receive it over HTTP: when it runs and what each run does. */
export interface ScheduleDefinition {
  readonly pattern: string
  readonly dialect?: DialectName
  readonly zone?: string
  readonly dst?: DstMode
  readonly jitter_ms?: number
  readonly exclude?: readonly string[]
  readonly start?: string
  readonly end?: string
  readonly limit?: number
  readonly misfire?: MisfireSettings
  readonly target: ScheduleTarget
  readonly overlap?: OverlapPolicy
  /** From 0 to 9. Workers receive runs with a higher priority first. */
  readonly priority?: number
  readonly retry?: RunRetrySettings
  /** The time limit for a run, counted from when it becomes available to workers. */
  readonly deadline_ms?: number
  /** The topic for runs that have failed permanently. */
  readonly dead_letter?: string
  readonly depends_on?: ScheduleDependencies
}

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
 * Returns whether runs with this target are leased to a client that reports the outcome. Other runs complete
 * when their record is written.
 */
export function requiresLease({ worker, lease_ms: leaseMs }: ScheduleTarget): boolean {
  return worker !== undefined || leaseMs !== undefined
}

/**
 * Validates a schedule definition. Converts its run limit to an end time, so that the state machine never has
 * to count the runs.
 */
export function validateSchedule(
  id: string,
  definition: ScheduleDefinition,
  zones: TimeZoneCache,
): NamedSchedule | ScheduleError {
  if (Buffer.byteLength(JSON.stringify(definition)) > DEFINITION_BYTES_MAX)
    return new ScheduleError(
      `the schedule definition exceeds the maximum of ${DEFINITION_BYTES_MAX} bytes of JSON`,
    )
  const error = validateTarget(definition) ?? validateDependsOn(id, definition.depends_on)
  if (error !== null) return new ScheduleError(error)
  const times = { start: definition.start, end: definition.end }
  for (const [name, text] of Object.entries(times))
    if (text !== undefined && parseRfc3339(text) === null)
      return new ScheduleError(`${name} must ${TIMESTAMP_REQUIREMENT}, got ${text}`)
  const schedule = parse(id, definition, parseRfc3339(definition.end), definition.limit, zones)
  if (schedule instanceof ScheduleError) return schedule
  if (definition.depends_on !== undefined && schedule.timetable.kind !== 'manual')
    return new ScheduleError(
      'a schedule with depends_on runs after its dependencies, so its pattern must be @manually (no run times of its own)',
    )
  return { id, definition, endMs: schedule.endMs === Number.POSITIVE_INFINITY ? null : schedule.endMs }
}

/** Parses the run times of a definition that `validateSchedule` has accepted. */
export function parseStoredSchedule(
  { id, definition, endMs }: NamedSchedule,
  zones: TimeZoneCache,
): ParsedSchedule {
  // A stored pattern keeps its meaning, even if it would be rejected as ambiguous today.
  const schedule = parse(id, { dialect: 'millrace', ...definition }, endMs, undefined, zones)
  // Time zones are occasionally renamed or removed. A schedule that no longer parses does not run.
  return schedule instanceof ScheduleError
    ? (parseSchedule('@manually', {}, zones) as ParsedSchedule)
    : schedule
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
  endMs: number | null,
  limit: number | undefined,
  zones: TimeZoneCache,
): ParsedSchedule | ScheduleError {
  const startMs = parseRfc3339(start) ?? undefined
  const settings = {
    name: id,
    dialect,
    zone,
    dst,
    jitterMs,
    exclude,
    startMs,
    endMs: endMs ?? undefined,
    limit,
  }
  return parseSchedule(pattern, settings, zones)
}

/** The schedule fields that are valid only if runs are leased to a worker or consumer. */
const LEASE_ONLY_FIELDS = ['overlap', 'priority', 'retry', 'deadline_ms'] as const

function validateTarget(definition: ScheduleDefinition): string | null {
  const { topic, webhook, worker, key, lease_ms: lease } = definition.target
  if ([topic, webhook, worker].filter((item) => item !== undefined).length !== 1)
    return "a schedule's target must have exactly one of topic, webhook and worker"
  if (webhook !== undefined && lease !== undefined)
    return 'in a schedule, target.lease_ms requires a topic target; a webhook uses its own retry policy'
  if (worker !== undefined && (key !== undefined || lease !== undefined))
    return `in a schedule, target.${key === undefined ? 'lease_ms' : 'key'} cannot be used with a worker target`
  if (requiresLease(definition.target)) return null
  const field = LEASE_ONLY_FIELDS.find((item) => definition[item] !== undefined)
  return field === undefined
    ? null
    : `the schedule field ${field} requires a target with worker or lease_ms, which makes a client report each run's outcome; other runs complete as soon as their record is written`
}

function validateDependsOn(id: string, dependencies: ScheduleDependencies | undefined): string | null {
  if (dependencies === undefined) return null
  if ((dependencies.all === undefined) === (dependencies.any === undefined))
    return "a schedule's depends_on must have exactly one of all and any"
  const ids = dependenciesOf(dependencies).map((dependency) => dependency.id)
  return new Set(ids).size === ids.length
    ? null
    : `depends_on of ${id} lists the same schedule more than once`
}
