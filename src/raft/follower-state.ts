import {
  entriesAfter,
  entriesByteLength,
  isValidContinuation,
  leadingMarks,
  matchEntries,
  rejectionHint,
} from './log-matching.ts'
import type { AppendAck, AppendEntries, AppendReject, ResetLog } from './messages.ts'
import { comparePositions, type LogPosition } from './model/log-position.ts'
import type { ReplicaId } from './model/replica-id.ts'
import {
  containsPosition,
  guaranteedMatchPosition,
  type LogChange,
  type ReplicatedLog,
  startsWithSingleVoter,
} from './replicated-log.ts'

/**
 * A Raft follower's state for one term and leader: how far its log matches the leader's, and what it has
 * acknowledged.
 */
export class FollowerState {
  readonly #self: ReplicaId
  readonly #log: ReplicatedLog
  readonly #term: number
  /** The leader of this term, or null if none is known. */
  readonly leader: ReplicaId | null
  #matched: LogPosition
  /** The commit position when this state was created. */
  readonly #initialCommit: LogPosition
  /** The highest commit position that the leader has sent. */
  #leaderCommit: LogPosition
  /** The highest log start offset that the leader has sent, or -1. */
  #leaderStartOffset = -1
  /** The highest start offset in a reset message from the leader, or 0 if there was none. */
  #resetOffset = 0
  #lastAcked: LogPosition | null = null
  /** Whether the leader expects an acknowledgment even if the position has not advanced. */
  #isAckPending = false
  /**
   * Whether entries were dropped because the log could not accept them, and the leader has not been notified
   * yet.
   */
  #hasDroppedEntries = false

  /**
   * Creates a Raft follower's state for one term and leader. The log is known to match up to `commit`,
   * because every later leader has all committed entries (Leader Completeness).
   */
  constructor(
    self: ReplicaId,
    log: ReplicatedLog,
    term: number,
    leader: ReplicaId | null,
    commit: LogPosition,
  ) {
    this.#self = self
    this.#log = log
    this.#term = term
    this.leader = leader
    this.#initialCommit = commit
    this.#matched = guaranteedMatchPosition(log, commit)
    this.#leaderCommit = commit
  }

  /**
   * The position up to which the log matches the leader's, once pending changes are applied. It never
   * decreases.
   */
  get matched(): LogPosition {
    return this.#matched
  }

  /**
   * The leader's commit position, which may be beyond the local log. Null until the leader has sent one. Also
   * null after a log reset until the leader sends a new one, because the leader has since committed past the
   * new log start.
   */
  get leaderCommit(): LogPosition | null {
    return this.#leaderStartOffset >= this.#resetOffset ? this.#leaderCommit : null
  }

  /** The highest log start offset that the leader has sent, or -1. */
  get leaderStartOffset(): number {
    return this.#leaderStartOffset
  }

