import { assert } from './assert.ts'
import type { LogPosition } from './log-position.ts'
import type { ReplicaId } from './replica-id.ts'

/**
 * A mark: a zero-width entry of the log that starts a term (Kafka's leader epoch) or changes its voters. From
 * `startOffset` on batches are of `term`, and `voters` decide. Minor 0 is the start of a term, k > 0 the k-th change of
 * the voters in it. A mark is an entry like a batch: it is durable before it is acknowledged, and it is cut off by
 * position, not by offset.
 */
export interface Mark {
  readonly term: number
  readonly minor: number
  readonly startOffset: number
  readonly voters: readonly ReplicaId[]
  /** The set that must also agree while a change is under way. */
  readonly oldVoters: readonly ReplicaId[] | null
}

/** The mark of a log that nobody has filled yet: it names no voters, so that its replica does not stand. */
export const BLANK_MARK: Mark = { term: -1, minor: 0, startOffset: 0, voters: [], oldVoters: null }

/** An empty term is dropped once this many later marks start at its offset. */
const EMPTY_TERMS_KEPT = 8

/** Negative, zero or positive as `a` was made before, is, or was made after `b`. */
function compareMarks(a: Mark, term: number, minor: number): number {
  return a.term - term || a.minor - minor
}

/**
 * The marks of one log, oldest first; never empty. Term and minor strictly increase, start offsets never decrease.
 * Marks may share an offset. Old empty terms are dropped (`dropEmptyTerms`), so equal logs can have different lists.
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

  append(mark: Mark): void {
    const last = this.#marks.at(-1)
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
      last !== undefined && areEqual(last.voters, mark.voters) && areEqual(last.oldVoters, mark.oldVoters)
    this.#marks.push(hasSameVoters ? { ...mark, voters: last.voters, oldVoters: last.oldVoters } : mark)
  }

  /** Whether the mark at `index` starts a term with the same voters as the mark before it. */
  isReelection(index: number): boolean {
    const { minor, voters, oldVoters } = this.at(index)
    const previous = this.#marks[index - 1]
    return minor === 0 && voters === previous?.voters && oldVoters === previous.oldVoters
  }

  /**
   * Whether the mark at `index` starts a term that ended without a batch or a change of voters. Any replica may have dropped
   * such a mark, so a message to a follower must not end with one (ADR 41).
   */
  isEmptyTerm(index: number): boolean {
    const next = this.#marks[index + 1]
    return next?.minor === 0 && next.startOffset === this.at(index).startOffset && this.isReelection(index)
  }

  /** Drops the empty terms at or after `fromOffset` that are followed by at least `keptCount` marks at the same offset. */
  dropEmptyTerms(fromOffset = 0, keptCount = EMPTY_TERMS_KEPT): void {
    const marks = this.#marks
    const from = this.indexAt(fromOffset - 1)
    const kept = marks.slice(from).filter(({ startOffset }, at) => {
      const index = from + at
      return marks[index + keptCount]?.startOffset !== startOffset || !this.isEmptyTerm(index)
    })
    marks.length = from
    for (const mark of kept) marks.push(mark)
  }

  /** Puts a mark in the place of the last one, behind which there is no batch. */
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
    this.append(mark)
  }

  /** Index of the mark (term, minor), or −1. */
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

  /** Index of the last mark that is not after (term, minor), or −1 where all are. */
  floor(term: number, minor: number): number {
    let index = this.#marks.length - 1
    while (index >= 0 && compareMarks(this.#marks[index]!, term, minor) > 0) index--
    return index
  }

  /** The offset where the batches of a mark end: at the next mark, or at the end of the log. */
  spanEnd(index: number, endOffset: number): number {
    return this.#marks[index + 1]?.startOffset ?? endOffset
  }

  /** Index of the mark that a batch at `offset` belongs to; the first one for what lies before them all. */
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

  /** Leader epoch that a batch at `offset` must carry. */
  termAt(offset: number): number {
    return this.#marks[this.indexAt(offset)]!.term
  }

  /** Whether a batch at `offset` may carry this leader epoch. Below the start of the log the marks have been trimmed. */
  allows(epoch: number, offset: number): boolean {
    const first = this.first()
    return offset < first.startOffset ? epoch <= first.term : epoch === this.termAt(offset)
  }

  /** Whether a log with these marks that ends at `endOffset` has the prefix that `position` names. */
  contains(position: LogPosition, endOffset: number): boolean {
    const index = this.find(position.term, position.minor)
    if (index < 0) return false
    return (
      position.offset >= this.#marks[index]!.startOffset && position.offset <= this.spanEnd(index, endOffset)
    )
  }

  /** The position of the whole log. */
  position(endOffset: number): LogPosition {
    const { term, minor } = this.last()
    return { term, minor, offset: endOffset }
  }

  /** Drops the marks after `position`, which the log contains. Marks at the same offset but before it stay. */
  truncateTo(position: LogPosition): void {
    const index = this.find(position.term, position.minor)
    assert(index >= 0, 'a log must be truncated at a position that it contains')
    assert(
      this.#marks[index]!.startOffset <= position.offset,
      'a log position must not precede the start of its Raft term',
    )
    this.#marks.length = index + 1
  }

  /** Forgets every mark; the log goes on from `mark` alone. */
  restart(mark: Mark): void {
    this.#marks = [mark]
  }

  /** Drops the marks that start beyond the end of the log: of the ones at the end, none (they are entries). */
  dropBeyond(endOffset: number): number {
    let count = this.#marks.length
    while (count > 1 && this.#marks[count - 1]!.startOffset > endOffset) count--
    const dropped = this.#marks.length - count
    this.#marks.length = count
    return dropped
  }

  /** Drops the marks whose batches all lie below `startOffset`, and keeps the one that covers it. */
  trimBelow(startOffset: number): void {
    const keepFrom = this.#firstCovering(startOffset)
    if (keepFrom > 0) this.#marks.splice(0, keepFrom)
  }

  #firstCovering(startOffset: number): number {
    let index = 0
    while (index + 1 < this.#marks.length && this.#marks[index + 1]!.startOffset < startOffset) index++
    return index
  }

  /**
   * Kafka's answer to "where does `epoch` end here" (E15): the largest epoch not above it, and the start of the next
   * larger one or, of the last epoch, the end of the log. An epoch below all of them ends, as itself, where the first
   * starts; −1 and −1 for one above all.
   */
  endOffsetForEpoch(epoch: number, endOffset: number): { epoch: number; endOffset: number } {
    const marks = this.#marks
    if (epoch < 0 || epoch > this.last().term) return { epoch: -1, endOffset: -1 }
    let index = marks.length - 1
    while (index >= 0 && marks[index]!.term > epoch) index--
    if (index < 0) return { epoch, endOffset: marks[0]!.startOffset }
    return { epoch: marks[index]!.term, endOffset: marks[index + 1]?.startOffset ?? endOffset }
  }

  /** The terms as Kafka's leader-epoch-checkpoint has them: one line a term that has, or may yet have, batches. */
  epochs(): { epoch: number; startOffset: number }[] {
    const epochs: { epoch: number; startOffset: number }[] = []
    for (const { term, startOffset } of this.#marks) {
      while (epochs.length > 0 && epochs.at(-1)!.startOffset === startOffset) epochs.pop()
      if (epochs.at(-1)?.epoch !== term) epochs.push({ epoch: term, startOffset })
    }
    return epochs
  }
}

function areEqual(one: readonly ReplicaId[] | null, other: readonly ReplicaId[] | null): boolean {
  if (one === null || other === null) return one === other
  return one.length === other.length && one.every((voter, index) => voter === other[index])
}

/** Whether another replica than `self` votes by this mark; '': a log of before there were names, whose only voter it is. */
export function hasOtherVoters({ voters, oldVoters }: Mark, self: ReplicaId): boolean {
  if (self === '') return voters.length > 1
  const isOther = (voter: ReplicaId): boolean => voter !== self
  return voters.some(isOther) || oldVoters?.some(isOther) === true
}
