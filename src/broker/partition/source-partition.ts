import { bytesOf } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'
import { Turn } from '../../base/turn.ts'
import type { SourceLog } from '../../machine/system/source-log.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import { AbortedFilter } from '../../protocol/aborted-filter.ts'
import {
  type BlockCodec,
  codecLoading,
  DECOMPRESSION_LIMITS,
  unpackedBytesBound,
} from '../../protocol/compression.ts'
import { errorName } from '../../protocol/error-codes.ts'
import {
  BATCH_HEADER_BYTES,
  batchBytes,
  batchCompression,
  batchIsCompressed,
  batchNextOffset,
} from '../../protocol/record-batch.ts'
import { wholeBatchesIn } from '../../protocol/record-batch-run.ts'
import { RecordCursor } from '../../protocol/records.ts'
import { STORED_DEMANDS } from '../../protocol/records-check.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { BatchThreads } from './batch-threads.ts'
import type { Partition } from './partition.ts'

const READ_BYTES = 256 * 1024
/** The most bytes that may come out of a batch that is unpacked in the calling thread. */
const UNPACKED_HERE_BYTES = 256 * 1024
const HERE_LIMITS = { bytesMax: UNPACKED_HERE_BYTES, ratioMax: 1, bytesFree: UNPACKED_HERE_BYTES }
/** Records that are gone through before the clock is looked at. */
const RECORDS_PER_LOOK = 1000

/** Records that were read of the log, and not handed out yet. */
interface Unread {
  readonly bytes: Buffer
  readonly aborted: AbortedFilter
  /** The position of the next batch. */
  position: number
  /** The cursor over the batch that is being handed out; null: the next one is to be begun. */
  cursor: RecordCursor | null
  /** Whether the record that the cursor is at was shown and not taken. */
  isHeld: boolean
  /** The offset to go on with. */
  nextOffset: number
  /** The offset behind the batch of `cursor`. */
  batchEndOffset: number
}

/** A led partition as a system on the log reads it: committed records, a few at a time, in short turns. */
export class SourcePartition implements SourceLog {
  readonly id: PartitionId
  readonly #partition: Partition
  readonly #threads: BatchThreads
  readonly #environment: Environment
  #unread: Unread | null = null

  constructor(partition: Partition, threads: BatchThreads, environment: Environment) {
    this.id = { topicId: partition.topicId, partition: partition.index }
    this.#partition = partition
    this.#threads = threads
    this.#environment = environment
  }

  get topic(): string {
    return this.#partition.topic
  }

  get startOffset(): number {
    return this.#partition.log.startOffset
  }

  get lastStableOffset(): number {
    return this.#partition.replica.lastStableOffset
  }

  onMore(callback: () => void): () => void {
    return this.#partition.replica.onCommit(callback)
  }

  /**
   * `bytesMax`: how much is read of the log at a time; at least one batch.
   * @throws Error with the code of the partition where it can't be read
   */
  async visit(
    offset: number,
    take: (record: RecordCursor) => boolean,
    bytesMax = READ_BYTES,
  ): Promise<number> {
    const unread = this.#isAt(offset) ? this.#unread! : await this.#fetch(offset, bytesMax)
    this.#unread = unread
    const turn = new Turn(this.#environment)
    do {
      if (turn.isOver) await turn.next()
      unread.cursor ??= await this.#beginBatch(unread)
      if (unread.cursor === null) {
        this.#unread = null
        break
      }
      this.#show(unread, unread.cursor, offset, take)
    } while (!unread.isHeld)
    const { nextOffset } = unread
    // Whoever knows of records that a power cut takes back would pass over what lies in their place afterwards.
    const { log } = this.#partition
    if (nextOffset > log.durableEndOffset) await log.flushTo(nextOffset)
    return nextOffset
  }

  /** Whether the offset is the next one, or comes later in the batch that is being handed out: that may have taken long to unpack. */
  #isAt(offset: number): boolean {
    if (this.#unread === null) return false
    const { cursor, nextOffset, batchEndOffset } = this.#unread
    return nextOffset === offset || (cursor !== null && nextOffset < offset && offset < batchEndOffset)
  }

  async #fetch(offset: number, bytesMax: number): Promise<Unread> {
    const read = await this.#partition.read(offset, Math.min(bytesMax, READ_BYTES), 'committed', true)
    if (read.errorCode !== 0) throw new Error(errorName(read.errorCode))
    const bytes = await bytesOf(read.source)
    this.#verify(bytes, offset, read.endOffset)
    const aborted = new AbortedFilter(read.abortedTransactions)
    return {
      bytes,
      aborted,
      position: 0,
      cursor: null,
      isHeld: false,
      nextOffset: offset,
      batchEndOffset: offset,
    }
  }

