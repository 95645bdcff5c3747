import { getOrCreate } from '../../../../base/collections.ts'
import { definitionName, enumOf, exactObject, type JsonOf } from '../../../../endpoint/json-schemas.ts'
import type { Run } from '../runs/run-store.ts'

/**
 * The outcomes of an upstream run that can trigger a dependent schedule. `completion` means success or
 * failure. A cancelled run counts as a failure.
 */
export const DEPENDENCY_OUTCOMES = ['success', 'failure', 'completion'] as const
export type DependencyOutcome = (typeof DEPENDENCY_OUTCOMES)[number]

const DEPENDENCY_LIST = {
  type: 'array',
  minItems: 1,
  maxItems: 100,
  items: exactObject('Dependency', {
    description: 'A schedule that must run before this one, and its required outcome.',
    properties: {
      id: definitionName('schedule'),
      on: enumOf(
        DEPENDENCY_OUTCOMES,
        "The outcome that the upstream schedule's run must have before this schedule runs; `completion` accepts success or failure. Default: `success`.",
      ),
    },
    required: ['id'],
  }),
} as const

export const DEPENDENCIES_SCHEMA = exactObject('Dependencies', {
  description:
    'Runs this schedule after `all` or `any` of the listed schedules have finished a run for the same scheduled time.',
  properties: { all: DEPENDENCY_LIST, any: DEPENDENCY_LIST },
  required: [],
})

/** A schedule that another one depends on. */
type Dependency = JsonOf<typeof DEPENDENCY_LIST>[number]

/**
 * The upstream schedules that trigger a schedule. It runs once `all` or `any` of them have run for the same
 * scheduled time. Exactly one field is set.
 */
export type ScheduleDependencies = JsonOf<typeof DEPENDENCIES_SCHEMA>

/**
 * Tracks which upstream schedules have finished for one scheduled time, while a dependent schedule waits for
 * the rest.
 */
export interface DependencyJoin {
  readonly scheduledMs: number
  /** The upstream schedules whose runs have finished. `metCount` of them had the required outcome. */
  readonly finished: readonly string[]
  readonly metCount: number
  readonly hasRun: boolean
}

/**
 * The maximum number of scheduled times for which a schedule waits for upstream runs. The oldest are dropped
 * first.
 */
const JOINS_MAX = 100

function dependenciesOf(dependencies: ScheduleDependencies): readonly Dependency[] {
  return dependencies.all ?? dependencies.any ?? []
}

/** Returns the names of the schedules that a schedule depends on. */
export function upstreamIdsOf(definition?: Dependent['definition']): string[] {
  return dependenciesOf(definition?.depends_on ?? {}).map(({ id }) => id)
}

/**
 * Records a finished upstream run for a dependent schedule. Returns the updated joins and whether the
 * dependent schedule must run now. `dropped` is the oldest join, if the limit has removed it.
 */
export function applyUpstreamRun(
  dependencies: ScheduleDependencies,
  joins: readonly DependencyJoin[],
  schedule: string,
  { scheduledMs, state }: Run,
): {
  readonly joins: readonly DependencyJoin[]
  readonly shouldRun: boolean
  readonly dropped: DependencyJoin | undefined
} {
  const upstream = dependenciesOf(dependencies)
  const { on = 'success' } = upstream.find(({ id }) => id === schedule)!
  const isMet = on === 'completion' || (on === 'success') === (state === 'completed')
  const existing = joins.find((join) => join.scheduledMs === scheduledMs)
  // A second run of the same upstream schedule for the same time starts a new round.
  const before =
    existing === undefined || existing.finished.includes(schedule)
      ? { finished: [], metCount: 0, hasRun: false }
      : existing
  const metCount = before.metCount + (isMet ? 1 : 0)
  const shouldRun =
    !before.hasRun && isMet && (dependencies.any !== undefined || metCount === upstream.length)
  const join = {
    scheduledMs,
    finished: [...before.finished, schedule],
    metCount,
    hasRun: before.hasRun || shouldRun,
  }
  const otherJoins = joins.filter((candidate) => candidate !== existing)
  const after = join.finished.length === upstream.length ? otherJoins : [...otherJoins, join]
  return { joins: after.slice(-JOINS_MAX), shouldRun, dropped: after.at(-JOINS_MAX - 1) }
}

