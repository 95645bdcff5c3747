import { assert } from '../base/assert.ts'
import { comparePositions, type LogPosition } from '../base/log-position.ts'
import type { Mark } from '../base/marks.ts'
import type { ReplicaId } from '../base/replica-id.ts'
import { Progress } from './progress.ts'
import { allVoters, quorumPosition, type Voters } from './quorum.ts'
import { endPosition, isMarkCommitted, type ReplicatedLog } from './replicated-log.ts'
import { agreementWith } from './walk.ts'

/** The reason why a leadership transfer or a change of voters was rejected. */
export type LeaderRefusal = 'not-leader' | 'unsettled' | 'changing-voters' | 'not-a-voter'

/** The time for which a replica leads: how far each follower is, and what follows from that. It decides nothing else. */
export class Leadership {
  readonly #self: ReplicaId
  readonly #log: ReplicatedLog
  readonly #progress = new Map<ReplicaId, Progress>()
  #learners: readonly ReplicaId[] = []
  #followers: readonly ReplicaId[] = []
  /** The mark whose voters are fed. */
  #mark: Mark | null = null
  /** The replica that is to lead next. While it is named nothing is appended. */
  successor: ReplicaId | null = null

  constructor(self: ReplicaId, log: ReplicatedLog) {
    this.#self = self
    this.#log = log
    this.feed([])
  }

  /** Voters of the last mark, committed or not (Raft §6). */
  get voters(): Voters {
    const { voters, oldVoters } = this.#log.marks.last()
    return { current: voters, old: oldVoters }
  }

  /** The replicas that are sent the log: the same list until they are others. */
  get followers(): readonly ReplicaId[] {
    return this.#followers
  }

  progressOf(follower: ReplicaId): Progress | null {
    return this.#progress.get(follower) ?? null
  }

  /** Sends the log to `learners` too, who do not vote, and to whoever votes by now. */
  feed(learners: readonly ReplicaId[] = this.#learners): void {
    const last = this.#log.marks.last()
    if (last === this.#mark && learners === this.#learners) return
    this.#mark = last
    this.#learners = learners
    const fed = new Set([...allVoters(this.voters), ...learners])
    fed.delete(this.#self)
    for (const follower of this.#progress.keys()) if (!fed.has(follower)) this.#progress.delete(follower)
    for (const follower of fed)
      if (!this.#progress.has(follower)) this.#progress.set(follower, new Progress(endPosition(this.#log)))
    this.#followers = [...fed]
  }

  /** The largest position that a quorum holds on stable storage, or null. */
  heldByQuorum(): LogPosition | null {
    const held = this.#log.held()
    return quorumPosition(this.voters, (voter) =>
      voter === this.#self ? held : (this.#progress.get(voter)?.match ?? undefined),
    )
  }

  /** A follower says that it holds `position`. Nobody holds more than there is here. */
  heard(progress: Progress, position: LogPosition): void {
    if (comparePositions(position, endPosition(this.#log)) <= 0) progress.holds(position)
  }

  /**
   * A follower does not have what was sent to it, and agrees with this log at `hint` at the most: it is asked from there on. Returns
   * what it has once said to hold, if it has lost some of that.
   */
  disagree(progress: Progress, hint: LogPosition | null): LogPosition | null {
    const { match } = progress
    const hasLost = match !== null && (hint === null || comparePositions(hint, match) < 0)
    if (hasLost) progress.match = null
    progress.probe(agreementWith(this.#log, hint))
    return hasLost ? match : null
  }

  /** The replica that is to lead next: who was named or, where this one votes no more, whoever has most of the log by now. */
  heir(): ReplicaId | null {
    return this.voters.current.includes(this.#self) ? this.successor : this.#nextInLine()
  }

  #nextInLine(): ReplicaId | null {
    let best: ReplicaId | null = null
    let bestMatch: LogPosition | null = null
    for (const voter of this.voters.current) {
      const match = this.#progress.get(voter)?.match ?? null
      if (match === null || (bestMatch !== null && comparePositions(match, bestMatch) <= 0)) continue
      best = voter
      bestMatch = match
    }
    return best
  }

  /** The mark that begins a change of the voters; null: one is under way, or is not committed. */
  beginningOfChange(commit: LogPosition, voters: readonly ReplicaId[]): Mark | null {
    assert(voters.length > 0, 'a Raft group must have at least one voter')
    const last = this.#log.marks.last()
    const { term, minor, voters: before, oldVoters } = last
    if (oldVoters !== null || !isMarkCommitted(last, commit)) return null
    return { term, minor: minor + 1, startOffset: this.#log.endOffset, voters, oldVoters: before }
  }

  /** The mark that ends a change of the voters, once the one that began it is committed; null: there is none to end. */
  endOfChange(commit: LogPosition): Mark | null {
    const last = this.#log.marks.last()
    const { term, minor, voters, oldVoters } = last
    if (oldVoters === null || !isMarkCommitted(last, commit)) return null
    return { term, minor: minor + 1, startOffset: this.#log.endOffset, voters, oldVoters: null }
  }
}
