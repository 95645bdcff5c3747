import { assert } from '../../base/assert.ts'
import { isSameList } from '../../base/collections.ts'
import type { LogPosition } from './log-position.ts'
import type { ReplicaId } from './replica-id.ts'

/**
 * A term mark: a Raft log entry without records that starts a term (Kafka's leader epoch) or changes the
 * voters. From `startOffset` on, batches belong to `term` and `voters` form the quorum. `minor` is 0 at the
 * start of a term, and k for the term's k-th voter change.
 *
 * Like a batch, a mark is durable before it is acknowledged. It occupies no offset, so it is truncated by
 * `LogPosition`.
 */
export interface Mark {
  readonly term: number
  readonly minor: number
  readonly startOffset: number
  readonly voters: readonly ReplicaId[]
  /**
   * The previous voters, which must also agree during a membership change (joint consensus). Null otherwise.
   */
  readonly oldVoters: readonly ReplicaId[] | null
  /**
   * The offset below which batches come from another cluster (ADR 98), or at least `MIRRORING_MIN` in a log that
   * is not sealed. A log's later marks inherit the value. Absent if the log was never a mirror.
   */
  readonly mirroredEnd?: number | undefined
}

/** The lowest `mirroredEnd` of a log that a link writes. The link keeps flags in the amount by which a value exceeds it. */
export const MIRRORING_MIN = Number.MAX_SAFE_INTEGER - 255

function inheritMirroredEnd(mark: Mark, previous: Mark | undefined): Mark {
  if (mark.mirroredEnd !== undefined || previous?.mirroredEnd === undefined) return mark
  return { ...mark, mirroredEnd: previous.mirroredEnd }
}

/** A leader epoch and its first offset: one line of `leader-epoch-checkpoint`. */
export interface EpochStart {
  readonly epoch: number
  readonly startOffset: number
}

/**
 * The term mark of a new log that has received nothing yet. It has no voters, so the replica does not start
 * an election.
 */
export const BLANK_MARK: Mark = { term: -1, minor: 0, startOffset: 0, voters: [], oldVoters: null }

/**
 * The Raft entry that starts a term without record batches is dropped once this many later term starts or
 * voter changes have the same offset.
 */
const EMPTY_TERMS_RETAINED = 8

/**
 * Compares a term mark (a Raft entry that starts a term or changes the voters) with voter change number
 * `minor` of `term`. Negative if the mark is older, and positive if it is newer.
 */
function compareMarks(a: Mark, term: number, minor: number): number {
  return a.term - term || a.minor - minor
}

/**
 * The term marks of one log: its history of Raft terms and voter changes, oldest first and never empty.
 * (term, minor) strictly increases, and start offsets never decrease but may repeat. Old empty terms are
 * dropped (`dropEmptyTerms`), so equal logs can have different lists.
 */
export class Marks {
  #marks: Mark[]

  constructor(marks: readonly Mark[]) {
    assert(marks.length > 0, 'a log must have at least one Raft term marker')
    this.#marks = []
    for (const mark of marks) this.append(mark)
  }

  get count(): number {
    return this.#marks.length
  }

  at(index: number): Mark {
    return this.#marks[index]!
  }

  first(): Mark {
    return this.#marks[0]!
  }

  last(): Mark {
    return this.#marks[this.#marks.length - 1]!
  }

  list(): readonly Mark[] {
    return this.#marks
  }

  /** The offset below which batches come from another cluster. See `Mark.mirroredEnd`. */
  get mirroredEnd(): number {
    return this.last().mirroredEnd ?? 0
  }

  append(newMark: Mark): void {
    const last = this.#marks.at(-1)
    const mark = inheritMirroredEnd(newMark, last)
    if (last !== undefined) {
      assert(
        compareMarks(mark, last.term, last.minor) > 0,
        'Raft term markers must be added to a log in increasing order',
      )
      assert(
        mark.startOffset >= last.startOffset,
        'a new Raft term marker must not start before the previous one',
      )
    }
    // Consecutive marks share equal voter lists. That saves memory, and `isReelection` relies on it.
    const hasSameVoters =
      last !== undefined &&
      areVotersEqual(last.voters, mark.voters) &&
      areVotersEqual(last.oldVoters, mark.oldVoters)
    this.#marks.push(hasSameVoters ? { ...mark, voters: last.voters, oldVoters: last.oldVoters } : mark)
  }

