/** The header of a job's dead letter that names its queue. */
export const QUEUE_HEADER = 'job-queue'
