import type { ReplicaId } from '../../base/replica-id.ts'
import { allVoters, isQuorum } from '../../raft/quorum.ts'
import { isSameSet } from '../metadata/partition-image.ts'
import type { Consensus } from '../partition/consensus.ts'

/** The rules for replicas that do not vote yet. */
interface Others {
  /** They are sent the log, and are not to vote. */
  readonly observers?: readonly ReplicaId[]
  /** Whether a wanted one may become a voter now. Until then it is sent the log. */
  readonly mayVote?: (replica: ReplicaId) => boolean
  /** False if the wanted replicas may be outdated. The voters then stay as they are. Default: true. */
  readonly isCurrent?: boolean
}

/** Makes the voters of groups that are led here the wanted ones, a step each time it is asked to. */
export class WantedVoters {
  /** The high watermark of each group at the last step: whoever has that by now has caught up. */
  readonly #highWatermarks = new WeakMap<Consensus, number>()

  /** Returns whether nothing is left to be done. */
  pursue(
    replica: Consensus,
    wanted: readonly ReplicaId[],
    { observers = [], mayVote = () => true, isCurrent = true }: Others = {},
  ): boolean {
    if (!replica.isLeading) return true
    const { current, old } = replica.voters
    const fed = [...wanted, ...observers].filter((id) => !current.includes(id) && id !== replica.self)
    const followers = new Set([...allVoters(replica.voters), ...fed])
    followers.delete(replica.self)
    // Also without those who were fed until now.
    if (!isSameSet(replica.followers, [...followers])) replica.feed(fed)
    const isDone = old === null && isSameSet(current, wanted)
    const mayChange = isCurrent && old === null && wanted.every((id) => current.includes(id) || mayVote(id))
    if (!isDone && mayChange && this.#areReady(replica, wanted)) replica.changeVoters(wanted)
    this.#highWatermarks.set(replica, replica.commit.offset)
    return isDone
  }

  /**
   * Whether `wanted` could decide at once: whoever is new has caught up, and so have most of all. Where those who stay are gone the group
   * would be without a leader for as long as they are.
   */
  #areReady(replica: Consensus, wanted: readonly ReplicaId[]): boolean {
    const before = this.#highWatermarks.get(replica)
    if (before === undefined) return false
    const hasCaughtUp = (id: ReplicaId): boolean => {
      if (id === replica.self) return true
      const match = replica.matchOf(id)
      return match !== null && match.term === replica.term && match.offset >= before && replica.isReached(id)
    }
    const { current } = replica.voters
    return (
      wanted.every((id) => current.includes(id) || hasCaughtUp(id)) &&
      isQuorum({ current: wanted, old: null }, hasCaughtUp)
    )
  }
}
