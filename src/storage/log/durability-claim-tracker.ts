import { comparePositions, type LogPosition } from '../../raft/model/log-position.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'

/**
 * Keeps a log's durability claim up to date in the Raft journal. The claim is the highest position that the
 * replica may have acknowledged as durable. Recovery uses it to detect lost records.
 */
export class DurabilityClaimTracker {
  readonly #journal: Journal
  readonly #group: JournalGroup
  readonly #getDurablePosition: () => LogPosition
  #lastPosition: LogPosition
  #syncedBytes = 0

  /** `position` returns the log's current durable position. */
  constructor(journal: Journal, group: JournalGroup, position: () => LogPosition) {
    this.#journal = journal
    this.#group = group
    this.#getDurablePosition = position
    this.#lastPosition = position()
  }

  /** Lets the journal record this log's durable position. Call it only if the log is intact. */
  register(): void {
    this.#journal.registerClaim(this.#group.ref, this.#getDurablePosition)
  }

  /**
   * Schedules a journal update if the log's durable position has changed. `syncedBytes` is the total fsynced
   * since the log was opened.
   */
  update(syncedBytes: number): void {
    const position = this.#getDurablePosition()
    const isSame = comparePositions(position, this.#lastPosition) === 0
    // With a single voter, terms are never compared, so a change of term alone needs no update.
    if (
      isSame ||
      (position.offset === this.#lastPosition.offset && this.#group.marks.last().voters.length < 2)
    )
      return
    this.#lastPosition = position
    this.#journal.scheduleClaimUpdate(this.#group.ref, syncedBytes - this.#syncedBytes)
    this.#syncedBytes = syncedBytes
  }

  /**
   * Schedules the final journal update before the log closes, unless `durableEnd` is already recorded, in any
   * term.
   */
  updateOnClose(durableEnd: number): void {
    const claimedOffset = this.#group.claim?.offset ?? this.#group.startOffset
    if (durableEnd !== claimedOffset) this.#journal.scheduleClaimUpdate(this.#group.ref, 0)
  }
}
