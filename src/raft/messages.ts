import type { LogPosition } from '../base/log-position.ts'
import type { Mark } from '../base/marks.ts'
import type { ReplicaId } from '../base/replica-id.ts'

/** A mark on its way to a follower. */
export interface MarkEntry {
  readonly type: 'mark'
  readonly mark: Mark
}

/**
 * Whole batches on their way to a follower, one behind the other. They cover the offsets from `from` to before `to`, also where
 * compaction has left none.
 */
export interface BatchesEntry {
  readonly type: 'batches'
  readonly from: number
  readonly to: number
  readonly bytes: Buffer
}

export type Entry = MarkEntry | BatchesEntry

interface Envelope {
  readonly from: ReplicaId
  readonly to: ReplicaId
  /** Of the sender; of a request for a pre-vote the term that it would stand for. */
  readonly term: number
}

/**
 * RequestVote (Raft §5.2). A pre-vote asks whether it would be given, and changes nothing (Raft thesis §9.6).
 * `isComplete`: nothing was ever committed without the sender or one who has voted for it, so that its log has all that was. `isNeeded`:
 * nothing is committed without it behind the last mark of its log, if that mark is in the log of those who lead.
 * The first without the second says that others vouch for the sender (ADR 34).
 */
export interface VoteRequest extends Envelope {
  readonly type: 'vote-request'
  readonly isPreVote: boolean
  readonly isComplete: boolean
  readonly isNeeded: boolean
  readonly position: LogPosition
}

/** The answer to it. `position` is what the voter compared with: where that is larger, its log is the longer one. */
export interface VoteReply extends Envelope {
  readonly type: 'vote-reply'
  readonly isPreVote: boolean
  readonly isGranted: boolean
  readonly position: LogPosition
}

/** AppendEntries (Raft §5.3): what lies behind `previous` in the leader's log, or nothing, to find out where both agree. */
export interface Append extends Envelope {
  readonly type: 'append'
  readonly previous: LogPosition
  readonly entries: readonly Entry[]
  readonly commit: LogPosition
  /** Where the leader's log starts: what lies before may go, as far as it is committed. */
  readonly startOffset: number
  /**
   * Present if `previous` is below `endOffset`, up to which compaction has purged tombstones or transaction markers from
   * the leader's log. `count` changes with every purge. The owner of the Raft group sets and checks this field.
   */
  readonly purged?: { readonly endOffset: number; readonly count: number }
}

/** A leader that has nothing to send says that it leads, and what is committed. */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat'
  readonly commit: LogPosition
  /** As of an append. */
  readonly startOffset: number
}

/** The sender holds the leader's log up to `position` on stable storage. */
export interface Held extends Envelope {
  readonly type: 'held'
  readonly position: LogPosition
  /** The sender's durable log start offset. Default: 0. The owner of the Raft group sets and reads this field. */
  readonly startOffset?: number
}

/** The sender has no such `previous`. Both may agree at `hint`, and do not behind it; null: it has no log at all. */
export interface Mismatch extends Envelope {
  readonly type: 'mismatch'
  readonly hint: LogPosition | null
}

/** The leader's log begins behind what the follower has (InstallSnapshot, Raft §7): it is to begin there, under `mark`. */
export interface Reset extends Envelope {
  readonly type: 'reset'
  readonly mark: Mark
  readonly startOffset: number
}

/** The follower has said in this term that it holds `position`, and no longer does: it is damaged. */
interface Reminder extends Envelope {
  readonly type: 'reminder'
  readonly position: LogPosition
}

/** The receiver is to stand for the next term at once: the leader hands over, or has seen that its log is the longest. */
interface StandNow extends Envelope {
  readonly type: 'stand-now'
}

/** The receiver's term is over. */
interface Outdated extends Envelope {
  readonly type: 'outdated'
}

/** All that the replicas of one partition say to each other. */
export type Message =
  | VoteRequest
  | VoteReply
  | Append
  | Heartbeat
  | Held
  | Mismatch
  | Reset
  | Reminder
  | StandNow
  | Outdated
