import { KEY_RETENTION_MS } from '../../base/key-retention.ts'
import type { Steps } from '../../base/time-slice.ts'
import { tagOfKey } from '../../protocol/record-batch-key.ts'
import type { SnapshotBlock } from './pending-producer-snapshot.ts'
import { writeProducerEntry } from './producer-snapshot.ts'

const PAGE_KEYS_MAX = 256
/** The number of pages that expiry checks between chances to yield to the event loop. */
const SLICE_PAGES = 64
const NONE = -1

/** The Float64 columns of a row. `EPOCH_AND_SEQUENCE` is the epoch times `SEQUENCES`, plus the sequence. */
const PRODUCER_ID = 0
const EPOCH_AND_SEQUENCE = 1
const OFFSET = 2
const TIME = 3
const COLUMNS = 4
const SEQUENCES = 2 ** 31

/** The latest batch that was written with an idempotency key. See `record-batch-key.ts` for the fields. */
interface KeyedBatch {
  readonly baseSequence: number
  readonly baseOffset: number
  readonly timeMs: number
}

/** Up to `PAGE_KEYS_MAX` rows, sorted by producer ID and epoch. */
class KeyPage implements SnapshotBlock {
  readonly rows = new Float64Array(PAGE_KEYS_MAX * COLUMNS)
  entryCount = 0
  snapshotRefCount = 0

  get(row: number, column: number): number {
    return this.rows[row * COLUMNS + column]!
  }

  epoch(row: number): number {
    return Math.floor(this.get(row, EPOCH_AND_SEQUENCE) / SEQUENCES)
  }

  sequence(row: number): number {
    return this.get(row, EPOCH_AND_SEQUENCE) - this.epoch(row) * SEQUENCES
  }

  /** Returns a negative number, 0 or a positive number if the row sorts before, at or after the key. */
  compare(row: number, producerId: number, epoch: number): number {
    return this.get(row, PRODUCER_ID) - producerId || this.epoch(row) - epoch
  }

  /** Appends the rows of `source` from `start` on, and returns this page. */
  append(source: KeyPage, start = 0): KeyPage {
    this.rows.set(
      source.rows.subarray(start * COLUMNS, source.entryCount * COLUMNS),
      this.entryCount * COLUMNS,
    )
    this.entryCount += source.entryCount - start
    return this
  }

  encode(target: Buffer, at: number): number {
    let end = at
    for (let row = 0; row < this.entryCount; row++)
      end = writeProducerEntry(
        target,
        end,
        this.get(row, PRODUCER_ID),
        this.epoch(row),
        this.sequence(row),
        this.get(row, OFFSET),
        0,
        this.get(row, TIME),
        NONE,
        NONE,
      )
    return end
  }
}

/**
 * The idempotency keys of one partition's records (ADR 87). Keys expire, and are never evicted. A key takes 32
 * to 64 bytes and no heap object. The keys are sorted into pages, so no operation rehashes all of them, and no
 * choice of keys slows a lookup.
 */
export class IdempotencyKeyTable {
  /** The number of keys of each user, by the tag in their producer IDs. */
  readonly countsByTag = new Map<number, number>()
  readonly #expiryMs: () => number
  /** In key order. No page is empty. */
  #pages: KeyPage[] = []

  /** Creates an empty table. `expiryMs` returns the time against which its keys expire. */
  constructor(expiryMs: () => number) {
    this.#expiryMs = expiryMs
  }

  get isEmpty(): boolean {
    return this.#pages.length === 0
  }

  /** The blocks for a snapshot. A block is copied before a change while a snapshot references it. */
  get blocks(): readonly SnapshotBlock[] {
    return this.#pages
  }

