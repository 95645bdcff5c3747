/**
 * How far the Raft term jumps when a log resumes from a possibly incomplete replica, after a restore or data
 * loss. No other replica has reached the new term, so none counts as more up-to-date.
 */
export const TERMS_SKIPPED = 1000

const IDS_PER_RANGE = 1e12
/**
 * The highest index of the ID ranges from which Raft leaders issue producer IDs and fencing tokens. Keeps IDs
 * within the safe integer range.
 */
const RANGE_INDEX_MAX = 8_000

/**
 * Returns the lowest unique ID (producer ID or fencing token) that a leader of `term` may issue. It is 0 for
 * the first 500 terms.
 *
 * The log records the last ID issued, but a restored log may have lost that record. A restore skips terms,
 * which raises this floor above all lost IDs, unless the lost log had 500 more elections or issued 10^12 IDs.
 */
export function idFloorForTerm(term: number): number {
  return Math.min(Math.floor(term / (TERMS_SKIPPED / 2)), RANGE_INDEX_MAX) * IDS_PER_RANGE
}
