import {
  batchBaseOffset,
  batchIsControl,
  batchLeaderEpoch,
  batchNextOffset,
} from '../../protocol/record-batch.ts'
import { comparePositions, type LogPosition } from '../../raft/model/log-position.ts'
import type { EpochStart } from '../../raft/model/term-marks.ts'
import { throwIfEncryptedSegment } from '../encryption/unencrypted-directory.ts'
import { ignoreResourceExhaustion, isCorruptOrUnreadable, StorageError } from '../files/storage-error.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { walkHeadersAndMarkers } from '../log/batch-header-scan.ts'
import { Log } from '../log/log.ts'
import type { LogConfig } from '../log/log-config.ts'
import type { LogContext, LogHooks } from '../log/log-context.ts'
import { parseSnapshotOffsets } from '../log/log-snapshots.ts'
import type { Segment } from '../log/segment.ts'
import { SegmentSummaryStore } from '../log/segment-summary-store.ts'
import { decideRecovery, type RecoveryDecision, type ScanErrorKind } from './recovery-decision.ts'
import { fillImportedGap, SegmentLoader } from './segment-loader.ts'
import { findValidBatches, isZeroFilledFrom, type SegmentScanOptions, scanSegment } from './segment-scan.ts'

/** The maximum number of offsets that a segment can span. */
const SEGMENT_OFFSETS_MAX = 2 ** 31

/**
 * The result of recovering a log at startup. `outcome` is one of:
 * - `clean`: the shutdown was clean, so the log was not scanned.
 * - `intact`: the scan found no errors.
 * - `truncated`: a torn write was removed from the end.
 * - `adopted`: the log was imported from a Kafka directory and scanned in full.
 * - `damaged`: the log is readable only up to `endOffset`; see `error`.
 */
export interface RecoveryReport {
  readonly topic: string
  readonly partition: number
  readonly outcome: 'clean' | 'intact' | 'truncated' | 'adopted' | 'damaged'
  readonly endOffset: number
  readonly scannedBytes: number
  readonly truncatedBytes: number
  readonly error: StorageError | null
}

/** An incomplete write at the end of a log. It starts at `position` in the first of `segments`, and covers the others. */
export interface TornWrite {
  readonly segments: readonly { readonly path: string; readonly byteLength: number }[]
  readonly position: number
  /** Whether the first segment is removed instead of truncated. */
  readonly dropsSegment: boolean
  readonly error: ScanErrorKind
}

/**
 * Set if an offline tool runs the recovery. It then imports no log, creates no partition directory, and does not restore
 * producer state, which would rewrite files with the tool's empty hooks.
 */
export interface OfflineRecovery {
  /** Whether to give up a write-ahead log that a start would reject. */
  readonly acceptsLoss: boolean
  /** Selects the logs to recover, by the name of their directory. */
  includes(name: string): boolean
  beforeTruncation?(write: TornWrite): Promise<void>
  /** Called for an incomplete last write of the write-ahead log. */
  readonly onTornWalWrite?: (path: string, position: number) => void
}

interface OpenLogRequest {
  readonly offline?: OfflineRecovery | undefined
  readonly path: string
  readonly topic: string
  readonly partition: number
  readonly config: LogConfig
  readonly hooks: LogHooks
  /** The log's state in the Raft journal, or null if the log is being imported. */
  readonly group: JournalGroup | null
  /** The log start offset of an imported log, or null if its directory does not specify one. */
  readonly startOffset: number | null
  /** Adds an imported log to the Raft journal, with the leader epochs found in its batches. */
  registerImported(epochs: readonly EpochStart[], startOffset: number, endOffset: number): JournalGroup
  /** Whether the journal lists the log, but its directory does not exist. */
  readonly isMissing: boolean
  /** Whether the previous process shut down cleanly. */
  readonly wasCleanShutdown: boolean
  /** The offset up to which the log has been compacted, or null if it never was. */
  readonly cleanedEnd: number | null
  /**
   * The offset up to which Kafka may have purged tombstones and markers without a journal
   * record.
   */
  readonly purgedEnd: number
}

/**
 * Opens a partition's log: loads its segments, runs crash recovery if needed, and restores the producer
 * state. Corrupt or missing records are returned in the report instead of being thrown. Call `run` once.
 */