  /** Whether the mark at `index` starts a term with the same voters as the mark before it. */
  isReelection(index: number): boolean {
    const { minor, voters, oldVoters } = this.at(index)
    const previous = this.#marks[index - 1]
    return minor === 0 && voters === previous?.voters && oldVoters === previous.oldVoters
  }

  /**
   * Whether the mark at `index` starts a term that ended without a batch or a change of voters. Any replica
   * may have dropped such a mark, so a message to a follower must not end with one (ADR 41).
   */
  isEmptyTerm(index: number): boolean {
    const next = this.#marks[index + 1]
    return next?.minor === 0 && next.startOffset === this.at(index).startOffset && this.isReelection(index)
  }

  /**
   * Drops the entries that start Raft terms without records or voter changes, from `fromOffset` on. Keeps
   * those followed by fewer than `retainedCount` term starts or voter changes at the same offset.
   */
  dropEmptyTerms(fromOffset = 0, retainedCount = EMPTY_TERMS_RETAINED): void {
    const marks = this.#marks
    const from = this.indexAt(fromOffset - 1)
    const retained = marks.slice(from).filter(({ startOffset }, relativeIndex) => {
      const index = from + relativeIndex
      return marks[index + retainedCount]?.startOffset !== startOffset || !this.isEmptyTerm(index)
    })
    marks.length = from
    for (const mark of retained) marks.push(mark)
  }

  /** Replaces the last term mark with a newer one. No batch may follow the replaced mark. */
  replaceLast(mark: Mark): void {
    const last = this.#marks.pop()
    assert(
      last !== undefined && last.startOffset === mark.startOffset,
      'a Raft term marker that is followed by record batches must not be replaced',
    )
    assert(
      compareMarks(mark, last.term, last.minor) > 0,
      'Raft term markers must be added to a log in increasing order',
    )
    this.append(inheritMirroredEnd(mark, last))
  }

