import type { OverlapPolicy } from '../../definition.ts'
import { isActiveRun, isOffered, type Run, type WorkerRun } from './run-store.ts'

/** The maximum number of unfinished runs per schedule. */
const ACTIVE_RUNS_MAX = 100

/**
 * Applies a schedule's overlap policy to a new run, given its existing `runs`. Returns the runs that change,
 * followed by the new run as available or buffered. Returns null if the new run is skipped.
 */
export function applyOverlapPolicy(
  runs: readonly Run[],
  run: WorkerRun,
  policy: OverlapPolicy,
  nowMs: number,
): readonly WorkerRun[] | null {
  const active = runs.filter(isActiveRun)
  if (active.length === 0) return [run]
  const buffered: WorkerRun = { ...run, state: 'buffered', work: { ...run.work, deadlineMs: null } }
  const hasCapacity = active.length < ACTIVE_RUNS_MAX
  switch (policy) {
    case 'skip':
      return null
    case 'buffer_one':
      return active.some(({ state }) => state === 'buffered') ? null : [buffered]
    case 'buffer_all':
      return hasCapacity ? [buffered] : null
    case 'cancel_other': {
      const earlierRuns = stopRuns(active, false, nowMs)
      return [...earlierRuns, active.some(isOffered) ? buffered : run]
    }
    case 'terminate_other':
      return active.filter(isOffered).length < ACTIVE_RUNS_MAX
        ? [...stopRuns(active, true, nowMs), run]
        : null
    case 'allow_all':
      return hasCapacity ? [run] : null
  }
}

/** Cancels runs, and returns those that change. A run that is in its queue ends only when the queue has reported. */
function stopRuns(runs: readonly WorkerRun[], isRevoked: boolean, nowMs: number): WorkerRun[] {
  return runs.flatMap((run) => {
    const { work } = run
    if (!isOffered(run)) return cancelRun(run, nowMs)
    if (work.isRevoked || (work.isCancelled && !isRevoked)) return []
    return { ...run, work: { ...work, isCancelled: true, isRevoked } }
  })
}

/**
 * Returns the buffered run that can start after a run has finished, or undefined if none can. `runs` excludes
 * the finished run.
 */
export function nextBufferedRun(runs: readonly Run[]): WorkerRun | undefined {
  const active = runs.filter(isActiveRun)
  return active.every(({ state }) => state === 'buffered') ? active[0] : undefined
}

/** Returns the run in state `cancelled`, even if a worker holds its lease. */
export function cancelRun(run: WorkerRun, nowMs: number): WorkerRun {
  return { ...run, state: 'cancelled', work: { ...run.work, endedMs: nowMs, retryMs: null, offerId: null } }
}
