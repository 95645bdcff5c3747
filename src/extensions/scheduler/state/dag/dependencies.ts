import { definitionName, enumOf, exactObject, type JsonOf } from '../../../api/json-schemas.ts'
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

export function dependenciesOf(dependencies: ScheduleDependencies): readonly Dependency[] {
  return dependencies.all ?? dependencies.any ?? []
}

/**
 * Records a finished upstream run for a dependent schedule. Returns the updated joins and whether the
 * dependent schedule must run now.
 */
export function applyUpstreamRun(
  dependencies: ScheduleDependencies,
  joins: readonly DependencyJoin[],
  schedule: string,
  { scheduledMs, state }: Run,
): { readonly joins: readonly DependencyJoin[]; readonly shouldRun: boolean } {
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
  return { joins: after.slice(-JOINS_MAX), shouldRun }
}
