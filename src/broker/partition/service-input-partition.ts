import { readByteSource } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { AbortedTransactionFilter } from '../../protocol/aborted-transaction-filter.ts'
import {
  type CompressionCodec,
  DECOMPRESSION_LIMITS,
  decompressedBytesBound,
  loadCodecIfNeeded,
} from '../../protocol/compression.ts'
import { errorName } from '../../protocol/error-codes.ts'
import {
  BATCH_HEADER_BYTES,
  batchBytes,
  batchCompression,
  batchIsCompressed,
  batchNextOffset,
} from '../../protocol/record-batch.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import { RecordCursor } from '../../protocol/records.ts'
import { STORED_RECORD_CONSTRAINTS } from '../../protocol/records-validation.ts'
import type { SourceLog } from '../../state-machine/service/input/source-log.ts'
import type { PartitionId } from '../../state-machine/service/service-machine.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { BatchWorkerPool } from './batch-worker-pool.ts'
import type { Partition } from './partition.ts'
import type { Isolation } from './replica.ts'

const READ_BYTES = 256 * 1024
/** The maximum decompressed size of a batch that is decompressed on the main thread. */
const INLINE_DECOMPRESSION_BYTES_MAX = 256 * 1024
const INLINE_LIMITS = {
  bytesMax: INLINE_DECOMPRESSION_BYTES_MAX,
  ratioMax: 1,
  ratioExemptBytes: INLINE_DECOMPRESSION_BYTES_MAX,
}
/** The number of records processed between checks of whether to yield to the event loop. */
const RECORDS_PER_CLOCK_CHECK = 1000
/** This many headers count as one more record. */
const HEADERS_PER_RECORD = 8

/** Batches that were read from the log but not yet fully delivered to the caller. */
interface ReadAhead {
  readonly bytes: Buffer
  readonly aborted: AbortedTransactionFilter
  /** The byte position of the next batch in `bytes`. */
  position: number
  /** The cursor over the batch being delivered, or null between batches. */
  cursor: RecordCursor | null
  /** Whether the caller declined the record at the cursor, so that it must be delivered again. */
  isRecordDeclined: boolean
  /** The offset at which reading continues. */
  nextOffset: number
  /** The offset after the last record of the current batch. */
  batchEndOffset: number
}

/**
 * Lets a built-in service consume a partition that this broker leads. Delivers committed records in short
 * time slices.
 */
export class SourcePartition implements SourceLog {
  readonly id: PartitionId
  protected readonly partition: Partition
  readonly #workerPool: BatchWorkerPool
  readonly #environment: Environment
  readonly #isolation: Isolation
  #readAhead: ReadAhead | null = null

  constructor(
    partition: Partition,
    workerPool: BatchWorkerPool,
    environment: Environment,
    isolation: Isolation = 'committed',
  ) {
    this.#isolation = isolation
    this.id = { topicId: partition.topicId, partition: partition.index }
    this.partition = partition
    this.#workerPool = workerPool
    this.#environment = environment
  }

  get topic(): string {
    return this.partition.topic
  }

  get startOffset(): number {
    return this.partition.startOffset
  }

  get lastStableOffset(): number {
    return this.partition.replica.lastStableOffset
  }

  onReadable(callback: () => void): () => void {
    return this.partition.replica.onCommit(callback)
  }

