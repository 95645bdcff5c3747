import { partitionPoint } from '../../../base/collections.ts'

/** A run of rows sorted by offset. Only the first `count` array elements are in use. */
interface Chunk {
  offsets: Float64Array
  values: Float64Array
  count: number
  /** The row numbers, sorted by value and then by offset. Null until `lowestValues` needs them, and after an insert. */
  byValue: Uint16Array | null
}

/** One row of an `OffsetTable`. */
export type Row = readonly [offset: number, value: number]

/** Orders rows by value, and then by offset. */
export const compareRows = (a: Row, b: Row): number => a[1] - b[1] || a[0] - b[0]

const CHUNK_ROWS_MAX = 1_024
const CHUNK_ROWS_MIN = 16
/** The number of chunks that one call of `lowestValues` may sort, which takes a few milliseconds. */
const CHUNKS_SORTED_MAX = 16

/**
 * A sorted map from offset to a number, such as a record's due time, at 16 bytes per row. Rows are stored in
 * chunks, so growing never copies the whole table. Optimized for inserts at the end and deletes anywhere.
 */
export class OffsetTable {
  readonly #chunks: Chunk[] = []
  #count = 0

  get count(): number {
    return this.#count
  }

  /** The lowest offset, or Infinity if the table is empty. */
  get firstOffset(): number {
    return this.#chunks[0]?.offsets[0] ?? Number.POSITIVE_INFINITY
  }

  /** The highest offset, or -1 if the table is empty. */
  get lastOffset(): number {
    const chunk = this.#chunks.at(-1)
    return chunk === undefined ? -1 : chunk.offsets[chunk.count - 1]!
  }

  /** Returns the value stored for an offset, or null if the offset is absent. */
  get(offset: number): number | null {
    const chunk = this.#chunks[this.#findChunkIndex(offset)]
    const row = chunk === undefined ? 0 : lowerBound(chunk, offset)
    return chunk?.offsets[row] === offset && row < chunk.count ? chunk.values[row]! : null
  }

