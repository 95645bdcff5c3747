import { assert } from '../../base/assert.ts'
import { comparePositions, type LogPosition } from '../../base/log-position.ts'
import { hasOtherVoters, type Mark, type Marks } from '../../base/marks.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import { isOwnTopic } from '../files/file-names.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import type { LogBatches } from './log-batches.ts'
import { LogClaim } from './log-claim.ts'
import { LogMarks } from './log-marks.ts'

/**
 * One replica's log in its Raft group: its term and vote, the marks between its batches, what it may claim to hold, and
 * how it is cut to what a leader has. All of this is a matter of the journal, which is told first: the batches follow.
 * What is between the marks comes in through `Log.append`.
 */
export class LogReplica {
  readonly #journal: Journal
  readonly #group: JournalGroup
  readonly #batches: LogBatches
  readonly #marks: LogMarks
  readonly #claim: LogClaim
  readonly #onProgress: () => void
  readonly #restore: () => Promise<void>
  #damage: StorageError | null
  /** The file whose records could not be replayed, so that the state derived from them is unknown. Null if there is none. */
  #unreadablePath: string | null = null
  #isYielding = false
  #durableStartOffset: number
  /** See `stickAt`; null: there was nothing like that. */
  #stuckAt: number | null = null

  /**
   * `onProgress` is called, synchronously, when `held` or anything that the batches tell of may have changed; `restore` when
   * the log was cut: what follows from its batches is made anew.
   */
  constructor(options: {
    readonly batches: LogBatches
    readonly damage: StorageError | null
    readonly onProgress: () => void
    readonly restore: () => Promise<void>
  }) {
    const { batches, damage } = options
    const { group } = batches
    const { journal } = batches.context
    this.#journal = journal
    this.#group = group
    this.#batches = batches
    this.#damage = damage
    this.#durableStartOffset = group.startOffset
    this.#onProgress = options.onProgress
    this.#restore = options.restore
    this.#marks = new LogMarks(journal, group, () => this.progressed())
    this.#claim = new LogClaim(journal, group, () => this.#durablePosition())
    if (damage === null) this.#claim.register()
  }

  /** The ID of this replica; '' for an imported log until `assignId` is called. */
  get id(): ReplicaId {
    return this.#group.replicaId
  }

  /** Stores the ID of an imported log, so that offline tools can distinguish this replica from the other voters. */
  assignId(replicaId: ReplicaId): void {
    this.#journal.append({ type: 'replica-id', ref: this.#group.ref, replicaId })
  }

