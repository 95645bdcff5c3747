import { nextRun } from '../../cron/next-run.ts'
import type { ParsedSchedule } from '../../cron/parsed-schedule.ts'
import { type FiredRange, nextUnfiredRun } from './fired-ranges.ts'

/**
 * The origin of a cron schedule's next run: the time after which it was searched, the zone's UTC offset at that time,
 * and the result. A leader with other time zone data continues after the same local time. The previous release
 * keeps an anchor without updating it, so it is valid only while `nextMs` is the schedule's next run.
 */
export type ZoneAnchor = readonly [afterMs: number, offsetS: number, nextMs: number | null]

export const offsetAt = ({ zone }: ParsedSchedule, atMs: number) =>
  zone.periodAt(Math.floor(atMs / 1_000)).offsetS
export const isRunTime = (parsed: ParsedSchedule, atMs: number) => nextRun(parsed, atMs - 1) === atMs
export const hasLocalTimes = ({ timetable, zone }: ParsedSchedule) =>
  timetable.kind === 'cron' && zone.name !== 'UTC'

/** Returns the first run after `afterMs` that has not fired, and whose local time had not passed under earlier data. */
export function nextAnchoredRun(
  parsed: ParsedSchedule,
  {
    anchor,
    firedRanges = [],
  }: { readonly anchor?: ZoneAnchor; readonly firedRanges?: readonly FiredRange[] },
  afterMs: number,
) {
  const fromMs = anchor && anchor[0] <= afterMs ? Math.max(afterMs, movedTime(parsed, anchor)) : afterMs
  const nextMs = nextUnfiredRun(parsed, firedRanges, fromMs)
  if (!hasLocalTimes(parsed)) return { nextMs }
  const [atMs, offsetS] = fromMs > afterMs ? anchor! : [afterMs, offsetAt(parsed, afterMs)]
  return { nextMs, anchor: [atMs, offsetS, nextMs] as const }
}

/** Returns when the anchor's local time occurs under the current data. */
export function movedTime(parsed: ParsedSchedule, [afterMs, offsetS, nextMs]: ZoneAnchor): number {
  const { timetable, zone } = parsed
  if (timetable.kind !== 'cron' || offsetAt(parsed, afterMs) === offsetS) return afterMs
  // As at a daylight saving change, a pattern that runs in every hour keeps its rhythm.
  if (timetable.pattern.hasEveryHour && nextMs !== null && isRunTime(parsed, nextMs)) return afterMs
  return zone.toEarliestUtc(Math.floor(afterMs / 1_000) + offsetS) * 1_000
}
