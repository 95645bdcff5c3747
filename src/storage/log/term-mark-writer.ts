import type { LogPosition } from '../../raft/model/log-position.ts'
import type { Mark } from '../../raft/model/term-marks.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'

/**
 * Writes a log's term marks (Raft entries that start a term or change the voters) to the Raft journal, and
 * tracks which marks are durable.
 */
export class TermMarkWriter {
  readonly #journal: Journal
  readonly #group: JournalGroup
  readonly #onDurable: () => void
  /** The journal sequence numbers of the trailing term marks that are not durable yet. */
  #pendingLsns: number[] = []
  /** The journal sequence number of the latest change to the log start offset. */
  #startLsn = 0
  /**
   * The term mark (a Raft entry that starts a term or changes the voters) that is still on disk because its
   * replacement is not durable yet, if any.
   */
  #superseded: Mark | null = null

  /**
   * Creates the writer of a log's term marks, the Raft entries that start a term or change the voters.
   * `onDurable` is called synchronously whenever more marks become durable.
   */
  constructor(journal: Journal, group: JournalGroup, onDurable: () => void) {
    this.#journal = journal
    this.#group = group
    this.#onDurable = onDurable
  }

  /**
   * Appends a term mark to the log. `isLocal` means that this replica created the mark. Returns the journal
   * sequence number to await for durability.
   */
  append(mark: Mark, isLocal: boolean): number {
    const { marks, replicaId } = this.#group
    const last = marks.last()
    const isSoleVoter = isLocal && (replicaId === '' || mark.voters[0] === replicaId)
    const dropsEmpty = isSoleVoter && this.#pendingLsns.length === 0 && isSupersededBy(last, mark)
    if (dropsEmpty) this.#superseded = last
    return this.#trackPending(
      this.#journal.append({ type: 'mark', ref: this.#group.ref, mark, dropsEmpty }),
      1,
    )
  }

  /**
   * Atomically removes the term marks after `keep` and appends new marks. Returns the journal sequence number
   * to await for durability. For `options`, see the 'marks' variant of `JournalRecord`.
   */
  truncateAndAppend(
    keep: LogPosition,
    append: readonly Mark[],
    options: { readonly truncatesBatches: boolean; readonly keepsClaim: boolean },
  ): number {
    const { marks, ref } = this.#group
    const droppedCount = marks.count - 1 - marks.find(keep.term, keep.minor)
    const lsn = this.#journal.append({ type: 'marks', ref, keep, append, ...options })
    this.#pendingLsns.length = Math.max(0, this.#pendingLsns.length - droppedCount)
    if (droppedCount > 0) this.#superseded = null
    return this.#trackPending(lsn, append.length)
  }

  /**
   * Replaces all of the log's term marks (Raft entries that start a term or change the voters) with `mark`.
   * Returns the journal sequence number to await for durability.
   */
  reset(mark: Mark, startOffset: number, keepsClaim: boolean): number {
    const lsn = this.#journal.append({ type: 'reset', ref: this.#group.ref, mark, startOffset, keepsClaim })
    this.#pendingLsns = []
    this.#superseded = null
    return this.#trackPending(lsn, 1)
  }

  /** Raises the log start offset to `offset`, if that is higher. Resolves when the change is durable. */
  advanceStartOffset(offset: number): Promise<void> {
    const { ref, startOffset } = this.#group
    if (offset > startOffset)
      this.#startLsn = this.#journal.append({ type: 'log-start', ref, startOffset: offset })
    return this.#journal.durable(this.#startLsn)
  }

  #trackPending(lsn: number, count: number): number {
    // This needs no journal record: a replay has the dropped marks too, and drops them when it ends. If a
    // pending mark is dropped, `durablePosition` reports too little until that mark would have been durable.
    this.#group.marks.dropEmptyTerms(this.#group.marks.last().startOffset)
    for (let index = 0; index < count; index++) this.#pendingLsns.push(lsn)
    this.#journal.whenDurable(lsn, () => {
      const previousCount = this.#pendingLsns.length
      this.#pendingLsns = this.#pendingLsns.filter((pending) => pending > lsn)
      if (this.#pendingLsns.length === previousCount) return
      this.#superseded = null
      this.#onDurable()
    })
    return lsn
  }

  /**
   * Returns the highest log position up to which both term marks and batches are durable, given that batches
   * are durable up to `durableEnd`.
   */
  durablePosition(durableEnd: number, endOffset: number): LogPosition {
    const { marks } = this.#group
    const superseded = this.#superseded
    if (superseded !== null && superseded.startOffset <= durableEnd)
      return { term: superseded.term, minor: superseded.minor, offset: superseded.startOffset }
    let index = marks.count - 1 - this.#pendingLsns.length
    while (index > 0 && marks.at(index).startOffset > durableEnd) index--
    const { term, minor } = marks.at(Math.max(0, index))
    return { term, minor, offset: Math.min(durableEnd, marks.endOffsetOf(Math.max(0, index), endOffset)) }
  }
}

/**
 * Returns whether `mark` may replace the durable term mark `last`: no batch lies between them, and both have
 * the same single voter, so `last` is committed.
 */
function isSupersededBy(last: Mark, mark: Mark): boolean {
  const hasSingleVoter = (candidate: Mark): boolean =>
    candidate.voters.length === 1 && candidate.oldVoters === null
  return (
    last.startOffset === mark.startOffset &&
    hasSingleVoter(last) &&
    hasSingleVoter(mark) &&
    last.voters[0] === mark.voters[0]
  )
}
