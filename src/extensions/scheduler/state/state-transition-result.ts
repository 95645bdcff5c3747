import type { ServiceDecision } from '../../../state-machine/service/service-machine.ts'
import type { TimerChange } from '../../../state-machine/state-machine.ts'
import type { SchedulerCommand, SchedulerEvent, SchedulerReply } from './commands.ts'
import type { ScheduleProgress, StoredSchedule } from './schedules/schedule-store.ts'

/**
 * The output of one step of the scheduler's state machine: events to log, replies, timer changes and records
 * to write.
 */
export type SchedulerDecision = ServiceDecision<SchedulerCommand, SchedulerEvent, SchedulerReply>

export type SchedulerTimer = TimerChange<SchedulerCommand>

/** The steps of one atomic decision. The events of each step are applied before the generator continues. */
export type Steps<Result = void> = Generator<SchedulerDecision, Result, undefined>

export function progressEvent({ id }: StoredSchedule, progress: ScheduleProgress): SchedulerEvent {
  return { kind: 'progress-updated', id, progress }
}

/**
 * Adds a schedule's new progress to the decision that starts a run. `started` is null if the run was skipped.
 */
export function withProgress(
  started: SchedulerDecision | null,
  stored: StoredSchedule,
  progress: ScheduleProgress,
): SchedulerDecision {
  return { ...started, events: [progressEvent(stored, progress), ...(started?.events ?? [])] }
}

/** The interval between checks for a backward jump of the wall clock. */
const CLOCK_CHECK_INTERVAL_MS = 10_000
/** The delay between batches of schedules whose next run times are recomputed. */
const RECOMPUTE_DELAY_MS = 50

export const CLOCK_CHECK_TIMER: SchedulerTimer = {
  key: 'clock',
  delayMs: CLOCK_CHECK_INTERVAL_MS,
  command: { kind: 'check-clock' },
}

/** Returns a timer that recomputes the next run times of the schedules whose names sort after `after`. */
export function recomputeTimesTimer(after: string, fromMs: number | null): SchedulerTimer {
  return { key: 'clocks', delayMs: RECOMPUTE_DELAY_MS, command: { kind: 'recompute-times', after, fromMs } }
}