  /**
   * Records the leader's commit position and log start offset, and returns how far the local log is
   * committed. The leader sends a commit position only once, so it also applies to entries that arrive later.
   */
  updateLeaderCommit({ commit, startOffset }: Pick<AppendEntries, 'commit' | 'startOffset'>): LogPosition {
    this.#leaderStartOffset = Math.max(this.#leaderStartOffset, startOffset)
    const previous = this.#leaderCommit
    if (comparePositions(commit, previous) > 0 && commit.offset >= previous.offset)
      this.#leaderCommit = commit
    const isReplicated = this.#leaderCommit.offset <= this.#matched.offset
    return isReplicated && comparePositions(this.#leaderCommit, this.#matched) < 0
      ? this.#leaderCommit
      : this.#matched
  }

  /**
   * Handles AppendEntries. Returns the log change to apply, a rejection if the consistency check fails, or
   * null if there is nothing to do.
   */
  handleAppend(append: AppendEntries, committed: LogPosition): LogChange | AppendReject | null {
    if (!isValidContinuation(append.previous, append.entries, this.#term)) return null
    if (this.#log.isTruncating || (this.#log.isRejecting && append.entries.length > 0)) {
      this.#hasDroppedEntries = true
      // A new leader must commit its term before it can delete records, which is what frees a full disk.
      if (this.#takeFailoverSpace(append)) return this.#accept(append, committed)
      const marks = this.#log.isTruncating || !this.#log.acceptsMarks ? [] : leadingMarks(append.entries)
      if (marks.length > 0) return this.#accept({ ...append, entries: marks }, committed)
      // Record the match, so that the leader later resends only the dropped entries.
      const { previous } = append
      if (comparePositions(previous, this.#matched) > 0 && containsPosition(this.#log, previous))
        this.#matched = previous
      return null
    }
    return this.#accept(append, committed)
  }

  /** Returns whether the leader needs these entries stored to commit its term, and the log has space for them. */
  #takeFailoverSpace({ commit, previous, entries }: AppendEntries): boolean {
    if (this.#log.isTruncating || commit.term === this.#term || previous.term === this.#term) return false
    return this.#log.takeFailoverSpace?.(entriesByteLength(entries)) ?? false
  }

  #accept(append: AppendEntries, committed: LogPosition): LogChange | AppendReject | null {
    // Both logs are identical up to the commit position.
    const commit = guaranteedMatchPosition(this.#log, committed)
    const isBeforeCommit = comparePositions(append.previous, commit) < 0
    const rest = isBeforeCommit ? entriesAfter(append, commit) : append
    if (rest !== null && !containsPosition(this.#log, rest.previous))
      return this.#createReject(rejectionHint(this.#log, rest.previous))
    const result = rest === null ? null : matchEntries(this.#log, rest, this.#matched)
    this.#isAckPending = rest === null || result !== null
    if (result === null) return null
    const { matched, change } = result
    if (change?.type === 'truncate' && comparePositions(matched, this.#initialCommit) < 0) return null
    if (comparePositions(matched, this.#matched) > 0) this.#matched = matched
    this.#hasDroppedEntries ||= change?.type === 'truncate'
    return change
  }

  /**
   * Handles a reset message (InstallSnapshot). Returns a change that restarts the log at the leader's start
   * offset, or null if the log already contains that position or the message cannot be applied.
   */
  handleReset({ mark, startOffset }: ResetLog): LogChange | null {
    if (this.#log.isTruncating || mark.term > this.#term) return null
    this.#isAckPending = true
    this.#resetOffset = Math.max(this.#resetOffset, startOffset)
    const position = { term: mark.term, minor: mark.minor, offset: startOffset }
    if (containsPosition(this.#log, position)) {
      // The start of a log is always committed, so both logs match up to there.
      if (comparePositions(position, this.#matched) > 0) this.#matched = position
      return null
    }
    const isUninitialized = this.#log.marks.last().term < 0
    // Nothing in this log is committed, and the single voter that wrote its first term mark has since
    // replaced that mark.
    const isReplaced = startsWithSingleVoter(this.#log) && this.#matched.offset === this.#log.startOffset
    if (!(isUninitialized || isReplaced) && startOffset <= this.#log.startOffset) return null
    // A valid leader never resets the log to before a matched or committed position.
    const isBehindMatched = [this.#matched, this.#initialCommit].some(
      (shared) => comparePositions(position, shared) < 0,
    )
    if (isBehindMatched || startOffset < this.#matched.offset) return null
    this.#matched = position
    return { type: 'reset', mark, startOffset }
  }

  /**
   * Returns the next response for the leader, or null if none is due. It acknowledges the durable part of the
   * matched log, or is a rejection that makes the leader resend dropped entries.
   */
  takeResponse(): AppendAck | AppendReject | null {
    if (this.leader === null || this.#log.isTruncating) return null
    const durable = this.#log.durablePosition()
    const isMatchDurable = comparePositions(durable, this.#matched) >= 0
    if (this.#hasDroppedEntries && !this.#log.isRejecting) {
      if (!isMatchDurable) return null
      this.#hasDroppedEntries = false
      return this.#createReject(this.#matched)
    }
    const position = isMatchDurable ? this.#matched : durable
    const isNew = this.#lastAcked === null || comparePositions(position, this.#lastAcked) > 0
    if (!isNew && !(this.#isAckPending && isMatchDurable)) return null
    this.#lastAcked = position
    if (isMatchDurable) this.#isAckPending = false
    return { type: 'append-ack', from: this.#self, to: this.leader, term: this.#term, position }
  }

  #createReject(hint: LogPosition | null): AppendReject {
    return { type: 'append-reject', from: this.#self, to: this.leader!, term: this.#term, hint }
  }
}
