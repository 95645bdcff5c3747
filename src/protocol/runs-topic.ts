/** The internal topic that tells of the runs of schedules, for whoever reads it; see docs/guides/scheduling.md. */
export const RUNS_TOPIC = '__runs'
