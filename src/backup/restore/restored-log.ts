import type { Mark } from '../../base/marks.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import { TERMS_SKIPPED } from '../../base/skipped-terms.ts'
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
  checkBatchCrc,
  stampBatch,
} from '../../protocol/record-batch.ts'
import type { Log, LogHooks } from '../../storage/log/log.ts'
import { type BackedPartition, EPOCH_MAX } from '../repository/manifest.ts'
import { StoreError } from '../store/object-store.ts'

/**
 * Offsets that are left out, at the least, where a log may have had more records than the backup: whoever had read those, a group or a system on the log,
 * would else pass over new ones. As many as it has are left out where that is more.
 */
const OFFSETS_SKIPPED_MIN = 1_000_000_000
/** Bounds the empty batches that fill the skipped offsets. */
const OFFSETS_SKIPPED_MAX = 2 ** 40

/** A transaction without its marker. */
interface OpenTransaction {
  readonly producerEpoch: number
  readonly timestamp: number
}

/** The log of one partition that is filled from a backup, as a follower's is by its leader: batches and their epochs stay as they were. */
export class RestoredLog {
  readonly log: Log
  readonly #partition: BackedPartition
  readonly #hooks: LogHooks
  readonly #self: ReplicaId
  /** By producer id. */
  readonly #open = new Map<number, OpenTransaction>()
  #isBegun: boolean

  /** `log` is new, and `self` its only voter. */
  constructor(log: Log, hooks: LogHooks, partition: BackedPartition, self: ReplicaId) {
    this.log = log
    this.#hooks = hooks
    this.#partition = partition
    this.#self = self
    this.#isBegun = partition.startOffset === 0
  }

  #mark(term: number, startOffset: number): Mark {
    return { term, minor: 0, startOffset, voters: [this.#self], oldVoters: null }
  }

  /**
   * Adds a batch with a valid shape, which is kept until it is written. Resolves to false if the log does not need the batch.
   * @throws StoreError `damaged` if the batch is corrupt, out of order or out of range
   */
  async append(batch: Buffer): Promise<boolean> {
    if (!checkBatchCrc(batch, 0)) throw this.#damaged('a record batch is invalid')
    const { startOffset, endOffset } = this.#partition
    // Read anew, or below where the log starts by now.
    if (batchNextOffset(batch, 0) <= (this.#isBegun ? this.log.endOffset : startOffset)) return false
    // Checked before the append, which fills the gap up to the batch.
    if (batchNextOffset(batch, 0) > endOffset)
      throw this.#damaged(`the log ends at offset ${batchNextOffset(batch, 0)} instead of ${endOffset}`)
    const epoch = batchLeaderEpoch(batch, 0)
    if (epoch < 0 || epoch > EPOCH_MAX) throw this.#damaged('a record batch has an invalid leader epoch')
    if (!this.#isBegun) await this.#begin(epoch)
    const { term } = this.log.marks.last()
    const isFirst = this.log.endOffset === startOffset
    if (epoch < term || (batchBaseOffset(batch, 0) < this.log.endOffset && !isFirst))
      throw this.#damaged('a record batch is out of order')
    if (epoch > term) this.log.replica.appendMark(this.#mark(epoch, this.log.endOffset), false)
    this.#add(batch)
    return true
  }

  #add(batch: Buffer): void {
    this.log.append(batch)
    const producerId = batchProducerId(batch, 0)
    if (producerId < 0) return
    if (batchIsControl(batch, 0)) this.#open.delete(producerId)
    else if (batchIsTransactional(batch, 0)) {
      const [producerEpoch, timestamp] = [batchProducerEpoch(batch, 0), batchMaxTimestamp(batch, 0)]
      this.#open.set(producerId, { producerEpoch, timestamp })
    }
    const aborted = this.#hooks.visit(batch, 0)
    if (aborted !== null) this.log.addAborted(aborted)
  }

  async #begin(term: number): Promise<void> {
    const { startOffset } = this.#partition
    await this.log.replica.resetTo(this.#mark(term, startOffset), startOffset)
    this.#isBegun = true
  }

  /** Ends the log where the cut was, in a term of its own. */
  async end(): Promise<void> {
    const { endOffset, leaderEpoch } = this.#partition
    if (!this.#isBegun) await this.#begin(leaderEpoch)
    // Compaction has left nothing there.
    if (this.log.endOffset < endOffset) this.log.fillTo(endOffset)
    if (this.#partition.isBehind) this.#leaveRoom()
    this.beginTerm(Math.max(leaderEpoch, this.log.marks.last().term) + TERMS_SKIPPED)
  }

  /**
   * Ends a log that may have had more: its transactions, of which others may have seen the end and will not tell it again, and the offsets that somebody
   * may have heard of.
   */
  #leaveRoom(): void {
    for (const [producerId, { producerEpoch, timestamp }] of [...this.#open]) {
      const marker = { producerId, producerEpoch, timestamp, coordinatorEpoch: 0, committed: false }
      const batch = encodeEndTransactionMarker(marker)
      stampBatch(batch, 0, this.log.endOffset, this.log.marks.last().term)
      this.#add(batch)
    }
    const { endOffset } = this.log
    this.log.fillTo(endOffset + Math.min(OFFSETS_SKIPPED_MAX, Math.max(OFFSETS_SKIPPED_MIN, endOffset)))
  }

  /** Begins a term in which this copy is the only one that votes. */
  beginTerm(term: number): void {
    this.log.replica.setHardState({ term, votedFor: null })
    this.log.replica.appendMark(this.#mark(term, this.log.endOffset), false)
  }

  #damaged(what: string): StoreError {
    const { topic, partition } = this.#partition
    return new StoreError('damaged', `the backup of partition ${topic} [${partition}] is corrupt: ${what}`)
  }
}
