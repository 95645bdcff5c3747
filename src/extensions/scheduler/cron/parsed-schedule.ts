import type { TimeZone } from '../../../base/time-zone.ts'
import type { CronPattern } from './pattern.ts'

/**
 * The ways to handle local times that a daylight saving change skips or repeats:
 *
 * - `vixie`: skipped times produce one run right after the change, and a repeated time runs only the first
 *   time. A pattern with a wildcard or step in its hour or minute behaves as in `literal`.
 * - `skip`: a skipped time does not run, and a repeated time runs once.
 * - `literal`: the schedule runs whenever the local time matches.
 */
export const DST_MODES = ['vixie', 'skip', 'literal'] as const
export type DstMode = (typeof DST_MODES)[number]

/**
 * The recurrence rule of a schedule, before its exclusions, start and end are applied. Times are Unix
 * milliseconds.
 */
export type Timetable =
  | { readonly kind: 'cron'; readonly pattern: CronPattern }
  /** Runs `phaseMs` after each multiple of `everyMs` since the Unix epoch. */
  | { readonly kind: 'every'; readonly everyMs: number; readonly phaseMs: number }
  | { readonly kind: 'at'; readonly atMs: number }
  /** Runs only when triggered. */
  | { readonly kind: 'manual' }

/**
 * A parsed schedule expression with its settings. It determines all run times and does not depend on the
 * current time.
 */
export interface ParsedSchedule {
  readonly timetable: Timetable
  readonly zone: TimeZone
  /**
   * How daylight saving changes are handled. With `quartz`, that dialect's default, a skipped time does not
   * run and a repeated time runs only the second time.
   */
  readonly dst: DstMode | 'quartz'
  /** The schedule name, which is hashed for `H`, `~` and jitter, or null if the schedule is unnamed. */
  readonly name: string | null
  /** Each run is delayed by a different pseudo-random duration below this bound. */
  readonly jitterMs: number
  /**
   * The schedule does not run at times that match these patterns, or on `excludedDays` (days since
   * 1970-01-01).
   */
  readonly exclusions: readonly CronPattern[]
  readonly excludedDays: ReadonlySet<number>
  readonly startMs: number
  /** The schedule does not run at or after this time. */
  readonly endMs: number
}
