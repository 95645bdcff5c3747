import type { ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import {
  isFailing,
  type ScheduledRun,
  type ScheduleQuery,
  type SchedulerReply,
  type ScheduleState,
  scheduleNotFound,
} from '../commands.ts'
import { describeSchedule } from '../runs/run-output.ts'
import { blockedReasonOf, isActiveRun } from '../runs/run-store.ts'
import type { SchedulerStores } from '../scheduler-stores.ts'
import type { StoredSchedule } from './schedule-store.ts'
import { targetLabel } from './target-status.ts'

/** The maximum number of schedules scanned for one page of runs. */
const SCHEDULES_SCANNED_MAX = 5_000

/** Returns the reply to a client's query about schedules or their runs. */
export function querySchedules(
  stores: SchedulerStores,
  query: ScheduleQuery,
  context: ServiceContext,
): SchedulerReply {
  if (query.kind === 'show') {
    const schedule = stores.schedules.get(query.id)
    return schedule === undefined
      ? scheduleNotFound(query.id)
      : { kind: 'schedule', state: describe(stores, schedule, context) }
  }
  if (query.kind === 'runs') return listRuns(stores, query)
  if (query.kind === 'missing-topics')
    return { kind: 'topics', names: query.names.filter((name) => context.topicIdOf(name) === null) }
  const foundTargets = new Set(query.foundTargets)
  const { found, ...position } = stores.schedules.page(query.page, (item) => {
    if (query.targetQueue !== undefined && item.definition.target.queue !== query.targetQueue) return false
    if (query.only === 'linked')
      return item.definition.depends_on !== undefined || stores.schedules.dependents.has(item.id)
    if (query.only === undefined) return true
    const { target } = item.definition
    if (target.topic === undefined && !foundTargets.has(targetLabel(target))) return true
    return isFailing(describe(stores, item, context))
  })
  return { kind: 'schedules', states: found.map((item) => describe(stores, item, context)), ...position }
}

function describe(stores: SchedulerStores, schedule: StoredSchedule, context: ServiceContext): ScheduleState {
  const state = describeSchedule(schedule, context, stores.dependencyChecker)
  const runs = stores.runs.runsOf(schedule.id)
  const lastRun = runs.findLast((run) => !isActiveRun(run) || run.work?.error != null)
  const blockedReason = state.blockedReason ?? runs.map(blockedReasonOf).find(Boolean) ?? null
  // A spread is several times slower, and the console polls this for every schedule.
  return Object.assign(state, { blockedReason }, lastRun && { lastRun })
}

/** Returns one page of the runs that match a query. The runs of one schedule are never split across pages. */
function listRuns(
  stores: SchedulerStores,
  { schedule, state, after, limit }: Extract<ScheduleQuery, { kind: 'runs' }>,
): SchedulerReply {
  if (schedule !== null && stores.schedules.get(schedule) === undefined) return scheduleNotFound(schedule)
  const runs: ScheduledRun[] = []
  const trimmed: string[] = []
  let scannedCount = 0
  for (const name of schedule === null ? stores.schedules.namesFrom(after) : [schedule]) {
    if (schedule === null && name === after) continue
    for (const run of stores.runs.runsOf(name).toReversed())
      if (state === null || run.state === state) runs.push({ schedule: name, run })
    if (stores.schedules.get(name)!.progress.runs > stores.runs.runsOf(name).length) trimmed.push(name)
    scannedCount++
    if (schedule === null && (runs.length >= limit || scannedCount === SCHEDULES_SCANNED_MAX))
      return { kind: 'runs', runs, next: name, trimmed }
  }
  return { kind: 'runs', runs, next: null, trimmed }
}
