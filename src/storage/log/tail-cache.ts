import { assert } from '../../base/assert.ts'
import type { Segment } from './segment.ts'

/** Larger batches are only known of: readers get them from the file, at less than what a copy costs. */
const COPIED_BYTES_MAX = 4096
/** Bytes that an entry costs, also without its batch. */
const ENTRY_BYTES = 128
/** Dropped entries are removed when they outnumber the others by this many. */
const DROPPED_ENTRIES_MIN = 1024

/** A batch that was appended a moment ago. */
interface CachedBatch {
  /** Never changed; null where they are not kept: then it is only known where the batch lies. */
  bytes: Buffer | null
  readonly byteLength: number
  /** Bytes that the entry takes of the budget; 0 when it was dropped. */
  charge: number
  readonly baseOffset: number
  readonly endOffset: number
  readonly segment: Segment
  readonly position: number
  readonly run: CachedRun
}

/** The cache of the latest batches of all logs, small ones with their bytes, within one budget; the oldest go first. */
export class TailCache {
  readonly #capacityBytes: number
  #usedBytes = 0
  #order: CachedBatch[] = []
  #head = 0
  /** The entries in `#order` that are still charged. */
  #chargedCount = 0

  constructor(capacityBytes: number) {
    this.#capacityBytes = capacityBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  /** The number of entries in memory, including dropped ones that have not been removed yet. */
  get entryCount(): number {
    return this.#order.length
  }

  /** Room for one log. */
  openRun(): CachedRun {
    return new CachedRun(this)
  }

  /** Admits a batch; for runs only. */
  admit(batch: CachedBatch): void {
    this.#order.push(batch)
    this.#chargedCount++
    this.#usedBytes += batch.charge
    while (this.#usedBytes > this.#capacityBytes) this.#evictOldest()
  }

  /** Discharges a batch; for runs only. */
  discharge(batch: CachedBatch): void {
    this.#usedBytes -= batch.charge
    batch.charge = 0
    batch.bytes = null
    this.#chargedCount--
    // Dropped entries retain the segments of deleted partitions, and a cache that is not full never evicts them.
    if (this.#order.length <= 2 * this.#chargedCount + DROPPED_ENTRIES_MIN) return
    this.#order = this.#order.filter(({ charge }) => charge > 0)
    this.#head = 0
  }

  #evictOldest(): void {
    const oldest = this.#order[this.#head++]!
    if (oldest.charge > 0) oldest.run.dropOldest(oldest)
  }
}

/** The cached batches of one log: its latest, without a gap, up to its end. */
export class CachedRun {
  readonly #cache: TailCache
  #batches: CachedBatch[] = []
  #head = 0

  constructor(cache: TailCache) {
    this.#cache = cache
  }

  get count(): number {
    return this.#batches.length - this.#head
  }

  at(index: number): CachedBatch {
    return this.#batches[this.#head + index]!
  }

  /** Takes the log's next batch. */
  add(bytes: Buffer, baseOffset: number, endOffset: number, segment: Segment, position: number): void {
    const kept = keepable(bytes)
    const charge = ENTRY_BYTES + (kept?.length ?? 0)
    const byteLength = bytes.length
    const batch = { bytes: kept, byteLength, charge, baseOffset, endOffset, segment, position, run: this }
    this.#batches.push(batch)
    this.#cache.admit(batch)
  }

  /** Index of the batch that holds `offset`, or of the first behind it; −1 where that isn't known here. */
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

  /** Index behind the last batch of the same segment as `first` that ends by `limitOffset` and `endPosition`. */
  endWithin(first: number, limitOffset: number, endPosition: number): number {
    const { segment } = this.at(first)
    let low = first
    let high = this.count
    while (low < high) {
      const middle = (low + high) >>> 1
      const batch = this.at(middle)
      const isIn =
        batch.segment === segment &&
        batch.endOffset <= limitOffset &&
        batch.position + batch.byteLength <= endPosition
      if (isIn) low = middle + 1
      else high = middle
    }
    return low
  }

  /** The log was cut: batches that end behind `endOffset` are gone. */
  truncateTo(endOffset: number): void {
    while (this.count > 0 && this.at(this.count - 1).endOffset > endOffset) {
      this.#cache.discharge(this.#batches.pop()!)
    }
    if (this.count === 0) this.clear()
  }

  clear(): void {
    for (let index = 0; index < this.count; index++) this.#cache.discharge(this.at(index))
    this.#batches = []
    this.#head = 0
  }

  /** Drops the batches that end by `endOffset`: what the files hold of them is about to change. */
  dropUpTo(endOffset: number): void {
    while (this.count > 0 && this.at(0).endOffset <= endOffset) this.#dropFirst()
  }

  /** Drops the oldest batch of the run, which is also the cache's; for the cache only. */
  dropOldest(batch: CachedBatch): void {
    assert(
      this.count > 0 && this.at(0) === batch,
      'record batches must leave the log cache in insertion order',
    )
    this.#dropFirst()
  }

  #dropFirst(): void {
    this.#cache.discharge(this.at(0))
    this.#head++
    if (this.#head > 64 && this.#head * 2 > this.#batches.length) {
      this.#batches = this.#batches.slice(this.#head)
      this.#head = 0
    }
  }
}

/** A copy: the batch lies in a request frame, whose memory is used again once the request is answered. */
function keepable(bytes: Buffer): Buffer | null {
  return bytes.length <= COPIED_BYTES_MAX ? Buffer.from(bytes) : null
}
