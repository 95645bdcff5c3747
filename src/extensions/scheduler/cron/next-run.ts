import { hashBelow } from './field.ts'
import type { CronPattern } from './pattern.ts'
import type { Schedule } from './schedule.ts'

const DAY_S = 86_400
/** Further than any two clocks are apart. */
const APART_S = 27 * 3_600
/** The most excluded times that are passed over in one search. */
const PASSED_MAX = 10_000

/**
 * The first time of a schedule after `afterMs`, in milliseconds since 1970; null: there is none, or ten thousand excluded ones come before it.
 * It is the nominal one: what is to come next is asked with the last nominal time, and `dueTime` says when that one is due.
 */
export function nextRun(schedule: Schedule, afterMs: number): number | null {
  return runs(schedule, afterMs).next().value ?? null
}

/** The runs after `afterMs`. They end where ten thousand excluded times were passed over in all. */
export function* runs(schedule: Schedule, afterMs: number): Generator<number, undefined> {
  let after = Math.max(afterMs, schedule.startMs - 1)
  for (let passed = 0; passed < PASSED_MAX; ) {
    const at = nextTime(schedule, after)
    if (at === null || at >= schedule.endMs) return
    const excludedUntil = exclusionEnd(schedule, at)
    if (excludedUntil === null) yield at
    else passed++
    after = excludedUntil === null ? at : excludedUntil - 1
  }
}

/** When the run of a nominal time is due: that time and its jitter, which is always the same for a name and a time. */
export function dueTime({ name, jitterMs }: Schedule, nominalMs: number): number {
  return jitterMs === 0 ? nominalMs : nominalMs + hashBelow(`${nominalMs}\n${name}`, jitterMs)
}

/** Whether a schedule runs once for each time of the day, whatever clocks do: it makes good what they leave out. */
export function runsOnceADay({ dst, timetable }: Schedule): boolean {
  return dst === 'vixie' && timetable.kind === 'cron' && timetable.pattern.isFixedTime
}

function nextTime(schedule: Schedule, afterMs: number): number | null {
  const { timetable } = schedule
  switch (timetable.kind) {
    case 'cron': {
      const atS = nextOnClock(schedule, timetable.pattern, Math.floor(afterMs / 1_000))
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

/** Goes from one change of the clocks to the next, in seconds since 1970. */
function nextOnClock(schedule: Schedule, pattern: CronPattern, afterS: number): number | null {
  const { zone, dst } = schedule
  const makesGood = runsOnceADay(schedule)
  const isOnce = makesGood || dst === 'skip'
  let fromS = afterS + 1
  for (;;) {
    const { startS, endS, offsetS, offsetBeforeS, shownS } = zone.stretchAt(fromS)
    if (makesGood && fromS === startS && offsetBeforeS < offsetS) {
      const leftOutS = pattern.nextWall(startS + offsetBeforeS)
      if (leftOutS !== null && leftOutS < startS + offsetS) return startS
    }
    const wallS = fromS + offsetS
    const nextS = pattern.nextWall(isOnce ? Math.max(wallS, shownS) : wallS) ?? Number.POSITIVE_INFINITY
    // If clocks go back at `endS`, Quartz ignores the first pass of the times that repeat.
    const endOffsetS = dst === 'quartz' ? Math.min(offsetS, zone.stretchAt(endS).offsetS) : offsetS
    if (nextS < endS + endOffsetS) return nextS - offsetS
    // Clocks that are put back soon may show again what was before `nextS`. After that nothing comes until shortly before it.
    const isFar = fromS > afterS + 2 * DAY_S
    if (isFar && nextS === Number.POSITIVE_INFINITY) return null
    fromS = isFar ? Math.max(endS, nextS - APART_S) : endS
  }
}

/** The time until which a time and those that follow are excluded; null: it is not. */
function exclusionEnd({ exclusions, excludedDays, zone }: Schedule, atMs: number): number | null {
  if (exclusions.length === 0 && excludedDays.size === 0) return null
  const atS = Math.floor(atMs / 1_000)
  const { endS, offsetS } = zone.stretchAt(atS)
  const until = (wallS: number) => Math.min(endS, wallS - offsetS) * 1_000
  const day = Math.floor((atS + offsetS) / DAY_S)
  if (excludedDays.has(day)) return until((day + 1) * DAY_S)
  for (const pattern of exclusions) {
    const coveredUntil = pattern.coveredUntil(atS + offsetS)
    if (coveredUntil !== null) return until(coveredUntil)
  }
  return null
}
