import { isSameSet } from '../../base/collections.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import { allVoters, isQuorum } from '../../raft/quorum.ts'
import type { Consensus } from '../partition/consensus.ts'

/** Options for how the reconciler treats replicas that are not voters. */
interface ReconcileOptions {
  /** Replicas that receive the log without becoming voters. */
  readonly observers?: readonly ReplicaId[]
  /** Whether a desired replica can be promoted to voter now. Until then, it receives the log as a learner. */
  readonly canVote?: (replica: ReplicaId) => boolean
  /** False if the desired replicas may be stale, in which case the voters are not changed. Default: true. */
  readonly isCurrent?: boolean
}

/** Moves the voters of Raft groups that this broker leads towards a desired set, one step per call. */
export class VoterReconciler {
  /** Each group's high watermark at the previous step. A replica that has reached it counts as caught up. */
  readonly #highWatermarks = new WeakMap<Consensus, number>()

  /**
   * Performs the next step of the membership change. Returns true if the voters match `desired`, or this
   * replica is not the leader.
   */
  reconcile(
    replica: Consensus,
    desired: readonly ReplicaId[],
    { observers = [], canVote = () => true, isCurrent = true }: ReconcileOptions = {},
  ): boolean {
    if (!replica.isRaftLeader) return true
    const { current, old } = replica.voters
    const learners = [...desired, ...observers].filter((id) => !current.includes(id) && id !== replica.self)
    const followers = new Set([...allVoters(replica.voters), ...learners])
    followers.delete(replica.self)
    // This also removes the learners that are no longer needed.
    if (!isSameSet(replica.followers, [...followers])) replica.setLearners(learners)
    const isDone = old === null && isSameSet(current, desired)
    const canChange = isCurrent && old === null && desired.every((id) => current.includes(id) || canVote(id))
    if (!isDone && canChange && this.#areReady(replica, desired)) replica.changeVoters(desired)
    this.#highWatermarks.set(replica, replica.commit.offset)
    return isDone
  }

  /**
   * Whether `desired` could commit at once: every new voter has caught up, and so has a majority of the set.
   * If the remaining voters were offline, the change would leave the group leaderless until they return.
   */
  #areReady(replica: Consensus, desired: readonly ReplicaId[]): boolean {
    const previousHighWatermark = this.#highWatermarks.get(replica)
    if (previousHighWatermark === undefined) return false
    const hasCaughtUp = (id: ReplicaId): boolean => {
      if (id === replica.self) return true
      const match = replica.matchOf(id)
      return match?.term === replica.term && match.offset >= previousHighWatermark && replica.isReachable(id)
    }
    const { current } = replica.voters
    return (
      desired.every((id) => current.includes(id) || hasCaughtUp(id)) &&
      isQuorum({ current: desired, old: null }, hasCaughtUp)
    )
  }
}
