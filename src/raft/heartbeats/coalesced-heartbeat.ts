import type { Uuid } from '../../base/uuid.ts'
import type { LogPosition } from '../model/log-position.ts'
import type { ReplicaId } from '../model/replica-id.ts'
import type { RaftGroup } from '../raft-group.ts'

/**
 * A broker's Raft timeouts. They affect only availability: reads confirm the leadership with a quorum, and no
 * lease depends on a timeout. Brokers may therefore use different values.
 */
export interface RaftTimeouts {
  /** The interval between Raft heartbeats, for brokers that vote in a common group. */
  readonly heartbeatIntervalMs: number
  /**
   * The minimum election timeout. The randomized timeout is up to twice as long. A leader steps down if no
   * quorum responds for this long.
   */
  readonly electionTimeoutMs: number
}

export const DEFAULT_RAFT_TIMEOUTS: RaftTimeouts = { heartbeatIntervalMs: 100, electionTimeoutMs: 1_000 }

/** The interval between unchanged heartbeats to a broker that only has learners of the sender's groups. */
export const LEARNER_HEARTBEAT_INTERVAL_MS = 500

/** The maximum extension of the election timeout for a peer whose heartbeats arrive late. */
export const ELECTION_GRACE_MS_MAX = 2_000

/** The read-only view of a `RaftGroup`, for code other than its owner. */
export type RaftGroupStatus = Pick<
  RaftGroup,
  'self' | 'role' | 'term' | 'leader' | 'voters' | 'commit' | 'startOffset' | 'followers' | 'isPersisted'
>

/**
 * A Raft replica on this broker. It is used as a map key, so it must remain the same object for the lifetime
 * of its `RaftGroup`.
 */
export interface LocalReplica {
  readonly topicId: Uuid
  readonly partition: number
  readonly group: RaftGroupStatus
  /**
   * Runs `action` on the Raft group, processes the resulting `Ready`, and notifies `HeartbeatManager` of
   * possible changes.
   */
  withGroup(action: (group: RaftGroup) => void): void
}

/**
 * The full description of a Raft group that the sender of a heartbeat leads. Later heartbeats carry only
 * updates.
 */
export interface GroupAnnouncement extends GroupCommitUpdate {
  readonly topicId: Uuid
  readonly partition: number
  readonly from: ReplicaId
  readonly to: ReplicaId
  readonly term: number
}

/** The new commit position and log start offset of a Raft group that an earlier heartbeat announced. */
export interface GroupCommitUpdate {
  /** The number that identifies the group in later heartbeats, until it is listed in `ended`. */
  readonly handle: number
  readonly commit: LogPosition
  /** The leader's log start offset. */
  readonly startOffset: number
}

/**
 * A single heartbeat for all Raft groups that have their leader on the sending broker and a follower on the
 * receiving broker. It contains only the changes since the previous heartbeat.
 */
export interface CoalescedHeartbeat {
  /** Increases with each heartbeat, even across reconnects. */
  readonly sequence: number
  /**
   * Whether the receiver of this heartbeat must first forget all Raft groups that the sender's earlier
   * heartbeats listed.
   */
  readonly isReset: boolean
  readonly announced: readonly GroupAnnouncement[]
  readonly updated: readonly GroupCommitUpdate[]
  /** The handles of the groups that the sender no longer leads or no longer replicates to the receiver. */
  readonly ended: readonly number[]
  /**
   * The number of groups that the receiver should be tracking after this heartbeat, as a consistency check.
   */
  readonly groupCount: number
  /** The time until the next heartbeat is due, or Infinity if the sender pauses its heartbeats (ADR 95). */
  readonly intervalMs: number
}

/**
 * The response to a coalesced heartbeat. It confirms that, when it was created, every announced replica not
 * reported in `notFollowing` was following its leader.
 */
export interface CoalescedHeartbeatResponse {
  readonly sequence: number
  /**
   * The handles of the groups whose replica does not follow the announced leader. Each is reported once per
   * announcement.
   */
  readonly notFollowing: readonly number[]
  /**
   * Whether the receiver's group count differs from the sender's, so that all groups must be announced again.
   */
  readonly needsReset: boolean
}