  /** Whether other replicas decide on the log too. */
  get hasOtherVoters(): boolean {
    return hasOtherVoters(this.#group.marks.last(), this.id)
  }

  /**
   * The damage of a log whose files miss some of what they once had; null: they are whole, though it may still owe what it
   * claims. Until it is cut it takes nothing.
   */
  get damage(): StorageError | null {
    return this.#damage
  }

  /** Records that a replay or a truncation could not read the log. The log rejects appends until `cutDamage` is called. */
  foundDamaged(fault: StorageError): void {
    this.#unreadablePath = fault.path
    this.#damage ??= fault
    this.#journal.forget(this.#group.ref)
  }

  /** Whether damage prevented the producer state and the aborted transactions from being restored. */
  get isStateLost(): boolean {
    return this.#unreadablePath !== null
  }

  get hardState(): { readonly term: number; readonly votedFor: ReplicaId | null } {
    return { term: this.#group.term, votedFor: this.#group.votedFor }
  }

  /** Read only for others. */
  get marks(): Marks {
    return this.#group.marks
  }

  get startOffset(): number {
    return this.#group.startOffset
  }

  /** The log start offset that a crash cannot undo. */
  get durableStartOffset(): number {
    return this.#durableStartOffset
  }

  /** Next offset to be given; counts what is queued. */
  get endOffset(): number {
    return this.#batches.endOffset
  }

  /** The log position up to which this replica may have said that it holds the log; null: it never said so. */
  get claim(): LogPosition | null {
    return this.#group.claim
  }

  /** Whether a cut is not on stable storage yet: until then nothing may be added. */
  get isCutting(): boolean {
    return this.#batches.isCutting
  }

  /** Whether no batches are taken for now: the disk lacks room or a descriptor, or does not answer. */
  get isRefusing(): boolean {
    const { isReserveUsed } = this.#batches.context.health
    return !this.acceptsMarks || (isReserveUsed && !isOwnTopic(this.#group.topic))
  }

  /** Whether no write is blocked. Marks go to the journal, which may use the reserved disk space. */
  get acceptsMarks(): boolean {
    const { appender, context } = this.#batches
    return appender.lack === null && !context.health.isStalled
  }

  /** Whether another replica is to lead: the directory has failed, or its owner has said so. */
  get isYielding(): boolean {
    return this.#isYielding || this.#batches.context.health.failure !== null
  }

  /** Set while the disk is not well, and that of another replica is. */
  set isYielding(isYielding: boolean) {
    this.#isYielding = isYielding
  }

  /** Whether the log is damaged, or followers need an uncommitted batch that is corrupt. Another replica must lead. */
  get isStuck(): boolean {
    if (this.#damage !== null) return true
    const { endOffset, highWatermark } = this.#batches
    return this.#stuckAt !== null && highWatermark <= this.#stuckAt && this.#stuckAt < endOffset
  }

  /** Notes that others can't go on without the batch at `offset`, which is damaged; null: they may. It counts until that is committed, or cut off. */
  stickAt(offset: number | null): void {
    this.#stuckAt = offset
  }

  /** The log position of the end, with what is queued. */
  position(): LogPosition {
    return this.#group.marks.position(this.#batches.endOffset)
  }

  /**
   * The log position up to which this replica may say that it holds marks and batches: they are on stable storage or, in the
   * cached mode, written.
   */
  held(): LogPosition {
    const { writtenEndOffset, config } = this.#batches
    return config.durability === 'cached' ? this.#heldUpTo(writtenEndOffset) : this.#durablePosition()
  }

  #durablePosition(): LogPosition {
    return this.#heldUpTo(this.#batches.durableEndOffset)
  }

  #heldUpTo(batchesEnd: number): LogPosition {
    return this.#marks.durablePosition(batchesEnd, this.#batches.endOffset)
  }

  /** Term and vote; returns the LSN behind which they are durable. */
  setHardState(state: { readonly term: number; readonly votedFor: ReplicaId | null }): number {
    const { term, votedFor } = state
    const before = this.#group
    assert(term >= before.term, 'the Raft term must not decrease')
    assert(
      term > before.term || (before.votedFor ?? votedFor) === votedFor,
      'a replica must vote at most once per Raft term',
    )
    return this.#journal.append({ type: 'hard-state', ref: before.ref, term, votedFor })
  }

  /** Puts a mark at the end of the log, this replica's own or its leader's; returns the LSN behind which it is durable. */
  appendMark(mark: Mark, isOwn = true): number {
    const { endOffset, isCutting } = this.#batches
    assert(
      mark.startOffset === endOffset && !isCutting,
      'a new Raft term marker must start at the end of the log',
    )
    assert(this.#damage === null, 'cannot add a Raft term marker to a corrupt log')
    return this.#marks.append(mark, isOwn)
  }

  /** Claims what is before `position`: the replica has said that it holds it, whatever it has now. */
  owe(position: LogPosition): void {
    this.#journal.append({ type: 'claim', ref: this.#group.ref, position })
  }

  /**
   * Cuts the log to the prefix that `position` names, behind which there is something that conflicts with what is committed, and
   * appends `marks` there, in one journal record (a crash sees all of it or nothing). Ends and marks have changed when this
   * returns; until it resolves, when the cut is on stable storage, nothing else may be asked of the log.
   *
   * @throws StorageError if the log could not be read earlier. Its segments may be half truncated, so use `cutDamage`.
   */
  async truncateTo(position: LogPosition, marks: readonly Mark[] = []): Promise<void> {
    if (this.isStateLost) throw this.#damage
    const { endOffset, highWatermark, isCutting } = this.#batches
    const { offset } = position
    assert(
      !isCutting && this.#group.marks.contains(position, endOffset),
      'a log must be truncated at a position that it contains',
    )
    assert(offset >= highWatermark, 'committed records must not be truncated')
    assert(
      marks.every((mark) => mark.startOffset === offset),
      'new Raft term markers must start at the truncation offset',
    )
    const cutsBatches = offset < endOffset || this.#damage !== null
    const lsn = this.#marks.cut(position, marks, { cutsBatches, keepsClaim: false })
    if (cutsBatches) await this.#cutBatches(offset, lsn)
    else await this.#journal.durable(lsn)
  }

  /**
   * Truncates a damaged log to an intact prefix, so that a leader can fill it again. The prefix may be empty. Everything
   * that the log had stays claimed. Resolves like `truncateTo`.
   */
  async cutDamage(): Promise<void> {
    assert(
      this.#damage !== null && !this.#batches.isCutting,
      'a log must be corrupt before its corrupt tail is truncated',
    )
    // A truncation can find earlier damage. Each round shortens the log.
    while (this.#damage !== null) await this.#cutToIntactEnd()
  }

  async #cutToIntactEnd(): Promise<void> {
    const { marks, ref, startOffset } = this.#group
    const { cleanedEnd } = this.#batches
    const endOffset = this.#intactEnd()
    // Such a log may hold more than it has claimed yet.
    if (this.#unreadablePath !== null) this.owe(this.position())
    this.#batches.highWatermark = startOffset
    if (cleanedEnd !== null) {
      // The records from the leader have not been compacted here. The journal records that before the truncation.
      this.#batches.cleanedEnd = Math.min(cleanedEnd, endOffset ?? startOffset)
      this.#journal.append({ type: 'cleaned', ref, endOffset: this.#batches.cleanedEnd })
    }
    if (endOffset === null) {
      const lsn = this.#marks.reset(marks.first(), startOffset, true)
      await this.#batches.startOver(startOffset, lsn, () => this.#filesFollowed())
      return
    }
    const { term, minor } = marks.at(marks.indexAt(endOffset))
    const keep = { term, minor, offset: endOffset }
    await this.#cutBatches(endOffset, this.#marks.cut(keep, [], { cutsBatches: true, keepsClaim: true }))
  }

  /** The end of the prefix that a damaged log keeps, or null if it keeps nothing. */
  #intactEnd(): number | null {
    const { endOffset, startOffset, segments } = this.#batches
    if (segments.list[0]!.baseOffset > startOffset || endOffset < startOffset) return null
    if (this.#unreadablePath === null) return endOffset
    const base = segments.list.find(({ logPath }) => logPath === this.#unreadablePath)?.baseOffset
    return base !== undefined && base > startOffset && base < endOffset ? base : null
  }

  /** Empties an intact log, or truncates a damaged one like `cutDamage`. Everything that the log had stays claimed. */
  async drop(): Promise<void> {
    const reason = 'the log is being discarded and replicated again'
    if (this.#damage === null) this.foundDamaged(new StorageError('corrupt', this.#batches.path, reason))
    await this.cutDamage()
  }

  #cutBatches(offset: number, lsn: number): Promise<void> {
    const whenCut = (): Promise<void> => this.#filesFollowed()
    return this.#batches.cutTo(offset, lsn, whenCut, (fault) => this.foundDamaged(fault))
  }

  /** Drops everything: the log is empty and starts at `startOffset` under `mark` (a replica that is sent a newer start). */
  async resetTo(mark: Mark, startOffset: number): Promise<void> {
    assert(
      !this.#batches.isCutting && startOffset >= mark.startOffset,
      'the log start offset must not precede its Raft term marker',
    )
    const { claim } = this
    const isOwing = claim !== null && comparePositions(this.position(), claim) < 0
    const lsn = this.#marks.reset(mark, startOffset, isOwing)
    await this.#batches.startOver(startOffset, lsn, () => this.#filesFollowed())
  }

  /** The files are what the journal says. What is appended counts from when the journal has that: a start would drop it before. */
  async #filesFollowed(): Promise<void> {
    if (this.#damage !== null) await this.#batches.segments.removeUnlisted()
    const { ref, startOffset } = this.#group
    if (this.#damage !== null) this.#claim.register()
    this.#damage = null
    this.#unreadablePath = null
    if (this.#stuckAt !== null && this.#stuckAt >= this.endOffset) this.#stuckAt = null
    // Shutdown does not wait for a truncation. Without the following record, the next start repeats it.
    if (this.#journal.isClosing) return
    await this.#journal.durable(this.#journal.append({ type: 'log-start', ref, startOffset }))
    this.#durableStartOffset = startOffset
    await this.#restore()
  }

  /** Moves the start of the log up to `offset`, if it lies before. Resolves when no crash takes it back below that. */
  async moveStart(offset: number): Promise<void> {
    assert(!this.#batches.isCutting, 'the log start offset must not change during truncation')
    await this.#marks.moveStart(offset)
    if (offset <= this.#durableStartOffset) return
    this.#durableStartOffset = offset
    this.#onProgress()
  }

  /** Updates the claim when the batches say that they are further, or were cut. */
  progressed(): void {
    this.#claim.moved(this.#batches.appender.syncedBytes)
    this.#onProgress()
  }

  /** Makes the last claim: nothing more comes. */
  complete(): void {
    this.#claim.complete(this.#batches.durableEndOffset)
  }
}
