import { isIsolatedLane, nameIdOfLane } from '../job-row.ts'
import type { Queue } from '../queue-store.ts'
import type { Waiter } from './waiting-workers.ts'

/** The first period in which busy workers get no jobs, so that one becomes idle for an isolated job. */
const DRAIN_MS = 30_000

/** The lanes from which a worker may take jobs now. See `laneOf`. */
export interface WorkerLanes {
  /** The worker takes one job from these if it can, and no other. */
  readonly isolated: number[]
  readonly ordinary: number[]
  /** The names of the waiting jobs for which it has no handler. */
  readonly unknownNameIds: number[]
}

/** Returns whether a worker has a handler for the jobs with a name. */
export function hasHandler({ jobs }: Queue, { names }: Waiter, nameId: number): boolean {
  return names === null || names.has(jobs.names.get(nameId).text)
}

/** Selects the waiting jobs that a worker has handlers for, and that the isolation of jobs allows (ADR 114). */
export function lanesFor(queue: Queue, waiter: Waiter, wallMs: number): WorkerLanes {
  const lanes: WorkerLanes = { isolated: [], ordinary: [], unknownNameIds: [] }
  let isolatedSinceMs = wallMs
  for (const [lane, { sinceMs }] of queue.jobs.lanes) {
    if (!hasHandler(queue, waiter, nameIdOfLane(lane))) lanes.unknownNameIds.push(nameIdOfLane(lane))
    else if (!isIsolatedLane(lane)) lanes.ordinary.push(lane)
    else {
      lanes.isolated.push(lane)
      isolatedSinceMs = Math.min(isolatedSinceMs, sinceMs)
    }
  }
  const worker = queue.workers.get({ user: waiter.user, owner: waiter.take.owner })
  if (worker === undefined) return lanes
  const isNeeded = lanes.isolated.splice(0).length > 0 && queue.workers.exclusiveCount === 0
  if (worker.isExclusive || (isNeeded && isDrainPeriod(wallMs - isolatedSinceMs))) lanes.ordinary.length = 0
  return lanes
}

/** Draining and working alternate, in periods that double. Long jobs thus neither stop a queue nor starve an isolated job. */
function isDrainPeriod(waitedMs: number): boolean {
  return Math.floor(Math.log2(1 + waitedMs / DRAIN_MS)) % 2 === 0
}
