import type { ReplicaId } from '../base/replica-id.ts'
import type { ReplicatedLog } from './replicated-log.ts'

/** The term and vote that must be on disk before a vote is asked for or given (Raft §5.2). */
export interface HardState {
  readonly term: number
  readonly votedFor: ReplicaId | null
}

/** The replica and its surroundings, as its core is given them at a start. */
export interface GroupOptions {
  readonly self: ReplicaId
  readonly hardState: HardState
  readonly log: ReplicatedLog
  /** Whether a voter will never take part again, nor any copy of what it had. */
  readonly isGone: (voter: ReplicaId) => boolean
  /** Asked by a leader that has more to commit: false holds that back, and `progressed` is to be called when it may go on. */
  readonly mayCommit: () => boolean
  /** Like `mayCommit`, for leaving a joint configuration. Default: always allowed. */
  readonly mayEndChange?: () => boolean
}
