import { assert } from '../../base/assert.ts'
import { METADATA_TOPIC } from '../../base/metadata-topic.ts'
import { comparePositions, type LogPosition } from '../../raft/model/log-position.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import { hasOtherVoters, type Mark, type Marks } from '../../raft/model/term-marks.ts'
import { hasInternalTopicPrefix } from '../files/file-names.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import type { LogBatches } from './log-batches.ts'
import { TermMarkWriter } from './term-mark-writer.ts'

/**
 * The Raft storage of one partition replica: its term and vote, its term marks (entries without records), its
 * durable position, and truncation to match the leader. Every change goes to the Raft journal before the
 * segment files. Batches are appended through `Log.append`.
 */
export class LogReplica {
  /** Whether appends count against `DirectoryHealth.internalBytes`. */
  readonly usesInternalBytes: boolean
  readonly #journal: Journal
  readonly #group: JournalGroup
  readonly #batches: LogBatches
  readonly #markWriter: TermMarkWriter
  /**
   * The log's durable position at the last update of its durability claim, the Raft journal entry with which
   * recovery detects lost records.
   */
  #claimedPosition: LogPosition
  #claimedBytes = 0
  readonly #onProgress: () => void
  readonly #restoreState: () => Promise<void>
  #damage: StorageError | null
  /**
   * The file whose records could not be replayed, so that the state derived from them is unknown. Null if
   * there is none.
   */
  #unreadablePath: string | null = null
  #isYielding = false
  #durableStartOffset: number
  /** The offset of a corrupt batch that followers need, or null if there is none. */
  #unreadableOffset: number | null = null

