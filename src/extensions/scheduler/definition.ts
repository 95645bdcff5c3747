import type { Owner } from '../../base/owner.ts'
import { TIME_FORM, timeOf } from '../../base/time-text.ts'
import type { DialectName } from './cron/dialect.ts'
import { nextRun } from './cron/next-run.ts'
import { parseSchedule } from './cron/parse-schedule.ts'
import type { DstMode, Schedule } from './cron/schedule.ts'
import { ScheduleFault } from './cron/schedule-fault.ts'
import type { Zones } from './cron/zones.ts'
import { type Dependencies, dependenciesOf } from './dag/dependencies.ts'

/**
 * The ways to treat runs that could not be in time, since no broker was there:
 *
 * - `fire_once`: the last of them runs.
 * - `fire_all`: each runs, in their order.
 * - `skip`: none does.
 * - `window`: each runs that is late by no more than `window_ms`.
 */
export const MISFIRE_POLICIES = ['fire_once', 'fire_all', 'skip', 'window'] as const
type MisfirePolicy = (typeof MISFIRE_POLICIES)[number]

/** The treatment of missed runs, as a client gives it. */
export interface Misfire {
  readonly policy?: MisfirePolicy
  readonly window_ms?: number
  /** The most that run; the newest do. */
  readonly max?: number
}

/**
 * The ways to treat a run that begins while another one of its schedule is not over, as Temporal has them:
 *
 * - `skip`: it is left out.
 * - `buffer_one`: it begins when the other is over; further ones are left out.
 * - `buffer_all`: each begins when the one before is over.
 * - `cancel_other`: the worker of the other is told to stop, and it begins when that has.
 * - `terminate_other`: the other is over at once, and its worker is told that it has lost it.
 * - `allow_all`: it begins.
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

/** The tries of a run that a worker does. */
interface Retry {
  /** The most tries, the first one among them. */
  readonly attempts?: number
  /** The pause after the first try; it doubles with each, up to `delay_max_ms`. */
  readonly delay_ms?: number
  readonly delay_max_ms?: number
}

/** The record that a run writes to a topic, or that a webhook or a worker is given. One of `topic`, `webhook` and `worker` is there. */
export interface Target {
  readonly topic?: string
  readonly webhook?: string
  readonly worker?: string
  /** With `topic`: whoever reads the record has so long to tell that the run is over, or that it still has it. */
  readonly lease_ms?: number
  readonly key?: string | null
  readonly value?: string | null
  readonly headers?: Readonly<Record<string, string>>
}

/** A schedule as a client gives it, and is shown it again. */
export interface Definition {
  readonly pattern: string
  readonly dialect?: DialectName
  readonly zone?: string
  readonly dst?: DstMode
  readonly jitter_ms?: number
  readonly exclude?: readonly string[]
  readonly start?: string
  readonly end?: string
  readonly limit?: number
  readonly misfire?: Misfire
  readonly target: Target
  readonly overlap?: OverlapPolicy
  /** Runs of a higher one are given to workers first; 0 to 9. */
  readonly priority?: number
  readonly retry?: Retry
  /** The time in which a run has to be over, from when workers may have it. */
  readonly deadline_ms?: number
  /** The topic for runs that have failed for good. */
  readonly dead_letter?: string
  readonly depends_on?: Dependencies
}

/** A definition under its name, and the time before which its last run lies; null: there is no last one. */
export interface NamedDefinition {
  readonly id: string
  readonly definition: Definition
  readonly endMs: number | null
  readonly owner?: Owner | undefined
}

/** The most bytes of a definition as JSON. */
const DEFINITION_BYTES_MAX = 100_000

/** Whether a run is over when somebody says so, and not when its record is written. */
export function isWorked({ worker, lease_ms: leaseMs }: Target): boolean {
  return worker !== undefined || leaseMs !== undefined
}

