import type { TimeZone } from '../../../base/time-zone.ts'
import { hashBelow } from './field-parser.ts'
import type { ParsedSchedule } from './parsed-schedule.ts'
import type { CronPattern } from './pattern.ts'

const DAY_S = 86_400
/** An upper bound on the difference between any two UTC offsets. */
const OFFSET_DIFFERENCE_S_MAX = 27 * 3_600
/** The maximum number of excluded times that one search for run times skips. */
const EXCLUSIONS_SKIPPED_MAX = 10_000

/**
 * Returns the first scheduled time after `afterMs`, in Unix milliseconds. Returns null if there is none, or
 * if 10,000 excluded times precede it. The result has no jitter: pass it back to get the following run, or to
 * `dueTime` to get the time to fire.
 */
export function nextRun(schedule: ParsedSchedule, afterMs: number): number | null {
  return runTimes(schedule, afterMs).next().value ?? null
}

/** Yields the scheduled times after `afterMs`. Stops after skipping 10,000 excluded times in total. */
export function* runTimes(schedule: ParsedSchedule, afterMs: number): Generator<number, undefined> {
  let after = Math.max(afterMs, schedule.startMs - 1)
  for (let skipped = 0; skipped < EXCLUSIONS_SKIPPED_MAX; ) {
    const at = nextTime(schedule, after)
    if (at === null || at >= schedule.endMs) return
    const excludedUntil = exclusionEnd(schedule, at)
    if (excludedUntil === null) yield at
    else skipped++
    after = excludedUntil === null ? at : excludedUntil - 1
  }
}

/**
 * Returns when a run fires: its scheduled time plus jitter. The jitter is a hash of the schedule name and the
 * scheduled time.
 */
export function dueTime({ name, jitterMs }: ParsedSchedule, scheduledMs: number): number {
  return jitterMs === 0 ? scheduledMs : scheduledMs + hashBelow(`${scheduledMs}\n${name}`, jitterMs)
}

/**
 * Returns whether a schedule runs once for each of its times of day, even if a daylight saving change skips
 * or repeats that time.
 */
export function compensatesForDst({ dst, timetable }: ParsedSchedule): boolean {
  return dst === 'vixie' && timetable.kind === 'cron' && timetable.pattern.isFixedTime
}

function nextTime(schedule: ParsedSchedule, afterMs: number): number | null {
  const { timetable } = schedule
  switch (timetable.kind) {
    case 'cron': {
      const atS = nextCronTimeS(schedule, timetable.pattern, Math.floor(afterMs / 1_000))
      return atS === null ? null : atS * 1_000
    }
    case 'every': {
      const { everyMs, phaseMs } = timetable
      return (Math.floor((afterMs - phaseMs) / everyMs) + 1) * everyMs + phaseMs
    }
    case 'at':
      return timetable.atMs > afterMs ? timetable.atMs : null
    case 'manual':
      return null
  }
}

/**
 * Returns the next match of a cron pattern in Unix seconds, or null. Searches one period of constant UTC
 * offset at a time.
 */
function nextCronTimeS(schedule: ParsedSchedule, pattern: CronPattern, afterS: number): number | null {
  const { zone, dst } = schedule
  const shouldCatchUp = compensatesForDst(schedule)
  const shouldSkipRepeats = shouldCatchUp || dst === 'skip'
  let fromS = afterS + 1
  for (;;) {
    const period = zone.periodAt(fromS)
    const { startS, endS, offsetS, offsetBeforeS, repeatsUntilLocalS } = period
    if (shouldCatchUp && fromS === startS && offsetBeforeS < offsetS) {
      const skippedS = pattern.nextLocalTime(startS + offsetBeforeS)
      if (skippedS !== null && skippedS < startS + offsetS) return startS
    }
    const wallS = fromS + offsetS
    const nextS =
      pattern.nextLocalTime(shouldSkipRepeats ? Math.max(wallS, repeatsUntilLocalS) : wallS) ??
      Number.POSITIVE_INFINITY
    // If clocks go back at `endS`, Quartz ignores the first pass of the times that repeat.
    const endOffsetS = dst === 'quartz' ? Math.min(offsetS, zone.periodAt(endS).offsetS) : offsetS
    if (nextS < endS + endOffsetS) return nextS - offsetS
    // A clock change in the near future may repeat local times before `nextS`. Beyond that, the search can
    // jump to shortly before `nextS`.
    const isFar = fromS > afterS + 2 * DAY_S
    if (nextS === Number.POSITIVE_INFINITY && (isFar || endS === nextS)) return null
    fromS = isFar ? Math.max(endS, nextS - OFFSET_DIFFERENCE_S_MAX) : endS
  }
}

/** Returns the end of the excluded period that contains `atMs`, or null if `atMs` is not excluded. */
function exclusionEnd({ exclusions, excludedDays, zone }: ParsedSchedule, atMs: number): number | null {
  if (exclusions.length === 0 && excludedDays.size === 0) return null
  const atS = Math.floor(atMs / 1_000)
  const { endS, offsetS } = zone.periodAt(atS)
  const until = (wallS: number) => Math.min(endS, wallS - offsetS) * 1_000
  const day = Math.floor((atS + offsetS) / DAY_S)
  if (excludedDays.has(day)) return until((day + 1) * DAY_S)
  for (const pattern of exclusions) {
    const coveredUntil = pattern.matchesUntil(atS + offsetS)
    if (coveredUntil !== null) return until(coveredUntil)
  }
  return null
}

/**
 * A change of a time zone's UTC offset, such as a daylight saving transition. Local times are encoded as Unix
 * seconds, as if they were UTC.
 */
export interface ClockChange {
  readonly atS: number
  /** The local time of the change under the old offset. */
  readonly fromWallS: number
  /**
   * The local time of the change under the new offset. The times in between are skipped if it is after
   * `fromWallS`, and otherwise repeat.
   */
  readonly toWallS: number
}

/** Returns the changes of a zone's UTC offset after `afterMs`, up to and including `lastMs`. */
export function clockChanges(zone: TimeZone, afterMs: number, lastMs: number): ClockChange[] {
  const changes: ClockChange[] = []
  const lastS = Math.floor(lastMs / 1_000)
  let period = zone.periodAt(Math.floor(afterMs / 1_000))
  while (period.endS <= lastS) {
    period = zone.periodAt(period.endS)
    const { startS: atS, offsetBeforeS, offsetS } = period
    if (offsetS !== offsetBeforeS)
      changes.push({ atS, fromWallS: atS + offsetBeforeS, toWallS: atS + offsetS })
  }
  return changes
}

/**
 * Returns the local times, in seconds, that match a schedule's cron pattern and that a clock change skips or
 * repeats.
 */
export function affectedLocalTimes(
  { timetable }: ParsedSchedule,
  { fromWallS, toWallS }: ClockChange,
): number[] {
  if (timetable.kind !== 'cron') return []
  const times: number[] = []
  const endS = Math.max(fromWallS, toWallS)
  let next = timetable.pattern.nextLocalTime(Math.min(fromWallS, toWallS))
  while (next !== null && next < endS) {
    times.push(next)
    next = timetable.pattern.nextLocalTime(next + 1)
  }
  return times
}
