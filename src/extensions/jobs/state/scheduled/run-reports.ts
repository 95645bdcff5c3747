import type { Effect, ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import { type JobStatus, runMessageEffects } from '../../run-messages.ts'
import { isFinished, type Job, jobIdOf, LAST_STATE_OF_STAGE, STATE_OF_STAGE } from '../job-row.ts'
import { truncateError } from '../leases/attempts.ts'
import type { Queue } from '../queue-store.ts'

/** A run keeps this much of an error message. Its job has the rest. */
const ERROR_LENGTH_MAX = 500

/** Returns the scheduler's view of a job. To the scheduler, a deleted job is cancelled. */
export function jobStatus(job: Job, { owner, error }: Pick<JobStatus, 'owner' | 'error'> = {}): JobStatus {
  const state = LAST_STATE_OF_STAGE[job.stage]
  return {
    kind: 'status',
    key: job.hash!.join(),
    jobId: jobIdOf(job),
    state: state ?? 'cancelled',
    attempt: job.attempt,
    owner,
    error: state === null ? 'the job was deleted' : error && truncateError(error, ERROR_LENGTH_MAX),
  }
}

/**
 * Returns the effects that report the scheduled jobs among `changed`, which the queue has yet to store. If
 * the output buffer is full, changes between unfinished states are left out, because workers can cause any
 * number of them.
 */
export function reportChanges(
  queue: Queue,
  changed: readonly Job[],
  detailsOf: (job: Job) => Pick<JobStatus, 'owner' | 'error'>,
  context: ServiceContext,
): Effect[] {
  const all: JobStatus[] = []
  const required: JobStatus[] = []
  for (const job of changed) {
    if (!job.isScheduled) continue
    const before = queue.jobs.get(job.number)
    const isRequired = before === undefined || isFinished(before) !== isFinished(job)
    if (!isRequired && (isFinished(job) || STATE_OF_STAGE[before.stage] === STATE_OF_STAGE[job.stage]))
      continue
    all.push(jobStatus(job, detailsOf(job)))
    if (isRequired) required.push(all.at(-1)!)
  }
  const effects = runMessageEffects(all, context)
  const isReduced = required.length < all.length && context.isBlocked(effects[0]!.target)
  return isReduced ? runMessageEffects(required, context) : effects
}