/** Looks whether a definition can be one. Its limit is counted here, once, so that no machine has to. */
export function readDefinition(
  id: string,
  definition: Definition,
  zones: Zones,
): NamedDefinition | ScheduleFault {
  if (Buffer.byteLength(JSON.stringify(definition)) > DEFINITION_BYTES_MAX)
    return new ScheduleFault(
      `the schedule definition exceeds the maximum of ${DEFINITION_BYTES_MAX} bytes of JSON`,
    )
  const fault = targetFault(definition) ?? dependenciesFault(id, definition.depends_on)
  if (fault !== null) return new ScheduleFault(fault)
  const times = { start: definition.start, end: definition.end }
  for (const [name, text] of Object.entries(times))
    if (text !== undefined && timeOf(text) === null)
      return new ScheduleFault(`${name} must ${TIME_FORM}, got ${text}`)
  const schedule = parse(id, definition, timeOf(definition.end), definition.limit, zones)
  if (schedule instanceof ScheduleFault) return schedule
  if (definition.depends_on !== undefined && schedule.timetable.kind !== 'manual')
    return new ScheduleFault(
      'a schedule with depends_on runs after its dependencies, so its pattern must be @manually (no run times of its own)',
    )
  return { id, definition, endMs: schedule.endMs === Number.POSITIVE_INFINITY ? null : schedule.endMs }
}

/** The times of a definition that `readDefinition` has read. */
export function timetableOf({ id, definition, endMs }: NamedDefinition, zones: Zones): Schedule {
  // A stored pattern keeps its meaning, even if it would be rejected as ambiguous today.
  const schedule = parse(id, { dialect: 'millrace', ...definition }, endMs, undefined, zones)
  // Zones are renamed and given up now and then: what can't be read any more does not run.
  return schedule instanceof ScheduleFault ? (parseSchedule('@manually', {}, zones) as Schedule) : schedule
}

/** Whether two definitions have the same times. */
export function isSameTiming(one: NamedDefinition, other: NamedDefinition): boolean {
  const timing = ({ definition, endMs }: NamedDefinition) => {
    const { pattern, dialect, zone, dst, jitter_ms: jitterMs, exclude, start, end, limit } = definition
    return JSON.stringify([pattern, dialect, zone, dst, jitterMs, exclude, start, end, limit, endMs])
  }
  return timing(one) === timing(other)
}

/** The runs that come next, from `afterMs` on. */
export function nextRuns(schedule: Schedule, afterMs: number, count: number): readonly number[] {
  const found: number[] = []
  for (let at = nextRun(schedule, afterMs); at !== null && found.length < count; at = nextRun(schedule, at))
    found.push(at)
  return found
}

function parse(
  id: string,
  { pattern, dialect, zone, dst, jitter_ms: jitterMs, exclude, start }: Definition,
  endMs: number | null,
  limit: number | undefined,
  zones: Zones,
): Schedule | ScheduleFault {
  const startMs = timeOf(start) ?? undefined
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

/** The members that are about workers. */
const WORK_MEMBERS = ['overlap', 'priority', 'retry', 'deadline_ms'] as const

function targetFault(definition: Definition): string | null {
  const { topic, webhook, worker, key, lease_ms: lease } = definition.target
  if ([topic, webhook, worker].filter((one) => one !== undefined).length !== 1)
    return "a schedule's target must have exactly one of topic, webhook and worker"
  if (webhook !== undefined && lease !== undefined)
    return 'in a schedule, target.lease_ms requires a topic target; a webhook uses its own retry policy'
  if (worker !== undefined && (key !== undefined || lease !== undefined))
    return `in a schedule, target.${key === undefined ? 'lease_ms' : 'key'} cannot be used with a worker target`
  if (isWorked(definition.target)) return null
  const member = WORK_MEMBERS.find((one) => definition[one] !== undefined)
  return member === undefined
    ? null
    : `the schedule field ${member} requires a target with worker or lease_ms, which makes a client report each run's outcome; other runs complete as soon as their record is written`
}

function dependenciesFault(id: string, dependencies: Dependencies | undefined): string | null {
  if (dependencies === undefined) return null
  if ((dependencies.all === undefined) === (dependencies.any === undefined))
    return "a schedule's depends_on must have exactly one of all and any"
  const ids = dependenciesOf(dependencies).map((one) => one.id)
  return new Set(ids).size === ids.length
    ? null
    : `depends_on of ${id} lists the same schedule more than once`
}