  /**
   * Passes committed records from `offset` to `consume`, until it returns false or one log read is exhausted.
   * Resolves to the next offset to read.
   * @param bytesMax The size of a log read. At least one batch is always read.
   * @throws Error with the Kafka error name as its message if the partition cannot be read.
   */
  async visit(
    offset: number,
    consume: (record: RecordCursor) => boolean,
    bytesMax = READ_BYTES,
  ): Promise<number> {
    const readAhead = this.#canResumeAt(offset) ? this.#readAhead! : await this.#fetch(offset, bytesMax)
    this.#readAhead = readAhead
    const timeSlice = new TimeSlice(this.#environment)
    do {
      if (timeSlice.isExpired) await timeSlice.next()
      readAhead.cursor ??= await this.#openNextBatch(readAhead)
      if (readAhead.cursor === null) {
        this.#readAhead = null
        break
      }
      this.#deliverRecords(readAhead, readAhead.cursor, offset, consume)
    } while (!readAhead.isRecordDeclined)
    const { nextOffset } = readAhead
    // Make the records durable first. If a power failure lost them, the service would skip the new records at
    // the same offsets.
    const { log } = this.partition
    if (nextOffset > log.durableEndOffset) await log.flushTo(nextOffset)
    return nextOffset
  }

  /**
   * Returns whether the buffered read can serve `offset`: it is the next offset, or later in the current
   * batch. Avoids decompressing that batch again.
   */
  #canResumeAt(offset: number): boolean {
    if (this.#readAhead === null) return false
    const { cursor, nextOffset, batchEndOffset } = this.#readAhead
    return nextOffset === offset || (cursor !== null && nextOffset < offset && offset < batchEndOffset)
  }

  async #fetch(offset: number, bytesMax: number): Promise<ReadAhead> {
    const read = await this.partition.readWithTimeout(offset, Math.min(bytesMax, READ_BYTES), this.#isolation)
    if (read.errorCode !== 0) throw new Error(errorName(read.errorCode))
    const bytes = await readByteSource(read.source)
    this.#verify(bytes, offset, read.endOffset)
    const aborted = new AbortedTransactionFilter(read.abortedTransactions)
    return {
      bytes,
      aborted,
      position: 0,
      cursor: null,
      isRecordDeclined: false,
      nextOffset: offset,
      batchEndOffset: offset,
    }
  }

  /**
   * Reports corrupt batches for repair, and throws. No client checks these CRCs: a service would skip the
   * records, or write them to another topic with a new CRC.
   */
  #verify(bytes: Buffer, from: number, to: number): void {
    if (findValidBatchPrefix(bytes, 0, bytes.length, { from, to, epoch: null }).position === bytes.length)
      return
    const path = this.partition.log.segmentPathOf(Math.max(from, to - 1))
    const error = new StorageError('corrupt', path, `records between offsets ${from} and ${to} are corrupt`)
    throw new Error(errorName(this.partition.reportReadError(error)))
  }

  /**
   * Returns a cursor over the next buffered batch, skipping aborted and control batches, or null if none is
   * left.
   */
  async #openNextBatch(readAhead: ReadAhead): Promise<RecordCursor | null> {
    const { bytes, aborted } = readAhead
    while (readAhead.position < bytes.length) {
      const { position } = readAhead
      readAhead.position += batchBytes(bytes, position)
      readAhead.batchEndOffset = batchNextOffset(bytes, position)
      if (aborted.accepts(bytes, position))
        return this.#cursorOf(bytes.subarray(position, readAhead.position))
      readAhead.nextOffset = Math.max(readAhead.nextOffset, readAhead.batchEndOffset)
    }
    return null
  }

  async #cursorOf(batch: Buffer): Promise<RecordCursor> {
    if (!batchIsCompressed(batch, 0)) return new RecordCursor(batch)
    const codec = batchCompression(batch, 0) as CompressionCodec
    await loadCodecIfNeeded(codec)
    if (decompressedBytesBound(codec, batch.subarray(BATCH_HEADER_BYTES)) <= INLINE_DECOMPRESSION_BYTES_MAX) {
      const cursor = new RecordCursor(batch, 0, INLINE_LIMITS)
      // A gzip block can understate its decompressed size.
      if (cursor.decompressionError?.kind !== 'too-large') return cursor
    }
    const work = {
      codec: 'none',
      level: undefined,
      constraints: STORED_RECORD_CONSTRAINTS,
      limits: DECOMPRESSION_LIMITS,
    } as const
    const { batch: uncompressed } = await this.#workerPool.run(this, batch, work)
    // If the worker could not decompress the batch, the small inline limits make the cursor fail quickly.
    return uncompressed === null ? new RecordCursor(batch, 0, INLINE_LIMITS) : new RecordCursor(uncompressed)
  }

  /**
   * Delivers a bounded number of records, and stops if `consume` declines one. Skipped records before
   * `offset` count towards the bound, because a batch can have millions. Unreadable records are skipped, as
   * clients do.
   */
  #deliverRecords(
    readAhead: ReadAhead,
    cursor: RecordCursor,
    offset: number,
    consume: (record: RecordCursor) => boolean,
  ): void {
    for (let seen = 0; seen < RECORDS_PER_CLOCK_CHECK; seen += 1 + cursor.headerCount / HEADERS_PER_RECORD) {
      if (!readAhead.isRecordDeclined && !cursor.next()) {
        readAhead.cursor = null
        readAhead.nextOffset = Math.max(readAhead.nextOffset, readAhead.batchEndOffset)
        return
      }
      readAhead.isRecordDeclined = false
      if (cursor.offset < offset) continue
      if (!consume(cursor)) {
        readAhead.isRecordDeclined = true
        readAhead.nextOffset = cursor.offset
        return
      }
      readAhead.nextOffset = cursor.offset + 1
    }
  }
}
