import type { JobChanges } from '../job-changes.ts'
import type { JobState } from '../job-commands.ts'
import { isPinned, type Job, jobIdOf, STATE_OF_STAGE, unblocked } from '../job-row.ts'

/** The work of one step, counted in dependencies. It takes a few milliseconds. */
const STEP_COST_MAX = 5_000
const JOB_COST = 20
const LOOKUP_COST = 2

/** Checks some of the jobs in each of a queue's dependency work lists. */
export function resolveDependencies(changes: JobChanges): void {
  const { unchecked } = changes.queue.jobs.dependencies
  checkDependents(changes)
  let cost = 0
  for (const number of unchecked) {
    unchecked.delete(number)
    cost += check(number, changes)
    if (cost >= STEP_COST_MAX) return
  }
}

/** Checks the blocked dependents of the jobs that have finished. */
function checkDependents(changes: JobChanges): void {
  const index = changes.queue.jobs.dependencies
  let cost = 0
  const isCompleted = (number: number) => {
    cost++
    return STATE_OF_STAGE[changes.stageOf(number)] === 'completed'
  }
  for (const [number, after] of index.finished) {
    const hasCompleted = isCompleted(number)
    for (const dependent of index.dependentsOf(number, STEP_COST_MAX / LOOKUP_COST, after)) {
      cost += LOOKUP_COST
      const isBlocked = changes.stageOf(dependent) === 'blocked'
      if (isBlocked && !(hasCompleted && index.isWaiting(dependent, isCompleted)))
        cost += check(dependent, changes)
      index.finished.set(number, dependent)
      if (cost >= STEP_COST_MAX) return
    }
    index.finished.delete(number)
    if (cost >= STEP_COST_MAX) return
  }
}

/**
 * Returns what a job's dependencies allow: `completed` if all have completed, and `blocked` if it must wait.
 * Otherwise, the state is the one that the job inherits, and `reason` names the dependency.
 */
export function dependencyState(
  dependencies: readonly number[],
  changes: JobChanges,
): { readonly state: JobState; readonly reason?: string } {
  let isBlocked = false
  for (const number of dependencies) {
    const state = STATE_OF_STAGE[changes.stageOf(number)]
    if (state === null) return { state: 'failed', reason: 'one of its dependencies was deleted' }
    if (state === 'failed' || state === 'cancelled')
      return { state, reason: `its dependency ${jobIdOf(changes.get(number)!)} is ${state}` }
    isBlocked ||= state !== 'completed'
  }
  return { state: isBlocked ? 'blocked' : 'completed' }
}

/** Brings one job in line with its dependencies and dependents, and returns the cost of that. */
function check(number: number, changes: JobChanges): number {
  const index = changes.queue.jobs.dependencies
  const stage = changes.stageOf(number)
  const dependencies = index.dependenciesOf(number)
  const state = STATE_OF_STAGE[stage]
  if (stage === 'blocked') unblock(changes.get(number)!, dependencies, changes)
  else if (dependencies.length > 0 && (state === 'completed' || state === null))
    changes.setDependencies(number, [])
  if (isPinned(stage) && !index.hasDependents(number)) changes.set({ ...changes.get(number)!, stage: state! })
  return JOB_COST + dependencies.length
}

function unblock(job: Job, dependencies: readonly number[], changes: JobChanges): void {
  const { state, reason } = dependencyState(dependencies, changes)
  if (state === 'completed') changes.set(unblocked(job, changes.wallMs))
  if (state !== 'failed' && state !== 'cancelled') return
  const errorType = state === 'failed' ? 'DependencyFailed' : 'DependencyCancelled'
  const error = `the job did not start, because ${reason}`
  changes.addRecord(job, undefined, state, { error, errorType })
  changes.finish(job, state)
}
