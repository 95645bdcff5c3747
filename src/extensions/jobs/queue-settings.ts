import { exactObject, type FieldsOf, integer, string } from '../../endpoint/json-schemas.ts'
import { autoCreatedTopicPermissions } from '../../model/security/owner.ts'
import type { Permission } from '../../model/security/permissions.ts'

export const YEAR_MS = 366 * 86_400_000

export const RETRY_SCHEMA = exactObject('Retry', {
  description:
    'The retry policy for failed jobs and schedule runs. A schedule needs a target with `worker`, because only those runs report an outcome.',
  properties: {
    attempts: integer(
      'The maximum number of attempts per job or schedule run, including the first. Default: 3.',
      {
        minimum: 1,
        maximum: 100,
      },
    ),
    delay_ms: integer(
      'The delay before the first retry of a failed job or schedule run, in milliseconds. It doubles with each retry. Default: 10 seconds.',
      { minimum: 0, maximum: YEAR_MS },
    ),
    delay_max_ms: integer(
      'The maximum delay between retries of a failed job or schedule run, in milliseconds. Default: 1 hour.',
      { minimum: 0, maximum: YEAR_MS },
    ),
  },
  required: [],
})

/** The schemas of a job queue's settings. Settings are stored as sent, so these are also the disk format. */
export const QUEUE_FIELDS = {
  retry: RETRY_SCHEMA,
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

/** Returns the permissions that a job queue's owner needs to write its dead letters. */
export function queueOwnerPermissions({
  name,
  settings: { dead_letter: topic },
}: {
  readonly name: string
  readonly settings: QueueSettings
}): readonly Permission[] {
  if (topic === undefined) return []
  // Dead letters contain the payloads.
  return [{ operation: 'read', type: 'queue', name }, ...autoCreatedTopicPermissions(topic)]
}
