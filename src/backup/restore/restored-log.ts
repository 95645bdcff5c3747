import { encodeEndTransactionMarker } from '../../protocol/control-record.ts'
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchNextOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  isBatchCrcValid,
  stampBatch,
} from '../../protocol/record-batch.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { Mark } from '../../raft/model/term-marks.ts'
import type { Log, LogHooks } from '../../storage/log/log.ts'
import { BACKUP_EPOCH_MAX, type ManifestPartition } from '../repository/manifest.ts'
import { StoreError } from '../store/object-store.ts'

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

/** A transaction that has no commit or abort marker yet. */
interface OpenTransaction {
  readonly producerEpoch: number
  readonly timestamp: number
}

/**
 * Fills one partition's log from a backup. As in replication to a follower, batches and their leader epochs
 * are preserved.
 */
export class RestoredLog {
  readonly log: Log
  readonly #partition: ManifestPartition
  readonly #hooks: LogHooks
  readonly #self: ReplicaId
  /** Open transactions by producer ID. */
  readonly #openTransactions = new Map<number, OpenTransaction>()
  #isInitialized: boolean

  /**
   * Prepares to restore a partition from a backup into `log`, which must be newly created, with `self` as its
   * only Raft voter.
   */
  constructor(log: Log, hooks: LogHooks, partition: ManifestPartition, self: ReplicaId) {
    this.log = log
    this.#hooks = hooks
    this.#partition = partition
    this.#self = self
    this.#isInitialized = partition.startOffset === 0
  }

  #termMark(term: number, startOffset: number): Mark {
    return { term, minor: 0, startOffset, voters: [this.#self], oldVoters: null }
  }

  /**
   * Appends a batch that has passed `validateBatchHeader`. The buffer is retained until it is written.
   * Resolves to false if the log does not need the batch.
   * @throws StoreError `corrupt` if the batch is invalid, out of order or out of range
   */
  async append(batch: Buffer): Promise<boolean> {
    if (!isBatchCrcValid(batch, 0)) throw this.#corruptError('a record batch is invalid')
    const { startOffset, endOffset } = this.#partition
    // Replicas fill their gaps differently, and the log fills its own.
    if (batchRecordCount(batch, 0) === 0 && batchProducerId(batch, 0) < 0) return false
    // Skip a batch that was backed up twice or is below the log start offset.
    if (batchNextOffset(batch, 0) <= (this.#isInitialized ? this.log.endOffset : startOffset)) return false
    // Checked before the append, which fills the gap up to the batch.
    if (batchNextOffset(batch, 0) > endOffset)
      throw this.#corruptError(`the log ends at offset ${batchNextOffset(batch, 0)} instead of ${endOffset}`)
    const epoch = batchLeaderEpoch(batch, 0)
    if (epoch < 0 || epoch > BACKUP_EPOCH_MAX)
      throw this.#corruptError('a record batch has an invalid leader epoch')
    if (!this.#isInitialized) await this.#initialize(epoch)
    const { term } = this.log.marks.last()
    const isFirst = this.log.endOffset === startOffset
    if (epoch < term || (batchBaseOffset(batch, 0) < this.log.endOffset && !isFirst))
      throw this.#corruptError('a record batch is out of order')
    if (epoch > term) this.log.replica.appendMark(this.#termMark(epoch, this.log.endOffset), false)
    this.#appendAndTrack(batch)
    return true
  }

  #appendAndTrack(batch: Buffer): void {
    this.log.append(batch)
    const producerId = batchProducerId(batch, 0)
    if (producerId < 0) return
    if (batchIsControl(batch, 0)) this.#openTransactions.delete(producerId)
    else if (batchIsTransactional(batch, 0)) {
      const [producerEpoch, timestamp] = [batchProducerEpoch(batch, 0), batchMaxTimestamp(batch, 0)]
      this.#openTransactions.set(producerId, { producerEpoch, timestamp })
    }
    const aborted = this.#hooks.visit(batch, 0)
    if (aborted !== null) this.log.addAbortedTransaction(aborted)
  }

  async #initialize(term: number): Promise<void> {
    const { startOffset } = this.#partition
    await this.log.replica.resetTo(this.#termMark(term, startOffset), startOffset)
    this.#isInitialized = true
  }

  /** Extends the log to its end offset in the backup, and starts the Raft term `term`. */
  async finish(term: number): Promise<void> {
    const { endOffset, leaderEpoch } = this.#partition
    if (!this.#isInitialized) await this.#initialize(leaderEpoch)
    // Compaction removed the records at the end of the range.
    if (this.log.endOffset < endOffset) this.log.fillGapTo(endOffset)
    if (this.#partition.isBehind) this.#abortTransactionsAndSkipOffsets()
    if (this.log.marks.last().term >= term)
      throw this.#corruptError('a record batch has an invalid leader epoch')
    this.log.replica.setHardState({ term, votedFor: null })
    this.log.replica.appendMark(this.#termMark(term, this.log.endOffset), false)
  }

  /**
   * Finishes a log whose backup may miss the newest records. Aborts its open transactions, because the
   * coordinator may have completed them and will not resend the markers. Then skips the offsets that
   * consumers may already have seen.
   */
  #abortTransactionsAndSkipOffsets(): void {
    for (const [producerId, { producerEpoch, timestamp }] of [...this.#openTransactions]) {
      const marker = { producerId, producerEpoch, timestamp, coordinatorEpoch: 0, committed: false }
      const batch = encodeEndTransactionMarker(marker)
      stampBatch(batch, 0, this.log.endOffset, this.log.marks.last().term)
      this.#appendAndTrack(batch)
    }
    const { endOffset } = this.log
    this.log.fillGapTo(endOffset + Math.min(OFFSETS_SKIPPED_MAX, Math.max(OFFSETS_SKIPPED_MIN, endOffset)))
  }

  #corruptError(reason: string): StoreError {
    const { topic, partition } = this.#partition
    return new StoreError('corrupt', `the backup of partition ${topic} [${partition}] is corrupt: ${reason}`)
  }
}
