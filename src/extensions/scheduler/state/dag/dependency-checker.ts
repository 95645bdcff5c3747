import type { ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import { nextRun } from '../../cron/next-run.ts'
import { formatRunTime } from '../runs/run-record.ts'
import type { ParsedScheduleCache } from '../schedules/parsed-schedule-cache.ts'
import type { ScheduleStore, StoredSchedule } from '../schedules/schedule-store.ts'
import { upstreamIdsOf } from './dependencies.ts'

/**
 * The limits of one search for a time that all upstream schedules share. A step finds the next time of one
 * schedule and takes a few microseconds.
 */
const ANCESTORS_MAX = 100
const STEPS_MAX = 1_500
const HORIZON_MS = 5 * 366 * 86_400_000
/**
 * How long the result of checking whether a schedule's upstream schedules share a run time is cached, unless
 * one of the schedules changes.
 */
const RESULT_TTL_MS = 3_600_000
const NEVER = Number.POSITIVE_INFINITY

type Ancestors = ReadonlyMap<string, StoredSchedule>

interface CachedResult {
  readonly reason: string | null
  readonly versions: readonly (readonly [id: string, version: string])[]
  readonly atMs: number
}

/**
 * Detects schedules that cannot run because a dependency was deleted, or because the schedules in
 * `depends_on.all` share no scheduled time. The search is bounded, so its result is only reported and never
 * stops a run.
 */
export class DependencyChecker {
  readonly #schedules: ScheduleStore
  readonly #parsedSchedules: ParsedScheduleCache
  readonly #results = new WeakMap<object, CachedResult>()
  /**
   * The steps spent in this event loop iteration on searching for run times that upstream schedules share.
   * Limiting them bounds the cost of a long schedule list or a burst of runs.
   */
  #steps = 0
  #context: ServiceContext | null = null

  constructor(schedules: ScheduleStore, parsedSchedules: ParsedScheduleCache) {
    this.#schedules = schedules
    this.#parsedSchedules = parsedSchedules
  }

  /**
   * Returns why a schedule's dependencies can never be met. Returns null if they can, or if this event loop
   * iteration has no search steps left.
   */
  blockedReason(child: StoredSchedule, context: ServiceContext): string | null {
    const parents = child.definition.depends_on?.all ?? []
    const alternatives = child.definition.depends_on?.any ?? []
    const isDeleted = ({ id }: { readonly id: string }): boolean => this.#schedules.get(id) === undefined
    const deleted = parents.find(isDeleted) ?? (alternatives.every(isDeleted) ? alternatives[0] : undefined)
    if (deleted !== undefined)
      return `the dependency ${deleted.id} was deleted: create it again, or change depends_on`
    if (parents.length < 2) return null
    const cached = this.#results.get(parents)
    if (cached !== undefined && this.#isCurrent(cached, context)) return cached.reason
    if (this.#context !== context) [this.#context, this.#steps] = [context, 0]
    if (this.#steps >= STEPS_MAX) return null
    const ancestors = this.#ancestorsOf(child)
    if (ancestors === null) return null
    const reason = this.#search(child, ancestors, context.wallMs)
    const versions = [...ancestors].map(([id, { version }]) => [id, version] as const)
    this.#results.set(parents, { reason, versions, atMs: context.wallMs })
    return reason
  }

  #isCurrent({ versions, atMs }: CachedResult, { wallMs }: ServiceContext): boolean {
    const isUnchanged = versions.every(([id, version]) => this.#schedules.get(id)?.version === version)
    return isUnchanged && Math.abs(wallMs - atMs) < RESULT_TTL_MS
  }

  /**
   * Returns the direct and indirect dependencies in topological order, or null if there are too many or one
   * is not stored yet.
   */
  #ancestorsOf(child: StoredSchedule): Ancestors | null {
    const found = new Map<string, StoredSchedule>()
    let visits = 0
    const visit = (id: string): boolean => {
      if (found.has(id)) return true
      const stored = this.#schedules.get(id)
      this.#steps++
      if (stored === undefined || ++visits > ANCESTORS_MAX || !parentsOf(stored).every(visit)) return false
      found.set(id, stored)
      return true
    }
    return parentsOf(child).every(visit) ? found : null
  }

  #search(child: StoredSchedule, ancestors: Ancestors, nowMs: number): string | null {
    if (this.#hasManualRoot(child, ancestors)) return null
    // The last runs may still be in progress.
    let fromMs = Math.min(nowMs, ...[...ancestors.values()].map(({ progress }) => progress.lastMs ?? nowMs))
    const stepsEnd = this.#steps + STEPS_MAX
    let endMs: number | null = null
    while (this.#steps < stepsEnd && fromMs < (endMs ?? NEVER)) {
      const boundMs = this.#earliestFrom(child, ancestors, fromMs)
      if (boundMs === fromMs) return null
      fromMs = boundMs
      endMs ??= boundMs + HORIZON_MS
    }
    const until = fromMs === NEVER ? '' : ` before ${formatRunTime(fromMs)}`
    return `the dependencies ${parentsOf(child).join(', ')} share no scheduled time${until}: give them the same pattern, or depend on any of them instead of all`
  }

  /**
   * Returns a lower bound for the first run time of the dependent schedule `child` at or after `fromMs`. It
   * equals `fromMs` only if `child` runs for that time.
   */
  #earliestFrom(child: StoredSchedule, ancestors: Ancestors, fromMs: number): number {
    const bounds = new Map<string, number>()
    const boundOf = (stored: StoredSchedule): number => {
      const { depends_on: dependencies } = stored.definition
      if (dependencies === undefined) return nextRun(this.#parsedSchedules.get(stored), fromMs - 1) ?? NEVER
      const parentBounds = parentsOf(stored).map((id) => bounds.get(id)!)
      return dependencies.all === undefined ? Math.min(...parentBounds) : Math.max(...parentBounds)
    }
    for (const [id, stored] of ancestors) bounds.set(id, boundOf(stored))
    this.#steps += ancestors.size
    return boundOf(child)
  }

  /** Returns whether triggering one `@manually` schedule makes all of the child's dependencies run. */
  #hasManualRoot(child: StoredSchedule, ancestors: Ancestors): boolean {
    for (const [root, stored] of ancestors) {
      if (
        stored.definition.depends_on !== undefined ||
        this.#parsedSchedules.get(stored).timetable.kind !== 'manual'
      )
        continue
      const reached = new Set([root])
      const wouldRun = (schedule: StoredSchedule): boolean =>
        parentsOf(schedule)[schedule.definition.depends_on?.all === undefined ? 'some' : 'every']((id) =>
          reached.has(id),
        )
      for (const [id, schedule] of ancestors) if (wouldRun(schedule)) reached.add(id)
      this.#steps += ancestors.size
      if (wouldRun(child)) return true
    }
    return false
  }
}

function parentsOf({ definition }: StoredSchedule): readonly string[] {
  return upstreamIdsOf(definition)
}
