import { type FieldsOf, integer, string } from '../../endpoint/json-schemas.ts'
import { SCHEDULE_FIELDS, YEAR_MS } from '../scheduler/definition.ts'

/** The schemas of a job queue's settings. Settings are stored as sent, so these are also the disk format. */
export const QUEUE_FIELDS = {
  retry: SCHEDULE_FIELDS.retry,
  dead_letter: string('The dead-letter topic for jobs that fail permanently.', {
    minLength: 1,
    maxLength: 249,
  }),
  retention_ms: integer('How long a finished job can be looked up, in milliseconds. Default: 7 days.', {
    minimum: 0,
    maximum: YEAR_MS,
  }),
  retention_jobs: integer(
    'The maximum number of finished jobs to keep. Completed, failed and cancelled jobs are counted separately. Default: 10,000.',
    { minimum: 0, maximum: 10_000_000 },
  ),
  deduplication_window_ms: integer(
    'How long a deduplication ID stays in use after its job was enqueued, even if the job has finished, in milliseconds. Default: 5 minutes.',
    { minimum: 0, maximum: YEAR_MS },
  ),
} as const

/** The settings of a job queue, as clients send and receive them over HTTP. */
export type QueueSettings = FieldsOf<typeof QUEUE_FIELDS, never>

export const QUEUE_DEFAULTS = {
  retention_ms: 7 * 86_400_000,
  retention_jobs: 10_000,
  deduplication_window_ms: 300_000,
}