export class LogLoader {
  readonly #context: LogContext
  readonly #request: OpenLogRequest
  readonly #segments: Segment[] = []
  readonly #summaries: SegmentSummaryStore
  readonly #segmentLoader: SegmentLoader
  #fileBytes = new Map<Segment, number>()
  readonly #epochs: EpochStart[] = []
  /** The cached directory listing, or null if the directory has changed since it was listed. */
  #fileNames: readonly string[] | null = null
  #scannedBytes = 0
  /**
   * Whether the scan found data beyond the known durable end, or a file whose directory entry may not be
   * durable.
   */
  #needsDirectorySync = false
  #truncatedBytes = 0
  #damage: StorageError | null = null
  /**
   * The position up to which a damaged log may have acknowledged records, or null if the log is not damaged.
   */
  #damageClaim: LogPosition | null = null

  constructor(context: LogContext, request: OpenLogRequest) {
    this.#context = context
    this.#request = request
    this.#summaries = new SegmentSummaryStore(context.journal, request.group)
    this.#segmentLoader = new SegmentLoader(context, request.path, this.#summaries)
  }

  async run(): Promise<{ log: Log; report: RecoveryReport }> {
    const { group, path, isMissing } = this.#request
    if (isMissing) {
      this.#openMissing(group!)
      return this.#finish(group!, 'damaged')
    }
    const { journal } = this.#context
    const { names, fileBytes } = await this.#segmentLoader.list()
    this.#fileNames = names
    this.#fileBytes = fileBytes
    for (const segment of fileBytes.keys()) this.#segments.push(segment)
    if (group?.isResetting) {
      await this.#removeSegments(0)
      await this.#context.fileSystem.syncDirectory(path)
    }
    const startOffset = group?.startOffset ?? this.#request.startOffset ?? this.#segments[0]?.baseOffset ?? 0
    await this.#removeBelow(startOffset)
    if (group !== null) await this.#segmentLoader.recreateFirst(this.#segments, this.#fileBytes, group)
    const firstBase = this.#segments[0]?.baseOffset ?? startOffset
    if (this.#segments.length === 0) this.#segments.push(this.#segmentLoader.create(startOffset))
    const outcome = await this.#recover()
    if (group !== null && this.#damage === null && this.#segments.at(-1)!.endOffset < startOffset) {
      // The log start offset falls inside the first batch, and that batch was not completely written.
      await this.#removeSegments(0)
      this.#segments.push(this.#segmentLoader.create(startOffset))
    }
    await this.#segmentLoader.markGaps(this.#segments, group?.segments.keys() ?? [])
    if (group !== null && firstBase > startOffset) this.#markStartMissing(group, firstBase)
    const isDirectoryDurable =
      this.#fileNames !== null && (outcome === 'clean' || (outcome === 'intact' && !this.#needsDirectorySync))
    if (!isDirectoryDurable) await this.#context.fileSystem.syncDirectory(path)
    const journalGroup =
      group ?? this.#request.registerImported(this.#epochs, startOffset, this.#segments.at(-1)!.endOffset)
    if (group !== null && this.#damage === null) this.#dropMarksBeyondEnd(group)
    // Confirm the reset or truncation only after the files are updated, so that a crash before this point
    // repeats it.
    if (group !== null && (group.isResetting || group.pendingTruncationOffset !== null))
      journal.append({ type: 'log-start', ref: group.ref, startOffset: group.startOffset })
    this.#summaries.attach(journalGroup)
    if (group === null) this.#summaries.importSnapshots(parseSnapshotOffsets(names))
    if (this.#damage === null) this.#summaries.retain(this.#segments.map(({ baseOffset }) => baseOffset))
    return this.#finish(journalGroup, outcome)
  }

  async #finish(
    journalGroup: JournalGroup,
    outcome: RecoveryReport['outcome'],
  ): Promise<{ log: Log; report: RecoveryReport }> {
    const { path, config, hooks, topic, partition } = this.#request
    // The claim keeps covering the lost records, so the next startup detects the loss even if the file
    // changes.
    this.#persistDamage(journalGroup)
    const log = new Log(this.#context, {
      path,
      group: journalGroup,
      segments: this.#segments,
      summaries: this.#summaries,
      config,
      hooks,
      damage: this.#damage,
      cleanedEnd: this.#request.cleanedEnd,
    })
    log.batches.raisePurgedEnd(Math.min(this.#request.purgedEnd, log.endOffset))
    if (this.#request.offline === undefined) await this.#restoreState(log)
    const { endOffset, damage } = log
    const report = {
      topic,
      partition,
      endOffset,
      scannedBytes: this.#scannedBytes,
      truncatedBytes: this.#truncatedBytes,
    }
    return { log, report: { ...report, outcome: damage === null ? outcome : 'damaged', error: damage } }
  }

  /**
   * Restores the producer state and aborted transactions. If records are unreadable, marks the log as
   * damaged, which blocks appends.
   */
  async #restoreState(log: Log): Promise<void> {
    try {
      await log.restoreState(this.#fileNames)
    } catch (error) {
      if (!isCorruptOrUnreadable(error)) throw error
      log.replica.markDamaged(error)
    }
  }

  #persistDamage({ ref, damagedFrom }: JournalGroup): void {
    const from = this.#damageClaim === null ? null : this.#segments.at(-1)!.endOffset
    const claim = this.#damageClaim ?? this.#endPosition(this.#segments.at(-1)!)
    if (from !== damagedFrom) this.#context.journal.append({ type: 'damage', ref, from, claim })
  }

  /** Opens a log whose directory is missing, as an empty and damaged log. The directory is not created. */
  #openMissing(group: JournalGroup): void {
    this.#fileNames = []
    const segment = this.#segmentLoader.create(group.startOffset)
    this.#segments.push(segment)
    this.#damage = new StorageError('missing', this.#request.path, 'the partition directory is missing')
    this.#damageClaim = group.claim ?? this.#endPosition(segment)
  }

  /** Deletes the leftover segments that lie entirely below the log start offset. */
  async #removeBelow(startOffset: number): Promise<void> {
    while (this.#segments.length > 1 && this.#segments[1]!.baseOffset <= startOffset) {
      this.#fileNames = null
      const segment = this.#segments.shift()!
      await segment.markDeleted()
      await segment.unlinkDeleted()
    }
  }

  async #removeSegments(from: number): Promise<void> {
    this.#fileNames = null
    for (const segment of this.#segments.splice(from)) {
      segment.file.closeFile()
      await segment.markDeleted()
      await segment.unlinkDeleted()
    }
  }

