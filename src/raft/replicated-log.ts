import type { RaftEntry } from './messages.ts'
import { comparePositions, type LogPosition } from './model/log-position.ts'
import type { ReplicaId } from './model/replica-id.ts'
import type { Mark, Marks } from './model/term-marks.ts'

/**
 * The read-only view of a replica's log that `RaftGroup` uses. It includes writes that are not durable yet.
 */
export interface ReplicatedLog {
  /**
   * The term marks: the log entries that start a term or change the voters. Never empty; an uninitialized log
   * has one placeholder mark.
   */
  readonly marks: Marks
  readonly startOffset: number
  readonly endOffset: number
  /** Returns the position up to which batches and term marks are durable. */
  durablePosition(): LogPosition
  /**
   * The durability claim: the highest position that this replica may have acknowledged. It is beyond the end
   * of the log if entries were lost.
   */
  readonly claim: LogPosition | null
  /** Whether a truncation or reset is not durable yet. Nothing may be appended until it is. */
  readonly isTruncating: boolean
  /** Whether the log temporarily rejects batches because the disk is full or unresponsive. */
  readonly isRejecting: boolean
  /**
   * Whether the log still accepts Raft entries that start a term or change the voters while it rejects record
   * batches.
   */
  readonly acceptsMarks?: boolean
  /** Returns whether the log accepts `bytes` of batches to complete a failover, although it rejects others. */
  takeFailoverSpace?(bytes: number): boolean
  /** Whether another replica should lead because the local disk is unreliable. */
  readonly isYieldingLeadership: boolean
  /**
   * Whether some uncommitted entries cannot be read and therefore cannot be replicated. Another replica must
   * lead, even one without those entries.
   */
  readonly hasUnreadableEntries: boolean
}

/** A change that `RaftGroup` requires its caller to apply to the log. */
export type LogChange =
  /** Appends a term mark: a Raft entry without records that starts a term or changes the voters. */
  | { readonly type: 'mark'; readonly mark: Mark }
  /** Appends entries, skipping the offsets before `from`, which the log already has. */
  | { readonly type: 'append'; readonly entries: readonly RaftEntry[]; readonly from: number }
  /** Truncates the conflicting entries after `keep` and appends `marks`, in one Raft journal record. */
  | { readonly type: 'truncate'; readonly keep: LogPosition; readonly marks: readonly Mark[] }
  /**
   * Deletes all entries and restarts the log at `startOffset`, with the term and voters of `mark`. The
   * replica still remembers any acknowledged position that its log does not reach.
   */
  | { readonly type: 'reset'; readonly mark: Mark; readonly startOffset: number }
  /**
   * Records that the replica has acknowledged the log up to at least `position`, so that a shorter log counts
   * as data loss.
   */
  | { readonly type: 'claim'; readonly position: LogPosition }

/** Returns the position of the end of the log. */
export function endPosition(log: ReplicatedLog): LogPosition {
  return log.marks.position(log.endOffset)
}

/** Returns the position of the start of the log, which is always committed. */
export function startPosition(log: ReplicatedLog): LogPosition {
  const { term, minor } = log.marks.first()
  return { term, minor, offset: log.startOffset }
}

/** Returns whether a term mark is at or before the commit position `commit`. */
export function isMarkCommitted({ term, minor, startOffset }: Mark, commit: LogPosition): boolean {
  return comparePositions({ term, minor, offset: startOffset }, commit) <= 0
}

/**
 * Returns whether `replica` is a voter in the last committed configuration or in any later one. A replica
 * whose removal is uncommitted must still be able to campaign, because it may be the only one that has those
 * entries (Raft thesis §4.2.2).
 */
export function mayBeVoter({ marks }: ReplicatedLog, commit: LogPosition, replica: ReplicaId): boolean {
  for (let index = marks.count - 1; index >= 0; index--) {
    const mark = marks.at(index)
    if (mark.voters.includes(replica) || mark.oldVoters?.includes(replica)) return true
    if (isMarkCommitted(mark, commit)) return false
  }
  return false
}

/**
 * Returns whether the log ends before its durability claim, that is, whether it has lost entries that the
 * replica may have acknowledged.
 */
export function hasLostAckedEntries(log: ReplicatedLog): boolean {
  return log.claim !== null && comparePositions(endPosition(log), log.claim) < 0
}

/**
 * Returns the position up to which the log is guaranteed to match that of every future leader. This is
 * `commit`, minus two kinds of trailing term marks that have no batches:
 * - Marks of a single voter. When it restarts, it replaces its last mark, which then exists only on its
 *   followers.
 * - Empty terms, which a later leader may have dropped (ADR 41).
 */
export function guaranteedMatchPosition({ marks }: ReplicatedLog, commit: LogPosition): LogPosition {
  let index = marks.floorIndex(commit.term, commit.minor)
  while (
    index > 0 &&
    marks.at(index).startOffset === commit.offset &&
    (hasSingleVoter(marks.at(index)) || marks.isReelection(index))
  )
    index--
  if (index < 0) return commit
  const { term, minor } = marks.at(index)
  return term === commit.term && minor === commit.minor ? commit : { term, minor, offset: commit.offset }
}

/** Returns whether the log's first term mark has exactly one voter. */
export function startsWithSingleVoter({ marks }: ReplicatedLog): boolean {
  return hasSingleVoter(marks.first())
}

function hasSingleVoter({ voters, oldVoters }: Mark): boolean {
  return voters.length === 1 && oldVoters === null
}

/** Returns whether `position` is in the log, with a matching term, and is not before the log start offset. */
export function containsPosition(log: ReplicatedLog, position: LogPosition): boolean {
  return position.offset >= log.startOffset && log.marks.contains(position, log.endOffset)
}
