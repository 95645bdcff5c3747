import { nextRun } from '../../src/extensions/scheduler/cron/next-run.ts'
import { parseSchedule } from '../../src/extensions/scheduler/cron/parse-schedule.ts'
import { DST_MODES, type DstMode, type Schedule } from '../../src/extensions/scheduler/cron/schedule.ts'
import { ScheduleFault } from '../../src/extensions/scheduler/cron/schedule-fault.ts'
import { Zones } from '../../src/extensions/scheduler/cron/zones.ts'
import { seededRandom } from '../support/seeded-random.ts'
import { type KnownPattern, PatternMaker } from './random-pattern.ts'
import { clockOf, Walls } from './wall.ts'

/** Every so many looks the next run is asked anew, from whatever time it is. */
const ASKED_EVERY = 997

/** A part of the time that a zone's clocks are watched. */
interface Watch {
  readonly zone: string
  readonly fromMs: number
  readonly untilMs: number
  readonly unit: 'minute' | 'second'
  readonly patternCount: number
  readonly seed: number
}

/** A pattern that is watched, and when its schedule in each mode says that it runs next. */
interface Watched {
  readonly pattern: KnownPattern
  readonly modes: { readonly dst: DstMode; readonly schedule: Schedule; nextMs: number | null }[]
}

/**
 * Looks at the clocks of a zone at each minute or second, and holds what they show against random patterns in all modes. Returns how often
 * one of them ran, or where a schedule says otherwise.
 */
export function watchClocks(watch: Watch): number | string {
  const { zone, fromMs, untilMs, unit } = watch
  const watched = patternsFor(watch)
  const walls = new Walls(unit)
  let shownUpTo: number | null = null
  let looks = 0
  let runs = 0
  for (const [atMs, wall] of clockOf(zone, fromMs, untilMs, unit)) {
    const before = shownUpTo ?? wall.number - 1
    const isAgain = wall.number <= before
    const leftOut = wall.number > before + 1 ? [...walls.between(before, wall.number)] : []
    shownUpTo = Math.max(before, wall.number)
    const isAsked = ++looks % ASKED_EVERY === 0 || isAgain || leftOut.length > 0
    for (const { pattern, modes } of watched) {
      const isShown = pattern.fits(wall)
      const isMissed = leftOut.some((one) => pattern.fits(one))
      for (const mode of modes) {
        const { dst, schedule, nextMs } = mode
        const told = () => `'${pattern.text}' in ${zone} (${dst}), ${iso(atMs)}`
        if (isAsked && nextRun(schedule, atMs - 1) !== nextMs)
          return `${told()}: asked just before, its next run is not that of ${iso(nextMs)}`
        const isRun = runsNow(pattern, dst, isShown, isAgain, isMissed)
        if (isRun !== (nextMs === atMs))
          return `${told()}: it should ${isRun ? '' : 'not '}run, and the next is ${iso(nextMs)}`
        if (!isRun) continue
        runs++
        mode.nextMs = nextRun(schedule, atMs)
      }
    }
  }
  return runs
}

/**
 * The three modes as they are defined: by whether the wall shows a time of the pattern, whether it has shown this time before, and whether it
 * has just left out one of the pattern's.
 */
function runsNow(
  { isForTimesOfDay }: KnownPattern,
  dst: DstMode,
  isShown: boolean,
  isAgain: boolean,
  isMissed: boolean,
): boolean {
  if (dst === 'literal' || (dst === 'vixie' && !isForTimesOfDay)) return isShown
  const isFirst = isShown && !isAgain
  return dst === 'skip' ? isFirst : isFirst || isMissed
}

function patternsFor({ zone, fromMs, patternCount, unit, seed }: Watch): Watched[] {
  const maker = new PatternMaker(seededRandom(seed))
  const zones = new Zones()
  const found: Watched[] = []
  while (found.length < patternCount) {
    const pattern = maker.make(unit === 'second')
    const modes = DST_MODES.flatMap((dst) => {
      const schedule = parseSchedule(pattern.text, { dialect: 'millrace', zone, dst }, zones)
      if (!(schedule instanceof ScheduleFault))
        return [{ dst, schedule, nextMs: nextRun(schedule, fromMs - 1) }]
      if (/^the (pattern|schedule) would never run/.test(schedule.message)) return []
      throw new Error(`${pattern.text}: ${schedule.message}`)
    })
    if (modes.length > 0) found.push({ pattern, modes })
  }
  return found
}

function iso(ms: number | null): string {
  return ms === null ? 'never' : new Date(ms).toISOString()
}
