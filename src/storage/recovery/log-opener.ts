import { comparePositions, type LogPosition } from '../../base/log-position.ts'
import {
  batchBaseOffset,
  batchIsControl,
  batchLeaderEpoch,
  batchNextOffset,
} from '../../protocol/record-batch.ts'
import { isUnreadable, StorageError } from '../files/storage-error.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { walkOutlines } from '../log/batch-walk.ts'
import { Log } from '../log/log.ts'
import type { LogConfig } from '../log/log-config.ts'
import type { LogContext, LogHooks } from '../log/log-context.ts'
import type { Segment } from '../log/segment.ts'
import { SegmentSummaries } from '../log/segment-summaries.ts'
import { isRoomFrom, type ScanRules, scanSegment, searchBeyond } from './log-scan.ts'
import { judgeScan, type ScanFault, type Verdict } from './recovery-table.ts'
import { fillImportedGap, SegmentListing } from './segment-listing.ts'

/** The most offsets that a segment can span. */
const SEGMENT_OFFSETS_MAX = 2 ** 31

/**
 * The result of opening a log. clean: closed in order, not scanned. whole: scanned, nothing wrong. cut: a torn write at
 * its end is gone. adopted: a copy of a Kafka directory, scanned from its start. damaged: see `fault`; it is readable up
 * to `endOffset`.
 */
export interface RecoveryReport {
  readonly topic: string
  readonly partition: number
  readonly outcome: 'clean' | 'whole' | 'cut' | 'adopted' | 'damaged'
  readonly endOffset: number
  readonly scannedBytes: number
  readonly cutBytes: number
  readonly fault: StorageError | null
}

/** An epoch that batches carry, and its first offset. */
export interface FoundEpoch {
  readonly epoch: number
  readonly startOffset: number
}

interface LogToOpen {
  readonly path: string
  readonly topic: string
  readonly partition: number
  readonly config: LogConfig
  readonly hooks: LogHooks
  /** null: the journal knows nothing of it, it comes from elsewhere. */
  readonly group: JournalGroup | null
  /** The log start offset of such a log, if its directory says so. */
  readonly startOffset: number | null
  /** Enters such a log into the journal, by what its batches say. */
  adopt(epochs: readonly FoundEpoch[], startOffset: number, endOffset: number): JournalGroup
  /** Whether the journal lists the log, but its directory does not exist. */
  readonly isMissing: boolean
  /** Whether the process before ended in order. */
  readonly wasClosed: boolean
  /** The offset up to which the log has been compacted; null: never. */
  readonly cleanedEnd: number | null
  /** The offset up to which Kafka or an older build may have purged tombstones and markers without a journal record. */
  readonly purgedEnd: number
}

/** Opens a log: finds its segments, makes sure of its end, and brings the hooks up to it. */
export async function openLog(
  context: LogContext,
  request: LogToOpen,
): Promise<{ log: Log; report: RecoveryReport }> {
  return new LogOpening(context, request).run()
}

class LogOpening {
  readonly #context: LogContext
  readonly #request: LogToOpen
  readonly #segments: Segment[] = []
  readonly #summaries: SegmentSummaries
  readonly #listing: SegmentListing
  #fileBytes = new Map<Segment, number>()
  readonly #epochs: FoundEpoch[] = []
  /** The names in the directory; null: it has been changed since they were read. */
  #names: readonly string[] | null = null
  #scannedBytes = 0
  /** A file has more than was known to be on the disk, or nothing that says whether its name is. */
  #hasUnsynced = false
  #cutBytes = 0
  #fault: StorageError | null = null
  /** The log position that a damaged log has once claimed to hold. */
  #owed: LogPosition | null = null

  constructor(context: LogContext, request: LogToOpen) {
    this.#context = context
    this.#request = request
    this.#summaries = new SegmentSummaries(context.journal, request.group)
    this.#listing = new SegmentListing(context, request.path, this.#summaries)
  }

