import type { SystemNow } from '../../../machine/system/system-machine.ts'
import { nextRun } from '../cron/next-run.ts'
import type { HeldSchedule, HeldSchedules } from '../held-schedules.ts'
import { timeText } from '../run-record.ts'
import type { Timetables } from '../timetables.ts'
import { dependenciesOf } from './dependencies.ts'

/** The bounds of one search. A step finds the next time of one schedule and takes a few microseconds. */
const ANCESTORS_MAX = 100
const STEPS_MAX = 1_500
const HORIZON_MS = 5 * 366 * 86_400_000
/** A search result is reused for this long, unless one of the schedules changes. */
const RESULT_MS = 3_600_000
const NEVER = Number.POSITIVE_INFINITY

type Ancestors = ReadonlyMap<string, HeldSchedule>

interface Result {
  readonly problem: string | null
  readonly versions: readonly (readonly [id: string, version: string])[]
  readonly atMs: number
}

/**
 * Detects schedules that cannot run because a dependency was deleted, or because the schedules in `depends_on.all` share no scheduled
 * time. The search is bounded, so its result is only reported and never stops a run.
 */
export class SharedTimes {
  readonly #held: HeldSchedules
  readonly #timetables: Timetables
  readonly #results = new WeakMap<object, Result>()
  /** The steps that have been used for `#now`. They limit the time that a long list or a burst of runs takes. */
  #steps = 0
  #now: SystemNow | null = null

  constructor(held: HeldSchedules, timetables: Timetables) {
    this.#held = held
    this.#timetables = timetables
  }

  /** Returns why the schedule never runs. Returns null if it can run, or if this turn has no steps left to find out. */
  problemOf(child: HeldSchedule, now: SystemNow): string | null {
    const parents = child.definition.depends_on?.all ?? []
    const alternatives = child.definition.depends_on?.any ?? []
    const isDeleted = ({ id }: { readonly id: string }): boolean => this.#held.get(id) === undefined
    const deleted = parents.find(isDeleted) ?? (alternatives.every(isDeleted) ? alternatives[0] : undefined)
    if (deleted !== undefined)
      return `the dependency ${deleted.id} was deleted: create it again, or change depends_on`
    if (parents.length < 2) return null
    const known = this.#results.get(parents)
    if (known !== undefined && this.#isCurrent(known, now)) return known.problem
    if (this.#now !== now) [this.#now, this.#steps] = [now, 0]
    if (this.#steps >= STEPS_MAX) return null
    const ancestors = this.#ancestorsOf(child)
    if (ancestors === null) return null
    const problem = this.#search(child, ancestors, now.wallMs)
    const versions = [...ancestors].map(([id, { version }]) => [id, version] as const)
    this.#results.set(parents, { problem, versions, atMs: now.wallMs })
    return problem
  }

  #isCurrent({ versions, atMs }: Result, { wallMs }: SystemNow): boolean {
    const isUnchanged = versions.every(([id, version]) => this.#held.get(id)?.version === version)
    return isUnchanged && Math.abs(wallMs - atMs) < RESULT_MS
  }

  /** Returns the direct and indirect dependencies, each after its own. Null if there are too many, or if one is not stored yet. */
  #ancestorsOf(child: HeldSchedule): Ancestors | null {
    const found = new Map<string, HeldSchedule>()
    let visits = 0
    const visit = (id: string): boolean => {
      if (found.has(id)) return true
      const held = this.#held.get(id)
      this.#steps++
      if (held === undefined || ++visits > ANCESTORS_MAX || !parentsOf(held).every(visit)) return false
      found.set(id, held)
      return true
    }
    return parentsOf(child).every(visit) ? found : null
  }

  #search(child: HeldSchedule, ancestors: Ancestors, nowMs: number): string | null {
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
    const until = fromMs === NEVER ? '' : ` before ${timeText(fromMs)}`
    return `the dependencies ${parentsOf(child).join(', ')} share no scheduled time${until}: give them the same pattern, or depend on any of them instead of all`
  }

  /** Returns a lower bound for the child's first time at or after `fromMs`. It equals `fromMs` only if the child runs for that time. */
  #earliestFrom(child: HeldSchedule, ancestors: Ancestors, fromMs: number): number {
    const bounds = new Map<string, number>()
    const boundOf = (held: HeldSchedule): number => {
      const { depends_on: dependencies } = held.definition
      if (dependencies === undefined) return nextRun(this.#timetables.of(held), fromMs - 1) ?? NEVER
      const ofParents = parentsOf(held).map((id) => bounds.get(id)!)
      return dependencies.all === undefined ? Math.min(...ofParents) : Math.max(...ofParents)
    }
    for (const [id, held] of ancestors) bounds.set(id, boundOf(held))
    this.#steps += ancestors.size
    return boundOf(child)
  }

  /** Returns whether triggering one `@manually` schedule makes all of the child's dependencies run. */
  #hasManualRoot(child: HeldSchedule, ancestors: Ancestors): boolean {
    for (const [root, held] of ancestors) {
      if (held.definition.depends_on !== undefined || this.#timetables.of(held).timetable.kind !== 'manual')
        continue
      const reached = new Set([root])
      const runs = (one: HeldSchedule): boolean =>
        parentsOf(one)[one.definition.depends_on?.all === undefined ? 'some' : 'every']((id) =>
          reached.has(id),
        )
      for (const [id, one] of ancestors) if (runs(one)) reached.add(id)
      this.#steps += ancestors.size
      if (runs(child)) return true
    }
    return false
  }
}

function parentsOf({ definition }: HeldSchedule): readonly string[] {
  return dependenciesOf(definition.depends_on ?? {}).map(({ id }) => id)
}