  /**
   * Reports corrupt batches for repair, and throws. No client checks these CRCs: a service would skip the records, or
   * write them to another topic with a new CRC.
   */
  #verify(bytes: Buffer, from: number, to: number): void {
    if (wholeBatchesIn(bytes, 0, bytes.length, { from, to, epoch: null }).position === bytes.length) return
    const path = this.#partition.log.pathOf(Math.max(from, to - 1))
    const error = new StorageError('corrupt', path, `records between offsets ${from} and ${to} are corrupt`)
    throw new Error(errorName(this.#partition.readFailed(error)))
  }

  /** The records of the next batch that counts; null: there is none. */
  async #beginBatch(unread: Unread): Promise<RecordCursor | null> {
    const { bytes, aborted } = unread
    while (unread.position < bytes.length) {
      const { position } = unread
      unread.position += batchBytes(bytes, position)
      unread.batchEndOffset = batchNextOffset(bytes, position)
      if (aborted.wants(bytes, position)) return this.#cursorOf(bytes.subarray(position, unread.position))
      unread.nextOffset = Math.max(unread.nextOffset, unread.batchEndOffset)
    }
    return null
  }

  async #cursorOf(batch: Buffer): Promise<RecordCursor> {
    if (!batchIsCompressed(batch, 0)) return new RecordCursor(batch)
    const codec = batchCompression(batch, 0) as BlockCodec
    await codecLoading(codec)
    if (unpackedBytesBound(codec, batch.subarray(BATCH_HEADER_BYTES)) <= UNPACKED_HERE_BYTES) {
      const cursor = new RecordCursor(batch, 0, HERE_LIMITS)
      // A block of gzip may say less than it comes to.
      if (cursor.decompressionError?.kind !== 'too-large') return cursor
    }
    const work = {
      codec: 'none',
      level: undefined,
      demands: STORED_DEMANDS,
      limits: DECOMPRESSION_LIMITS,
    } as const
    const { batch: plain } = await this.#threads.run(this, batch, work)
    // What can't be unpacked there is not tried here: the cursor says so at once.
    return plain === null ? new RecordCursor(batch, 0, HERE_LIMITS) : new RecordCursor(plain)
  }

  /**
   * Shows some records, up to one that is not taken, or passes over some of those before `offset`, of which a batch may have millions.
   * Those that can't be read are passed over too, as by clients.
   */
  #show(unread: Unread, cursor: RecordCursor, offset: number, take: (record: RecordCursor) => boolean): void {
    for (let seen = 0; seen < RECORDS_PER_LOOK; seen++) {
      if (!unread.isHeld && !cursor.next()) {
        unread.cursor = null
        unread.nextOffset = Math.max(unread.nextOffset, unread.batchEndOffset)
        return
      }
      unread.isHeld = false
      if (cursor.offset < offset) continue
      if (!take(cursor)) {
        unread.isHeld = true
        unread.nextOffset = cursor.offset
        return
      }
      unread.nextOffset = cursor.offset + 1
    }
  }
}
