import { tryOrNull } from '../../base/errors.ts'
import {
  batchBaseOffset,
  batchBaseSequence,
  batchBaseTimestamp,
  batchBytes,
  batchLastOffsetDelta,
  batchLastSequence,
  batchMaxTimestamp,
  batchNextOffset,
  batchProducerEpoch,
  batchProducerId,
} from '../../protocol/record-batch.ts'
import { findLatestRecord, LatestBatches } from '../../storage/log/latest-record.ts'
import {
  findLatestInBatch,
  findRecordByTimestamp,
  type TimestampLookupResult,
} from '../../storage/log/log-reader.ts'
import type { AbortedTransaction } from '../../storage/log/transaction-index.ts'
import type { ReadRequest } from '../partition/archive-tier.ts'
import { BLOCK_BYTES, type Block, type BlockEntry } from './archive-object.ts'
import { type Attempt, type BlockCache, untilLoaded } from './block-cache.ts'
import type { PartitionIndex } from './partition-index.ts'

/** How many blocks are downloaded ahead of a sequential reader, if its share of the memory allows. */
const READ_AHEAD_BLOCKS_MAX = 8
const READ_AHEAD_BYTES = 3 * BLOCK_BYTES
/** A reader that is this far into a block is probably sequential. */
const SEQUENTIAL_FRACTION = 0.2

/** Batches from the archive. If `bytes` is null, there are no records below `endOffset`. */
interface ArchivedBatches {
  /** Part of a cached block, which the caller may use only until it yields. */
  readonly bytes: Buffer | null
  readonly endOffset: number
  readonly aborted: readonly AbortedTransaction[]
}

/** A block of an object, and the offset at which its valid records end. */
interface BlockLocation {
  readonly key: string
  readonly entry: BlockEntry
  readonly endOffset: number
}

/** The part of an object or block that a lookup covers, and an upper bound of its timestamps. */
interface OffsetRange {
  readonly baseOffset: number
  readonly endOffset: number
  readonly maxTimestamp: number
}

/** Looks up the records of one partition in the archive. Every method throws StoreError on failure. */
export class ArchiveReader {
  readonly #index: PartitionIndex
  readonly #cache: BlockCache
  /** Identifies whose share of the cache is used. */
  readonly #reader: unknown

  constructor(index: PartitionIndex, cache: BlockCache, reader: unknown) {
    this.#index = index
    this.#cache = cache
    this.#reader = reader
  }

  /** Reads batches of one block as `Log.read` does, from an offset below `localStartOffset`. */
  read(
    { offset, maxBytes, atLeastOne, limitOffset }: ReadRequest,
    localStartOffset: number,
  ): Attempt<ArchivedBatches> {
    const location = this.#locate(offset)
    if (location instanceof Promise) return location
    const { key, entry } = location
    const block = this.#cache.block(key, entry, this.#reader)
    if (block instanceof Promise) return block
    const { bytes, positions } = block
    const limit = Math.min(limitOffset, location.endOffset)
    const first = block.indexOf(offset)
    const startsBeforeLimit = (index: number) =>
      index < positions.length && baseOffsetAt(block, index) < limit
    let end = first
    for (; startsBeforeLimit(end); end++) {
      const byteLength = (positions[end + 1] ?? bytes.length) - positions[first]!
      if (byteLength > maxBytes && !(atLeastOne && end === first)) break
    }
    const isFinished = end === positions.length || baseOffsetAt(block, end) >= location.endOffset
    if (isFinished) this.#cache.finish(key, entry)
    // Failures are reported when the reader gets there.
    if (isFinished || positions[end]! > bytes.length * SEQUENTIAL_FRACTION)
      tryOrNull(() => this.#readAhead(location.endOffset, localStartOffset))
    if (!startsBeforeLimit(first)) return { bytes: null, endOffset: limit, aborted: [] }
    const endOffset = end === first ? offset : batchNextOffset(bytes, positions[end - 1]!)
    return { bytes: block.slice(first, end), endOffset, aborted: block.abortedBetween(offset, endOffset) }
  }

  #locate(offset: number): Attempt<BlockLocation> {
    const object = this.#index.objectAt(offset)
    const header = this.#cache.header(object, this.#reader)
    if (header instanceof Promise) return header
    const entry = header.blocks.find(({ endOffset }) => offset < endOffset)
    if (entry === undefined) throw this.#index.missingError(offset)
    return { key: object.key, entry, endOffset: Math.min(entry.endOffset, object.endOffset) }
  }

  #readAhead(from: number, end: number): void {
    for (let offset = from, count = 0, bytes = 0; offset < end && count < READ_AHEAD_BLOCKS_MAX; count++) {
      const location = this.#locate(offset)
      if (location instanceof Promise || bytes >= READ_AHEAD_BYTES) return
      if (!this.#cache.prefetch(location.key, location.entry, this.#reader)) return
      offset = location.endOffset
      bytes += location.entry.byteLength
    }
  }

  /** Finds the first record in the offsets `[from, end)` with a timestamp at or after `timestampMs` (E13). */
  offsetForTimestamp(timestampMs: number, from: number, end: number): Promise<TimestampLookupResult | null> {
    return this.#searchBlocks(timestampMs, from, end, (offset) => this.#search(timestampMs, offset))
  }

