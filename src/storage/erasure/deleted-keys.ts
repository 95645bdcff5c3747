import type { Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { DECOMPRESSION_LIMITS, loadCodecIfNeeded } from '../../protocol/compression.ts'
import { batchCompression, batchIsControl, batchRecordCount } from '../../protocol/record-batch.ts'
import { RecordCursor } from '../../protocol/record-cursor.ts'
import { decompressBatchAsync, needsAsyncDecompression } from '../../protocol/records-body.ts'
import { type ErasedRecords, recordCost, SLICE_COST_MAX } from '../compaction/compaction-filter.ts'
import { SIP_KEY_BYTES, SipHash128 } from '../compaction/sip-hash.ts'

const KEY_BYTES_MAX = 4 * 1024 * 1024
const ENTRY_BYTES = 100

/** The outcome of a batch's transaction. A batch without a transaction counts as committed. */
export type BatchOutcome = 'committed' | 'aborted' | 'unknown'

/** Finds the keys of a compacted log whose latest committed record is erased, and which thus need a tombstone. */
export class DeletedKeys {
  /** The keys in latin1. The value is false if a transaction with an unknown outcome has a later record. */
  readonly keys = new Map<string, boolean>()
  /** Whether the keys exceeded the memory limit. The scan must then be repeated with more shards. */
  isFull = false
  readonly #erased: ErasedRecords
  readonly #shard: number
  readonly #shardCount: number
  readonly #timeSlice: TimeSlice
  readonly #hash = new SipHash128(Buffer.alloc(SIP_KEY_BYTES))
  #keyBytes = 0
  #cost = 0

  /** Collects only the keys whose hash is `shard` modulo `shardCount`. */
  constructor(erased: ErasedRecords, shard: number, shardCount: number, environment: Environment) {
    this.#erased = erased
    this.#shard = shard
    this.#shardCount = shardCount
    this.#timeSlice = new TimeSlice(environment)
  }

  /** Adds the log's next batch, which must have a valid CRC. Resolves to false if its records cannot be read. */
  async add(batch: Buffer, outcome: BatchOutcome): Promise<boolean> {
    if (outcome === 'aborted' || batchIsControl(batch, 0) || batchRecordCount(batch, 0) === 0) return true
    await loadCodecIfNeeded(batchCompression(batch, 0))
    const bytes = needsAsyncDecompression(batch)
      ? await decompressBatchAsync(batch, 0, DECOMPRESSION_LIMITS)
      : batch
    if (!Buffer.isBuffer(bytes)) return false
    const record = new RecordCursor(bytes)
    while (record.next()) {
      if (record.keyLength >= 0) this.#addRecord(record, outcome)
      this.#cost += recordCost(record) * this.#erased.cost
      if (this.#cost < SLICE_COST_MAX) continue
      this.#cost = 0
      await this.#timeSlice.next()
    }
    if (this.#timeSlice.isExpired) await this.#timeSlice.next()
    return record.error === null
  }

  #addRecord(record: RecordCursor, outcome: BatchOutcome): void {
    const isErased = this.#erased.isErased(record)
    if (!isErased && this.keys.size === 0) return
    const { bytes, keyPosition, keyLength } = record
    const key = bytes.toString('latin1', keyPosition, keyPosition + keyLength)
    if (!this.keys.has(key)) {
      if (!isErased) return
      this.#hash.hash(bytes, keyPosition, keyLength)
      if ((this.#hash.a >>> 0) % this.#shardCount !== this.#shard) return
      this.#keyBytes += key.length + ENTRY_BYTES
      this.isFull ||= this.#keyBytes > KEY_BYTES_MAX && this.keys.size > 0
      if (this.isFull) return
    }
    if (!isErased && outcome === 'committed') this.keys.delete(key)
    else this.keys.set(key, isErased)
  }
}