/** The fields of a schedule that the dependency graph needs. */
interface Dependent {
  readonly id: string
  readonly definition: { readonly depends_on?: ScheduleDependencies }
}

/** The maximum number of schedules that cycle detection visits. */
const VISITED_MAX = 20_000
/**
 * The maximum number of dependent schedules that `find` tests. Testing this many takes a few milliseconds.
 */
const TESTED_MAX = 1_000

/** Maps each schedule to the schedules that depend on it. */
export class DependencyGraph {
  readonly #children = new Map<string, Set<string>>()

  /**
   * Updates the graph for a changed schedule. `before` is null for a new schedule, and `after` for a deleted
   * schedule.
   */
  replace(before: Dependent | null, after: Dependent | null): void {
    if (before?.definition.depends_on === after?.definition.depends_on) return
    for (const id of upstreamIdsOf(before?.definition)) {
      const children = this.#children.get(id)!
      children.delete(before!.id)
      if (children.size === 0) this.#children.delete(id)
    }
    for (const id of upstreamIdsOf(after?.definition))
      getOrCreate(this.#children, id, () => new Set()).add(after!.id)
  }

  has(id: string): boolean {
    return this.#children.has(id)
  }

  /** Returns a schedule that depends on schedule `id` and passes `test`. */
  find(id: string, test: (child: string) => boolean): string | undefined {
    let count = 0
    for (const child of this.#children.get(id) ?? []) {
      if (test(child)) return child
      if (++count === TESTED_MAX) break
    }
    return undefined
  }

  /**
   * Returns the first dependent of schedule `id` whose name sorts after `after`, or undefined if there is
   * none.
   */
  next(id: string, after: string): string | undefined {
    let next: string | undefined
    for (const child of this.#children.get(id) ?? [])
      if (child > after && (next === undefined || child < next)) next = child
    return next
  }
}

/**
 * Returns an error message if the changed schedules have missing, cyclic or too many dependencies, and
 * otherwise null. `find` returns a stored schedule by name.
 */
export function validateDependencyGraph(
  changed: readonly Dependent[],
  find: (id: string) => Dependent | undefined,
): string | null {
  const changedById = new Map(changed.map((item) => [item.id, item]))
  const parentsOf = (id: string): string[] | undefined => {
    const dependent = changedById.get(id) ?? find(id)
    return dependent && upstreamIdsOf(dependent.definition)
  }
  const visited = new Set<string>()
  for (const { id: first } of changed) {
    if (visited.has(first)) continue
    // The depth-first search stack: each schedule on the current path, with its unvisited dependencies.
    const path = [{ id: first, unvisited: parentsOf(first)! }]
    const idsOnPath = new Set([first])
    for (let last = path.at(-1); last !== undefined; last = path.at(-1)) {
      const next = last.unvisited.pop()
      if (next === undefined) {
        visited.add(last.id)
        idsOnPath.delete(last.id)
        path.pop()
        continue
      }
      if (idsOnPath.has(next))
        return cycleError([...idsOnPath].slice([...idsOnPath].indexOf(next)), changedById)
      if (visited.has(next)) continue
      const unvisited = parentsOf(next)
      // A stored schedule can have lost a dependency, which is not an error of this change.
      if (unvisited === undefined && !changedById.has(last.id)) continue
      if (unvisited === undefined) return `schedule ${last.id} depends on ${next}, which does not exist`
      if (visited.size + path.length > VISITED_MAX)
        return `schedule ${first} would have too many direct and indirect dependencies`
      path.push({ id: next, unvisited })
      idsOnPath.add(next)
    }
  }
  return null
}

/**
 * Returns the error message for a cycle. It names only a changed schedule and its direct dependency, because
 * the client may not be allowed to describe the others.
 */
function cycleError(cycle: readonly string[], changed: ReadonlyMap<string, Dependent>): string {
  const at = cycle.findIndex((id) => changed.has(id))
  return `dependency cycle: schedule ${cycle[at]} would depend on itself through ${cycle[at + 1] ?? cycle[0]}`
}