  /**
   * Creates the Raft storage of one partition replica. `onProgress` is called synchronously when the log's
   * written or durable position, or its writability, may have changed. `restoreState` is called after a
   * truncation to rebuild the state derived from the batches.
   */
  constructor(options: {
    readonly batches: LogBatches
    readonly damage: StorageError | null
    readonly onProgress: () => void
    readonly restoreState: () => Promise<void>
  }) {
    const { batches, damage } = options
    const { group } = batches
    const { journal } = batches.context
    this.usesInternalBytes = hasInternalTopicPrefix(group.topic) && group.topic !== METADATA_TOPIC
    this.#journal = journal
    this.#group = group
    this.#batches = batches
    this.#damage = damage
    this.#durableStartOffset = group.startOffset
    this.#onProgress = options.onProgress
    this.#restoreState = options.restoreState
    this.#markWriter = new TermMarkWriter(journal, group, () => this.handleProgress())
    this.#claimedPosition = this.#syncedPosition()
    if (damage === null) journal.registerClaim(group.ref, () => this.#syncedPosition())
  }

  /** The ID of this replica; '' for an imported log until `assignId` is called. */
  get id(): ReplicaId {
    return this.#group.replicaId
  }

  /**
   * Stores the ID of an imported log, so that offline tools can distinguish this replica from the other
   * voters.
   */
  assignId(replicaId: ReplicaId): void {
    this.#journal.append({ type: 'replica-id', ref: this.#group.ref, replicaId })
  }

  /** Whether the Raft group has voters other than this replica. */
  get hasOtherVoters(): boolean {
    return hasOtherVoters(this.#group.marks.last(), this.id)
  }

  /**
   * The error that describes corrupt or missing data in the log's files, or null if the files are intact. A
   * damaged log rejects appends until it is truncated. An intact log may still end before its durability
   * claim.
   */
  get damage(): StorageError | null {
    return this.#damage
  }

  /**
   * Records that a replay or a truncation could not read the log. The log rejects appends until
   * `truncateDamage` is called.
   */
  markDamaged(error: StorageError): void {
    this.#unreadablePath = error.path
    this.#damage ??= error
    this.#journal.unregisterClaim(this.#group.ref)
  }

  /** Whether damage prevented the producer state and the aborted transactions from being restored. */
  get isStateLost(): boolean {
    return this.#unreadablePath !== null
  }

  get hardState(): { readonly term: number; readonly votedFor: ReplicaId | null } {
    return { term: this.#group.term, votedFor: this.#group.votedFor }
  }

  /**
   * The log's term marks: the Raft entries that start a term or change the voters. Callers must not modify
   * them.
   */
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

  /** The log end offset, including batches that are queued but not yet written. */
  get endOffset(): number {
    return this.#batches.endOffset
  }

  /**
   * The highest log position that this replica may have acknowledged as durable, or null if there is none.
   */
  get claim(): LogPosition | null {
    return this.#group.claim
  }

  /** Whether a truncation or reset is not durable yet. Nothing may be appended until it is. */
  get isTruncating(): boolean {
    return this.#batches.isTruncating
  }

  /**
   * Whether batches are currently rejected, because disk space or file descriptors are exhausted or the disk
   * is stalled.
   */
  get isRejecting(): boolean {
    const { isReserveReleased, internalBytes } = this.#batches.context.health
    if (this.usesInternalBytes && internalBytes < 0) return true
    return !this.acceptsMarks || (isReserveReleased && !hasInternalTopicPrefix(this.#group.topic))
  }

  /**
   * Whether term marks (Raft entries that start a term or change the voters) can be appended, which is true
   * unless a write is blocked. Marks go to the Raft journal, which may use the reserved disk space.
   */
  get acceptsMarks(): boolean {
    const { appender, context } = this.#batches
    return appender.exhaustion === null && !context.health.isStalled
  }

  /** Takes `bytes` from the disk space that is reserved for failovers. Returns false if they are not available. */
  takeFailoverSpace(bytes: number): boolean {
    const { health } = this.#batches.context
    if (!this.acceptsMarks || bytes > health.failoverBytes) return false
    health.failoverBytes -= bytes
    return true
  }

  /**
   * Whether this replica should give up leadership, because the data directory has failed or the log's owner
   * requested it.
   */
  get isYieldingLeadership(): boolean {
    return this.#isYielding || this.#batches.context.health.failure !== null
  }

  /** Set to true while this replica's disk is unhealthy and another replica's disk is healthy. */
  set isYieldingLeadership(isYielding: boolean) {
    this.#isYielding = isYielding
  }

  /**
   * Whether the log is damaged, or followers need an uncommitted batch that is corrupt. Another replica must
   * lead.
   */
  get hasUnreadableEntries(): boolean {
    if (this.#damage !== null) return true
    const { endOffset, highWatermark } = this.#batches
    return (
      this.#unreadableOffset !== null &&
      highWatermark <= this.#unreadableOffset &&
      this.#unreadableOffset < endOffset
    )
  }

  /**
   * Records that followers need the corrupt batch at `offset`; null clears the condition. It also ends when
   * that offset is committed or truncated.
   */
  setUnreadableOffset(offset: number | null): void {
    this.#unreadableOffset = offset
  }

  /** Returns the Raft position of the log end, including queued batches. */
  position(): LogPosition {
    return this.#group.marks.position(this.#batches.endOffset)
  }

  /**
   * Returns the highest log position that this replica may acknowledge. Everything up to it is fsynced or, in
   * `cached` durability mode, written.
   */
  durablePosition(): LogPosition {
    const { writtenEndOffset, config } = this.#batches
    return config.durability === 'cached' ? this.#positionUpTo(writtenEndOffset) : this.#syncedPosition()
  }

  #syncedPosition(): LogPosition {
    return this.#positionUpTo(this.#batches.durableEndOffset)
  }

  #positionUpTo(batchesEnd: number): LogPosition {
    return this.#markWriter.durablePosition(batchesEnd, this.#batches.endOffset)
  }

  /** Stores the Raft term and vote. Returns the journal sequence number to await for durability. */
  setHardState(state: { readonly term: number; readonly votedFor: ReplicaId | null }): number {
    const { term, votedFor } = state
    const current = this.#group
    assert(term >= current.term, 'the Raft term must not decrease')
    assert(
      term > current.term || (current.votedFor ?? votedFor) === votedFor,
      'a replica must vote at most once per Raft term',
    )
    return this.#journal.append({ type: 'hard-state', ref: current.ref, term, votedFor })
  }

  /**
   * Appends a term mark (a Raft entry that starts a term or changes the voters) that this replica (`isLocal`)
   * or its leader created. Returns the journal sequence number to await for durability.
   */
  appendMark(mark: Mark, isLocal = true): number {
    const { endOffset, isTruncating } = this.#batches
    assert(
      mark.startOffset === endOffset && !isTruncating,
      'a new Raft term marker must start at the end of the log',
    )
    assert(this.#damage === null, 'cannot add a Raft term marker to a corrupt log')
    return this.#markWriter.append(mark, isLocal)
  }

  /**
   * Records that this replica may have acknowledged the log up to `position`, even if the log is now shorter.
   */
  raiseClaim(position: LogPosition): void {
    this.#journal.append({ type: 'claim', ref: this.#group.ref, position })
  }

  /**
   * Removes the conflicting entries after `position` and appends `marks`, atomically in one journal record.
   * The end offset and term marks change synchronously. Do not use the log until the promise resolves, which
   * means that the truncation is durable.
   *
   * @throws StorageError if the log could not be read earlier. Its segments may be half truncated, so use
   * `truncateDamage`.
   */
  async truncateTo(position: LogPosition, marks: readonly Mark[] = []): Promise<void> {
    if (this.isStateLost) throw this.#damage
    const { endOffset, highWatermark, isTruncating } = this.#batches
    const { offset } = position
    assert(
      !isTruncating && this.#group.marks.contains(position, endOffset),
      'a log must be truncated at a position that it contains',
    )
    assert(offset >= highWatermark, 'committed records must not be truncated')
    assert(
      marks.every((mark) => mark.startOffset === offset),
      'new Raft term markers must start at the truncation offset',
    )
    const truncatesBatches = offset < endOffset || this.#damage !== null
    const lsn = this.#markWriter.truncateAndAppend(position, marks, { truncatesBatches, keepsClaim: false })
    if (truncatesBatches) await this.#truncateBatches(offset, lsn)
    else await this.#journal.durable(lsn)
  }

  /**
   * Truncates a damaged log to an intact, possibly empty prefix, so that the leader can replicate the rest
   * again. The durability claim still covers the removed records. Resolves when the truncation is durable.
   */
  async truncateDamage(): Promise<void> {
    assert(
      this.#damage !== null && !this.#batches.isTruncating,
      'a log must be corrupt before its corrupt tail is truncated',
    )
    // A truncation can find earlier damage. Each round shortens the log.
    while (this.#damage !== null) await this.#truncateToIntactEnd()
  }

  async #truncateToIntactEnd(): Promise<void> {
    const { marks, ref, startOffset } = this.#group
    const { cleanedEnd } = this.#batches
    const endOffset = this.#intactEnd()
    // A log that was found unreadable after recovery may extend beyond its stored claim.
    if (this.#unreadablePath !== null) this.raiseClaim(this.position())
    this.#batches.highWatermark = startOffset
    if (cleanedEnd !== null) {
      // The records from the leader have not been compacted here. The journal records that before the
      // truncation.
      this.#batches.cleanedEnd = Math.min(cleanedEnd, endOffset ?? startOffset)
      this.#journal.append({ type: 'cleaned', ref, endOffset: this.#batches.cleanedEnd })
    }
    if (endOffset === null) {
      const lsn = this.#markWriter.reset(marks.first(), startOffset, true)
      await this.#batches.resetTo(startOffset, lsn, () => this.#finishTruncation())
      return
    }
    const keep = marks.positionAt(endOffset)
    await this.#truncateBatches(
      endOffset,
      this.#markWriter.truncateAndAppend(keep, [], { truncatesBatches: true, keepsClaim: true }),
    )
  }

  /** Returns the end offset of the prefix that a damaged log can keep, or null if it can keep nothing. */
  #intactEnd(): number | null {
    const { endOffset, startOffset, segments } = this.#batches
    if (segments.list[0]!.baseOffset > startOffset || endOffset < startOffset) return null
    if (this.#unreadablePath === null) return endOffset
    const base = segments.list.find(({ logPath }) => logPath === this.#unreadablePath)?.baseOffset
    return base !== undefined && base > startOffset && base < endOffset ? base : null
  }

  /**
   * Empties an intact log, or truncates a damaged log like `truncateDamage`, so that it is replicated again.
   * The Raft journal still records that this replica may have acknowledged the removed records.
   */
  async discardForResync(): Promise<void> {
    const reason = 'the log is being discarded and replicated again'
    if (this.#damage === null) this.markDamaged(new StorageError('corrupt', this.#batches.path, reason))
    await this.truncateDamage()
  }

  #truncateBatches(offset: number, lsn: number): Promise<void> {
    const afterTruncation = (): Promise<void> => this.#finishTruncation()
    return this.#batches.truncateTo(offset, lsn, afterTruncation, (error) => this.markDamaged(error))
  }

  /**
   * Empties the log and restarts it at `startOffset` in the term of `mark`. Used when the leader sends a
   * follower a newer log start.
   */
  async resetTo(mark: Mark, startOffset: number): Promise<void> {
    assert(
      !this.#batches.isTruncating && startOffset >= mark.startOffset,
      'the log start offset must not precede its Raft term marker',
    )
    const { claim } = this
    const isBehindClaim = claim !== null && comparePositions(this.position(), claim) < 0
    const lsn = this.#markWriter.reset(mark, startOffset, isBehindClaim)
    await this.#batches.resetTo(startOffset, lsn, () => this.#finishTruncation())
  }

  /**
   * Records in the journal that the files have been truncated, then rebuilds the producer state. Appends must
   * wait for that record, or recovery would repeat the truncation and drop them.
   */
  async #finishTruncation(): Promise<void> {
    if (this.#damage !== null) await this.#batches.segments.removeUnlisted()
    const { ref, startOffset } = this.#group
    if (this.#damage !== null) this.#journal.registerClaim(ref, () => this.#syncedPosition())
    this.#damage = null
    this.#unreadablePath = null
    if (this.#unreadableOffset !== null && this.#unreadableOffset >= this.endOffset)
      this.#unreadableOffset = null
    // Shutdown does not wait for a truncation. Without the following record, the next start repeats it.
    if (this.#journal.isClosing) return
    await this.#journal.durable(this.#journal.append({ type: 'log-start', ref, startOffset }))
    this.#durableStartOffset = startOffset
    await this.#restoreState()
  }

  /** Raises the log start offset to `offset`, if that is higher. Resolves when the change is durable. */
  async advanceStartOffset(offset: number): Promise<void> {
    assert(!this.#batches.isTruncating, 'the log start offset must not change during truncation')
    await this.#markWriter.advanceStartOffset(offset)
    if (offset <= this.#durableStartOffset) return
    this.#durableStartOffset = offset
    this.#onProgress()
  }

  /**
   * Schedules storing the log's durable position in the Raft journal, and notifies the log's owner, after a
   * write, fsync or truncation.
   */
  handleProgress(): void {
    this.#updateClaim()
    this.#onProgress()
  }

  /**
   * Schedules a journal update if the durable position has changed. Recovery uses it to detect lost records.
   */
  #updateClaim(): void {
    const position = this.#syncedPosition()
    if (comparePositions(position, this.#claimedPosition) === 0) return
    // With a single voter, terms are never compared, so a change of term alone needs no update.
    if (position.offset === this.#claimedPosition.offset && this.marks.last().voters.length < 2) return
    const { syncedBytes } = this.#batches.appender
    this.#claimedPosition = position
    this.#journal.scheduleClaimUpdate(this.#group.ref, syncedBytes - this.#claimedBytes)
    this.#claimedBytes = syncedBytes
  }

  /**
   * Schedules the final journal update before the log closes, unless its end is already recorded in any term.
   */
  updateClaimOnClose(): void {
    const claimedOffset = this.#group.claim?.offset ?? this.#group.startOffset
    if (this.#batches.durableEndOffset !== claimedOffset)
      this.#journal.scheduleClaimUpdate(this.#group.ref, 0)
  }
}
