import type { ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import { calendarMsOf } from '../../../../state-machine/state-machine.ts'
import { dueTime, nextRun } from '../../cron/next-run.ts'
import type { ParsedSchedule } from '../../cron/parsed-schedule.ts'
import { isSameTiming } from '../../definition.ts'
import { formatRunTime } from '../runs/run-record.ts'
import { isInFiredRange, nextUnfiredRun } from './fired-ranges.ts'
import type { ParsedScheduleCache } from './parsed-schedule-cache.ts'
import type { ScheduleProgress, StoredSchedule } from './schedule-store.ts'

/**
 * The maximum number of a schedule's missed runs that are counted individually. If there are more, at most
 * the latest run is caught up.
 */
export const MISSED_RUNS_COUNTED_MAX = 10_000
/**
 * The maximum number of missed runs counted per event loop iteration. Counting this many takes a few
 * milliseconds.
 */
const COUNTED_PER_ITERATION_MAX = 1_000
/** The default of `misfire.max`: the maximum number of missed runs that a schedule catches up on. */
const DEFAULT_CATCH_UP_MAX = 100
/** The default of `misfire.window_ms`, one year. The `window` policy skips missed runs that are older. */
const DEFAULT_WINDOW_MS = 365 * 86_400_000

/** The result of applying a schedule's misfire policy to its missed runs. */
export interface MisfireResolution {
  /** The number of runs that are skipped. */
  readonly missed: number
  /** The scheduled times of the first and last missed run to fire, or null if all are skipped. */
  readonly catchUpRange: readonly [firstMs: number, lastMs: number] | null
  /** The time of the latest missed run. The schedule continues after this time. */
  readonly lastMs: number
}

/**
 * Incrementally counts the overdue runs of one schedule, and selects the runs that its misfire policy catches
 * up on.
 */
class MissedRunCounter {
  readonly #schedule: ParsedSchedule
  readonly #nowMs: number
  readonly #progress: ScheduleProgress
  readonly #catchUpMax: number
  readonly #oldestMs: number
  #count = 0
  /**
   * The times of the newest missed runs, ascending. Trimmed lazily, so it can be longer than `#catchUpMax`.
   */
  #candidates: number[] = []
  #next: number | null

  /**
   * Creates a counter of a schedule's missed runs. `progress.nextMs` is the first missed run, which need not
   * match the schedule's current pattern.
   */
  constructor(schedule: ParsedSchedule, { definition, progress }: StoredSchedule, nowMs: number) {
    const { policy = 'fire_once', max = DEFAULT_CATCH_UP_MAX } = definition.misfire ?? {}
    const windowMs = definition.misfire?.window_ms ?? DEFAULT_WINDOW_MS
    this.#schedule = schedule
    this.#progress = progress
    this.#nowMs = nowMs
    this.#catchUpMax = policy === 'skip' ? 0 : policy === 'fire_once' ? 1 : max
    this.#oldestMs = policy === 'window' ? nowMs - windowMs : Number.NEGATIVE_INFINITY
    this.#next = progress.nextMs
  }

  /** The number of missed runs counted so far. */
  get counted(): number {
    return this.#count
  }

  /**
   * Counts up to `countMax` more missed runs. Returns which runs to fire, or null if counting is not
   * finished.
   */
  count(countMax: number): MisfireResolution | null {
    let last = this.#next!
    for (let remaining = countMax; this.#next !== null && this.#isDue(this.#next); remaining--) {
      if (remaining === 0) return null
      last = this.#next
      this.#count++
      this.#candidates.push(last)
      if (this.#candidates.length > 2 * this.#catchUpMax) this.#candidates = this.#newestCandidates()
      if (this.#count === MISSED_RUNS_COUNTED_MAX) {
        const newest = this.#lastDue(last)
        if (newest > last) {
          this.#count++
          this.#candidates = this.#catchUpMax === 0 ? [] : [newest]
          return this.#resolution(newest)
        }
      }
      this.#next = this.#nextAfter(Math.max(last, this.#progress.sinceMs))
    }
    this.#candidates = this.#newestCandidates()
    return this.#resolution(last)
  }

  #newestCandidates(): number[] {
    return this.#catchUpMax === 0 ? [] : this.#candidates.slice(-this.#catchUpMax)
  }

  #nextAfter(atMs: number): number | null {
    return nextUnfiredRun(this.#schedule, this.#progress.firedRanges ?? [], atMs)
  }

  #isDue(atMs: number): boolean {
    return dueTime(this.#schedule, atMs) <= this.#nowMs
  }

  #resolution(lastMs: number): MisfireResolution {
    const candidates = this.#candidates.filter((at) => at >= this.#oldestMs)
    const catchUpRange = candidates.length === 0 ? null : ([candidates[0]!, candidates.at(-1)!] as const)
    return { missed: this.#count - candidates.length, catchUpRange, lastMs }
  }

  /** Returns the scheduled time of the latest due run, using binary search. */
  #lastDue(fromMs: number): number {
    let foundMs = Math.max(fromMs, this.#progress.sinceMs)
    let endMs = this.#nowMs
    while (endMs - foundMs > 1) {
      const middleMs = Math.floor((foundMs + endMs) / 2)
      const next = this.#nextAfter(middleMs)
      if (next !== null && this.#isDue(next)) foundMs = next
      else endMs = middleMs
    }
    const next = this.#nextAfter(foundMs)
    return next !== null && this.#isDue(next) ? next : foundMs
  }
}

/**
 * Decides which missed runs of each schedule fire and which are skipped. Limits its work per event loop
 * iteration.
 */
export class MisfireResolver {
  readonly #counters = new WeakMap<StoredSchedule, MissedRunCounter>()
  /** The number of runs that may still be counted in the event loop iteration that `context` belongs to. */
  #budget: { readonly context: ServiceContext | null; remaining: number } = { context: null, remaining: 0 }

  /**
   * Decides which missed runs of a schedule fire. Returns null if counting must continue in a later event
   * loop iteration.
   */
  resolve(
    stored: StoredSchedule,
    schedule: ParsedSchedule,
    context: ServiceContext,
  ): MisfireResolution | null {
    if (this.#budget.context !== context) this.#budget = { context, remaining: COUNTED_PER_ITERATION_MAX }
    const counter =
      this.#counters.get(stored) ?? new MissedRunCounter(schedule, stored, calendarMsOf(context))
    const before = counter.counted
    const resolution = counter.count(this.#budget.remaining)
    this.#budget.remaining -= counter.counted - before
    if (resolution === null) this.#counters.set(stored, counter)
    else this.#counters.delete(stored)
    return resolution
  }
}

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
