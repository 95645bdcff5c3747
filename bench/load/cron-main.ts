import { createRequire } from 'node:module'
import { join } from 'node:path'
import { nextRun } from '../../src/extensions/scheduler/cron/next-run.ts'
import { parseSchedule } from '../../src/extensions/scheduler/cron/parse-schedule.ts'
import { ScheduleError } from '../../src/extensions/scheduler/cron/schedule-error.ts'
import { TimeZoneCache } from '../../src/extensions/scheduler/cron/time-zone-cache.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'

/** A cron evaluation benchmark, passed to this program as a JSON argument. */
export interface CronTask {
  readonly by: 'ours' | 'croner' | 'cron-parser'
  /** Install directory of the reference libraries. */
  readonly directory: string
  readonly pattern: string
  readonly zone: string
  readonly seconds: number
}

export interface CronOutcome {
  readonly perSecond: number
  /** p99 time to parse a pattern and find that it is invalid or never fires. 0 if the pattern fires. */
  readonly rejectionMs: number
  /** Sum of the occurrences, used to check that all implementations agree. */
  readonly sum: number
}

/** Returns the first occurrence after `afterMs`, or null if there is none. */
type Next = (afterMs: number) => number | null

/** The parts of croner and cron-parser that are used here. */
interface Croner {
  readonly Cron: new (pattern: string, options: object) => { nextRun(after: Date): Date | null }
}
interface CronParser {
  readonly CronExpressionParser: {
    parse(pattern: string, options: object): { next(): { getTime(): number } }
  }
}

const START_MS = Date.UTC(2026, 0, 1)
/** Occurrences computed per round. */
const OCCURRENCES = 500
const REJECTION_SAMPLES = 1_000

const { by, directory, pattern, zone, seconds } = JSON.parse(process.argv[2]!) as CronTask

/** The time zone cache that all benchmarked cron schedules share, as in a broker. */
const zones = new TimeZoneCache()

const open = {
  ours: (): Next => {
    const schedule = parseSchedule(pattern, { zone }, zones)
    return schedule instanceof ScheduleError ? () => null : (afterMs) => nextRun(schedule, afterMs)
  },
  croner: (): Next => {
    const { Cron } = load<Croner>('croner')
    const cron = new Cron(pattern, { timezone: zone })
    return (afterMs) => cron.nextRun(new Date(afterMs))?.getTime() ?? null
  },
  /** cron-parser is an iterator that continues from its previous result. */
  'cron-parser': (): Next => {
    const { CronExpressionParser } = load<CronParser>('cron-parser')
    let expression = CronExpressionParser.parse(pattern, { tz: zone, currentDate: new Date(START_MS) })
    return (afterMs) => {
      if (afterMs === START_MS)
        expression = CronExpressionParser.parse(pattern, { tz: zone, currentDate: new Date(START_MS) })
      return expression.next().getTime()
    }
  },
}[by]

function load<Library>(name: string): Library {
  return createRequire(join(directory, 'package.json'))(name) as Library
}

/** Whether the pattern ever fires. The libraries throw when they reach their search limit. */
function hasOccurrence(): boolean {
  try {
    return open()(START_MS) !== null
  } catch {
    return false
  }
}

function measureRejection(): CronOutcome {
  const timesMs = Array.from({ length: REJECTION_SAMPLES }, () => {
    const startMs = performance.now()
    hasOccurrence()
    return performance.now() - startMs
  })
  return { perSecond: 0, rejectionMs: percentile(timesMs, 0.99), sum: 0 }
}

function measureNext(): CronOutcome {
  const next = open()
  const round = (): number => {
    let sum = 0
    for (let count = 0, atMs = START_MS; count < OCCURRENCES; count++) {
      atMs = next(atMs)!
      sum += atMs
    }
    return sum
  }
  const sum = round()
  const startMs = performance.now()
  let rounds = 0
  for (; performance.now() - startMs < seconds * 1_000; rounds++) round()
  return { perSecond: (rounds * OCCURRENCES * 1_000) / (performance.now() - startMs), rejectionMs: 0, sum }
}

console.log(JSON.stringify(hasOccurrence() ? measureNext() : measureRejection()))
