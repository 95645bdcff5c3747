import { countBy } from '../../../../base/collections.ts'
import type { DecisionContext } from '../../../../state-machine/state-machine.ts'
import { type Job, LANE_COUNT } from '../job-row.ts'
import type { Allowance } from '../leases/allowance.ts'
import type { Queue, QueueEvent } from '../queue-store.ts'
import type { Group } from './job-groups.ts'
import type { RateScope } from './rate-usage.ts'

/** The maximum number of turns that one request gives to groups, including groups that are at a limit. Each lane counts. */
const TURNS_MAX = 3_000
/** Marks the lanes of the current search, which may check every group. A set is several times slower. */
const WANTED_LANES = new Uint8Array(LANE_COUNT)

/** Returns how many more attempts a queue's limits allow. */
export function startCountMax({ stored, leases, rates }: Queue, wallMs: number): number {
  const { concurrency = Number.POSITIVE_INFINITY } = stored.settings
  const rateCount = rates.rate_limit?.available(0, wallMs) ?? Number.POSITIVE_INFINITY
  return Math.max(0, Math.min(concurrency - leases.size, rateCount))
}

/**
 * Chooses up to `countMax` waiting jobs from `lanes`. The groups take turns, and each stays within its limits. Sets
 * `allowance.retryMs` if more jobs may become available without any other change.
 */
export function chooseJobs(
  queue: Queue,
  lanes: readonly number[],
  countMax: number,
  allowance: Allowance,
  { wallMs, monotonicMs }: DecisionContext,
): Job[] {
  const { jobs, rates } = queue
  const { groups } = jobs
  const chosen: Job[] = []
  const turns = new Map<Group, { readonly count: number; readonly last: Job }>()
  groups.wake(monotonicMs)
  WANTED_LANES.fill(0)
  for (const lane of lanes) WANTED_LANES[lane] = 1
  let turnCount = 0
  for (const group of groups.turns()) {
    if (chosen.length >= countMax || turnCount >= TURNS_MAX) break
    // The group keeps its turn for a worker that has the handlers.
    if (group.waitingCount > 0 && !group.lanes.some(isWanted)) {
      allowance.skippedLaneCount += group.lanes.length
      continue
    }
    const own = group.lanes.filter(isWanted)
    turnCount += Math.max(1, own.length)
    const { count = 0, last } = turns.get(group) ?? {}
    const freeCount = groupCountMax(queue, group, wallMs) - count
    if (freeCount <= 0) {
      // A group that has just had a turn returns to the rotation when its jobs start.
      const waitMs = count > 0 ? 0 : (rates.group_rate_limit?.waitMs(group.id, wallMs) ?? 0)
      groups.suspend(group, waitMs > 0 ? monotonicMs + waitMs : 0)
      continue
    }
    const share = Math.min(freeCount, Math.ceil((countMax - chosen.length) / groups.rotationSize))
    const next = jobs.waitingOf(group, own, last, share, (job) => allowance.take(job.payloadBytes))
    chosen.push(...next)
    // A group whose first payload does not fit keeps its turn for the next request.
    if (next.length > 0) {
      groups.endTurn(group)
      turns.set(group, { count: count + next.length, last: next.at(-1)! })
    }
    if (allowance.isFull) break
  }
  const wakeMs = groups.wake(monotonicMs)
  allowance.retryMs = Math.min(allowance.retryMs, turnCount >= TURNS_MAX ? 0 : wakeMs)
  return chosen
}

function isWanted(lane: number): boolean {
  return WANTED_LANES[lane] === 1
}

function groupCountMax({ stored, rates }: Queue, group: Group, wallMs: number): number {
  if (group.id === 0) return group.waitingCount
  const { group_concurrency: concurrency = Number.POSITIVE_INFINITY } = stored.settings
  const rateCount = rates.group_rate_limit?.available(group.id, wallMs) ?? Number.POSITIVE_INFINITY
  return Math.min(group.waitingCount, concurrency - group.runningCount, rateCount)
}

/** Returns the event that counts one start per entry of `groups` towards a rate limit, if the queue has it. */
export function startEvents(
  queue: Queue,
  scope: RateScope,
  groups: readonly number[],
  atMs: number,
): QueueEvent[] {
  if (queue.rates[scope] === undefined || groups.length === 0) return []
  return [{ kind: 'rate-usage', queue: queue.stored.name, scope, atMs, starts: [...countBy(groups)] }]
}
