import { dueTime, nextRun } from '../../cron/next-run.ts'
import type { ParsedSchedule } from '../../cron/parsed-schedule.ts'
import { isInFiredRange, nextUnfiredRun } from './fired-ranges.ts'
import { MISFIRE_THRESHOLD_MS } from './misfire-resolver.ts'
import type { Backfill, ScheduleProgress } from './schedule-store.ts'
import { hasLocalTimes, isRunTime, movedTime, offsetAt, type ZoneAnchor } from './zone-anchor.ts'

const HOUR_MS = 3_600_000
/** The changes of an offset that are tried for a schedule without a valid anchor, in hours. */
const SHIFTS = [0, -1, 1, -0.5, 0.5, -2, 2, -3, 3]

const shiftOf = (parsed: ParsedSchedule, storedMs: number) =>
  SHIFTS.find((hours) => isRunTime(parsed, storedMs + hours * HOUR_MS))

/** Infers an anchor from the distance between a stored run time and the nearest one under the current data. */
function inferAnchor(parsed: ParsedSchedule, progress: ScheduleProgress, nowMs: number): ZoneAnchor | null {
  const { nextMs, lastMs, sinceMs } = progress
  // A run from before `sinceMs` belongs to the schedule's previous pattern.
  if (nextMs === null || nextMs <= sinceMs || isRunTime(parsed, nextMs)) return null
  const afterMs = Math.max(lastMs ?? 0, sinceMs, Math.min(nowMs, nextMs) - Math.max(...SHIFTS) * HOUR_MS)
  const hours = shiftOf(parsed, afterMs === lastMs ? lastMs : nextMs)
  return hours === undefined ? null : [afterMs, offsetAt(parsed, afterMs) + hours * 3_600, nextMs]
}

/** Moves a schedule's next run if other time zone data has computed it. Otherwise returns the same object. */
export function withCurrentZoneData(
  parsed: ParsedSchedule,
  progress: ScheduleProgress,
  nowMs: number,
): ScheduleProgress {
  const { isPaused, nextMs: oldMs, dueMs, lastMs, catchUpUntilMs, firedRanges = [] } = progress
  if (isPaused || !hasLocalTimes(parsed)) return progress
  const anchor = progress.anchor?.[2] === oldMs ? progress.anchor : inferAnchor(parsed, progress, nowMs)
  if (anchor === null) return progress
  const movedMs = movedTime(parsed, anchor)
  // The next local time can move to a time that has fired. Its run needs another time, because that is its ID.
  const firstMs = anchor[0] === lastMs && lastMs < nowMs ? nextRun(parsed, movedMs) : null
  const isTaken =
    firstMs !== null && firstMs <= lastMs! && firedRanges.some((range) => isInFiredRange(range, firstMs))
  const nextMs = isTaken ? Math.min(nowMs, oldMs ?? nowMs) : nextUnfiredRun(parsed, firedRanges, movedMs)
  if (nextMs === oldMs) return progress
  // A run that is late only because it has moved is not left to the misfire policy.
  const isMissed = dueMs !== null && nowMs - dueMs > MISFIRE_THRESHOLD_MS
  return {
    ...progress,
    nextMs,
    dueMs: nextMs === null ? null : dueTime(parsed, nextMs),
    catchUpUntilMs: isMissed ? catchUpUntilMs : Math.max(catchUpUntilMs, nowMs),
    anchor: [anchor[0], anchor[1], nextMs],
  }
}

/** Returns the time of a backfill's next run under the current time zone data. */
export function backfillTime(parsed: ParsedSchedule, { nextMs, anchor }: Backfill): number {
  if (!hasLocalTimes(parsed)) return nextMs
  return anchor?.[2] === nextMs
    ? movedTime(parsed, anchor)
    : nextMs + (shiftOf(parsed, nextMs) ?? 0) * HOUR_MS
}
