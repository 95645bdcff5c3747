import { assert } from '../../base/assert.ts'
import type { Segment } from './segment.ts'

/**
 * The largest batch whose bytes are cached. For larger batches only the location is cached, because reading
 * the file is cheaper than copying.
 */
const COPIED_BYTES_MAX = 4096
const SLAB_BYTES = 65536
/** The memory cost of a cache entry, excluding the batch's bytes. */
const ENTRY_OVERHEAD_BYTES = 128
/** Dropped entries are removed from the eviction queue when they outnumber the live entries by this many. */
const DROPPED_ENTRIES_MIN = 1024

/**
 * Memory for the copies of consecutive entries. It is reused, because V8 starts a full garbage collection for every 64 MB
 * of long-lived buffers. At 10 MB/s, that delayed 5 % of the requests.
 */
interface Slab {
  readonly bytes: Buffer
  usedBytes: number
  entryCount: number
}

/** A cache entry for a recently appended batch. */
interface CachedBatch {
  /** Holds a copy of the batch at `slabPosition`. Null if only its location is cached. */
  slab: Slab | null
  readonly slabPosition: number
  readonly byteLength: number
  /** The bytes that this entry counts against the cache capacity, or 0 once it is dropped. */
  chargedBytes: number
  /** The cache's `admittedBytes` before it admitted this entry. */
  readonly admittedBefore: number
  readonly baseOffset: number
  readonly endOffset: number
  readonly segment: Segment
  readonly position: number
  readonly owner: LogTailCache
}

/**
 * A size-limited FIFO cache of the most recent batches of all logs. Stores each batch's location, and the
 * bytes of small batches.
 *
 * An entry is evicted once newer entries have filled the capacity, even if those were dropped since. Their bytes
 * share slabs with live entries, so counting only the live ones would not limit the memory.
 */
export class TailCache {
  readonly #capacityBytes: number
  #slab: Slab | null = null
  #spareSlab: Slab | null = null
  #usedBytes = 0
  #admittedBytes = 0
  #evictionQueue: CachedBatch[] = []
  #head = 0
  /** The number of live entries in the eviction queue. */
  #chargedCount = 0

  constructor(capacityBytes: number) {
    this.#capacityBytes = capacityBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  /** The charged bytes of all entries so far, including dropped ones. */
  get admittedBytes(): number {
    return this.#admittedBytes
  }

  /** The number of entries in memory, including dropped ones that have not been removed yet. */
  get entryCount(): number {
    return this.#evictionQueue.length
  }

  /** Creates one log's view of this cache, which holds at most `countMax` batches. */
  createLogCache(countMax = Number.POSITIVE_INFINITY): LogTailCache {
    return new LogTailCache(this, countMax)
  }

  /**
   * Copies a batch to the end of the returned slab, or returns null if it is too large. The original is in a request
   * buffer that is reused after the response. For use by `LogTailCache` only.
   */
  copyIfSmall(bytes: Buffer): Slab | null {
    if (bytes.length > COPIED_BYTES_MAX) return null
    if (this.#slab === null || this.#slab.usedBytes + bytes.length > SLAB_BYTES) {
      this.#slab = this.#spareSlab ?? {
        bytes: Buffer.allocUnsafeSlow(SLAB_BYTES),
        usedBytes: 0,
        entryCount: 0,
      }
      this.#spareSlab = null
    }
    const slab = this.#slab
    slab.bytes.set(bytes, slab.usedBytes)
    slab.usedBytes += bytes.length
    slab.entryCount++
    return slab
  }

