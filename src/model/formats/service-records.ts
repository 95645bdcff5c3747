/** The topics and headers of the records that built-in services write for each other and for clients. */

/**
 * The internal topic that holds the run history of schedules, for clients to consume. See
 * docs/guides/schedule-runs.md.
 */
export const RUNS_TOPIC = '__runs'

/** The internal topic through which the scheduler enqueues jobs, and the queues report on them. */
export const RUN_MESSAGES_TOPIC = '__run_messages'

/**
 * The internal topic through which schedules call webhooks. Every webhook consumes it, and each record is
 * addressed to one webhook.
 */
export const WEBHOOK_CALLS_TOPIC = '__webhook_calls'

/** The header that addresses a record to the webhook that it names. It is ignored unless a broker set it. */
export const WEBHOOK_ENDPOINT_HEADER = 'webhook-endpoint'
/** The record header that overrides the `webhook-id` of the record's delivery. */
export const WEBHOOK_ID_HEADER = 'webhook-id'

/** The header of a job's dead letter that names its queue. */
export const QUEUE_HEADER = 'job-queue'
