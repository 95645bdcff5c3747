import { assert } from '../../base/assert.ts'
import {
  BATCH_HEADER_BYTES,
  batchAttributes,
  batchBaseOffset,
  batchBytes,
  batchLeaderEpoch,
  batchNextOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  checkBatchCrc,
  checkBatchShape,
} from '../../protocol/record-batch.ts'
import { wholeBatchesIn } from '../../protocol/record-batch-run.ts'
import { CLEANED_SUFFIX } from '../files/file-names.ts'
import { type OpenFile, writeFully } from '../files/file-system.ts'
import { asStorageError, isLack } from '../files/storage-error.ts'
import { emptyBatches } from '../log/empty-batches.ts'
import type { Log } from '../log/log.ts'
import { Segment } from '../log/segment.ts'
import { scanSegment, searchBeyond } from './log-scan.ts'

/** Bytes that are copied in one turn of the event loop, and the pause behind them. */
const SLICE_BYTES = 1048576
const PAUSE_MS = 20
/** The suffix of the new file while it is written; a start removes it. */
const MENDED_SUFFIX = '.mended.tmp'

/**
 * Another copy of the log: resolves to whole committed batches, one behind the other, from the one that begins at `from` on, or where
 * that copy starts, and none beyond `to`; null: it has none for now; empty: there are none any more. They are to be checked.
 */
export type BatchSource = (from: number, to: number) => Promise<Buffer | null>

/**
 * The result of a mend. whole: every batch of the segment is what it was. unavailable: no source had the batches that are broken.
 * gone: the segment, or the log, is not there any more. needs-copy: the whole log must be copied (ADR 44), because an
 * operator has discarded the records on another replica, or because the producer state may come from a corrupt header.
 */
type MendOutcome = 'whole' | 'unavailable' | 'gone' | 'needs-copy'

/**
 * Puts a new file in the place of a segment of which the disk has changed something: a copy, with the batches that are broken taken
 * from other replicas. What is committed is the same everywhere, except in a compacted log: there, the
 * whole segment is fetched from sources that use `readForRepair` (ADR 44). The old file stays as it is until the new one is on stable storage. @throws StorageError
 */