  async run(): Promise<{ log: Log; report: RecoveryReport }> {
    const { group, path, isMissing } = this.#request
    if (isMissing) {
      this.#openMissing(group!)
      return this.#finish(group!, 'damaged')
    }
    const { journal } = this.#context
    await this.#listSegments()
    if (group?.isResetting) {
      await this.#removeSegments(0)
      await this.#context.fileSystem.syncDirectory(path)
    }
    const startOffset = group?.startOffset ?? this.#request.startOffset ?? this.#segments[0]?.baseOffset ?? 0
    await this.#removeBelow(startOffset)
    if (group !== null) await this.#listing.recreateFirst(this.#segments, this.#fileBytes, group)
    const firstBase = this.#segments[0]?.baseOffset ?? startOffset
    if (this.#segments.length === 0) this.#segments.push(this.#listing.create(startOffset))
    const outcome = await this.#recover()
    if (group !== null && this.#fault === null && this.#segments.at(-1)!.endOffset < startOffset) {
      // The first batch, whose first records were deleted before it came, was not written whole.
      await this.#removeSegments(0)
      this.#segments.push(this.#listing.create(startOffset))
    }
    await this.#listing.markGaps(this.#segments, group?.segments.keys() ?? [])
    if (group !== null && firstBase > startOffset) this.#missingBefore(group, firstBase)
    const isAsKnown =
      this.#names !== null && (outcome === 'clean' || (outcome === 'whole' && !this.#hasUnsynced))
    if (!isAsKnown) await this.#context.fileSystem.syncDirectory(path)
    const owned = group ?? this.#request.adopt(this.#epochs, startOffset, this.#segments.at(-1)!.endOffset)
    if (group !== null && this.#fault === null) this.#dropMarksBeyondEnd(group)
    // Not before the files have followed: a start that ends here is to be repeated.
    if (group !== null && (group.isResetting || group.cutOffset !== null))
      journal.append({ type: 'log-start', ref: group.ref, startOffset: group.startOffset })
    this.#summaries.attach(owned)
    if (this.#fault === null) this.#summaries.retain(this.#segments.map(({ baseOffset }) => baseOffset))
    return this.#finish(owned, outcome)
  }

  async #finish(
    owned: JournalGroup,
    outcome: RecoveryReport['outcome'],
  ): Promise<{ log: Log; report: RecoveryReport }> {
    const { path, config, hooks, topic, partition } = this.#request
    // What is missing stays claimed: the next start finds the same, whatever the file is by then.
    this.#noteDamage(owned)
    const log = new Log(this.#context, {
      path,
      group: owned,
      segments: this.#segments,
      summaries: this.#summaries,
      config,
      hooks,
      damage: this.#fault,
      cleanedEnd: this.#request.cleanedEnd,
    })
    log.batches.raisePurgedEnd(Math.min(this.#request.purgedEnd, log.endOffset))
    await this.#restoreState(log)
    const { endOffset } = log
    const fault = log.damage
    const report = { topic, partition, endOffset, scannedBytes: this.#scannedBytes, cutBytes: this.#cutBytes }
    return { log, report: { ...report, outcome: fault === null ? outcome : 'damaged', fault } }
  }

  /** Restores the state that follows from the records. Where some can't be read it is not known: the log takes no others. */
  async #restoreState(log: Log): Promise<void> {
    try {
      await log.restoreState(this.#names)
    } catch (error) {
      if (!isUnreadable(error)) throw error
      log.replica.foundDamaged(error)
    }
  }

  #noteDamage({ ref, damagedFrom }: JournalGroup): void {
    const from = this.#owed === null ? null : this.#segments.at(-1)!.endOffset
    const claim = this.#owed ?? this.#end(this.#segments.at(-1)!)
    if (from !== damagedFrom) this.#context.journal.append({ type: 'damage', ref, from, claim })
  }

  async #listSegments(): Promise<void> {
    const { names, fileBytes } = await this.#listing.list()
    this.#names = names
    this.#fileBytes = fileBytes
    for (const segment of fileBytes.keys()) this.#segments.push(segment)
  }

  /** Opens a log whose directory is missing, as an empty and damaged log. The directory is not created. */
  #openMissing(group: JournalGroup): void {
    this.#names = []
    const segment = this.#listing.create(group.startOffset)
    this.#segments.push(segment)
    this.#fault = new StorageError('missing', this.#request.path, 'the partition directory is missing')
    this.#owed = group.claim ?? this.#end(segment)
  }

  /** Segments that retention let go, and whose files were not yet removed. */
  async #removeBelow(startOffset: number): Promise<void> {
    while (this.#segments.length > 1 && this.#segments[1]!.baseOffset <= startOffset) {
      this.#names = null
      const segment = this.#segments.shift()!
      await segment.markDeleted()
      await segment.unlinkDeleted()
    }
  }