  /** Finds the batch in `[from, end)` that has the first record of an idempotent `batch`, even if erasure has emptied it. */
  findDuplicate(batch: Buffer, from: number, end: number) {
    return this.#searchBlocks(batchBaseTimestamp(batch, 0), from, end, (offset) =>
      untilLoaded(() => {
        const block = this.#blockAt(offset)
        if (block instanceof Promise) return block
        const { bytes, positions } = block
        const at = positions.find(
          (at) => batchBaseOffset(bytes, at) >= offset && hasFirstRecordOf(batch, bytes, at),
        )
        return at === undefined
          ? null
          : { offset: batchBaseOffset(bytes, at), lastSequence: batchLastSequence(bytes, at) }
      }),
    )
  }

  /** Calls `search` for each block with a timestamp at or after `timestampMs`, until it finds an offset. */
  async #searchBlocks<Found extends { readonly offset: number }>(
    timestampMs: number,
    from: number,
    end: number,
    search: (offset: number) => Promise<Found | null>,
  ): Promise<Found | null> {
    for (let offset = from; offset < end; ) {
      this.#index.every(offset, (object, firstOffset) => {
        if (firstOffset > offset || object.timestampMs >= timestampMs) return false
        offset = object.endOffset
        return true
      })
      if (offset >= end) break
      const location = await untilLoaded(() => this.#locate(offset))
      const found = location.entry.maxTimestamp < timestampMs ? null : await search(offset)
      if (found !== null && found.offset < location.endOffset) return found.offset < end ? found : null
      offset = location.endOffset
    }
    return null
  }

  /** Returns a block for one use. Each attempt locates it again, because erasure can replace its object. */
  #blockAt(offset: number): Attempt<Block> {
    const location = this.#locate(offset)
    if (location instanceof Promise) return location
    const block = this.#cache.block(location.key, location.entry, this.#reader)
    if (!(block instanceof Promise)) this.#cache.finish(location.key, location.entry)
    return block
  }

  async #search(timestampMs: number, from: number) {
    for (let offset = from; ; ) {
      const batch = await untilLoaded(() => {
        const block = this.#blockAt(from)
        if (block instanceof Promise) return block
        const { bytes, positions } = block
        let index = block.indexOf(offset)
        while (index < positions.length && batchMaxTimestamp(bytes, positions[index]!) < timestampMs)
          index = block.indexOf(batchNextOffset(bytes, positions[index]!))
        // The search yields, and the cache can then reuse the block's memory.
        return Buffer.from(block.slice(index, index + 1))
      })
      if (batch.length === 0) return null
      const found = await findRecordByTimestamp(batch, timestampMs, from)
      if (found !== null) return found
      offset = batchNextOffset(batch, 0)
    }
  }

  /**
   * Finds the first record with the largest timestamp in the offsets `[from, end)`. Resolves to `local` unless the
   * archive has a record that is at least as new. The timestamps of objects and blocks are only upper bounds.
   */
  maxTimestampOffset(from: number, end: number, local: TimestampLookupResult | null) {
    const objects: OffsetRange[] = []
    this.#index.every(from, ({ timestampMs: maxTimestamp, endOffset }, firstOffset) => {
      if (firstOffset >= end) return false
      if (maxTimestamp >= (local?.timestamp ?? 0))
        objects.push({
          baseOffset: Math.max(from, firstOffset),
          endOffset: Math.min(end, endOffset),
          maxTimestamp,
        })
      return true
    })
    const searchObject = async (object: OffsetRange, latest: TimestampLookupResult | null) =>
      findLatestRecord(await this.#blocksOf(object), (block) => this.#findLatestInBlock(block), latest)
    return findLatestRecord(objects, searchObject, local)
  }

  async #blocksOf(object: OffsetRange): Promise<OffsetRange[]> {
    const blocks: OffsetRange[] = []
    for (let baseOffset = object.baseOffset; baseOffset < object.endOffset; ) {
      const location = await untilLoaded(() => this.#locate(baseOffset))
      const endOffset = Math.min(location.endOffset, object.endOffset)
      blocks.push({ baseOffset, endOffset, maxTimestamp: location.entry.maxTimestamp })
      baseOffset = endOffset
    }
    return blocks
  }

  async #findLatestInBlock({ baseOffset, endOffset }: OffsetRange): Promise<TimestampLookupResult | null> {
    const batches = await untilLoaded(() => {
      const block = this.#blockAt(baseOffset)
      if (block instanceof Promise) return block
      const { bytes, positions } = block
      const latest = new LatestBatches(baseOffset)
      for (const at of positions) if (batchBaseOffset(bytes, at) < endOffset) latest.add(bytes, at, at)
      // The search yields, and the cache can then reuse the block's memory.
      return latest.batches.map((batch) => ({
        ...batch,
        bytes: Buffer.from(
          bytes.subarray(batch.position, batch.position + batchBytes(bytes, batch.position)),
        ),
      }))
    })
    return findLatestRecord(batches, ({ bytes }) => findLatestInBatch(bytes, baseOffset))
  }
}

function baseOffsetAt({ bytes, positions }: Block, index: number): number {
  return batchBaseOffset(bytes, positions[index]!)
}

function hasFirstRecordOf(batch: Buffer, bytes: Buffer, at: number): boolean {
  // Sequences wrap after 2^31 - 1.
  const distance = (batchBaseSequence(batch, 0) - batchBaseSequence(bytes, at)) & 0x7fffffff
  return (
    batchProducerId(bytes, at) === batchProducerId(batch, 0) &&
    batchProducerEpoch(bytes, at) === batchProducerEpoch(batch, 0) &&
    distance <= batchLastOffsetDelta(bytes, at)
  )
}
