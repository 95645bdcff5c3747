import type { ScheduledRun } from './state/commands.ts'
import { formatRunTime } from './state/runs/run-record.ts'

/** Returns the JSON representation of a schedule run, for HTTP responses and the run history topic. */
export function runJson({ schedule, run }: ScheduledRun, formatTime = formatRunTime) {
  const { work } = run
  const endedMs = work === undefined ? run.firedMs : work.endedMs
  return {
    run_id: run.id,
    schedule_id: schedule,
    scheduled_for: formatTime(run.scheduledMs),
    fired_at: formatTime(run.firedMs),
    state: run.state,
    ended_at: endedMs === null ? null : formatTime(endedMs),
    attempt: work?.attempt ?? 1,
    owner: work?.owner ?? '',
    error: work?.error ?? null,
    stopping: endedMs === null && work?.stop != null,
    queue: work?.queue ?? null,
    job_id: work?.jobId ?? null,
  }
}
