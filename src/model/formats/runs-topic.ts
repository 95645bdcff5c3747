/**
 * The internal topic that holds the run history of schedules, for clients to consume. See
 * docs/guides/scheduling.md.
 */
export const RUNS_TOPIC = '__runs'
