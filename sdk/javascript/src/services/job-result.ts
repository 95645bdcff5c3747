import { ResultDroppedError } from '../errors.ts'
import type { Job } from '../generated/models.ts'

/** Returns a job whose `result` throws if it was dropped. That property is then not enumerable, so you can log the job. */
export function guardResult<Stored extends Pick<Job, 'id'> & Partial<Job>>(job: Stored): Stored {
  if (job.state !== 'completed' || job.errorType !== 'ResultDropped') return job
  const get = () => {
    throw new ResultDroppedError(`cannot read the result of job ${job.id}: ${job.error}`)
  }
  return Object.defineProperty(job, 'result', { get, enumerable: false })
}
