import type { SystemNow } from '../../machine/system/system-machine.ts'
import { dueTime } from './cron/next-run.ts'
import type { Schedule } from './cron/schedule.ts'
import type { Misfire } from './definition.ts'
import type { HeldSchedule } from './held-schedules.ts'
import { nextNewRun, type RanTimes } from './ran-times.ts'

/** The most missed runs that are counted one by one. Of more than that at most the last one is made good. */
export const COUNTED_MAX = 10_000
/** The most missed runs that are counted in one turn, which takes a few milliseconds. */
const COUNTED_AT_A_TIME = 1_000
/** The most missed runs that are made good, if nothing else is said. */
const MADE_GOOD_MAX = 100
/** The age up to which `window` makes them good, if nothing else is said: a year. */
const WINDOW_MS = 365 * 86_400_000

/** The times of missed runs, ms since 1970. */
interface MissedTimes {
  /** The times of the schedule count from then on. */
  readonly sinceMs: number
  /** The first run that was missed, whether it is one of the schedule's times or not. */
  readonly firstMs: number
  readonly nowMs: number
  /** The times for which the schedule has run. */
  readonly ran: readonly RanTimes[]
}

/** The decision about missed runs. */
export interface Settlement {
  /** The number that does not run. */
  readonly missed: number
  /** The first that is made good, and the last one; null: none is. */
  readonly madeGood: readonly [firstMs: number, lastMs: number] | null
  /** The time behind which the schedule goes on. */
  readonly lastMs: number
}

/** The runs of a schedule that are due and could not be in time, while they are counted, some at a time. */
class Backlog {
  readonly #schedule: Schedule
  readonly #sinceMs: number
  readonly #nowMs: number
  readonly #ran: readonly RanTimes[]
  readonly #keptMax: number
  readonly #oldestMs: number
  #count = 0
  /** The newest, in their order, and perhaps some more before them. */
  #kept: number[] = []
  #next: number | null

  constructor(schedule: Schedule, misfire: Misfire, { sinceMs, firstMs, nowMs, ran }: MissedTimes) {
    const { policy = 'fire_once', window_ms: windowMs = WINDOW_MS, max = MADE_GOOD_MAX } = misfire
    this.#schedule = schedule
    this.#sinceMs = sinceMs
    this.#nowMs = nowMs
    this.#ran = ran
    this.#keptMax = policy === 'skip' ? 0 : policy === 'fire_once' ? 1 : max
    this.#oldestMs = policy === 'window' ? nowMs - windowMs : Number.NEGATIVE_INFINITY
    this.#next = firstMs
  }

  /** The number of those that were counted. */
  get counted(): number {
    return this.#count
  }

  /** Counts up to so many more. null: there may be more of them. */
  count(countMax: number): Settlement | null {
    let last = this.#next!
    for (let left = countMax; this.#next !== null && this.#isDue(this.#next); left--) {
      if (left === 0) return null
      last = this.#next
      this.#count++
      this.#kept.push(last)
      if (this.#kept.length > 2 * this.#keptMax) this.#kept = this.#newest()
      if (this.#count === COUNTED_MAX) {
        const newest = this.#lastDue(last)
        if (newest > last) {
          this.#count++
          this.#kept = this.#keptMax === 0 ? [] : [newest]
          return this.#settled(newest)
        }
      }
      this.#next = this.#behind(Math.max(last, this.#sinceMs))
    }
    this.#kept = this.#newest()
    return this.#settled(last)
  }

  #newest(): number[] {
    return this.#keptMax === 0 ? [] : this.#kept.slice(-this.#keptMax)
  }

  #behind(atMs: number): number | null {
    return nextNewRun(this.#schedule, this.#ran, atMs)
  }

  #isDue(atMs: number): boolean {
    return dueTime(this.#schedule, atMs) <= this.#nowMs
  }

  #settled(lastMs: number): Settlement {
    const kept = this.#kept.filter((at) => at >= this.#oldestMs)
    const madeGood = kept.length === 0 ? null : ([kept[0]!, kept.at(-1)!] as const)
    return { missed: this.#count - kept.length, madeGood, lastMs }
  }

  /** The last run that is due, found by halves. */
  #lastDue(fromMs: number): number {
    let [foundMs, endMs] = [Math.max(fromMs, this.#sinceMs), this.#nowMs]
    while (endMs - foundMs > 1) {
      const middleMs = Math.floor((foundMs + endMs) / 2)
      const next = this.#behind(middleMs)
      if (next !== null && this.#isDue(next)) foundMs = next
      else endMs = middleMs
    }
    const next = this.#behind(foundMs)
    return next !== null && this.#isDue(next) ? next : foundMs
  }
}

/** Counts the missed runs of all schedules, a limited number per turn. */
export class Backlogs {
  readonly #backlogs = new WeakMap<HeldSchedule, Backlog>()
  /** How many more runs may be counted in the turn of `now`. */
  #counting: { readonly now: SystemNow | null; left: number } = { now: null, left: 0 }

  /** Decides which missed runs fire. Returns null if the count must continue in a later turn. */
  settle(held: HeldSchedule, schedule: Schedule, now: SystemNow): Settlement | null {
    if (this.#counting.now !== now) this.#counting = { now, left: COUNTED_AT_A_TIME }
    const { definition, progress } = held
    const backlog =
      this.#backlogs.get(held) ??
      new Backlog(schedule, definition.misfire ?? {}, {
        firstMs: progress.nextMs!,
        sinceMs: progress.sinceMs,
        nowMs: now.wallMs,
        ran: progress.ran ?? [],
      })
    const before = backlog.counted
    const settlement = backlog.count(this.#counting.left)
    this.#counting.left -= backlog.counted - before
    if (settlement === null) this.#backlogs.set(held, backlog)
    else this.#backlogs.delete(held)
    return settlement
  }
}
