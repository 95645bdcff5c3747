import type { TimeZone } from '../../../base/time-zone.ts'
import type { CronPattern } from './pattern.ts'

/**
 * The ways to treat times of a pattern that the clocks leave out when they are put forward, and those that come twice when they are put back:
 *
 * - `vixie`: a pattern for times of the day runs once for each: right after the change for all that were left out, and the first time of
 *   two. One with a star or a step in its hours or minutes follows the clocks, as `literal`.
 * - `skip`: no time of the clock runs twice, and one that is left out does not run.
 * - `literal`: whenever the clocks show such a time.
 */
export const DST_MODES = ['vixie', 'skip', 'literal'] as const
export type DstMode = (typeof DST_MODES)[number]

/** When a schedule runs, before exclusions, begin and end. Times are milliseconds since 1970. */
export type Timetable =
  | { readonly kind: 'cron'; readonly pattern: CronPattern }
  /** At each multiple of `everyMs` since 1970, and `phaseMs` later. */
  | { readonly kind: 'every'; readonly everyMs: number; readonly phaseMs: number }
  | { readonly kind: 'at'; readonly atMs: number }
  /** Only when somebody says so. */
  | { readonly kind: 'manual' }

/** When something is to run: all that follows from its text and settings, and from no clock. */
export interface Schedule {
  readonly timetable: Timetable
  readonly zone: TimeZone
  /** `quartz` is the default of that dialect: a skipped time does not run, and a repeated one runs the second time only. */
  readonly dst: DstMode | 'quartz'
  /** The name that `H`, `~` and the jitter follow from; null: it has none. */
  readonly name: string | null
  /** A run is late by less than this, each by another time. */
  readonly jitterMs: number
  /** There is no run at a time that is one of these, or on these days, which are counted from 1 January 1970. */
  readonly exclusions: readonly CronPattern[]
  readonly excludedDays: ReadonlySet<number>
  readonly startMs: number
  /** Exclusive. */
  readonly endMs: number
}
