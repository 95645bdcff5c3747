import { QUEUE_DEFAULTS, type QueueSettings } from '../queue-settings.ts'
import type { JobRevision } from './job-commands.ts'
import { isFinished, type Job } from './job-row.ts'

/** Returns when a job's deduplication window ends, in Unix milliseconds. */
export function windowEndMs({ enqueuedMs }: Job, settings: QueueSettings): number {
  return enqueuedMs + (settings.deduplication_window_ms ?? QUEUE_DEFAULTS.deduplication_window_ms)
}

/** Returns whether a new job with this job's deduplication ID is a duplicate. */
export function holdsDeduplicationId(job: Job, settings: QueueSettings, wallMs: number): boolean {
  if (job.hash === null || job.isScheduled || job.stage === 'cancelled' || job.stage === 'stopping')
    return false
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
