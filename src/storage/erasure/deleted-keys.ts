import type { Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { DECOMPRESSION_LIMITS, loadCodecIfNeeded } from '../../protocol/compression.ts'
import { batchCompression, batchIsControl, batchRecordCount } from '../../protocol/record-batch.ts'
import { RecordCursor } from '../../protocol/record-cursor.ts'
import { decompressBatchAsync, needsAsyncDecompression } from '../../protocol/records-body.ts'
import { type ErasedRecords, recordCost, SLICE_COST_MAX } from '../compaction/compaction-filter.ts'
import type { SipHash128 } from '../compaction/sip-hash.ts'

const KEY_BYTES_MAX = 4 * 1024 * 1024
const ENTRY_BYTES = 100
/** The end of the range of key hashes. */
export const HASH_END = 2 ** 32

/** The outcome of a batch's transaction. A batch without a transaction counts as committed. */
export type BatchOutcome = 'committed' | 'aborted' | 'unknown'

/**
 * Finds the keys of a compacted log whose latest committed record is erased, and which thus need a tombstone. It covers
 * the keys with a hash from `hashStart` to `hashEnd`, and narrows that range when they exceed its memory limit. Every scan
 * thus covers a range, and the next one continues at its end.
 */
export class DeletedKeys {
  /** By key in latin1. `isDue` is false if a transaction with an unknown outcome has a later record. */
  readonly keys = new Map<string, { readonly hash: number; isDue: boolean }>()
  hashEnd = HASH_END
  /** The memory that `keys` uses. */
  byteLength = 0
  readonly #hashStart: number
  readonly #hash: SipHash128
  readonly #timeSlice: TimeSlice
  #cost = 0

  /** @param hash It must have a secret key, or a producer could choose keys that no range separates. */
  constructor(hash: SipHash128, hashStart: number, environment: Environment) {
    this.#hash = hash
    this.#hashStart = hashStart
    this.#timeSlice = new TimeSlice(environment)
  }

  /** Adds the log's next batch, which must have a valid CRC. Resolves to false if its records cannot be read. */
  async add(batch: Buffer, outcome: BatchOutcome, erased: ErasedRecords): Promise<boolean> {
    if (outcome === 'aborted' || batchIsControl(batch, 0) || batchRecordCount(batch, 0) === 0) return true
    await loadCodecIfNeeded(batchCompression(batch, 0))
    const bytes = needsAsyncDecompression(batch)
      ? await decompressBatchAsync(batch, 0, DECOMPRESSION_LIMITS)
      : batch
    if (!Buffer.isBuffer(bytes)) return false
    const record = new RecordCursor(bytes)
    while (record.next()) {
      if (record.keyLength >= 0) this.#addRecord(record, outcome, erased.isErased(record))
      this.#cost += recordCost(record) * erased.cost
      if (this.#cost < SLICE_COST_MAX) continue
      this.#cost = 0
      await this.#timeSlice.next()
    }
    if (this.#timeSlice.isExpired) await this.#timeSlice.next()
    return record.error === null
  }

  #addRecord(
    { bytes, keyPosition, keyLength }: RecordCursor,
    outcome: BatchOutcome,
    isErased: boolean,
  ): void {
    if (!isErased && this.keys.size === 0) return
    const key = bytes.toString('latin1', keyPosition, keyPosition + keyLength)
    const known = this.keys.get(key)
    if (known !== undefined) {
      if (!isErased && outcome === 'committed') this.#remove(key)
      else known.isDue = isErased
      return
    }
    if (!isErased) return
    this.#hash.hash(bytes, keyPosition, keyLength)
    const hash = this.#hash.a >>> 0
    if (hash < this.#hashStart || hash >= this.hashEnd) return
    this.keys.set(key, { hash, isDue: true })
    this.byteLength += key.length + ENTRY_BYTES
    if (this.byteLength > KEY_BYTES_MAX) this.#narrow()
  }

  /** Drops the half of the keys with the higher hashes. It keeps the lowest hash, so the range never becomes empty. */
  #narrow(): void {
    const hashes = Uint32Array.from(this.keys.values(), ({ hash }) => hash).sort()
    const median = hashes.find((hash, index) => index >= hashes.length >> 1 && hash > hashes[0]!)
    if (median === undefined) return
    this.hashEnd = median
    for (const [key, { hash }] of this.keys) if (hash >= median) this.#remove(key)
  }

  #remove(key: string): void {
    this.keys.delete(key)
    this.byteLength -= key.length + ENTRY_BYTES
  }
}