export class SegmentMend {
  /** Bytes that were taken from others. */
  fetchedBytes = 0
  #needsCopy = false
  readonly #isCompacted: boolean
  readonly #canCopy: boolean
  #hasGaps = false
  readonly #log: Log
  readonly #segment: Segment
  readonly #sources: readonly BatchSource[]
  readonly #isStopped: () => boolean
  readonly #fresh: Segment
  constructor(
    log: Log,
    segment: Segment,
    options: {
      readonly sources: readonly BatchSource[]
      readonly isStopped: () => boolean
      readonly isCompacted?: boolean
      /** False for the metadata log, which has no transactions and cannot be copied again while the broker runs. */
      readonly canCopy?: boolean
    },
  ) {
    this.#canCopy = options.canCopy ?? true
    this.#isCompacted = options.isCompacted ?? false
    assert(
      this.#isCompacted || log.cleanedEnd === null,
      'a compacted log needs sources that use readForRepair',
    )
    this.#log = log
    this.#segment = segment
    this.#sources = options.sources
    this.#isStopped = options.isStopped
    const { fileSystem, openFiles } = log.batches.context
    this.#fresh = new Segment({
      ...{ fileSystem, openFiles, directory: log.path, isOnDisk: false, summaries: log.batches.summaries },
      baseOffset: segment.baseOffset,
      createdMs: segment.createdMs,
      jitterMs: segment.jitterMs,
    })
  }

  async run(): Promise<MendOutcome> {
    if (this.#isGone) return 'gone'
    const path = `${this.#segment.logPath}${MENDED_SUFFIX}`
    const fresh = this.#fresh
    const file = await fresh.file.openElsewhere(path)
    let isTaken = false
    try {
      if (!(await this.#copy(file)))
        return this.#isGone ? 'gone' : this.#needsCopy ? 'needs-copy' : 'unavailable'
      await this.#changing(() => file.sync())
      if (this.#isCompacted && !(await this.#markDirty())) return 'unavailable'
      const { batches } = this.#log
      if (this.#hasGaps) await batches.context.journal.durable(batches.allowGaps())
      fresh.file.takeOver(file)
      isTaken = await this.#swap(path)
      return isTaken ? 'whole' : 'gone'
    } finally {
      if (!isTaken) await this.#discard(file, path)
    }
  }

  get #isGone(): boolean {
    const { batches } = this.#log
    const refusal = this.#log.refusal()
    if (this.#isStopped() || refusal === 'closed' || refusal === 'failed' || batches.isCutting) return true
    return !batches.segments.list.includes(this.#segment)
  }

  /**
   * Makes compaction process the segment again: it may hold values that this replica had already removed. Resolves to false
   * if this replica may have purged the tombstones of such values.
   */
  async #markDirty(): Promise<boolean> {
    const { batches } = this.#log
    const { journal } = batches.context
    const { baseOffset } = this.#segment
    if (this.#isGone) return false
    batches.allowGaps()
    const endOffset = Math.min(batches.cleanedEnd!, baseOffset)
    batches.cleanedEnd = endOffset
    await journal.durableUnlessFull(journal.append({ type: 'cleaned', ref: batches.group.ref, endOffset }))
    return batches.purgedEnd <= Math.max(baseOffset, batches.startOffset)
  }

  /** Copies what is whole, and fetches the rest. False: the new file is not what the old one was. */
  async #copy(file: OpenFile): Promise<boolean> {
    const { byteLength, endOffset } = this.#segment
    if (this.#isCompacted) return await this.#fetch(file, endOffset)
    for (let position = 0; position < byteLength; ) {
      if (this.#isGone) return false
      const next = await this.#segment.file.use((old) => this.#copySlice(old, file, position))
      position = next.position
      if (next.missingTo !== null && !(await this.#fetch(file, next.missingTo, next.damagedHeader)))
        return false
      await this.#pause()
    }
    // The file may have been lost, or truncated at a batch boundary.
    if (this.#fresh.endOffset < endOffset && !(await this.#fetch(file, endOffset))) return false
    return this.#fresh.endOffset === endOffset
  }

  /** Copies whole batches from `position` on. Resolves to where it goes on, and up to which offset they are missing before that. */
  async #copySlice(
    old: OpenFile,
    file: OpenFile,
    position: number,
  ): Promise<{ position: number; missingTo: number | null; damagedHeader?: Buffer }> {
    const { byteLength, endOffset } = this.#segment
    const fresh = this.#fresh
    const copied: Buffer[] = []
    const written = fresh.byteLength
    const scan = await scanSegment(old, position, byteLength, {
      expectedOffset: fresh.endOffset,
      allowsGaps: false,
      epochFits: (baseOffset, epoch) => this.#log.marks.allows(epoch, baseOffset),
      rewrites: false,
      stopsAt: Math.min(byteLength, position + SLICE_BYTES),
      accept: (buffer, at) => {
        copied.push(Buffer.from(buffer.subarray(at, at + batchBytes(buffer, at))))
        this.#add(buffer, at)
      },
    })
    if (copied.length > 0) await this.#changing(() => writeFully(file, copied, written))
    if (scan.fault === null) return { position: scan.position, missingTo: null }
    const beyond = await searchBeyond(old, scan.position + 1, byteLength, fresh.endOffset, true)
    const damagedHeader = Buffer.alloc(BATCH_HEADER_BYTES)
    if (scan.fault === 'bad-crc') await old.read(damagedHeader, scan.position)
    return {
      position: beyond.firstPosition ?? byteLength,
      missingTo: beyond.firstOffset ?? endOffset,
      damagedHeader,
    }
  }

  /** Gets the batches before `to` from the first source that has them. */
  async #fetch(file: OpenFile, to: number, damagedHeader?: Buffer): Promise<boolean> {
    if (to > this.#log.highWatermark) return false
    while (this.#fresh.endOffset < to) {
      if (this.#isGone) return false
      const batches = await (this.#isCompacted ? this.#fetchCompacted(to) : this.#fetchNext(to))
      if (batches === null) return false
      this.#needsCopy =
        this.#canCopy && damagedHeader !== undefined && hasOtherProducer(damagedHeader, batches[0]!)
      if (this.#needsCopy) return false
      const written = this.#fresh.byteLength
      for (const bytes of batches) {
        for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) this.#add(bytes, at)
        this.fetchedBytes += bytes.length
      }
      await this.#changing(() => writeFully(file, batches, written))
      if (this.#isCompacted) await this.#pause()
    }
    return true
  }

  /** Resolves to null if no source has the next batch. Empty batches replace records below the log start offset. */
  async #fetchNext(to: number): Promise<readonly Buffer[] | null> {
    const from = this.#fresh.endOffset
    const { startOffset, marks } = this.#log
    if (to <= startOffset) return emptyBatches(marks, from, to)
    let goneTo = to + 1
    for (const source of this.#sources) {
      const bytes = await source(from, to)
      if (bytes === null) continue
      const whole = this.#wholePart(bytes, to)
      const first = whole.length > 0 ? batchBaseOffset(whole, 0) : bytes.length === 0 ? to : -1
      if (first === from) return [whole]
      if (first > from && first <= startOffset) return emptyBatches(marks, from, first)
      if (first > from) goneTo = Math.min(goneTo, first)
    }
    this.#needsCopy = this.#canCopy && goneTo <= to
    if (goneTo > to || this.#needsCopy) return null
    this.#hasGaps = true
    return emptyBatches(marks, from, goneTo)
  }

  /** Like `fetchNext`, but gaps are expected. Empty batches fill a gap at the start or the end. */
  async #fetchCompacted(to: number): Promise<readonly Buffer[] | null> {
    const from = this.#fresh.endOffset
    const { startOffset, marks } = this.#log
    if (to <= startOffset) return emptyBatches(marks, from, to)
    for (const source of this.#sources) {
      const bytes = await source(Math.max(from, startOffset), to)
      if (bytes === null) continue
      if (bytes.length === 0) return emptyBatches(marks, from, to)
      if (wholeBatchesIn(bytes, 0, bytes.length, { from, to, epoch: null }).position < bytes.length) continue
      let isInPlace = batchBaseOffset(bytes, 0) >= from
      for (let at = 0; at < bytes.length; at += batchBytes(bytes, at))
        isInPlace &&= marks.allows(batchLeaderEpoch(bytes, at), batchBaseOffset(bytes, at))
      if (isInPlace) return [...emptyBatches(marks, from, batchBaseOffset(bytes, 0)), bytes]
    }
    return null
  }

  /** The batches up to the first one that is not as it was written: CRC and epoch prove it, and that no record was taken out. */
  #wholePart(bytes: Buffer, to: number): Buffer {
    let at = 0
    let expected = -1
    while (at < bytes.length && checkBatchShape(bytes, at, bytes.length) === null) {
      const base = batchBaseOffset(bytes, at)
      const next = batchNextOffset(bytes, at)
      const isInPlace =
        (base === expected || at === 0) && next <= to && batchRecordCount(bytes, at) === next - base
      if (!isInPlace || !this.#log.marks.allows(batchLeaderEpoch(bytes, at), base)) break
      if (!checkBatchCrc(bytes, at)) break
      expected = next
      at += batchBytes(bytes, at)
    }
    return bytes.subarray(0, at)
  }

  #add(buffer: Buffer, at: number): void {
    this.#fresh.add(buffer, at, this.#log.config.indexIntervalBytes)
  }

  #swap(path: string): Promise<boolean> {
    const { batches, config } = this.#log
    const { fileSystem } = batches.context
    return batches.segments.compact({
      old: [this.#segment],
      fresh: this.#fresh,
      deleteDelayMs: config.fileDeleteDelayMs,
      before: async () => {
        await fileSystem.rename(path, `${this.#segment.logPath}${CLEANED_SUFFIX}`)
        // It knows of places in the old file.
        batches.run.dropUpTo(this.#fresh.endOffset)
      },
      isStopped: this.#isStopped,
    })
  }

  async #discard(file: OpenFile, path: string): Promise<void> {
    const fresh = this.#fresh.file
    if (fresh.isOnDisk) {
      fresh.isPinned = false
      fresh.closeFile()
    } else await fresh.discard(file)
    // What can't be removed is at the next start.
    const { fileSystem } = this.#log.batches.context
    for (const left of [path, `${this.#segment.logPath}${CLEANED_SUFFIX}`])
      if (this.#log.refusal() === null) await fileSystem.unlink(left).catch(() => {})
  }

  /** A write that fails for more than a lack ends the directory. */
  async #changing(change: () => Promise<void>): Promise<void> {
    try {
      await change()
    } catch (error) {
      const failure = asStorageError(error, this.#segment.logPath)
      if (!isLack(failure) && this.#log.refusal() !== 'closed') this.#log.batches.context.health.fail(failure)
      throw failure
    }
  }

  #pause(): Promise<void> {
    const { environment } = this.#log.batches.context
    return new Promise((resolve) => void environment.setTimer(PAUSE_MS, resolve))
  }
}

/**
 * Whether a corrupt copy of `batch` differs in the header fields that decide its transaction. Startup replays those fields
 * without checking the CRC of the records.
 */
function hasOtherProducer(damaged: Buffer, batch: Buffer): boolean {
  if (batchBaseOffset(damaged, 0) !== batchBaseOffset(batch, 0)) return false
  if (batchBytes(damaged, 0) !== batchBytes(batch, 0)) return false
  return [batchAttributes, batchProducerId, batchProducerEpoch].some(
    (field) => field(damaged, 0) !== field(batch, 0),
  )
}
