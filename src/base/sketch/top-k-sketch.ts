import type { Sketch } from './sketch.ts'

/** An item and its estimated frequency. The true frequency is between `count - error` and `count`. */
interface TopItem {
  readonly item: string
  readonly count: number
  readonly error: number
}

interface ItemCount {
  count: number
  readonly error: number
}

/** The number of items that a top-K sketch retains after an eviction. */
const ITEMS_MIN = 1_000
const EVICTION_BATCH_SIZE = 300
/** The estimated memory per item, excluding its text. */
const ITEM_BYTES = 120

/**
 * Tracks the most frequent items, using Space-Saving (Metwally, Agrawal and El Abbadi, 2005) with batched
 * eviction. Every item with more than 0.1 % of the total count is present, and no count is overestimated by
 * more than 0.1 % of the total.
 */
export class TopKSketch implements Sketch<string> {
  readonly #items = new Map<string, ItemCount>()
  /** An upper bound for the count of any untracked item. */
  #floor = 0
  #byteLength = 0

  /** Decodes the output of `encode`. An empty buffer gives an empty sketch. */
  static decode(bytes: Buffer): TopKSketch {
    const sketch = new TopKSketch()
    if (bytes.length === 0) return sketch
    const [floor, ...items] = JSON.parse(bytes.toString()) as [number, ...[string, number, number][]]
    sketch.#floor = floor
    for (const [item, count, error] of items) sketch.#set(item, { count, error })
    return sketch
  }

  get byteLength(): number {
    return this.#byteLength
  }

  growthBytes(item: string, increment: number): number | null {
    if (increment <= 0) return null
    return this.#items.has(item) ? 0 : itemBytes(item)
  }

  /** Increases an item's count. Does nothing if `increment` is not positive. */
  add(item: string, increment: number): void {
    if (increment <= 0) return
    const existing = this.#items.get(item)
    if (existing !== undefined) existing.count = saturatingAdd(existing.count, increment)
    else {
      this.#set(item, { count: saturatingAdd(this.#floor, increment), error: this.#floor })
      if (this.#items.size >= ITEMS_MIN + EVICTION_BATCH_SIZE) this.#evict()
    }
  }

  /** Returns the `count` most frequent items, in descending order of frequency. */
  top(count: number): readonly TopItem[] {
    const items = Array.from(this.#items, ([item, entry]) => ({ item, ...entry }))
    return items.sort((a, b) => b.count - a.count || (a.item < b.item ? -1 : 1)).slice(0, count)
  }

  /**
   * Encodes the sketch as a JSON array: the count bound for untracked items, followed by `[item, count,
   * error]` entries.
   */
  encode(): Buffer {
    const items = Array.from(this.#items, ([item, { count, error }]) => [item, count, error])
    return Buffer.from(JSON.stringify([this.#floor, ...items]))
  }

  #set(item: string, entry: ItemCount): void {
    this.#items.set(item, entry)
    this.#byteLength += itemBytes(item)
  }

  /** Evicts the items with the lowest counts. Among equal counts, the oldest items are evicted first. */
  #evict(): void {
    const counts = new Float64Array(this.#items.size)
    let index = 0
    for (const { count } of this.#items.values()) counts[index++] = count
    counts.sort()
    this.#floor = counts[EVICTION_BATCH_SIZE - 1]!
    let equalCount = EVICTION_BATCH_SIZE - counts.indexOf(this.#floor)
    for (const [item, { count }] of this.#items) {
      if (count > this.#floor || (count === this.#floor && equalCount-- <= 0)) continue
      this.#items.delete(item)
      this.#byteLength -= itemBytes(item)
    }
  }
}

function itemBytes(item: string): number {
  return ITEM_BYTES + 2 * item.length
}

/** Adds two counts, capping the sum at `Number.MAX_SAFE_INTEGER`. */
function saturatingAdd(count: number, increment: number): number {
  return Math.min(Number.MAX_SAFE_INTEGER, count + increment)
}
