import type { ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import type { SchedulerCommand } from '../commands.ts'
import { progressEvent, replyOnly, type SchedulerDecision } from '../decision.ts'
import { describeSchedule } from '../runs/run-output.ts'
import { formatRunTime } from '../runs/run-record.ts'
import type { StoredSchedule } from './schedule-store.ts'

/** Starts running a schedule for a range of past times. A schedule has at most one backfill in progress. */
export function startBackfill(
  stored: StoredSchedule,
  { firstMs, endMs }: Extract<SchedulerCommand, { kind: 'backfill' }>,
  requestId: number,
  context: ServiceContext,
): SchedulerDecision {
  const { progress } = stored
  if (progress.backfill !== null) {
    const detail = `a backfill up to ${formatRunTime(progress.backfill.endMs)} is already in progress for this schedule: wait for it to finish`
    return replyOnly(requestId, { kind: 'rejected', reason: 'already-running', detail })
  }
  const updated = { ...progress, backfill: { nextMs: firstMs, endMs, name: context.uniqueId() } }
  const reply = {
    kind: 'schedule',
    state: describeSchedule({ ...stored, progress: updated }, context),
  } as const
  return { events: [progressEvent(stored, updated)], replies: [{ requestId, reply }] }
}
