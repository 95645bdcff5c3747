import type { LogPosition } from '../../base/log-position.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { RaftGroup } from '../group.ts'

/** The interval of heartbeats, in ms. */
export const BEAT_MS = 100

/** The shortest election timeout, in ms; the longest is twice that. A leader that no quorum has answered for so long leads no more. */
export const ELECTION_TIMEOUT_MS = 1_000

/** A peer whose beats are late is waited for so much longer, at most, in ms. */
export const PATIENCE_MS_MAX = 2_000

/** The state of a core that others than its owner look at. */
export type GroupState = Pick<
  RaftGroup,
  'self' | 'role' | 'term' | 'leader' | 'voters' | 'commit' | 'startOffset' | 'followers' | 'isPersisted'
>

/** A replica on this broker: one object as long as its core lives, since it is known by that. */
export interface LocalReplica {
  readonly topicId: Uuid
  readonly partition: number
  readonly group: GroupState
  /** Calls the core, does what it wants, and tells Heartbeats that it may have changed. */
  call(work: (group: RaftGroup) => void): void
}

/** A group that the sender leads, said in full. */
export interface SaidGroup {
  /** By this it is named from now on, until it is said to have ended. */
  readonly number: number
  readonly topicId: Uuid
  readonly partition: number
  readonly from: ReplicaId
  readonly to: ReplicaId
  readonly term: number
  readonly commit: LogPosition
  /** Where the leader's log starts. */
  readonly startOffset: number
}

/** A group whose commit, or the start of its log, has moved. */
export interface MovedGroup {
  readonly number: number
  readonly commit: LogPosition
  readonly startOffset: number
}

/** One heartbeat for all groups that one broker leads and of which another has replicas. It says only what has changed. */
export interface Beat {
  /** Larger each time, also over connections. */
  readonly sequence: number
  /** Whether all that was said before counts no more. */
  readonly isFirst: boolean
  readonly said: readonly SaidGroup[]
  readonly moved: readonly MovedGroup[]
  readonly ended: readonly number[]
  /** Groups that the receiver knows of by now. */
  readonly count: number
}

/** The answer to a beat. Groups that it does not list follow, as of when it was made. */
export interface BeatReply {
  readonly sequence: number
  /** Numbers of groups that do not follow, each once until it is said in full again. */
  readonly left: readonly number[]
  /** Whether the receiver knows of other groups than the sender believes: all is to be said anew. */
  readonly isLost: boolean
}
