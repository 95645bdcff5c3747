import { dueTime, nextRun } from '../../cron/next-run.ts'
import { isSameTiming } from '../../definition.ts'
import { formatRunTime } from '../runs/run-record.ts'
import { isInFiredRange } from './fired-ranges.ts'
import type { ParsedScheduleCache } from './parsed-schedule-cache.ts'
import type { StoredSchedule } from './schedule-store.ts'

/** A run that is later than this is missed, and the misfire policy decides whether it fires. */
export const MISFIRE_THRESHOLD_MS = 60_000

/**
 * Handles a saved schedule whose run times have all passed, so that it is never accepted and then ignored. A
 * time that is not yet missed fires. An older `@at` time is left to an explicit misfire policy. Otherwise the
 * result is an error message.
 *
 * @param existing the schedule that `saved` replaces. An update can end a recurring schedule.
 */
export function resolvePastRun(
  saved: StoredSchedule,
  existing: StoredSchedule | undefined,
  parsedSchedules: ParsedScheduleCache,
  nowMs: number,
): StoredSchedule | string {
  const { progress, definition, id } = saved
  if (progress.isPaused || (progress.nextMs ?? 0) > nowMs) return saved
  const schedule = parsedSchedules.get(saved)
  const { timetable } = schedule
  if (timetable.kind === 'manual') return saved
  if (existing !== undefined && (timetable.kind !== 'at' || isSameTiming(existing, saved))) return saved
  const atMs = timetable.kind === 'at' ? timetable.atMs : nextRun(schedule, nowMs - MISFIRE_THRESHOLD_MS - 1)
  if (atMs === null)
    return `schedule ${id} would never run, because all of its run times have passed: change its pattern or end`
  if (atMs > nowMs || progress.firedRanges?.some((range) => isInFiredRange(range, atMs))) return saved
  if (nowMs - atMs > MISFIRE_THRESHOLD_MS && definition.misfire?.policy === undefined)
    return `the time of schedule ${id}, ${formatRunTime(atMs)}, passed more than a minute ago: choose a later time, or set the misfire policy (--misfire) to fire_once to run it now`
  // A run of the previous definition that is already due goes first.
  const next = progress.nextMs === null ? { nextMs: atMs, dueMs: dueTime(schedule, atMs) } : {}
  return { ...saved, progress: { ...progress, ...next, sinceMs: atMs - 1 } }
}
