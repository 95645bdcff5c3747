import { comparePositions, type LogPosition } from '../base/log-position.ts'
import type { ReplicaId } from '../base/replica-id.ts'
import { allVoters, isQuorum, meetsEveryMajority, type Voters } from './quorum.ts'

/** The votes, or pre-votes, for one replica in one term. */
export class Candidacy {
  readonly #position: LogPosition
  readonly #granted = new Set<ReplicaId>()
  readonly #refused = new Set<ReplicaId>()
  readonly #askedAgain = new Set<ReplicaId>()
  #hasRival = false
  #longer: { readonly replica: ReplicaId; readonly position: LogPosition } | null = null

  /** `position` is that of the candidate's log. */
  constructor(position: LogPosition) {
    this.#position = position
  }

  /** Counts an answer. Who has refused may grant later, but not the other way round. */
  answered(voter: ReplicaId, isGranted: boolean, position: LogPosition): void {
    if (this.#granted.has(voter)) return
    this.#refused.delete(voter)
    ;(isGranted ? this.#granted : this.#refused).add(voter)
    if (comparePositions(position, this.#longer?.position ?? this.#position) > 0)
      this.#longer = { replica: voter, position }
  }

  isWonIn(voters: Voters): boolean {
    return isQuorum(voters, (voter) => this.#granted.has(voter))
  }

  /** Whether the votes so far prove that the candidate has all that was committed, though they may be too few to elect it. */
  isVouchedFor(voters: Voters): boolean {
    return meetsEveryMajority(voters, (voter) => this.#granted.has(voter))
  }

  /**
   * The voters who have refused a candidate that others have vouched for since, each of them once. They are to be told so: a damaged voter
   * can't know by itself that what it has lost was never committed.
   */
  takeDoubters(voters: Voters): readonly ReplicaId[] {
    if (this.#granted.size < 2 || this.isWonIn(voters) || !this.isVouchedFor(voters)) return []
    const doubters = [...this.#refused].filter((voter) => !this.#askedAgain.has(voter))
    for (const voter of doubters) this.#askedAgain.add(voter)
    return doubters
  }

  /** The replica with the longest log of those that have answered, where it is longer than the candidate's; else null. */
  get longest(): ReplicaId | null {
    return this.#longer?.replica ?? null
  }

  /**
   * Records that this pre-candidate has granted a pre-vote to another one that takes precedence. If both started an
   * election now, they would split the votes, so this one waits for a heartbeat interval.
   */
  meetRival(): void {
    this.#hasRival = true
  }

  /** Returns whether there is a rival to wait for, and forgets it. */
  takeRival(): boolean {
    const hasRival = this.#hasRival
    this.#hasRival = false
    return hasRival
  }

  /** Whether everybody has answered and nobody has a longer log, so that there is nothing to wait for. */
  isLongestOf(voters: Voters): boolean {
    if (this.#longer !== null || this.#hasRival) return false
    return allVoters(voters).every((voter) => this.#granted.has(voter) || this.#refused.has(voter))
  }
}
