import { nextRun } from '../../../src/extensions/scheduler/cron/next-run.ts'
import { parseSchedule } from '../../../src/extensions/scheduler/cron/parse-schedule.ts'
import {
  DST_MODES,
  type DstMode,
  type ParsedSchedule,
} from '../../../src/extensions/scheduler/cron/parsed-schedule.ts'
import { ScheduleError } from '../../../src/extensions/scheduler/cron/schedule-error.ts'
import { TimeZoneCache } from '../../../src/extensions/scheduler/cron/time-zone-cache.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { LocalTimeFactory, localTimesOf } from './local-time.ts'
import { PatternGenerator, type ReferencePattern } from './random-pattern.ts'

/** The number of steps after which the next run is recomputed from the current time. */
const RECOMPUTE_INTERVAL = 997

/** The time zone, period and patterns to check. */
interface CheckOptions {
  readonly zone: string
  readonly fromMs: number
  readonly untilMs: number
  readonly unit: 'minute' | 'second'
  readonly patternCount: number
  readonly seed: number
}

/** A pattern, with its predicted next run in each DST mode. */
interface TrackedPattern {
  readonly pattern: ReferencePattern
  readonly modes: { readonly dst: DstMode; readonly schedule: ParsedSchedule; nextMs: number | null }[]
}

/**
 * Steps through every minute or second in a time zone, and compares `nextRun` with a brute-force match of
 * random patterns in all DST modes. Returns the number of runs, or a description of the first mismatch.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function checkSchedules(options: CheckOptions): number | string {
  const { zone, fromMs, untilMs, unit } = options
  const tracked = patternsFor(options)
  const localTimes = new LocalTimeFactory(unit)
  const describe = ({ text }: ReferencePattern, dst: DstMode, atMs: number): string =>
    `'${text}' in ${zone} (${dst}), ${iso(atMs)}`
  let latestSeen: number | null = null
  let steps = 0
  let runs = 0
  for (const [atMs, localTime] of localTimesOf(zone, fromMs, untilMs, unit)) {
    const before = latestSeen ?? localTime.number - 1
    const isRepeated = localTime.number <= before
    const skipped = localTime.number > before + 1 ? [...localTimes.between(before, localTime.number)] : []
    latestSeen = Math.max(before, localTime.number)
    const shouldRecompute = ++steps % RECOMPUTE_INTERVAL === 0 || isRepeated || skipped.length > 0
    for (const { pattern, modes } of tracked) {
      const isMatch = pattern.matches(localTime)
      const isMissed = skipped.some(pattern.matches)
      for (const mode of modes) {
        const { dst, schedule, nextMs } = mode
        if (shouldRecompute && nextRun(schedule, atMs - 1) !== nextMs)
          return `${describe(pattern, dst, atMs)}: the recomputed next run differs from ${iso(nextMs)}`
        const isRun = runsNow(pattern, dst, isMatch, isRepeated, isMissed)
        if (isRun !== (nextMs === atMs))
          return `${describe(pattern, dst, atMs)}: should ${isRun ? '' : 'not '}run, but the next run is ${iso(nextMs)}`
        if (!isRun) continue
        runs++
        mode.nextMs = nextRun(schedule, atMs)
      }
    }
  }
  return runs
}

/**
 * The reference definition of the three DST modes. It depends on whether the local time matches, whether that
 * time is repeated, and whether the clock just skipped a matching time.
 */
function runsNow(
  { isForTimesOfDay }: ReferencePattern,
  dst: DstMode,
  isMatch: boolean,
  isRepeated: boolean,
  isMissed: boolean,
): boolean {
  if (dst === 'literal' || (dst === 'vixie' && !isForTimesOfDay)) return isMatch
  const isFirst = isMatch && !isRepeated
  return dst === 'skip' ? isFirst : isFirst || isMissed
}

function patternsFor({ zone, fromMs, patternCount, unit, seed }: CheckOptions): TrackedPattern[] {
  const generator = new PatternGenerator(seededRandom(seed))
  const zones = new TimeZoneCache()
  const found: TrackedPattern[] = []
  while (found.length < patternCount) {
    const pattern = generator.generate(unit === 'second')
    const modes = DST_MODES.flatMap((dst) => {
      const schedule = parseSchedule(pattern.text, { dialect: 'millrace', zone, dst }, zones)
      if (!(schedule instanceof ScheduleError))
        return [{ dst, schedule, nextMs: nextRun(schedule, fromMs - 1) }]
      if (/^the (cron pattern|schedule) would never run/.test(schedule.message)) return []
      throw new Error(`${pattern.text}: ${schedule.message}`)
    })
    if (modes.length > 0) found.push({ pattern, modes })
  }
  return found
}

function iso(ms: number | null): string {
  return ms === null ? 'never' : new Date(ms).toISOString()
}
