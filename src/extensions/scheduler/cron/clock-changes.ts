import type { TimeZone } from '../../../base/time-zone.ts'
import { nextRun } from './next-run.ts'
import type { ParsedSchedule } from './parsed-schedule.ts'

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

/** Returns the scheduled times from `fromMs` up to but excluding `untilMs`. */
export function runsBetween(schedule: ParsedSchedule, fromMs: number, untilMs: number): number[] {
  const times: number[] = []
  let next = nextRun(schedule, fromMs - 1)
  while (next !== null && next < untilMs) {
    times.push(next)
    next = nextRun(schedule, next)
  }
  return times
}
