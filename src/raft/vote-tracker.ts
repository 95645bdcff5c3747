import { comparePositions, type LogPosition } from './model/log-position.ts'
import type { ReplicaId } from './model/replica-id.ts'
import { allVoters, intersectsEveryMajority, isQuorum, type Voters } from './quorum.ts'

/** Tallies the votes or pre-votes for one candidate in one term. */
export class VoteTracker {
  readonly #position: LogPosition
  readonly #granted = new Set<ReplicaId>()
  readonly #rejected = new Set<ReplicaId>()
  readonly #retried = new Set<ReplicaId>()
  #hasRival = false
  #mostUpToDate: { readonly replica: ReplicaId; readonly position: LogPosition } | null = null

  /** Starts an empty vote tally for a Raft candidate whose log ends at `position`. */
  constructor(position: LogPosition) {
    this.#position = position
  }

  /** Records a vote response. A voter may change a rejection into a grant, but not the reverse. */
  recordVote(voter: ReplicaId, isGranted: boolean, position: LogPosition): void {
    if (this.#granted.has(voter)) return
    this.#rejected.delete(voter)
    ;(isGranted ? this.#granted : this.#rejected).add(voter)
    if (comparePositions(position, this.#mostUpToDate?.position ?? this.#position) > 0)
      this.#mostUpToDate = { replica: voter, position }
  }

  hasQuorum(voters: Voters): boolean {
    return isQuorum(voters, (voter) => this.#granted.has(voter))
  }

  /**
   * Returns whether the granted votes intersect every majority. That proves that the candidate has all
   * committed entries, even if the votes are too few to elect it.
   */
  isLogProvenComplete(voters: Voters): boolean {
    return intersectsEveryMajority(voters, (voter) => this.#granted.has(voter))
  }

  /**
   * Returns the rejecting voters that should get a second vote request, now that other votes prove that the
   * candidate has all committed entries. A voter that lost entries cannot know by itself that they were
   * uncommitted (ADR 34). Each voter is returned once.
   */
  takeVotersToRetry(voters: Voters): readonly ReplicaId[] {
    if (this.#granted.size < 2 || this.hasQuorum(voters) || !this.isLogProvenComplete(voters)) return []
    const toRetry = [...this.#rejected].filter((voter) => !this.#retried.has(voter))
    for (const voter of toRetry) this.#retried.add(voter)
    return toRetry
  }

  /**
   * The responding voter with the most up-to-date log, or null if no such log is ahead of the candidate's.
   */
  get betterCandidate(): ReplicaId | null {
    return this.#mostUpToDate?.replica ?? null
  }

  /**
   * Records that this pre-candidate has granted a pre-vote to another one that takes precedence. If both
   * started an election now, they would split the votes, so this one waits for a heartbeat interval.
   */
  recordRival(): void {
    this.#hasRival = true
  }

  /** Returns whether there is a rival pre-candidate to wait for, and clears the flag. */
  takeRival(): boolean {
    const hasRival = this.#hasRival
    this.#hasRival = false
    return hasRival
  }

  /**
   * Returns whether all voters have responded, none has a more up-to-date log and there is no rival, so the
   * election can start immediately.
   */
  isBestCandidate(voters: Voters): boolean {
    if (this.#mostUpToDate !== null || this.#hasRival) return false
    return allVoters(voters).every((voter) => this.#granted.has(voter) || this.#rejected.has(voter))
  }
}
