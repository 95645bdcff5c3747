import { nextRun } from '../../cron/next-run.ts'
import type { ParsedSchedule } from '../../cron/parsed-schedule.ts'

/** An inclusive time range in which every scheduled time of a schedule has already fired. */
export type FiredRange = readonly [firstMs: number, lastMs: number]

/**
 * The maximum number of fired time ranges stored per schedule. Beyond it, the two closest ranges are merged
 * with the gap between them, so no time fires twice. After a clock was ahead for hours, only the times in
 * such short gaps are skipped.
 */
const FIRED_RANGES_MAX = 8

/**
 * After the clock was set back, a schedule waits out a fired range up to this length instead of repeating it.
 * The length depends on the evidence that the new time is right (ADR 75).
 */
export const IDLE_MS_MAX = {
  /** The step undid a forward step, or an operator resumed the schedule. */
  confirmed: 60_000,
  /** A majority of the brokers has the new time, or the hold of a single broker has ended. */
  accepted: 3_600_000,
  doubted: Number.POSITIVE_INFINITY,
} as const

/**
 * Returns the first scheduled time after `afterMs` that has not fired yet, or null if there is none. A future
 * time can have fired only if a clock was ahead.
 */
export function nextUnfiredRun(
  schedule: ParsedSchedule,
  firedRanges: readonly FiredRange[],
  afterMs: number,
): number | null {
  let nextMs = nextRun(schedule, afterMs)
  for (const range of firedRanges)
    if (nextMs !== null && isInFiredRange(range, nextMs)) nextMs = nextRun(schedule, range[1])
  return nextMs
}

export function isInFiredRange([firstMs, lastMs]: FiredRange, atMs: number): boolean {
  return firstMs <= atMs && atMs <= lastMs
}

/**
 * Returns the ranges without the future times that would keep the schedule idle, or null if there are none.
 * The first future time of a range stays fired, so a repeated run never comes sooner than the usual interval.
 */
export function reopenFutureTimes(
  schedule: ParsedSchedule,
  firedRanges: readonly FiredRange[],
  nowMs: number,
  idleMsMax: number,
): readonly FiredRange[] | null {
  const reopened = firedRanges.map((range): FiredRange => {
    const [firstMs, lastMs] = range
    const nextMs = firstMs > nowMs ? firstMs : nextRun(schedule, nowMs)
    return nextMs !== null && lastMs - nextMs > idleMsMax ? [firstMs, nextMs] : range
  })
  return reopened.some((range, index) => range !== firedRanges[index]) ? reopened : null
}

/** Returns a schedule's sorted ranges of fired times, with `atMs` added. */
export function withFiredTime(
  schedule: ParsedSchedule,
  firedRanges: readonly FiredRange[],
  atMs: number,
): readonly FiredRange[] {
  const before = firedRanges.filter(([, lastMs]) => lastMs < atMs)
  const after = firedRanges.slice(before.length)
  const joinsBefore = before.length > 0 && nextRun(schedule, before.at(-1)![1]) === atMs
  const joinsAfter = after.length > 0 && nextRun(schedule, atMs) === after[0]![0]
  const added: FiredRange = [joinsBefore ? before.pop()![0] : atMs, joinsAfter ? after.shift()![1] : atMs]
  const ranges = [...before, added, ...after]
  if (ranges.length <= FIRED_RANGES_MAX) return ranges
  let nearest = 1
  let shortestMs = Number.POSITIVE_INFINITY
  for (let index = 1; index < ranges.length; index++) {
    const gapMs = ranges[index]![0] - ranges[index - 1]![1]
    if (gapMs < shortestMs) [nearest, shortestMs] = [index, gapMs]
  }
  const merged = [ranges[nearest - 1]![0], ranges[nearest]![1]] as const
  return [...ranges.slice(0, nearest - 1), merged, ...ranges.slice(nearest + 1)]
}