  async #recover(): Promise<RecoveryReport['outcome']> {
    const { group, wasCleanShutdown } = this.#request
    await this.#throwIfEncrypted(this.#segments.slice(0, -1))
    if (group !== null && wasCleanShutdown && (await this.#openAfterCleanShutdown(group))) return 'clean'
    await this.#throwIfEncrypted(this.#segments.slice(-1))
    if (group === null) return (await this.#scan(0, 0)) === 'damaged' ? 'damaged' : 'adopted'
    const claimedEnd = group.damagedFrom ?? group.claim?.offset ?? group.startOffset
    const trustedEnd = Math.max(claimedEnd, group.startOffset)
    const first = await this.#findScanStart(trustedEnd)
    return this.#scan(first.index, first.position)
  }

  /** Keeps another broker's encrypted files from being taken for corrupt. A file of the recorded size is not read. */
  async #throwIfEncrypted(segments: readonly Segment[]): Promise<void> {
    for (const segment of segments) {
      const byteLength = this.#fileBytes.get(segment) ?? 0
      if (byteLength > 0 && byteLength !== this.#summaries.get(segment.baseOffset)?.closed?.byteLength)
        await throwIfEncryptedSegment(this.#context.fileSystem, segment.logPath)
    }
  }

  /**
   * Opens the segments without a recovery scan. Resolves to false if they are unreadable or do not end at the
   * offset recorded in the journal.
   */
  async #openAfterCleanShutdown(group: JournalGroup): Promise<boolean> {
    const last = this.#segments.at(-1)!
    try {
      await this.#openSealedSegments(this.#segments.length - 1)
      if (last.isOnDisk) await this.#openActiveSegment(last, this.#fileBytes.get(last)!)
    } catch (error) {
      if (isCorruptOrUnreadable(error)) return false
      throw error
    }
    return last.endOffset === (group.claim?.offset ?? group.startOffset)
  }

  /**
   * Opens the segments before index `end`, from their journal summaries if possible, so that their files are
   * not read.
   */
  async #openSealedSegments(end: number): Promise<void> {
    for (let index = 0; index < end; index++) {
      const segment = this.#segments[index]!
      const next = this.#segments[index + 1]!.baseOffset
      try {
        await segment.openSealed(this.#fileBytes.get(segment)!, next, this.#request.config.indexIntervalBytes)
      } catch (error) {
        if (!isCorruptOrUnreadable(error)) throw error
        const { message, position } = error
        this.#context.logger.error('failed to rebuild the missing index of a segment', {
          path: segment.logPath,
          position,
          error: message,
        })
      }
    }
  }

