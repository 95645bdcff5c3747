import type { ScheduledRun, SchedulerQuery, SchedulerReply } from '../commands.ts'
import type { ScheduleStore } from '../schedules/schedule-store.ts'
import type { RunStore } from './run-store.ts'

/** The maximum number of schedules scanned for one page of runs. */
const SCHEDULES_SCANNED_MAX = 5_000

/** Returns one page of the runs that match a query. The runs of one schedule are never split across pages. */
export function listRuns(
  { schedule, state, after, limit }: Extract<SchedulerQuery, { kind: 'runs' }>,
  scheduleStore: ScheduleStore,
  runStore: RunStore,
): SchedulerReply {
  if (schedule !== null && scheduleStore.get(schedule) === undefined) return { kind: 'unknown' }
  const runs: ScheduledRun[] = []
  let scannedCount = 0
  for (const name of schedule === null ? scheduleStore.namesFrom(after) : [schedule]) {
    if (schedule === null && name === after) continue
    for (const run of runStore.runsOf(name).toReversed())
      if (state === null || run.state === state) runs.push({ schedule: name, run })
    scannedCount++
    if (schedule === null && (runs.length >= limit || scannedCount === SCHEDULES_SCANNED_MAX))
      return { kind: 'runs', runs, next: name }
  }
  return { kind: 'runs', runs, next: null }
}
