import type { ReplicaId } from '../../raft/model/replica-id.ts'

/** The replication progress of one replica of the metadata log, as seen by the controller. */
export interface QuorumReplica {
  readonly replica: ReplicaId
  /** The replica's log end offset, or -1 if it is unknown. */
  readonly endOffset: number
  /** When the controller was last in contact with the replica, in epoch milliseconds, or -1 if never. */
  readonly lastContactMs: number
  /** When the replica was last caught up with the controller, in epoch milliseconds, or -1 if never. */
  readonly caughtUpMs: number
}

/** The state of the metadata quorum: its leader, voters and non-voting observers. */
export interface QuorumState {
  readonly leader: ReplicaId
  readonly leaderEpoch: number
  readonly highWatermark: number
  readonly voters: readonly QuorumReplica[]
  readonly observers: readonly QuorumReplica[]
}