  /** Opens a segment for appending at `byteLength`. Rebuilds its indexes if they do not match the file. */
  async #openActiveSegment(segment: Segment, byteLength: number): Promise<void> {
    const { indexIntervalBytes } = this.#request.config
    // An empty file needs no reads.
    if (byteLength === 0) return segment.reset()
    try {
      await segment.openActive(byteLength, indexIntervalBytes)
    } catch (error) {
      if (!isCorruptOrUnreadable(error)) throw error
      await segment.rebuild(byteLength, indexIntervalBytes)
    }
  }

  /** Finds the segment index and file position of the first batch that is not known to be durable. */
  async #findScanStart(trustedEnd: number): Promise<{ index: number; position: number }> {
    let index = this.#segments.length - 1
    while (index > 0 && this.#segments[index]!.baseOffset >= trustedEnd) index--
    await this.#openSealedSegments(index)
    const segment = this.#segments[index]!
    if (segment.baseOffset >= trustedEnd || !segment.isOnDisk) return { index, position: 0 }
    return { index, position: await this.#trustedPosition(segment, trustedEnd) }
  }

  /**
   * Resolves to the file position after the batches that lie entirely below `trustedEnd`, or to 0 if those
   * batches are inconsistent.
   */
  async #trustedPosition(segment: Segment, trustedEnd: number): Promise<number> {
    const { indexIntervalBytes } = this.#request.config
    segment.byteLength = this.#fileBytes.get(segment)!
    try {
      const index = segment.hasIndexFiles && (await segment.loadIndexFiles()) ? segment.offsetIndex : null
      const entry = index?.floorByOffset(trustedEnd - 1 - segment.baseOffset) ?? -1
      if (index === null || entry < 0) segment.reset()
      else {
        const position = index.positionAt(entry)
        const relativeLast = index.lastOffsetAt(entry)
        await segment.truncateTo(position, indexIntervalBytes)
        if (!(await segment.isBatchAt(position, relativeLast))) return 0
      }
      return (await this.#addTrustedBatches(segment, trustedEnd)) ? segment.byteLength : 0
    } catch (error) {
      if (isCorruptOrUnreadable(error)) return 0
      throw error
    }
  }

  /**
   * Indexes the batches between the last index entry and `trustedEnd` from their headers. Resolves to whether
   * their offsets are contiguous.
   */
  async #addTrustedBatches(segment: Segment, trustedEnd: number): Promise<boolean> {
    const { indexIntervalBytes } = this.#request.config
    let isInOrder = true
    const add = (buffer: Buffer, position: number): boolean => {
      if (batchNextOffset(buffer, position) > trustedEnd) return false
      isInOrder = batchBaseOffset(buffer, position) === segment.endOffset
      if (isInOrder) segment.add(buffer, position, indexIntervalBytes)
      return isInOrder && segment.endOffset < trustedEnd
    }
    await segment.file.use((file) =>
      walkHeadersAndMarkers(file, segment.logPath, segment.byteLength, this.#fileBytes.get(segment)!, add),
    )
    return isInOrder
  }

  /**
   * Validates all batches from the given segment and position to the log end, and truncates an unacknowledged
   * torn write.
   */
  async #scan(firstIndex: number, firstPosition: number): Promise<'intact' | 'truncated' | 'damaged'> {
    for (let index = firstIndex; index < this.#segments.length; index++) {
      const segment = this.#segments[index]!
      if (!segment.isOnDisk) continue
      const fileBytes = this.#fileBytes.get(segment)!
      const start = index === firstIndex ? firstPosition : 0
      if (start === 0) segment.reset()
      const previous = this.#segments[index - 1]
      const overlaps = previous !== undefined && index > firstIndex && segment.baseOffset < previous.endOffset
      const result = overlaps
        ? { position: 0, error: 'bad-offset' as const }
        : await this.#scanSegment(segment, start, fileBytes, this.#segments[index + 1]?.baseOffset)
      this.#scannedBytes += result.position - start
      const { group } = this.#request
      // A killed process may have truncated or removed files in the page cache only.
      const isUnsynced = result.position > start || group === null || group.pendingTruncationOffset !== null
      this.#needsDirectorySync ||= isUnsynced || result.position === 0
      if (result.error !== null) return this.#handleScanError(index, result.position, result.error)
      if (isUnsynced) await segment.file.sync()
      if (index < this.#segments.length - 1)
        await this.#sealSegment(segment, this.#segments[index + 1]!.baseOffset)
    }
    return this.#checkEndAgainstClaim()
  }

  async #scanSegment(
    segment: Segment,
    start: number,
    fileBytes: number,
    endOffset: number | undefined,
  ): Promise<{ position: number; error: ScanErrorKind | null }> {
    const { group, config } = this.#request
    const rules: SegmentScanOptions = {
      expectedOffset: segment.endOffset,
      // Compaction can leave offset gaps in any segment but the last.
      allowsGaps: group === null || endOffset !== undefined,
      endOffset,
      isEpochValid: (baseOffset, epoch) => this.#isEpochValid(group, baseOffset, epoch),
      onValidBatch: (buffer, position) => {
        segment.add(buffer, position, config.indexIntervalBytes)
        if (group !== null) return
        this.#recordEpoch(batchLeaderEpoch(buffer, position), batchBaseOffset(buffer, position))
        if (batchIsControl(buffer, position)) this.#summaries.recordTransactionMarker(segment.baseOffset)
      },
      // An import scans all segments. A failed fsync stops a broker before it creates the next one.
      shouldRewrite: group !== null || endOffset === undefined,
      pendingTruncationOffset: group?.pendingTruncationOffset ?? null,
    }
    return segment.file.use((file) => scanSegment(file, start, fileBytes, rules))
  }

  #isEpochValid(group: JournalGroup | null, baseOffset: number, epoch: number): boolean {
    if (group !== null) return group.marks.isValidEpochAt(epoch, baseOffset)
    return epoch >= (this.#epochs.at(-1)?.epoch ?? -1)
  }

  #recordEpoch(epoch: number, startOffset: number): void {
    const last = this.#epochs.at(-1)
    if (last === undefined || last.epoch < epoch) this.#epochs.push({ epoch, startOffset })
  }

  /**
   * Seals a scanned segment that is not the last. In an imported compacted log, first fills the gap up to
   * `nextOffset`.
   */
  async #sealSegment(segment: Segment, nextOffset: number): Promise<void> {
    const { group, cleanedEnd, config } = this.#request
    const isCompactedImport = group === null && cleanedEnd !== null
    if (
      isCompactedImport &&
      segment.endOffset < nextOffset &&
      nextOffset - segment.baseOffset <= SEGMENT_OFFSETS_MAX
    ) {
      if (this.#epochs.length === 0) this.#recordEpoch(0, segment.endOffset)
      await fillImportedGap(segment, nextOffset, this.#epochs.at(-1)!.epoch, config.indexIntervalBytes)
    }
    await segment.seal(true)
    this.#context.segmentCache.touch(segment)
  }

  #endPosition(segment: Segment): LogPosition {
    const { group } = this.#request
    const { endOffset } = segment
    if (group === null) return { term: this.#epochs.at(-1)?.epoch ?? 0, minor: 0, offset: endOffset }
    // Records below the log start offset do not count as lost.
    return group.marks.positionAt(Math.max(endOffset, group.startOffset))
  }

  #decideRecovery(
    segment: Segment,
    scanError: ScanErrorKind | null,
    lastValidEndOffset: number | null,
    hasZeroBlock: boolean,
  ): RecoveryDecision {
    return decideRecovery({
      end: this.#endPosition(segment),
      error: scanError,
      lastValidEndOffset,
      hasZeroBlock,
      claim: this.#request.group?.claim ?? null,
      wasCleanShutdown: this.#request.wasCleanShutdown && this.#request.group !== null,
    })
  }

  #checkEndAgainstClaim(): 'intact' | 'damaged' {
    const last = this.#segments.at(-1)!
    const decision = this.#decideRecovery(last, null, null, false)
    if (decision.kind !== 'damaged') return 'intact'
    this.#markDamaged(last, last.byteLength, decision.reason, decision.claim)
    return 'damaged'
  }

  async #handleScanError(
    index: number,
    position: number,
    scanError: ScanErrorKind,
  ): Promise<'intact' | 'truncated' | 'damaged'> {
    const segment = this.#segments[index]!
    const fileBytes = this.#fileBytes.get(segment)!
    const mayBePreallocated = scanError === 'zeros' && index === this.#segments.length - 1
    if (
      mayBePreallocated &&
      (await segment.file.use((file) => isZeroFilledFrom(file, position, fileBytes)))
    ) {
      const outcome = this.#checkEndAgainstClaim()
      if (outcome === 'damaged') return outcome
      await segment.truncateFiles()
      await segment.file.sync()
      return outcome
    }
    if (scanError === 'past-truncation') return this.#truncateAt(index, position)
    // Batches of a term that the journal does not contain were never acknowledged.
    const epochMax = this.#request.group?.marks.last().term
    const search = (target: Segment, from: number) =>
      target.file.use((file) =>
        findValidBatches(file, from, this.#fileBytes.get(target)!, segment.endOffset, false, epochMax),
      )
    let { lastValidEndOffset, hasZeroBlock } = await search(segment, position)
    for (const later of this.#segments.slice(index + 1)) {
      if (lastValidEndOffset !== null) lastValidEndOffset = Math.min(lastValidEndOffset, later.baseOffset)
      const result = await search(later, 0)
      if (result.lastValidEndOffset === null) continue
      lastValidEndOffset = Math.max(lastValidEndOffset ?? 0, result.lastValidEndOffset)
      // A segment is fsynced before the next is created, so this cannot be a torn write.
      hasZeroBlock = false
    }
    const decision = this.#decideRecovery(segment, scanError, lastValidEndOffset, hasZeroBlock)
    if (decision.kind === 'damaged') {
      this.#markDamaged(segment, position, `${scanError}: ${decision.reason}`, decision.claim)
      for (const later of this.#segments.splice(index + 1)) later.file.closeFile()
      return 'damaged'
    }
    await this.#request.offline?.beforeTruncation?.({
      segments: this.#segments
        .slice(index)
        .map((each) => ({ path: each.logPath, byteLength: this.#fileBytes.get(each)! })),
      position,
      dropsSegment: position === 0 && index > 0,
      error: scanError,
    })
    return this.#truncateAt(index, position)
  }

  /** Truncates the log at file `position` in the segment at `index`. */
  async #truncateAt(index: number, position: number): Promise<'truncated'> {
    const segment = this.#segments[index]!
    this.#truncatedBytes = this.#fileBytes.get(segment)! - position
    const dropsSegment = position === 0 && index > 0
    await this.#journalTruncation(this.#segments[dropsSegment ? index - 1 : index]!)
    if (dropsSegment) return this.#dropSegmentsFrom(index)
    await this.#removeSegments(index + 1)
    await segment.truncateFiles()
    await segment.file.sync()
    return 'truncated'
  }

  /** Lets the next startup sync the truncation, if this process is killed before its own fsync. */
  async #journalTruncation(last: Segment): Promise<void> {
    const { journal } = this.#context
    const { group } = this.#request
    if (group === null || group.pendingTruncationOffset !== null) return
    const change = { keep: this.#endPosition(last), append: [], truncatesBatches: true, keepsClaim: true }
    const lsn = journal.append({ type: 'marks', ref: group.ref, ...change })
    // The truncation may free the disk space that the journal waits for.
    await journal.durableUnlessFull(lsn).catch(ignoreResourceExhaustion)
  }

  /** Deletes the segments from `index` on, and makes the preceding segment active. */
  async #dropSegmentsFrom(index: number): Promise<'truncated'> {
    await this.#removeSegments(index)
    await this.#context.fileSystem.syncDirectory(this.#request.path)
    const last = this.#segments.at(-1)!
    this.#context.segmentCache.remove(last)
    await this.#openActiveSegment(last, last.byteLength)
    return 'truncated'
  }

  /**
   * Marks the log as damaged because the records between the log start offset and its first segment are lost.
   */
  #markStartMissing(group: JournalGroup, firstBase: number): void {
    const end = this.#endPosition(this.#segments.at(-1)!)
    const claim = group.claim !== null && comparePositions(group.claim, end) > 0 ? group.claim : end
    this.#markDamaged(this.#segments[0]!, 0, `records before offset ${firstBase} are missing`, claim)
  }

  #markDamaged(segment: Segment, position: number, reason: string, claim: LogPosition): void {
    this.#damage = new StorageError('corrupt', segment.logPath, reason, { position })
    // Valid batches after the damage may have a later term than the claim, and Raft elections compare terms
    // first.
    const marks = this.#request.group?.marks
    const { term, minor } = marks?.at(marks.indexAt(claim.offset - 1)) ?? claim
    const last = { term, minor, offset: claim.offset }
    this.#damageClaim = comparePositions(last, claim) > 0 ? last : claim
  }

  #dropMarksBeyondEnd(group: JournalGroup): void {
    const last = this.#segments.at(-1)!
    if (group.marks.last().startOffset <= last.endOffset) return
    const keep = this.#endPosition(last)
    const options = { truncatesBatches: false, keepsClaim: false }
    this.#context.journal.append({ type: 'marks', ref: group.ref, keep, append: [], ...options })
  }
}
