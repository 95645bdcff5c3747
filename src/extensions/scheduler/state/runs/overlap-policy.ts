import type { OverlapPolicy } from '../../definition.ts'
import { isActiveRun, isSent, type QueueRun, type Run } from './run-store.ts'

/** The maximum number of unfinished runs per schedule. */
const ACTIVE_RUNS_MAX = 100

/**
 * Applies a schedule's overlap policy to a new run, given its existing `runs`. Returns the runs that change,
 * followed by the new run as available or buffered. Returns null if the new run is skipped.
 */
export function applyOverlapPolicy(
  runs: readonly Run[],
  run: QueueRun,
  policy: OverlapPolicy,
  nowMs: number,
): readonly QueueRun[] | null {
  const active = runs.filter(isActiveRun)
  if (active.length === 0) return [run]
  const buffered: QueueRun = { ...run, state: 'buffered', work: { ...run.work, deadlineMs: null } }
  const hasCapacity = active.length < ACTIVE_RUNS_MAX
  switch (policy) {
    case 'skip':
      return null
    case 'buffer_one':
      return active.some(({ state }) => state === 'buffered') ? null : [buffered]
    case 'buffer_all':
      return hasCapacity ? [buffered] : null
    case 'cancel_other': {
      const earlierRuns = stopRuns(active, 'cancel', nowMs)
      return [...earlierRuns, active.some(isSent) ? buffered : run]
    }
    case 'terminate_other':
      return active.filter(isSent).length < ACTIVE_RUNS_MAX
        ? [...stopRuns(active, 'terminate', nowMs), run]
        : null
    case 'allow_all':
      return hasCapacity ? [run] : null
  }
}

/** Cancels runs, and returns those that change. A run that is in its queue ends only when the queue has reported. */
function stopRuns(runs: readonly QueueRun[], stop: 'cancel' | 'terminate', nowMs: number): QueueRun[] {
  return runs.flatMap((run) => {
    const { work } = run
    if (!isSent(run)) return cancelRun(run, nowMs)
    const isStronger = work.stop === null || (work.stop === 'cancel' && stop === 'terminate')
    return isStronger ? { ...run, work: { ...work, stop } } : []
  })
}

/**
 * Returns the buffered run that can start after a run has finished, or undefined if none can. `runs` excludes
 * the finished run.
 */
export function nextBufferedRun(runs: readonly Run[]): QueueRun | undefined {
  const active = runs.filter(isActiveRun)
  return active.every(({ state }) => state === 'buffered') ? active[0] : undefined
}

/** Returns the run in state `cancelled`, even if a worker holds its lease. */
export function cancelRun(run: QueueRun, nowMs: number): QueueRun {
  return { ...run, state: 'cancelled', work: { ...run.work, endedMs: nowMs, retryMs: null, key: null } }
}
