/** The maximum size of a block. It bounds the bytes that one change moves. */
const BLOCK_BYTES_MAX = 32 * 1024
/** The unused space of a block after it is resized, as a fraction of its rows. It may grow to twice as much. */
const SLACK = 1 / 32
/** The unused rows that a small block may have, so that it is not resized at every change. */
const SLACK_ROWS_MIN = 4

interface Block {
  bytes: Buffer
  /** The position after the last row. */
  end: number
}

/**
 * A sorted table of fixed-size binary rows, each of which starts with a unique key. Rows are packed into
 * blocks like the leaves of a B-tree, so there is no object per row, no pause to grow or rehash, and memory
 * shrinks as rows are deleted.
 */
export class SortedRows {
  readonly #keyBytes: number
  readonly #rowBytes: number
  /** The blocks in key order. Only a sole block can be empty. */
  readonly #blocks: Block[] = [{ bytes: Buffer.alloc(0), end: 0 }]
  /** The block and the position in it that `#seek` found. */
  #index = 0
  #position = 0

  constructor(keyBytes: number, rowBytes = keyBytes) {
    this.#keyBytes = keyBytes
    this.#rowBytes = rowBytes
  }

  /** Decodes the row with this key, or returns undefined if there is none. */
  get<Row>(key: Buffer, decode: (bytes: Buffer, position: number) => Row): Row | undefined {
    return this.#seek(key) ? decode(this.#blocks[this.#index]!.bytes, this.#position) : undefined
  }

  /**
   * Decodes up to `countMax` rows from `key` onwards that share its first `prefixBytes` bytes. Ends early if
   * `decode` returns undefined.
   */
  range<Row>(
    key: Buffer,
    prefixBytes: number,
    countMax: number,
    decode: (bytes: Buffer, position: number) => Row | undefined,
  ): Row[] {
    this.#seek(key)
    const rows: Row[] = []
    for (
      let index = this.#index, position = this.#position;
      index < this.#blocks.length;
      index++, position = 0
    )
      for (const { bytes, end } = this.#blocks[index]!; position < end; position += this.#rowBytes) {
        if (rows.length >= countMax || compare(bytes, position, key, prefixBytes) !== 0) return rows
        const row = decode(bytes, position)
        if (row === undefined) return rows
        rows.push(row)
      }
    return rows
  }

  /** Adds a copy of a row, or replaces the row that has its key. */
  set(row: Buffer): void {
    const exists = this.#seek(row)
    const block = this.#blocks[this.#index]!
    if (!exists) {
      if (block.end === block.bytes.length) this.#resize(block)
      block.bytes.copyWithin(this.#position + this.#rowBytes, this.#position, block.end)
      block.end += this.#rowBytes
    }
    block.bytes.set(row, this.#position)
    if (block.end > BLOCK_BYTES_MAX) this.#split(this.#index)
  }

  /** Removes the row with this key, if there is one. */
  delete(key: Buffer): void {
    if (!this.#seek(key)) return
    const block = this.#blocks[this.#index]!
    block.bytes.copyWithin(this.#position, this.#position + this.#rowBytes, block.end)
    block.end -= this.#rowBytes
    if (block.end < BLOCK_BYTES_MAX / 4 && this.#blocks.length > 1) this.#merge(Math.max(0, this.#index - 1))
    else if (block.bytes.length - block.end > 2 * this.#slackBytes(block)) this.#resize(block)
  }

  /** Finds where a key is or belongs, and returns whether it exists. */
  #seek(key: Buffer): boolean {
    let index = 0
    for (let last = this.#blocks.length - 1; index < last; ) {
      const middle = (index + last + 1) >>> 1
      if (compare(this.#blocks[middle]!.bytes, 0, key, this.#keyBytes) <= 0) index = middle
      else last = middle - 1
    }
    const { bytes, end } = this.#blocks[index]!
    let row = 0
    for (let rowEnd = end / this.#rowBytes; row < rowEnd; ) {
      const middle = (row + rowEnd) >>> 1
      if (compare(bytes, middle * this.#rowBytes, key, this.#keyBytes) < 0) row = middle + 1
      else rowEnd = middle
    }
    this.#index = index
    this.#position = row * this.#rowBytes
    return this.#position < end && compare(bytes, this.#position, key, this.#keyBytes) === 0
  }

  #split(index: number): void {
    const first = this.#blocks[index]!
    const middle = Math.floor(first.end / this.#rowBytes / 2) * this.#rowBytes
    const second = { bytes: first.bytes.subarray(middle), end: first.end - middle }
    first.end = middle
    this.#resize(first)
    this.#resize(second)
    this.#blocks.splice(index + 1, 0, second)
  }

  /** Joins a block and its successor. */
  #merge(index: number): void {
    const first = this.#blocks[index]!
    const second = this.#blocks.splice(index + 1, 1)[0]!
    this.#resize(first, second.end)
    first.end += second.bytes.copy(first.bytes, first.end, 0, second.end)
    if (first.end > BLOCK_BYTES_MAX) this.#split(index)
  }

  #resize(block: Block, spareBytes = this.#slackBytes(block)): void {
    const bytes = Buffer.allocUnsafeSlow(block.end + spareBytes)
    block.bytes.copy(bytes, 0, 0, block.end)
    block.bytes = bytes
  }

  #slackBytes({ end }: Block): number {
    return Math.max(SLACK_ROWS_MIN, Math.floor((end / this.#rowBytes) * SLACK)) * this.#rowBytes
  }
}

/** Compares `length` bytes. For short keys, this is several times faster than `Buffer.compare`. */
function compare(bytes: Buffer, position: number, key: Buffer, length: number): number {
  for (let index = 0; index < length; index++) {
    const difference = bytes[position + index]! - key[index]!
    if (difference !== 0) return difference
  }
  return 0
}