  /**
   * Adds a batch and evicts the oldest entries if the cache is over capacity. For use by `LogTailCache` only.
   */
  admit(batch: CachedBatch): void {
    this.#evictionQueue.push(batch)
    this.#chargedCount++
    this.#usedBytes += batch.chargedBytes
    this.#admittedBytes += batch.chargedBytes
    const horizon = this.#admittedBytes - this.#capacityBytes
    while (this.#chargedCount > 0 && this.#evictionQueue[this.#head]!.admittedBefore < horizon)
      this.#evictOldest()
  }

  /** Frees the capacity that a batch uses. For use by `LogTailCache` only. */
  release(batch: CachedBatch): void {
    this.#usedBytes -= batch.chargedBytes
    batch.chargedBytes = 0
    const { slab } = batch
    batch.slab = null
    if (slab !== null && --slab.entryCount === 0) {
      slab.usedBytes = 0
      if (slab !== this.#slab) this.#spareSlab = slab
    }
    this.#chargedCount--
    // Dropped entries retain the segments of deleted partitions, and a cache that is not full never evicts
    // them.
    if (this.#evictionQueue.length <= 2 * this.#chargedCount + DROPPED_ENTRIES_MIN) return
    this.#evictionQueue = this.#evictionQueue.filter(({ chargedBytes }) => chargedBytes > 0)
    this.#head = 0
  }

  #evictOldest(): void {
    const oldest = this.#evictionQueue[this.#head++]!
    if (oldest.chargedBytes > 0) oldest.owner.dropOldest(oldest)
  }
}

/** One log's part of the shared tail cache: a contiguous sequence of batches up to the log end. */
export class LogTailCache {
  readonly #cache: TailCache
  readonly #countMax: number
  #batches: CachedBatch[] = []
  #head = 0

  constructor(cache: TailCache, countMax: number) {
    this.#countMax = countMax
    this.#cache = cache
  }

  get count(): number {
    return this.#batches.length - this.#head
  }

  at(index: number): CachedBatch {
    return this.#batches[this.#head + index]!
  }

  /** Caches the batch that was just appended to the log. */
  add(bytes: Buffer, baseOffset: number, endOffset: number, segment: Segment, position: number): void {
    const slab = this.#cache.copyIfSmall(bytes)
    const byteLength = bytes.length
    const chargedBytes = ENTRY_OVERHEAD_BYTES + (slab === null ? 0 : byteLength)
    const batch = {
      slab,
      slabPosition: slab === null ? 0 : slab.usedBytes - byteLength,
      byteLength,
      chargedBytes,
      admittedBefore: this.#cache.admittedBytes,
      baseOffset,
      endOffset,
      segment,
      position,
      owner: this,
    }
    this.#batches.push(batch)
    this.#cache.admit(batch)
    if (this.count > this.#countMax) this.#dropFirst()
  }

  /**
   * Returns the index of the first batch that contains or follows `offset`, or -1 if `offset` is outside the
   * cached range.
   */
  find(offset: number): number {
    if (this.count === 0 || offset < this.at(0).baseOffset) return -1
    let low = 0
    let high = this.count
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.at(middle).endOffset > offset) high = middle
      else low = middle + 1
    }
    return low < this.count ? low : -1
  }

  /**
   * Returns the exclusive end index of the batches from `first` on that share its segment and end at or
   * before both `limitOffset` and `endPosition`.
   */
  endIndexWithin(first: number, limitOffset: number, endPosition: number): number {
    const { segment } = this.at(first)
    let low = first
    let high = this.count
    while (low < high) {
      const middle = (low + high) >>> 1
      const batch = this.at(middle)
      const isWithinLimits =
        batch.segment === segment &&
        batch.endOffset <= limitOffset &&
        batch.position + batch.byteLength <= endPosition
      if (isWithinLimits) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Returns a copy of the batches in `[from, end)`, which have `byteLength` bytes, or null if one is not in memory. */
  copy(from: number, end: number, byteLength: number): Buffer | null {
    for (let index = from; index < end; index++) if (this.at(index).slab === null) return null
    const bytes = Buffer.allocUnsafe(byteLength)
    for (let index = from, at = 0; index < end; index++) {
      const batch = this.at(index)
      at += batch.slab!.bytes.copy(bytes, at, batch.slabPosition, batch.slabPosition + batch.byteLength)
    }
    return bytes
  }

  /** Drops the batches that end after `endOffset`, because the log was truncated. */
  truncateTo(endOffset: number): void {
    while (this.count > 0 && this.at(this.count - 1).endOffset > endOffset) {
      this.#cache.release(this.#batches.pop()!)
    }
    if (this.count === 0) this.clear()
  }

  clear(): void {
    for (let index = 0; index < this.count; index++) this.#cache.release(this.at(index))
    this.#batches = []
    this.#head = 0
  }

  /** Drops the batches that end at or before `endOffset`. Call it before their segments are rewritten. */
  dropUpTo(endOffset: number): void {
    while (this.count > 0 && this.at(0).endOffset <= endOffset) this.#dropFirst()
  }

  /** Evicts `batch`, which must be this log's oldest cached batch. For use by `TailCache` only. */
  dropOldest(batch: CachedBatch): void {
    assert(
      this.count > 0 && this.at(0) === batch,
      'record batches must leave the log cache in insertion order',
    )
    this.#dropFirst()
  }

  #dropFirst(): void {
    this.#cache.release(this.at(0))
    this.#head++
    if (this.#head > 64 && this.#head * 2 > this.#batches.length) {
      this.#batches = this.#batches.slice(this.#head)
      this.#head = 0
    }
  }
}
