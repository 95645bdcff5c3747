import type { QueueSettings } from '../queue-settings.ts'
import type { JobRevision } from './job-commands.ts'
import { isFinished, type Job, STATE_OF_STAGE } from './job-row.ts'

/** Returns when a job's deduplication window ends, in Unix milliseconds. Without a window, no clock is before it. */
export function windowEndMs({ enqueuedMs }: Job, settings: QueueSettings): number {
  return settings.deduplication_window_ms ? enqueuedMs + settings.deduplication_window_ms : 0
}

/** Returns whether a new job with this job's deduplication ID is a duplicate. */
export function holdsDeduplicationId(job: Job, settings: QueueSettings, wallMs: number): boolean {
  const isCancelled = STATE_OF_STAGE[job.stage] === 'cancelled' || job.stage === 'stopping'
  if (job.hash === null || job.isScheduled || isCancelled) return false
  return !isFinished(job) || wallMs < windowEndMs(job, settings)
}

/** Returns a job's revision. A checkpoint changes the offset, so that is used only if the time can repeat. */
export function revisionOf(job: Job, wallMs: number): JobRevision {
  const field = job.enqueuedMs < Math.floor(wallMs) ? 'enqueuedMs' : 'payloadOffset'
  return [field, job[field]]
}

export function isReplacedSince(job: Job, [field, value]: JobRevision): boolean {
  return job.hash !== null && job[field] !== value
}
