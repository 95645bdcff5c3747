import type { ReplicaId } from './model/replica-id.ts'
import type { ReplicatedLog } from './replicated-log.ts'

/** The term and vote, which must be durable before a vote is requested or granted (Raft §5.2). */
export interface HardState {
  readonly term: number
  readonly votedFor: ReplicaId | null
}

/** The initial state and the dependencies of a `RaftGroup`. */
export interface RaftGroupOptions {
  readonly self: ReplicaId
  readonly hardState: HardState
  readonly log: ReplicatedLog
  /** Returns whether neither the voter nor any copy of its data will ever take part in the group again. */
  readonly isPermanentlyRemoved: (voter: ReplicaId) => boolean
  /**
   * Called before a leader advances its commit position. Return false to delay the commit, and call
   * `onLogProgress` when it may proceed.
   */
  readonly canCommit: () => boolean
  /** Like `canCommit`, for leaving a joint configuration. Default: always allowed. */
  readonly canLeaveJoint?: () => boolean
}
