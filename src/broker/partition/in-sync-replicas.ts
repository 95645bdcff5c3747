import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { Consensus } from './consensus.ts'

/** The inputs for one update of the in-sync replica set. */
interface InSyncCheck {
  readonly endOffset: number
  readonly nowMs: number
  readonly lagMsMax: number
  /** Returns whether the voter's broker is fenced or unregistered. */
  readonly isLost: (voter: ReplicaId) => boolean
}

/**
 * Tracks Kafka's ISR: the voters that were connected and fully caught up within the last
 * `replica.lag.time.max.ms`. The ISR is reported to clients and used for `min.insync.replicas`. Commits
 * depend only on the Raft quorum.
 */
export class InSyncReplicas {
  #list: readonly ReplicaId[] = []
  #term = -1
  /** For each voter that lagged at the last check, the time at which it was last caught up. */
  readonly #caughtUpMs = new Map<ReplicaId, number>()
  /** The leader's log end offset at the last check. */
  #endOffset = 0
  #lastCheckMs = 0

  /** The in-sync replicas. The same array instance is returned until the set changes. */
  get list(): readonly ReplicaId[] {
    return this.#list
  }

  /**
   * Recomputes the ISR. A voter is caught up if it has reached the log end offset of the previous call. A new
   * leader assumes that all voters are in sync except lost ones, which would otherwise appear caught up on an
   * idle log. Runs twice a second for thousands of partitions, so it allocates nothing unless the ISR
   * changes.
   */
  update(consensus: Consensus, check: InSyncCheck): void {
    const { current } = consensus.voters
    const { term } = consensus
    if (term !== this.#term) {
      this.#term = term
      this.#caughtUpMs.clear()
      this.#lastCheckMs = check.nowMs
    }
    let count = 0
    let isUnchanged = true
    for (const voter of current)
      if (this.#isInSync(voter, consensus, check)) isUnchanged = this.#list[count++] === voter && isUnchanged
    if (!isUnchanged || count !== this.#list.length)
      this.#list = current.filter((voter) => this.#isInSync(voter, consensus, check))
    this.#endOffset = check.endOffset
    this.#lastCheckMs = check.nowMs
  }

  #isInSync(voter: ReplicaId, consensus: Consensus, check: InSyncCheck): boolean {
    const { nowMs, lagMsMax, isLost } = check
    if (voter === consensus.self) return true
    const match = consensus.matchOf(voter)
    // A disconnected broker may have lost its data.
    if (match !== null && match.offset >= this.#endOffset && consensus.isReachable(voter)) {
      if (this.#caughtUpMs.size > 0) this.#caughtUpMs.delete(voter)
      return !isLost(voter)
    }
    const caughtUpMs = this.#caughtUpMs.get(voter)
    if (caughtUpMs === undefined) this.#caughtUpMs.set(voter, this.#lastCheckMs)
    return nowMs - (caughtUpMs ?? this.#lastCheckMs) <= lagMsMax && !isLost(voter)
  }
}
