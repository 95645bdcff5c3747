/** The read-only part of an array. A short sequence is a plain array. */
export interface Sequence<Item> extends Iterable<Item> {
  readonly length: number
  /** A negative index counts from the end. */
  at(index: number): Item | undefined
  /** Returns a copy of a range, which must lie within the sequence. */
  slice(start: number, end: number): Item[]
}

/** An edit shifts at most this many items. */
export const CHUNK_LENGTH_MAX = 512
/** Only the first and the last chunk may be shorter. */
const CHUNK_LENGTH_MIN = 128
/** Leaves space in a new chunk, so that the next edit does not split it again. */
const NEW_CHUNK_LENGTH_MAX = 384

/** Replaces a range within a sequence. Returns the sequence, which is a new object if it has become long. */
export function spliceSequence<Item>(
  sequence: Sequence<Item>,
  start: number,
  deleteCount: number,
  items: readonly Item[],
): Sequence<Item> {
  if (Array.isArray(sequence) && sequence.length - deleteCount + items.length <= CHUNK_LENGTH_MAX) {
    spliceArray(sequence, start, deleteCount, items)
    return sequence
  }
  const chunked = sequence instanceof ChunkedArray ? sequence : new ChunkedArray(sequence as Item[])
  chunked.splice(start, deleteCount, items)
  return chunked
}

/** A long sequence, stored in chunks so that an edit takes about the same time at any index. */
class ChunkedArray<Item> implements Sequence<Item> {
  length: number
  #chunks: Item[][]
  /** The index of the first item of each chunk. */
  #starts = [0]
  /** The result of the last search. Consecutive accesses are usually close to each other. */
  #recent = 0

  constructor(items: Item[]) {
    this.#chunks = [items]
    this.length = items.length
  }

  at(index: number): Item | undefined {
    const at = index < 0 ? index + this.length : index
    if (at < 0 || at >= this.length) return undefined
    const chunk = this.#chunkOf(at)
    return this.#chunks[chunk]![at - this.#starts[chunk]!]
  }

  slice(start: number, end: number): Item[] {
    const parts: Item[][] = []
    for (let chunk = this.#chunkOf(start), at = start; at < end; chunk++) {
      const chunkStart = this.#starts[chunk]!
      const part = this.#chunks[chunk]!.slice(at - chunkStart, end - chunkStart)
      at += part.length
      parts.push(part)
    }
    return parts.length === 1 ? parts[0]! : ([] as Item[]).concat(...parts)
  }

  [Symbol.iterator](): Iterator<Item> {
    return this.slice(0, this.length).values()
  }

  splice(start: number, deleteCount: number, items: readonly Item[]): void {
    const first = this.#chunkOf(start)
    const chunk = this.#chunks[first]!
    const at = start - this.#starts[first]!
    const growth = items.length - deleteCount
    const length = chunk.length + growth
    const lengthMin = first === 0 || first === this.#chunks.length - 1 ? 1 : CHUNK_LENGTH_MIN
    if (at + deleteCount <= chunk.length && length >= lengthMin && length <= CHUNK_LENGTH_MAX) {
      spliceArray(chunk, at, deleteCount, items)
      const starts = this.#starts
      for (let index = first + 1; index < starts.length; index++) starts[index]! += growth
    } else this.#rebuild(start, start + deleteCount, items)
    this.length += growth
  }

  /** Replaces the chunks of a range. Their neighbours are included, so that no short chunk remains. */
  #rebuild(start: number, end: number, items: readonly Item[]): void {
    const first = Math.max(0, this.#chunkOf(start) - 1)
    const after = this.#chunkOf(end) + 2
    const before = this.slice(this.#starts[first]!, start)
    const all = before.concat(items, this.slice(end, this.#starts[after] ?? this.length))
    const count = Math.max(1, Math.ceil(all.length / NEW_CHUNK_LENGTH_MAX))
    const boundOf = (index: number) => Math.floor((index * all.length) / count)
    const chunks = Array.from({ length: count }, (_, index) => all.slice(boundOf(index), boundOf(index + 1)))
    this.#chunks = this.#chunks.slice(0, first).concat(chunks, this.#chunks.slice(after))
    let total = 0
    this.#starts = this.#chunks.map(({ length }) => {
      total += length
      return total - length
    })
    this.#recent = first
  }

  /** Returns the chunk that holds an index. The index `length` belongs to the last chunk. */
  #chunkOf(index: number): number {
    const starts = this.#starts
    const offset = index - starts[this.#recent]!
    if (offset >= 0 && offset < this.#chunks[this.#recent]!.length) return this.#recent
    let low = 0
    for (let high = starts.length - 1; low < high; ) {
      const middle = (low + high + 1) >> 1
      if (starts[middle]! <= index) low = middle
      else high = middle - 1
    }
    this.#recent = low
    return low
  }
}

/** Like `array.splice`, but faster at the ends, and releases the capacity of an array that has shrunk. */
function spliceArray<Item>(array: Item[], start: number, deleteCount: number, items: readonly Item[]): void {
  const length = array.length - deleteCount + items.length
  if (start === 0 && deleteCount === 0) array.unshift(...items)
  else if (start === array.length) array.push(...items)
  else if (start === 0 && deleteCount === 1 && items.length === 0) array.shift()
  else array.splice(start, deleteCount, ...items)
  // In V8, `splice` keeps the capacity, but an assignment to `length` trims it.
  if (deleteCount > items.length) array.length = length
}
