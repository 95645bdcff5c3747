import type { LogPosition } from './model/log-position.ts'
import type { ReplicaId } from './model/replica-id.ts'
import type { Mark } from './model/term-marks.ts'

/**
 * A term mark in an AppendEntries message: a log entry without records that starts a term or changes the
 * voters.
 */
export interface MarkEntry {
  readonly type: 'mark'
  readonly mark: Mark
}

/**
 * Consecutive, complete record batches in an AppendEntries message. They cover the offsets [`from`, `to`),
 * including gaps left by compaction.
 */
export interface BatchesEntry {
  readonly type: 'batches'
  readonly from: number
  readonly to: number
  readonly bytes: Buffer
}

/** A log entry in an AppendEntries message. */
export type RaftEntry = MarkEntry | BatchesEntry

/** The sender, receiver and term that every Raft message carries. */
export interface Envelope {
  readonly from: ReplicaId
  readonly to: ReplicaId
  /** The sender's term. In a pre-vote request, the term in which the sender would campaign. */
  readonly term: number
}

/**
 * RequestVote (Raft §5.2). A pre-vote only checks whether the vote would be granted, and changes no state
 * (Raft thesis §9.6).
 *
 * Two flags let a voter that has lost entries vote safely:
 * - `hasAllCommitted`: every commit involved the sender or a replica that voted for it, so the sender has all
 *   committed entries.
 * - `isInEveryQuorum`: a leader that has the sender's last term mark cannot commit past that mark without the
 *   sender.
 *
 * If only `hasAllCommitted` is set, the proof comes from other replicas' votes (ADR 34).
 */
export interface VoteRequest extends Envelope {
  readonly type: 'vote-request'
  readonly isPreVote: boolean
  readonly hasAllCommitted: boolean
  readonly isInEveryQuorum: boolean
  readonly position: LogPosition
}

/**
 * The response to RequestVote. `position` is the end of the voter's log, which shows the candidate whether
 * the voter is more up to date.
 */
export interface VoteReply extends Envelope {
  readonly type: 'vote-reply'
  readonly isPreVote: boolean
  readonly isGranted: boolean
  readonly position: LogPosition
}

/**
 * AppendEntries (Raft §5.3): the entries after `previous` in the leader's log. A message without entries
 * probes for the position at which the logs match.
 */
export interface AppendEntries extends Envelope {
  readonly type: 'append'
  readonly previous: LogPosition
  readonly entries: readonly RaftEntry[]
  readonly commit: LogPosition
  /** The leader's log start offset. The follower may delete committed records before it. */
  readonly startOffset: number
  /**
   * Present if `previous` is below `endOffset`, up to which compaction has purged tombstones or transaction
   * markers from the leader's log. `count` changes with every purge. The owner of the Raft group sets and
   * checks this field.
   */
  readonly purged?: { readonly endOffset: number; readonly count: number }
}

/** Asserts leadership and carries the commit position when the leader has no entries to send. */
export interface RaftHeartbeat extends Envelope {
  readonly type: 'heartbeat'
  readonly commit: LogPosition
  /** The leader's log start offset. */
  readonly startOffset: number
}

/** A successful AppendEntries response: the sender has durably stored the leader's log up to `position`. */
export interface AppendAck extends Envelope {
  readonly type: 'append-ack'
  readonly position: LogPosition
  /**
   * The sender's durable log start offset. Default: 0. The owner of the Raft group sets and reads this field.
   */
  readonly startOffset?: number
}

/**
 * A failed AppendEntries response: the sender's log does not contain `previous`. `hint` is the last position
 * at which the logs may match, or null if there is none.
 */
export interface AppendReject extends Envelope {
  readonly type: 'append-reject'
  readonly hint: LogPosition | null
}

/**
 * Instructs a follower that is behind the leader's log start to restart its log at `startOffset`, with `mark`
 * as its first term mark. The counterpart of InstallSnapshot (Raft §7).
 */
export interface ResetLog extends Envelope {
  readonly type: 'reset'
  readonly mark: Mark
  readonly startOffset: number
}

/**
 * Notifies a follower that it acknowledged `position` in this term but no longer has it, so its log is
 * damaged.
 */
interface DataLossNotice extends Envelope {
  readonly type: 'data-loss'
  readonly position: LogPosition
}

/**
 * TimeoutNow: the receiver must start an election immediately. Sent by a leader that transfers leadership, or
 * by a pre-candidate to the voter with the most up-to-date log.
 */
interface TimeoutNow extends Envelope {
  readonly type: 'timeout-now'
}

/** Notifies a deposed leader of the sender's newer term. */
interface StaleTerm extends Envelope {
  readonly type: 'stale-term'
}

/** Any Raft message between the replicas of one partition. */
export type RaftMessage =
  | VoteRequest
  | VoteReply
  | AppendEntries
  | RaftHeartbeat
  | AppendAck
  | AppendReject
  | ResetLog
  | DataLossNotice
  | TimeoutNow
  | StaleTerm
