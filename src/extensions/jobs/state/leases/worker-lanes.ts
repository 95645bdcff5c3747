import type { DecisionContext } from '../../../../state-machine/state-machine.ts'
import { isIsolatedLane, nameIdOfLane } from '../job-row.ts'
import type { Queue } from '../queue-store.ts'
import type { Waiter } from './waiting-workers.ts'

/** The first period in which busy workers get no jobs, so that one becomes idle for an isolated job. */
const DRAIN_MS = 30_000
/**
 * How long an isolated job waits for the other queues of a process, and how long they wait for it. Without a limit, a
 * handler that awaits a job in another queue could deadlock.
 */
const ACROSS_QUEUES_MS_MAX = 300_000

/** The lanes from which a worker may take jobs now. See `laneOf`. */
export interface WorkerLanes {
  /** The worker takes one job from these if it can, and no other. */
  readonly isolated: number[]
  readonly ordinary: number[]
  /** Whether the lanes can change without any change in this queue. */
  needsRecheck: boolean
  /** Whether the worker has a handler for none of the waiting jobs. */
  isUnneeded?: boolean
}

/**
 * Selects the waiting jobs that a worker has handlers for, and that the isolation of jobs allows (ADR 114). Drains
 * the worker's process if an isolated job needs it.
 */
export function selectLanes(
  { jobs, workers, stored }: Queue,
  { user, take, handlers }: Waiter,
  { wallMs, monotonicMs }: DecisionContext,
): WorkerLanes {
  const lanes: WorkerLanes = { isolated: [], ordinary: [], needsRecheck: false }
  const key = { user, owner: take.owner }
  const worker = workers.get(key)
  const host = workers.processes.get(key)
  if (worker?.firstLease.isExclusive) return lanes
  const exclusiveSinceMs = host?.exclusiveLease?.startedMs
  if (exclusiveSinceMs !== undefined && Math.abs(wallMs - exclusiveSinceMs) < ACROSS_QUEUES_MS_MAX)
    return { ...lanes, needsRecheck: true }
  let waitedMs = 0
  for (const [lane, { sinceMs }] of jobs.lanes) {
    const { text } = jobs.names.get(nameIdOfLane(lane))
    if (handlers !== null && (text === null || !handlers.names.has(text))) continue
    if (!isIsolatedLane(lane)) lanes.ordinary.push(lane)
    else {
      lanes.isolated.push(lane)
      waitedMs = Math.max(waitedMs, wallMs - sinceMs)
    }
  }
  lanes.isUnneeded = lanes.ordinary.length + lanes.isolated.length === 0
  let isDraining = workers.processes.isDraining(key, stored.name, monotonicMs)
  const needsProcess = waitedMs < ACROSS_QUEUES_MS_MAX
  lanes.needsRecheck = isDraining
  if (lanes.isolated.length > 0 && (worker || (host && needsProcess))) {
    lanes.isolated.length = 0
    lanes.needsRecheck = true
    const isNeeded = workers.exclusiveCount === 0 && isDrainPeriod(waitedMs)
    if (isNeeded && needsProcess) workers.processes.drain(key, stored.name, monotonicMs)
    isDraining ||= isNeeded
  }
  if (isDraining) lanes.ordinary.length = 0
  return lanes
}

/** Draining and working alternate, in periods that double. Long jobs thus neither stop a queue nor starve an isolated job. */
function isDrainPeriod(waitedMs: number): boolean {
  return Math.floor(Math.log2(1 + waitedMs / DRAIN_MS)) % 2 === 0
}
