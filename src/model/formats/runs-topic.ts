/**
 * The internal topic that holds the run history of schedules, for clients to consume. See
 * docs/guides/schedule-runs.md.
 */
export const RUNS_TOPIC = '__runs'

/** The internal topic through which the scheduler enqueues jobs, and the queues report on them. */
export const RUN_MESSAGES_TOPIC = '__run_messages'