  /** Returns the latest batch with this key, or null if the key is unknown or has expired. */
  find(producerId: number, epoch: number): KeyedBatch | null {
    const page = this.#pages[this.#pageIndexOf(producerId, epoch)]
    if (page === undefined) return null
    const row = rowAtOrAfter(page, producerId, epoch)
    if (row === page.entryCount || page.compare(row, producerId, epoch) !== 0) return null
    const timeMs = page.get(row, TIME)
    if (timeMs <= this.#expiredToMs()) return null
    return { baseSequence: page.sequence(row), baseOffset: page.get(row, OFFSET), timeMs }
  }

  /** Adds or replaces a key. Ignores an expired one, so that replaying an old log takes no memory. */
  set(producerId: number, epoch: number, { baseSequence, baseOffset, timeMs }: KeyedBatch): void {
    if (timeMs <= this.#expiredToMs()) return
    if (this.isEmpty) this.#pages.push(new KeyPage())
    const index = this.#pageIndexOf(producerId, epoch)
    let page = this.#writablePage(index)
    let row = rowAtOrAfter(page, producerId, epoch)
    if (row === page.entryCount || page.compare(row, producerId, epoch) !== 0) {
      if (page.entryCount === PAGE_KEYS_MAX) {
        const middle = PAGE_KEYS_MAX / 2
        const upper = new KeyPage().append(page, middle)
        page.entryCount = middle
        this.#pages.splice(index + 1, 0, upper)
        if (row > middle) [page, row] = [upper, row - middle]
      }
      page.rows.copyWithin((row + 1) * COLUMNS, row * COLUMNS, page.entryCount++ * COLUMNS)
      this.#count(producerId, 1)
    }
    const at = row * COLUMNS
    page.rows[at + PRODUCER_ID] = producerId
    page.rows[at + EPOCH_AND_SEQUENCE] = epoch * SEQUENCES + baseSequence
    page.rows[at + OFFSET] = baseOffset
    page.rows[at + TIME] = timeMs
  }

  /** Frees the expired keys, and merges pages that fit into one. The table may change between the steps. */
  *removeExpired(): Steps<void> {
    const expiredToMs = this.#expiredToMs()
    for (let index = 0, visited = 1; index < this.#pages.length; visited++) {
      const page = this.#removeFromPage(index, expiredToMs)
      const canMerge = index > 0 && this.#pages[index - 1]!.entryCount + page.entryCount <= PAGE_KEYS_MAX
      if (canMerge) this.#writablePage(index - 1).append(page)
      if (canMerge || page.entryCount === 0) this.#pages.splice(index, 1)
      else index++
      if (visited % SLICE_PAGES === 0) yield
    }
  }

  clear(): void {
    this.#pages = []
    this.countsByTag.clear()
  }

  #removeFromPage(index: number, expiredToMs: number): KeyPage {
    let page = this.#pages[index]!
    for (let row = page.entryCount - 1; row >= 0; row--) {
      if (page.get(row, TIME) > expiredToMs) continue
      page = this.#writablePage(index)
      this.#count(page.get(row, PRODUCER_ID), -1)
      page.rows.copyWithin(row * COLUMNS, (row + 1) * COLUMNS, page.entryCount-- * COLUMNS)
    }
    return page
  }

  #expiredToMs(): number {
    return this.#expiryMs() - KEY_RETENTION_MS
  }

  #count(producerId: number, change: number): void {
    const tag = tagOfKey(producerId)
    const count = (this.countsByTag.get(tag) ?? 0) + change
    if (count === 0) this.countsByTag.delete(tag)
    else this.countsByTag.set(tag, count)
  }

  /** Returns the index of the last page that starts at or before the key, or 0 if there is none. */
  #pageIndexOf(producerId: number, epoch: number): number {
    let low = 0
    let high = this.#pages.length - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if (this.#pages[middle]!.compare(0, producerId, epoch) <= 0) low = middle
      else high = middle - 1
    }
    return low
  }

  #writablePage(index: number): KeyPage {
    if (this.#pages[index]!.snapshotRefCount > 0)
      this.#pages[index] = new KeyPage().append(this.#pages[index]!)
    return this.#pages[index]!
  }
}

function rowAtOrAfter(page: KeyPage, producerId: number, epoch: number): number {
  let low = 0
  let high = page.entryCount
  while (low < high) {
    const middle = (low + high) >> 1
    if (page.compare(middle, producerId, epoch) < 0) low = middle + 1
    else high = middle
  }
  return low
}
