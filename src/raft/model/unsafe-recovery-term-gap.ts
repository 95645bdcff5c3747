/**
 * How far the Raft term jumps when a log resumes from a possibly incomplete replica after data loss. No other
 * replica has reached the new term, so none counts as more up-to-date. A restore skips more.
 */
export const TERMS_SKIPPED = 25_000

/** Keeps the IDs of every 32-bit term within the safe integer range. */
export const IDS_PER_TERM = 4_000_000

/**
 * Returns the lowest unique ID (producer ID or fencing token) that a leader of `term` may issue. It is 0
 * until terms have been skipped.
 *
 * The log records the last ID issued, but a recovered log may have lost that record. Skipping terms raises
 * this floor above all lost IDs (ADR 33).
 */
export function idFloorForTerm(term: number): number {
  return term < TERMS_SKIPPED ? 0 : term * IDS_PER_TERM
}

/**
 * Returns the term from which a log derives its IDs, in a cluster that a restore started at `restoredTerm`.
 * A log that was created since then counts on from that term, because the lost cluster may have created the
 * same log after its backup.
 */
export function effectiveTerm(term: number, restoredTerm: number): number {
  return term < restoredTerm ? restoredTerm + term : term
}

/**
 * Returns the timeline of a log: a number that starts at 0 and increases whenever committed records may have
 * been lost, by a restore or an unsafe recovery. Elections change it only once in `TERMS_SKIPPED` terms.
 */
export function timelineOf(term: number, restoredTerm: number): number {
  const effective = effectiveTerm(term, restoredTerm)
  return effective - ((effective - restoredTerm) % TERMS_SKIPPED)
}
