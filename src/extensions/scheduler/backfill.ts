import type { SystemNow } from '../../machine/system/system-machine.ts'
import { answer, type Decision, moved } from './decision.ts'
import type { HeldSchedule } from './held-schedules.ts'
import { stateOf } from './run-effect.ts'
import { timeText } from './run-record.ts'
import type { SchedulerCommand } from './schedule-command.ts'

/** Starts running a schedule for a range of past times. A schedule has at most one backfill in progress. */
export function startBackfill(
  held: HeldSchedule,
  { firstMs, endMs }: Extract<SchedulerCommand, { kind: 'backfill' }>,
  ticket: number,
  now: SystemNow,
): Decision {
  const { progress } = held
  if (progress.backfill !== null) {
    const detail = `a backfill up to ${timeText(progress.backfill.endMs)} is already in progress for this schedule: wait for it to finish`
    return answer(ticket, { kind: 'refused', problem: 'under-way', detail })
  }
  const after = { ...progress, backfill: { nextMs: firstMs, endMs, name: now.uniqueId() } }
  const reply = { kind: 'schedule', state: stateOf({ ...held, progress: after }, now) } as const
  return { events: [moved(held, after)], replies: [{ ticket, reply }] }
}
