import { comparePositions, type LogPosition } from '../base/log-position.ts'
import type { ReplicaId } from '../base/replica-id.ts'
import type { Append, Held, Mismatch, Reset } from './messages.ts'
import {
  beginsLone,
  contains,
  type LogChange,
  lastingPosition,
  type ReplicatedLog,
} from './replicated-log.ts'
import { agreementHint, entriesBehind, followOn, leadingMarks, walk } from './walk.ts'

/** The time for which a replica follows one leader, or waits for one: how far their logs are the same, and what the leader was told. */
export class Following {
  readonly #self: ReplicaId
  readonly #log: ReplicatedLog
  readonly #term: number
  /** The leader of this term; null: it is not known, or there is none. */
  readonly leader: ReplicaId | null
  #matched: LogPosition
  /** The position up to which the log was committed when this began. */
  readonly #commit: LogPosition
  /** The largest position of which the leader has said that it is committed. */
  #heardCommit: LogPosition
  /** Where the leader's log began when it said so last; -1: it has said nothing yet. */
  #heardStart = -1
  /** Where the log here was to begin anew; 0: it was not. */
  #resetTo = 0
  #told: LogPosition | null = null
  /** Whether the leader waits for an answer, though nothing may be new. */
  #owesAnswer = false
  /** Whether entries were dropped because the log could not take them: the leader does not know. */
  #hasDropped = false

  /** All that is committed is in the log of every later leader. */
  constructor(
    self: ReplicaId,
    log: ReplicatedLog,
    term: number,
    leader: ReplicaId | null,
    commit: LogPosition,
  ) {
    this.#self = self
    this.#log = log
    this.#term = term
    this.leader = leader
    this.#commit = commit
    this.#matched = lastingPosition(log, commit)
    this.#heardCommit = commit
  }

  /** The position up to which the log is the leader's, once all changes are made. It never goes back. */
  get matched(): LogPosition {
    return this.#matched
  }

  /**
   * The position up to which the leader has said that the log is committed: perhaps more than is here. null: it has not said so since it
   * let go of what lies before the start of the log here, of which it then had committed more than that start.
   */
  get heardCommit(): LogPosition | null {
    return this.#heardStart >= this.#resetTo ? this.#heardCommit : null
  }

  /** The highest log start offset that the leader has sent, or -1. */
  get heardStart(): number {
    return this.#heardStart
  }

  /** The leader says that `commit` is committed, once: it counts also for entries that come later. Returns what is committed here. */
  hearCommit({ commit, startOffset }: Pick<Append, 'commit' | 'startOffset'>): LogPosition {
    this.#heardStart = Math.max(this.#heardStart, startOffset)
    const heard = this.#heardCommit
    if (comparePositions(commit, heard) > 0 && commit.offset >= heard.offset) this.#heardCommit = commit
    const isHere = this.#heardCommit.offset <= this.#matched.offset
    return isHere && comparePositions(this.#heardCommit, this.#matched) < 0
      ? this.#heardCommit
      : this.#matched
  }

  /** Compares an append with the log. Returns what is to be changed, or, where both do not agree yet, what to say. */
  take(append: Append, committed: LogPosition): LogChange | Mismatch | null {
    if (!followOn(append.previous, append.entries, this.#term)) return null
    if (this.#log.isCutting || (this.#log.isRefusing && append.entries.length > 0)) {
      this.#hasDropped = true
      // A new leader must commit its term before it can delete records, which is what frees a full disk.
      const marks = this.#log.isCutting || !this.#log.acceptsMarks ? [] : leadingMarks(append.entries)
      if (marks.length > 0) return this.#accept({ ...append, entries: marks }, committed)
      // Later the leader is asked for these, and not for all that it is not known to have in common with this log.
      const { previous } = append
      if (comparePositions(previous, this.#matched) > 0 && contains(this.#log, previous))
        this.#matched = previous
      return null
    }
    return this.#accept(append, committed)
  }

  #accept(append: Append, committed: LogPosition): LogChange | Mismatch | null {
    // Up to what is committed both logs are the same.
    const commit = lastingPosition(this.#log, committed)
    const isLate = comparePositions(append.previous, commit) < 0
    const rest = isLate ? entriesBehind(append, commit) : append
    if (rest !== null && !contains(this.#log, rest.previous))
      return this.#mismatch(agreementHint(this.#log, rest.previous))
    const walked = rest === null ? null : walk(this.#log, rest, this.#matched)
    this.#owesAnswer = rest === null || walked !== null
    if (walked === null) return null
    const { matched, change } = walked
    if (change?.type === 'cut' && comparePositions(matched, this.#commit) < 0) return null
    if (comparePositions(matched, this.#matched) > 0) this.#matched = matched
    this.#hasDropped ||= change?.type === 'cut'
    return change
  }

  /** Begins the log anew where the leader's begins, if it does not reach there. */
  reset({ mark, startOffset }: Reset): LogChange | null {
    if (this.#log.isCutting || mark.term > this.#term) return null
    this.#owesAnswer = true
    this.#resetTo = Math.max(this.#resetTo, startOffset)
    const position = { term: mark.term, minor: mark.minor, offset: startOffset }
    if (contains(this.#log, position)) {
      // Every log begins with what is committed: up to there both are the same.
      if (comparePositions(position, this.#matched) > 0) this.#matched = position
      return null
    }
    const isBlank = this.#log.marks.last().term < 0
    // Nothing in it is committed, and the lone voter whose mark is the first one has put another in its place.
    const isReplaced = beginsLone(this.#log) && this.#matched.offset === this.#log.startOffset
    if (!(isBlank || isReplaced) && startOffset <= this.#log.startOffset) return null
    // No leader lacks what both have had.
    const isLacking = [this.#matched, this.#commit].some((had) => comparePositions(position, had) < 0)
    if (isLacking || startOffset < this.#matched.offset) return null
    this.#matched = position
    return { type: 'reset', mark, startOffset }
  }

  /** The news of the log for its leader by now: what is on stable storage, as far as both have it. */
  answer(): Held | Mismatch | null {
    if (this.leader === null || this.#log.isCutting) return null
    const held = this.#log.held()
    const isAll = comparePositions(held, this.#matched) >= 0
    if (this.#hasDropped && !this.#log.isRefusing) {
      if (!isAll) return null
      this.#hasDropped = false
      return this.#mismatch(this.#matched)
    }
    const position = isAll ? this.#matched : held
    const isNew = this.#told === null || comparePositions(position, this.#told) > 0
    if (!isNew && !(this.#owesAnswer && isAll)) return null
    this.#told = position
    if (isAll) this.#owesAnswer = false
    return { type: 'held', from: this.#self, to: this.leader, term: this.#term, position }
  }

  #mismatch(hint: LogPosition | null): Mismatch {
    return { type: 'mismatch', from: this.#self, to: this.leader!, term: this.#term, hint }
  }
}
