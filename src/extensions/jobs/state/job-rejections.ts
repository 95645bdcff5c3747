import type { JobRejection, JobReply } from './job-commands.ts'

export function jobRejection(reason: JobRejection, detail: string): JobReply {
  return { kind: 'job-rejected', reason, detail }
}

export function queueNotFound(name: string): JobReply {
  return jobRejection('queue-not-found', `queue ${name} does not exist: create it first`)
}

/** The reply does not distinguish an unknown job from a removed one, because no trace of that remains. */
export function jobNotFound({ queue, id }: { readonly queue: string; readonly id: string }): JobReply {
  return jobRejection(
    'job-not-found',
    `queue ${queue} has no job ${id}: the ID is wrong, or the job was deleted or removed by retention`,
  )
}
