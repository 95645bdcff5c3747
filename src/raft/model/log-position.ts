/**
 * The end of a Raft log, or of a prefix of it. `term` and `minor` identify the last term mark (an entry that
 * starts a term or changes the voters). A position identifies exactly one prefix, and positions are ordered
 * by Raft's "more up-to-date" rule.
 */
export interface LogPosition {
  readonly term: number
  readonly minor: number
  /** The offset after the last record. */
  readonly offset: number
}

/**
 * Compares Raft log positions by term, then `minor` (the number of voter changes in the term), then offset.
 * The result is negative if `a` is before `b`, and 0 if they are equal.
 */
export function comparePositions(a: LogPosition, b: LogPosition): number {
  return a.term - b.term || a.minor - b.minor || a.offset - b.offset
}
