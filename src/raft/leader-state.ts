import { assert } from '../base/assert.ts'
import { FollowerProgress } from './follower-progress.ts'
import { probePositionFor } from './log-matching.ts'
import { comparePositions, type LogPosition } from './model/log-position.ts'
import type { ReplicaId } from './model/replica-id.ts'
import type { Mark } from './model/term-marks.ts'
import { allVoters, mostUpToDate, quorumPosition, type Voters } from './quorum.ts'
import { endPosition, isMarkCommitted, type ReplicatedLog } from './replicated-log.ts'

/** The reason why a leadership transfer or a change of voters was rejected. */
export type LeaderRejection = 'not-leader' | 'leader-not-ready' | 'changing-voters' | 'not-a-voter'

/**
 * A Raft leader's state for one term: the replication progress of each follower and the values derived from
 * it. `RaftGroup` makes the decisions.
 */
export class LeaderState {
  readonly #self: ReplicaId
  readonly #log: ReplicatedLog
  readonly #progress = new Map<ReplicaId, FollowerProgress>()
  #learners: readonly ReplicaId[] = []
  #followers: readonly ReplicaId[] = []
  /** The Raft log entry from whose voter configuration the follower list was built. */
  #configMark: Mark | null = null
  /** The target of the leadership transfer in progress, or null. Nothing is appended while it is set. */
  transferee: ReplicaId | null = null

  constructor(self: ReplicaId, log: ReplicatedLog) {
    this.#self = self
    this.#log = log
    this.updateFollowers([])
  }

  /** The latest voter configuration in the log, whether or not it is committed (Raft §6). */
  get voters(): Voters {
    const { voters, oldVoters } = this.#log.marks.last()
    return { current: voters, old: oldVoters }
  }

  /**
   * The voters and learners that the leader replicates to. The same array is returned until the membership
   * changes.
   */
  get followers(): readonly ReplicaId[] {
    return this.#followers
  }

  progressOf(follower: ReplicaId): FollowerProgress | null {
    return this.#progress.get(follower) ?? null
  }

  /** Updates the tracked followers to the current voters plus the non-voting `learners`. */
  updateFollowers(learners: readonly ReplicaId[] = this.#learners): void {
    const last = this.#log.marks.last()
    if (last === this.#configMark && learners === this.#learners) return
    this.#configMark = last
    this.#learners = learners
    const followers = new Set([...allVoters(this.voters), ...learners])
    followers.delete(this.#self)
    for (const follower of this.#progress.keys())
      if (!followers.has(follower)) this.#progress.delete(follower)
    for (const follower of followers)
      if (!this.#progress.has(follower))
        this.#progress.set(follower, new FollowerProgress(endPosition(this.#log)))
    this.#followers = [...followers]
  }

  /** Returns the highest position that is durable on a quorum, or null if it is unknown. */
  quorumMatch(): LogPosition | null {
    const durable = this.#log.durablePosition()
    return quorumPosition(this.voters, (voter) =>
      voter === this.#self ? durable : (this.#progress.get(voter)?.match ?? undefined),
    )
  }

  /**
   * Records that a follower has acknowledged `position`. Ignores a position beyond the end of the leader's
   * log.
   */
  handleAck(progress: FollowerProgress, position: LogPosition): void {
    if (comparePositions(position, endPosition(this.#log)) <= 0) progress.recordAck(position)
  }

  /**
   * Handles a rejected append by probing from `hint`, the last position at which the logs may match. Returns
   * the follower's previous match position if it has lost acknowledged entries, or else null.
   */
  handleReject(progress: FollowerProgress, hint: LogPosition | null): LogPosition | null {
    const { match } = progress
    const hasLostEntries = match !== null && (hint === null || comparePositions(hint, match) < 0)
    if (hasLostEntries) progress.match = null
    progress.becomeProbe(probePositionFor(this.#log, hint))
    return hasLostEntries ? match : null
  }

  /**
   * Returns the replica to transfer leadership to: the requested transferee or, if this leader is no longer a
   * voter, the most up-to-date voter.
   */
  transferTarget(): ReplicaId | null {
    const { current } = this.voters
    if (current.includes(this.#self)) return this.transferee
    return mostUpToDate(current, (voter) => this.#progress.get(voter)?.match ?? null)
  }

  /**
   * Returns the term mark that enters a joint configuration (C_old,new), or null if a change is in progress
   * or the last mark is uncommitted.
   */
  enterJointMark(commit: LogPosition, voters: readonly ReplicaId[]): Mark | null {
    assert(voters.length > 0, 'a Raft group must have at least one voter')
    const last = this.#log.marks.last()
    const { term, minor, voters: previousVoters, oldVoters } = last
    if (oldVoters !== null || !isMarkCommitted(last, commit)) return null
    return { term, minor: minor + 1, startOffset: this.#log.endOffset, voters, oldVoters: previousVoters }
  }

  /**
   * Returns the term mark that leaves the joint configuration (C_new), or null if there is no committed joint
   * configuration.
   */
  leaveJointMark(commit: LogPosition): Mark | null {
    const last = this.#log.marks.last()
    const { term, minor, voters, oldVoters } = last
    if (oldVoters === null || !isMarkCommitted(last, commit)) return null
    return { term, minor: minor + 1, startOffset: this.#log.endOffset, voters, oldVoters: null }
  }
}