  /**
   * Returns the index of the Raft entry that starts `term` (`minor` 0) or makes its `minor`th voter change,
   * or -1 if there is none.
   */
  find(term: number, minor: number): number {
    let low = 0
    let high = this.#marks.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (compareMarks(this.#marks[middle]!, term, minor) < 0) low = middle + 1
      else high = middle
    }
    const found = this.#marks[low]
    return found !== undefined && compareMarks(found, term, minor) === 0 ? low : -1
  }

  /**
   * Returns the index of the last Raft term start or voter change at or before voter change number `minor` of
   * `term`, or -1 if there is none.
   */
  floorIndex(term: number, minor: number): number {
    let index = this.#marks.length - 1
    while (index >= 0 && compareMarks(this.#marks[index]!, term, minor) > 0) index--
    return index
  }

  /**
   * Returns the end offset of the batches under the term mark at `index`: the start of the next mark, or the
   * log's `endOffset`.
   */
  endOffsetOf(index: number, endOffset: number): number {
    return this.#marks[index + 1]?.startOffset ?? endOffset
  }

  /**
   * Returns the index of the term mark that covers the batch at `offset`, or 0 if the offset precedes all
   * marks.
   */
  indexAt(offset: number): number {
    let low = 0
    let high = this.#marks.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#marks[middle]!.startOffset <= offset) low = middle + 1
      else high = middle
    }
    return Math.max(0, low - 1)
  }

  /** Returns the leader epoch that a batch at `offset` must have. */
  termAt(offset: number): number {
    return this.#marks[this.indexAt(offset)]!.term
  }

  /**
   * Returns whether a batch at `offset` may have this leader epoch. Marks below the log start have been
   * trimmed, so any epoch up to the first known term is valid there.
   */
  isValidEpochAt(epoch: number, offset: number): boolean {
    const first = this.first()
    return offset < first.startOffset ? epoch <= first.term : epoch === this.termAt(offset)
  }

  /** Returns whether the log, which ends at `endOffset`, contains the prefix that ends at `position`. */
  contains(position: LogPosition, endOffset: number): boolean {
    const index = this.find(position.term, position.minor)
    if (index < 0) return false
    return (
      position.offset >= this.#marks[index]!.startOffset &&
      position.offset <= this.endOffsetOf(index, endOffset)
    )
  }

  /** Returns the Raft position of the end of the log, given its end offset. */
  position(endOffset: number): LogPosition {
    const { term, minor } = this.last()
    return { term, minor, offset: endOffset }
  }

  /** Returns the position of `offset` in the last mark that starts at or before it. */
  positionAt(offset: number): LogPosition {
    const { term, minor } = this.at(this.indexAt(offset))
    return { term, minor, offset }
  }

  /**
   * Drops the term marks after `position`, which must be in the log. Earlier marks at the same offset remain.
   */
  truncateTo(position: LogPosition): void {
    const index = this.find(position.term, position.minor)
    assert(index >= 0, 'a log must be truncated at a position that it contains')
    assert(
      this.#marks[index]!.startOffset <= position.offset,
      'a log position must not precede the start of its Raft term',
    )
    this.#marks.length = index + 1
  }

  /** Replaces the log's entire history of Raft terms and voter changes with the single entry `mark`. */
  resetTo(mark: Mark): void {
    this.#marks = [mark]
  }

  /**
   * Drops the term marks whose batches are all below `startOffset`. The mark that covers `startOffset`
   * remains.
   */
  trimBelow(startOffset: number): void {
    let keepFrom = 0
    while (keepFrom + 1 < this.count && this.at(keepFrom + 1).startOffset < startOffset) keepFrom++
    if (keepFrom > 0) this.#marks.splice(0, keepFrom)
  }

  /**
   * Computes the result of Kafka's OffsetForLeaderEpoch (E15): the largest known epoch up to `epoch`, and its
   * end offset. An epoch ends where the next starts, or at the log end. An epoch older than all marks is
   * returned unchanged, with the first mark's start offset. For an epoch newer than all marks, both fields
   * are -1.
   */
  endOffsetForEpoch(epoch: number, endOffset: number): { epoch: number; endOffset: number } {
    const marks = this.#marks
    if (epoch < 0 || epoch > this.last().term) return { epoch: -1, endOffset: -1 }
    let index = marks.length - 1
    while (index >= 0 && marks[index]!.term > epoch) index--
    if (index < 0) return { epoch, endOffset: marks[0]!.startOffset }
    return { epoch: marks[index]!.term, endOffset: marks[index + 1]?.startOffset ?? endOffset }
  }

  /**
   * Returns the entries of Kafka's leader-epoch-checkpoint file: one for each term that has, or may still
   * get, batches.
   */
  epochs(): EpochStart[] {
    const epochs: EpochStart[] = []
    for (const { term, startOffset } of this.#marks) {
      while (epochs.length > 0 && epochs.at(-1)!.startOffset === startOffset) epochs.pop()
      if (epochs.at(-1)?.epoch !== term) epochs.push({ epoch: term, startOffset })
    }
    return epochs
  }
}

function areVotersEqual(a: readonly ReplicaId[] | null, b: readonly ReplicaId[] | null): boolean {
  return a === null || b === null ? a === b : isSameList(a, b)
}

/**
 * Returns whether a term mark lists a voter other than `self`. `self` is '' for an imported log without a
 * replica ID, in which a single voter is the local replica.
 */
export function hasOtherVoters({ voters, oldVoters }: Mark, self: ReplicaId): boolean {
  if (self === '') return voters.length > 1
  const isOther = (voter: ReplicaId): boolean => voter !== self
  return voters.some(isOther) || oldVoters?.some(isOther) === true
}