  async #removeSegments(from: number): Promise<void> {
    this.#names = null
    for (const segment of this.#segments.splice(from)) {
      segment.file.closeFile()
      await segment.markDeleted()
      await segment.unlinkDeleted()
    }
  }

  async #recover(): Promise<RecoveryReport['outcome']> {
    const { group, wasClosed } = this.#request
    if (group === null) return (await this.#scan(0, 0)) === 'damaged' ? 'damaged' : 'adopted'
    if (wasClosed && (await this.#resumeClosed(group))) return 'clean'
    const claimedEnd = group.damagedFrom ?? group.claim?.offset ?? group.startOffset
    const trusted = Math.max(claimedEnd, group.startOffset)
    const first = await this.#firstToScan(trusted)
    return this.#scan(first.index, first.position)
  }

  /** Takes a log that was closed in order for what its claim says. Returns whether it is that. */
  async #resumeClosed(group: JournalGroup): Promise<boolean> {
    const last = this.#segments.at(-1)!
    try {
      await this.#describeSealed(this.#segments.length - 1)
      if (last.isOnDisk) await this.#resume(last, this.#fileBytes.get(last)!)
    } catch (error) {
      if (isUnreadable(error)) return false
      throw error
    }
    return last.endOffset === (group.claim?.offset ?? group.startOffset)
  }

  /** Learns what must be known of the segments before `end` without reading them. */
  async #describeSealed(end: number): Promise<void> {
    for (let index = 0; index < end; index++) {
      const segment = this.#segments[index]!
      const next = this.#segments[index + 1]!.baseOffset
      try {
        await segment.describe(this.#fileBytes.get(segment)!, next, this.#request.config.indexIntervalBytes)
      } catch (error) {
        if (!isUnreadable(error)) throw error
        const { message, position } = error
        this.#context.logger.error('failed to rebuild the missing index of a segment', {
          path: segment.logPath,
          position,
          error: message,
        })
      }
    }
  }

  /** Resumes at `byteLength`; an index that misleads is made anew. */
  async #resume(segment: Segment, byteLength: number): Promise<void> {
    const { indexIntervalBytes } = this.#request.config
    // Of an empty one there is nothing to be read.
    if (byteLength === 0) return segment.beginAnew()
    try {
      await segment.resume(byteLength, indexIntervalBytes)
    } catch (error) {
      if (!isUnreadable(error)) throw error
      await segment.rebuild(byteLength, indexIntervalBytes)
    }
  }

  /** The segment and the batch from which on nothing is known to be durable. */
  async #firstToScan(trustedEnd: number): Promise<{ index: number; position: number }> {
    let index = this.#segments.length - 1
    while (index > 0 && this.#segments[index]!.baseOffset >= trustedEnd) index--
    await this.#describeSealed(index)
    const segment = this.#segments[index]!
    if (segment.baseOffset >= trustedEnd || !segment.isOnDisk) return { index, position: 0 }
    return { index, position: await this.#trustedPosition(segment, trustedEnd) }
  }

  /** The end of the batches that lie wholly below `trustedEnd`; 0 where they are not what was claimed. */
  async #trustedPosition(segment: Segment, trustedEnd: number): Promise<number> {
    const { indexIntervalBytes } = this.#request.config
    segment.byteLength = this.#fileBytes.get(segment)!
    try {
      const index = segment.hasIndexFiles && (await segment.loadIndexFiles()) ? segment.offsetIndex : null
      const entry = index?.floorByOffset(trustedEnd - 1 - segment.baseOffset) ?? -1
      if (index === null || entry < 0) segment.beginAnew()
      else {
        const position = index.positionAt(entry)
        const relativeLast = index.lastAt(entry)
        await segment.truncateTo(position, indexIntervalBytes)
        if (!(await segment.isBatchAt(position, relativeLast))) return 0
      }
      return (await this.#addTrusted(segment, trustedEnd)) ? segment.byteLength : 0
    } catch (error) {
      if (isUnreadable(error)) return 0
      throw error
    }
  }

  /** Adds what the index had not been told of yet, by its headers. Returns whether they are those of one log. */
  async #addTrusted(segment: Segment, trustedEnd: number): Promise<boolean> {
    const { indexIntervalBytes } = this.#request.config
    let isInOrder = true
    const add = (buffer: Buffer, position: number): boolean => {
      if (batchNextOffset(buffer, position) > trustedEnd) return false
      isInOrder = batchBaseOffset(buffer, position) === segment.endOffset
      if (isInOrder) segment.add(buffer, position, indexIntervalBytes)
      return isInOrder && segment.endOffset < trustedEnd
    }
    await segment.file.use((file) =>
      walkOutlines(file, segment.logPath, segment.byteLength, this.#fileBytes.get(segment)!, add),
    )
    return isInOrder
  }

  /** Checks everything from there to the end, and cuts off what was never acknowledged. */
  async #scan(firstIndex: number, firstPosition: number): Promise<'whole' | 'cut' | 'damaged'> {
    for (let index = firstIndex; index < this.#segments.length; index++) {
      const segment = this.#segments[index]!
      if (!segment.isOnDisk) continue
      const fileBytes = this.#fileBytes.get(segment)!
      const start = index === firstIndex ? firstPosition : 0
      if (start === 0) segment.beginAnew()
      const before = this.#segments[index - 1]
      const overlaps = before !== undefined && index > firstIndex && segment.baseOffset < before.endOffset
      const found = overlaps
        ? { position: 0, fault: 'bad-offset' as const }
        : await this.#scanSegment(segment, start, fileBytes, this.#segments[index + 1]?.baseOffset)
      this.#scannedBytes += found.position - start
      this.#hasUnsynced ||= found.position > start || found.position === 0
      if (found.fault !== null) return this.#settle(index, found.position, found.fault)
      if (found.position > start) await segment.file.sync()
      if (index < this.#segments.length - 1)
        await this.#completeSegment(segment, this.#segments[index + 1]!.baseOffset)
    }
    return this.#settleWhole()
  }

  async #scanSegment(
    segment: Segment,
    start: number,
    fileBytes: number,
    endOffset: number | undefined,
  ): Promise<{ position: number; fault: ScanFault | null }> {
    const { group, config } = this.#request
    const rules: ScanRules = {
      expectedOffset: segment.endOffset,
      // Compaction leaves gaps, in segments that others follow.
      allowsGaps: group === null || endOffset !== undefined,
      endOffset,
      epochFits: (baseOffset, epoch) => this.#epochFits(group, baseOffset, epoch),
      accept: (buffer, position) => {
        segment.add(buffer, position, config.indexIntervalBytes)
        if (group !== null) return
        this.#noteEpoch(batchLeaderEpoch(buffer, position), batchBaseOffset(buffer, position))
        if (batchIsControl(buffer, position)) this.#summaries.foundMarker(segment.baseOffset)
      },
      rewrites: true,
      cutOffset: group?.cutOffset ?? null,
    }
    return segment.file.use((file) => scanSegment(file, start, fileBytes, rules))
  }

  #epochFits(group: JournalGroup | null, baseOffset: number, epoch: number): boolean {
    if (group !== null) return group.marks.allows(epoch, baseOffset)
    return epoch >= (this.#epochs.at(-1)?.epoch ?? -1)
  }

  #noteEpoch(epoch: number, startOffset: number): void {
    const last = this.#epochs.at(-1)
    if (last === undefined || last.epoch < epoch) this.#epochs.push({ epoch, startOffset })
  }

  /** Completes a segment that another follows. */
  async #completeSegment(segment: Segment, nextOffset: number): Promise<void> {
    const { group, cleanedEnd, config } = this.#request
    const isCompactedImport = group === null && cleanedEnd !== null
    if (
      isCompactedImport &&
      segment.endOffset < nextOffset &&
      nextOffset - segment.baseOffset <= SEGMENT_OFFSETS_MAX
    ) {
      if (this.#epochs.length === 0) this.#noteEpoch(0, segment.endOffset)
      await fillImportedGap(segment, nextOffset, this.#epochs.at(-1)!.epoch, config.indexIntervalBytes)
    }
    await segment.seal(true)
    this.#context.segmentCache.touch(segment)
  }

  #end(segment: Segment): LogPosition {
    const { group } = this.#request
    const { endOffset } = segment
    if (group === null) return { term: this.#epochs.at(-1)?.epoch ?? 0, minor: 0, offset: endOffset }
    // Nobody misses what lies before the start.
    const offset = Math.max(endOffset, group.startOffset)
    let index = group.marks.count - 1
    while (index > 0 && group.marks.at(index).startOffset > offset) index--
    const { term, minor } = group.marks.at(index)
    return { term, minor, offset }
  }

  #judge(segment: Segment, fault: ScanFault | null, beyond: number | null, hasZeroBlock: boolean): Verdict {
    return judgeScan({
      end: this.#end(segment),
      fault,
      validBeyond: beyond,
      hasZeroBlock,
      claim: this.#request.group?.claim ?? null,
      wasClosed: this.#request.wasClosed && this.#request.group !== null,
    })
  }

  #settleWhole(): 'whole' | 'damaged' {
    const last = this.#segments.at(-1)!
    const verdict = this.#judge(last, null, null, false)
    if (verdict.kind !== 'damaged') return 'whole'
    this.#damaged(last, last.byteLength, verdict.reason, verdict.claim)
    return 'damaged'
  }

  async #settle(index: number, position: number, fault: ScanFault): Promise<'whole' | 'cut' | 'damaged'> {
    const segment = this.#segments[index]!
    const fileBytes = this.#fileBytes.get(segment)!
    const isRoom = fault === 'zeros' && index === this.#segments.length - 1
    if (isRoom && (await segment.file.use((file) => isRoomFrom(file, position, fileBytes)))) {
      const outcome = this.#settleWhole()
      if (outcome === 'damaged') return outcome
      await segment.cutFiles()
      await segment.file.sync()
      return outcome
    }
    if (fault === 'cut-off') return this.#cutAt(index, position)
    // Where the journal does not know of a term none of its batches was ever acknowledged.
    const epochMax = this.#request.group?.marks.last().term
    const search = (where: Segment, from: number) =>
      where.file.use((file) =>
        searchBeyond(file, from, this.#fileBytes.get(where)!, segment.endOffset, false, epochMax),
      )
    let { validBeyond, hasZeroBlock } = await search(segment, position)
    for (const later of this.#segments.slice(index + 1)) {
      if (validBeyond !== null) validBeyond = Math.min(validBeyond, later.baseOffset)
      const found = await search(later, 0)
      if (found.validBeyond === null) continue
      validBeyond = Math.max(validBeyond ?? 0, found.validBeyond)
      // A segment is whole on the disk before the next is begun.
      hasZeroBlock = false
    }
    const verdict = this.#judge(segment, fault, validBeyond, hasZeroBlock)
    if (verdict.kind === 'damaged') {
      this.#damaged(segment, position, `${fault}: ${verdict.reason}`, verdict.claim)
      for (const later of this.#segments.splice(index + 1)) later.file.closeFile()
      return 'damaged'
    }
    return this.#cutAt(index, position)
  }

  /** Ends the log at a position in one of its segments. */
  async #cutAt(index: number, position: number): Promise<'cut'> {
    const segment = this.#segments[index]!
    this.#cutBytes = this.#fileBytes.get(segment)! - position
    if (position === 0 && index > 0) return this.#dropFrom(index)
    await this.#removeSegments(index + 1)
    await segment.cutFiles()
    await segment.file.sync()
    return 'cut'
  }

  /** Drops a segment of which nothing is left: the one before it takes appends. */
  async #dropFrom(index: number): Promise<'cut'> {
    await this.#removeSegments(index)
    await this.#context.fileSystem.syncDirectory(this.#request.path)
    const last = this.#segments.at(-1)!
    this.#context.segmentCache.forget(last)
    await this.#resume(last, last.byteLength)
    return 'cut'
  }

  /** The log starts before its first file: what was there is gone, whatever the rest is like. */
  #missingBefore(group: JournalGroup, firstBase: number): void {
    const end = this.#end(this.#segments.at(-1)!)
    const claim = group.claim !== null && comparePositions(group.claim, end) > 0 ? group.claim : end
    this.#damaged(this.#segments[0]!, 0, `records before offset ${firstBase} are missing`, claim)
  }

  #damaged(segment: Segment, position: number, reason: string, claim: LogPosition): void {
    this.#fault = new StorageError('corrupt', segment.logPath, reason, { position })
    // What is whole behind the damage may be of a later term than what was claimed: who votes compares terms first.
    const marks = this.#request.group?.marks
    const { term, minor } = marks?.at(marks.indexAt(claim.offset - 1)) ?? claim
    const last = { term, minor, offset: claim.offset }
    this.#owed = comparePositions(last, claim) > 0 ? last : claim
  }

  #dropMarksBeyondEnd(group: JournalGroup): void {
    const last = this.#segments.at(-1)!
    if (group.marks.last().startOffset <= last.endOffset) return
    const keep = this.#end(last)
    const how = { cutsBatches: false, keepsClaim: false }
    this.#context.journal.append({ type: 'marks', ref: group.ref, keep, append: [], ...how })
  }
}
