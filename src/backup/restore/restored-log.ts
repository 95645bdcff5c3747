import { encodeEndTransactionMarker } from '../../protocol/control-record.ts'
import {
  batchBaseOffset,
  batchLeaderEpoch,
  batchNextOffset,
  batchProducerId,
  batchRecordCount,
  isBatchCrcValid,
  stampBatch,
} from '../../protocol/record-batch.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { Mark } from '../../raft/model/term-marks.ts'
import type { ErasedRecords } from '../../storage/compaction/compaction-filter.ts'
import { eraseSegment } from '../../storage/erasure/erase-records.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { walkHeaders } from '../../storage/log/batch-header-scan.ts'
import type { Log } from '../../storage/log/log.ts'
import { addChecksums, batchChecksum, rangeChecksum } from '../../storage/log/range-checksum.ts'
import type { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'
import { BACKUP_EPOCH_MAX, type ManifestPartition } from '../repository/manifest.ts'
import { corruptPartitionError } from './backup-reader.ts'

/**
 * Minimum offset gap after a partition whose backup may miss the newest records. Without the gap, a consumer
 * group or built-in service that had read the lost records would skip new records. If the log's end offset is
 * larger, the gap has that size instead.
 */
const OFFSETS_SKIPPED_MIN = 1_000_000_000
/**
 * Maximum offset gap that a restore leaves after an incompletely backed-up partition. Bounds the number of
 * empty batches that fill the gap.
 */
const OFFSETS_SKIPPED_MAX = 2 ** 40

/**
 * Fills one partition's log from a series of backups. As in replication to a follower, batches and their
 * leader epochs are preserved.
 */
export class RestoredLog {
  readonly log: Log
  readonly producers: ProducerStateManager
  /** The range of the log that is durable and equal to a backup. */
  verified: ManifestPartition
  readonly #self: ReplicaId
  /** The requests that `erase` has last applied, and the offset that it has reached. */
  #erased: { readonly ids: ReadonlySet<string>; readonly endOffset: number } = {
    ids: new Set(),
    endOffset: 0,
  }

  /** `log` must have `self` as its only Raft voter, and hooks that update `producers`. */
  constructor(log: Log, producers: ProducerStateManager, verified: ManifestPartition, self: ReplicaId) {
    this.log = log
    this.producers = producers
    this.verified = verified
    this.#self = self
  }

  get #isEmpty(): boolean {
    return this.log.sizeBytes === 0
  }

  #termMark(term: number, startOffset: number): Mark {
    return { term, minor: 0, startOffset, voters: [this.#self], oldVoters: null }
  }

  /** Returns false if the log is damaged, or `entry` does not continue its history without a gap. */
  canContinueWith({ packOrderMin, startOffset, endOffset }: ManifestPartition): boolean {
    const { log, verified } = this
    if (log.damage !== null || log.corruptRanges.count > 0 || packOrderMin !== verified.packOrderMin)
      return false
    if (startOffset < Math.max(verified.startOffset, log.startOffset)) return false
    return this.#isEmpty || (startOffset <= log.endOffset && log.endOffset <= endOffset)
  }

  /** Returns the first offset of `entry` that the log still needs. */
  firstNeededOffset({ startOffset, checksum }: ManifestPartition): number {
    // A compacted range can end without records.
    return Math.max(startOffset, this.log.endOffset, checksum === null ? 0 : this.verified.endOffset)
  }

  /**
   * Appends a batch of `entry` that has passed `validateBatchHeader`, unless the log does not need it. The
   * buffer is retained until it is written.
   * @throws StoreError `corrupt` if the batch is invalid, out of order or out of range
   */
  async append(batch: Buffer, entry: ManifestPartition): Promise<void> {
    const { log } = this
    const { startOffset, endOffset } = entry
    const nextOffset = batchNextOffset(batch, 0)
    if (!isBatchCrcValid(batch, 0)) throw corruptPartitionError(entry, 'a record batch is invalid')
    // Replicas fill their gaps differently, and the log fills its own.
    if (batchRecordCount(batch, 0) === 0 && batchProducerId(batch, 0) < 0) return
    if (nextOffset <= Math.max(startOffset, log.endOffset)) return
    // Checked before the append, which fills the gap up to the batch.
    if (nextOffset > endOffset)
      throw corruptPartitionError(entry, `the log ends at offset ${nextOffset} instead of ${endOffset}`)
    const epoch = batchLeaderEpoch(batch, 0)
    if (epoch < 0 || epoch > BACKUP_EPOCH_MAX)
      throw corruptPartitionError(entry, 'a record batch has an invalid leader epoch')
    if (this.#isEmpty && startOffset > 0)
      await log.replica.resetTo(this.#termMark(epoch, startOffset), startOffset)
    const { term } = log.marks.last()
    if (epoch < term || (batchBaseOffset(batch, 0) < log.endOffset && !this.#isEmpty))
      throw corruptPartitionError(entry, 'a record batch is out of order')
    if (epoch > term) log.replica.appendMark(this.#termMark(epoch, log.endOffset), false)
    this.#copyMirroredEnd(entry)
    this.#appendAndTrack(batch)
  }

  /** Records which batches come from another cluster, so that a replay derives the same producer state. */
  #copyMirroredEnd({ mirroredEnd }: ManifestPartition): void {
    const { marks, replica, endOffset } = this.log
    const last = marks.last()
    if (mirroredEnd !== undefined && mirroredEnd !== last.mirroredEnd)
      replica.appendMark({ ...last, minor: last.minor + 1, startOffset: endOffset, mirroredEnd }, false)
  }

  #appendAndTrack(batch: Buffer): void {
    this.log.append(batch)
    const aborted = this.log.batches.snapshots.hooks.visit(batch, 0, this.log.marks.mirroredEnd)
    if (aborted !== null) this.log.addAbortedTransaction(aborted)
  }

  /**
   * Returns whether the log, with all batches of `entry` written, differs from it, as it does after a
   * compaction. Reads only the headers of the batches by which `entry` and `verified` differ.
   */
  async differsFrom({ startOffset, checksum }: ManifestPartition): Promise<boolean> {
    const { log, verified } = this
    if (checksum === null) return false
    if (this.#isEmpty) return checksum !== 0
    const from = Math.max(verified.endOffset, startOffset)
    const deleted = await rangeChecksum(
      log,
      verified.startOffset,
      Math.min(startOffset, verified.endOffset),
      () => false,
    )
    let sum = addChecksums(verified.checksum ?? 0, -(deleted ?? 0))
    const add = (buffer: Buffer, position: number): void => {
      if (batchNextOffset(buffer, position) > from) sum = addChecksums(sum, batchChecksum(buffer, position))
    }
    await log.forEachBatchFrom(from, add, walkHeaders)
    return sum !== checksum
  }

  /** Deletes the records below the start of the verified range. */
  async trim(): Promise<void> {
    const { log, verified } = this
    if (this.#isEmpty || verified.startOffset <= log.startOffset) return
    log.highWatermark = verified.startOffset
    await log.advanceStartTo(verified.startOffset)
  }

  /**
   * Removes the records of the erasure requests `ids`, unless that is done. `verified` keeps the backup's checksum, so the
   * log is copied again only when the leader has erased them too.
   */
  async erase(ids: ReadonlySet<string>, records: ErasedRecords | null, onStep: () => void): Promise<void> {
    const endOffset = Math.min(records?.endOffset ?? 0, this.log.endOffset)
    if (records === null) return
    if (endOffset <= this.#erased.endOffset && [...ids].every((id) => this.#erased.ids.has(id))) return
    await this.#rewrite({ ...records, endOffset }, onStep)
    this.#erased = { ids, endOffset }
  }

  /** Removes the records below the log's start that its files still hold. */
  sweep(onStep: () => void): Promise<void> {
    const endOffset = this.log.startOffset
    return this.#rewrite({ endOffset, cost: 1, isErased: ({ offset }) => offset < endOffset }, onStep)
  }

  async #rewrite(records: ErasedRecords, onStep: () => void): Promise<void> {
    const { log } = this
    if (records.endOffset === 0) return
    log.highWatermark = log.endOffset
    const options = { bytesPerSecondMax: Number.POSITIVE_INFINITY, isStopped: () => false }
    for (let offset = log.batches.segments.list[0]!.baseOffset; offset < records.endOffset; ) {
      onStep()
      await log.flushUnlessFull()
      const { endOffset } = await eraseSegment(log, offset, records, options)
      if (endOffset === offset)
        throw (
          log.damage ??
          new StorageError('no-space', log.path, 'failed to rewrite a segment without its erased records')
        )
      offset = endOffset
    }
    await log.batches.segments.unlinkDeletedNow()
  }

  /** Extends the log to the end of the verified range, and starts the Raft term `term`. Can be repeated. */
  async finish(term: number): Promise<void> {
    const { log, verified } = this
    const { startOffset, endOffset, leaderEpoch } = verified
    if (log.marks.last().term === term) return
    await this.trim()
    if (this.#isEmpty && startOffset > 0)
      await log.replica.resetTo(this.#termMark(leaderEpoch, startOffset), startOffset)
    this.#copyMirroredEnd(verified)
    // Compaction removed the records at the end of the range.
    if (log.endOffset < endOffset) log.fillGapTo(endOffset)
    if (verified.isBehind) this.#abortTransactionsAndSkipOffsets()
    if (log.marks.last().term > term)
      throw corruptPartitionError(verified, 'a record batch has an invalid leader epoch')
    log.replica.setHardState({ term, votedFor: null })
    log.replica.appendMark(this.#termMark(term, log.endOffset), false)
  }

  /**
   * Finishes a log whose backup may miss the newest records. Aborts its open transactions, because the
   * coordinator may have completed them and will not resend the markers. Then skips the offsets that
   * consumers may already have seen.
   */
  #abortTransactionsAndSkipOffsets(): void {
    const { log, producers } = this
    const open = [...producers.entries()].filter(({ producerId }) => producers.hasOpenTransaction(producerId))
    for (const { producerId, producerEpoch, timestampMs: timestamp } of open) {
      const marker = { producerId, producerEpoch, timestamp, coordinatorEpoch: 0, committed: false }
      const batch = encodeEndTransactionMarker(marker)
      stampBatch(batch, 0, log.endOffset, log.marks.last().term)
      this.#appendAndTrack(batch)
    }
    const { endOffset } = this.verified
    const skippedEnd = endOffset + Math.min(OFFSETS_SKIPPED_MAX, Math.max(OFFSETS_SKIPPED_MIN, endOffset))
    if (log.endOffset < skippedEnd) log.fillGapTo(skippedEnd)
  }
}