  /** Inserts a row. Returns false and changes nothing if the offset is already present. */
  add(offset: number, value: number): boolean {
    const index = Math.max(0, this.#findChunkIndex(offset))
    const chunk = this.#chunks[index] ?? this.#insertChunk(0, CHUNK_ROWS_MIN)
    const row = lowerBound(chunk, offset)
    if (row < chunk.count && chunk.offsets[row] === offset) return false
    this.#count++
    if (chunk.count < CHUNK_ROWS_MAX) insertRow(chunk, row, offset, value)
    else if (row === chunk.count) insertRow(this.#insertChunk(index + 1, CHUNK_ROWS_MIN), 0, offset, value)
    else {
      this.#split(index)
      const half = row > chunk.count ? this.#chunks[index + 1]! : chunk
      insertRow(half, lowerBound(half, offset), offset, value)
    }
    return true
  }

  /** Removes a row. Returns false if the offset was absent. */
  delete(offset: number): boolean {
    const index = this.#findChunkIndex(offset)
    const chunk = this.#chunks[index]
    const row = chunk === undefined ? 0 : lowerBound(chunk, offset)
    if (chunk === undefined || row >= chunk.count || chunk.offsets[row] !== offset) return false
    chunk.offsets.copyWithin(row, row + 1, chunk.count)
    chunk.values.copyWithin(row, row + 1, chunk.count)
    chunk.byValue &&= withoutRow(chunk.byValue, row)
    chunk.count--
    this.#count--
    this.#shrink(index)
    return true
  }

  clear(): void {
    this.#chunks.length = 0
    this.#count = 0
  }

  /** Returns up to `countMax` rows at or after `offset`, as flattened pairs of offset and value. */
  rowsFrom(offset: number, countMax: number): number[] {
    const rows: number[] = []
    let row = 0
    for (let index = Math.max(0, this.#findChunkIndex(offset)); index < this.#chunks.length; index++) {
      const chunk = this.#chunks[index]!
      for (row = lowerBound(chunk, offset); row < chunk.count; row++) {
        if (rows.length === 2 * countMax) return rows
        rows.push(chunk.offsets[row]!, chunk.values[row]!)
      }
    }
    return rows
  }

  /**
   * Returns the first `countMax` rows from `first` on, in the order of `compareRows`. Omits the rows before
   * `startOffset`. Returns null if chunks remain to be sorted: call it again.
   */
  lowestValues(first: Row, startOffset: number, countMax: number): Row[] | null {
    const chunks = this.#chunks.slice(Math.max(0, this.#findChunkIndex(startOffset)))
    const unsorted = chunks.filter(({ byValue }) => byValue === null)
    for (const chunk of unsorted.slice(0, CHUNKS_SORTED_MAX))
      chunk.byValue = new Uint16Array(chunk.count)
        .map((_, row) => row)
        .sort((a, b) => chunk.values[a]! - chunk.values[b]!)
    if (unsorted.length > CHUNKS_SORTED_MAX) return null
    const page: Row[] = []
    // If values fall as offsets rise, starting at the end keeps each chunk from replacing the page.
    if (chunks.length > 1 && chunks[0]!.values[0]! > chunks.at(-1)!.values[0]!) chunks.reverse()
    for (const { offsets, values, byValue, count } of chunks) {
      const start = partitionPoint(
        byValue!,
        (row) => (values[row]! - first[1] || offsets[row]! - first[0]) < 0,
      )
      for (let rank = start; rank < count; rank++) {
        const row: Row = [offsets[byValue![rank]!]!, values[byValue![rank]!]!]
        if (page.length === countMax && compareRows(row, page.at(-1) ?? first) >= 0) break
        if (row[0] < startOffset) continue
        const position = partitionPoint(page, (other) => compareRows(other, row) < 0)
        page.splice(position, 0, row)
        if (page.length > countMax) page.pop()
      }
    }
    return page
  }

  /** Returns the number of rows at or after `offset`. */
  countFrom(offset: number): number {
    const first = Math.max(0, this.#findChunkIndex(offset))
    let count = 0
    for (let index = first; index < this.#chunks.length; index++) count += this.#chunks[index]!.count
    const chunk = this.#chunks[first]
    return chunk === undefined ? 0 : count - lowerBound(chunk, offset)
  }

  /** Returns the index of the last chunk that starts at or before `offset`, or -1 if there is none. */
  #findChunkIndex(offset: number): number {
    let low = 0
    let high = this.#chunks.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#chunks[middle]!.offsets[0]! <= offset) low = middle + 1
      else high = middle
    }
    return low - 1
  }

  #insertChunk(index: number, capacity: number): Chunk {
    const chunk = {
      offsets: new Float64Array(capacity),
      values: new Float64Array(capacity),
      count: 0,
      byValue: null,
    }
    this.#chunks.splice(index, 0, chunk)
    return chunk
  }

  #split(index: number): void {
    const chunk = this.#chunks[index]!
    const half = CHUNK_ROWS_MAX / 2
    const next = this.#insertChunk(index + 1, CHUNK_ROWS_MAX)
    append(next, chunk, half)
    chunk.count = half
    chunk.byValue = null
  }

  /**
   * Frees memory once a chunk is at most a quarter full, by merging it into the previous chunk or halving its
   * capacity.
   */
  #shrink(index: number): void {
    const chunk = this.#chunks[index]!
    if (chunk.count > 0 && (chunk.count > chunk.offsets.length / 4 || chunk.offsets.length <= CHUNK_ROWS_MIN))
      return
    const previous = this.#chunks[index - 1]
    if (previous !== undefined && previous.count + chunk.count <= CHUNK_ROWS_MAX / 2) {
      while (previous.offsets.length < previous.count + chunk.count) grow(previous)
      append(previous, chunk, 0)
      chunk.count = 0
    }
    if (chunk.count === 0) this.#chunks.splice(index, 1)
    else resize(chunk, chunk.offsets.length / 2)
  }
}

/** Returns the index of the first row whose offset is at least `offset`. */
function lowerBound({ offsets, count }: Chunk, offset: number): number {
  let low = 0
  let high = count
  // Fast path: most offsets are appended at the end.
  if (count > 0 && offsets[count - 1]! < offset) return count
  while (low < high) {
    const middle = (low + high) >>> 1
    if (offsets[middle]! < offset) low = middle + 1
    else high = middle
  }
  return low
}

function insertRow(chunk: Chunk, row: number, offset: number, value: number): void {
  if (chunk.count === chunk.offsets.length) grow(chunk)
  chunk.offsets.copyWithin(row + 1, row, chunk.count)
  chunk.values.copyWithin(row + 1, row, chunk.count)
  chunk.offsets[row] = offset
  chunk.values[row] = value
  chunk.count++
  chunk.byValue = null
}

/** Removes a row number in place, and renumbers the later rows. */
function withoutRow(rows: Uint16Array, removed: number): Uint16Array {
  let count = 0
  for (const row of rows) if (row !== removed) rows[count++] = row > removed ? row - 1 : row
  return rows.subarray(0, count)
}

/** Appends the rows of `source`, starting at index `row`, to `chunk`, which must have enough capacity. */
function append(chunk: Chunk, source: Chunk, row: number): void {
  chunk.offsets.set(source.offsets.subarray(row, source.count), chunk.count)
  chunk.values.set(source.values.subarray(row, source.count), chunk.count)
  chunk.count += source.count - row
  chunk.byValue = null
}

function grow(chunk: Chunk): void {
  resize(chunk, chunk.offsets.length * 2)
}

function resize(chunk: Chunk, capacity: number): void {
  const { offsets, values, count } = chunk
  chunk.offsets = new Float64Array(capacity)
  chunk.values = new Float64Array(capacity)
  chunk.offsets.set(offsets.subarray(0, count))
  chunk.values.set(values.subarray(0, count))
}
