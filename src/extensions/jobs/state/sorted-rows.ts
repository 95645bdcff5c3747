import { rowsOf } from './row-fields.ts'

const BLOCK_BYTES_MAX = 8 * 1024
const FIRST_BLOCK_BYTES = 256
/** A sole block grows and shrinks with its rows, but not below this size, so that a batch of rows needs no allocation. */
const SHRUNK_BLOCK_BYTES_MIN = 1024
/** The number of adjacent blocks that share their rows before one is added or removed, as in a B*-tree. */
const WINDOW_BLOCKS = 12
/** How full blocks may be after they have shared their rows. They are then at least 11/12 of this full. */
const FILL_MAX = 0.97

/** Holds the rows of a window while they are redistributed. */
const SCRATCH = Buffer.allocUnsafeSlow(WINDOW_BLOCKS * BLOCK_BYTES_MAX)

interface Block {
  bytes: Buffer
  /** The same memory as `bytes`. */
  view: DataView
  /** The position of the first row. Most rows leave from the front, which then moves no others. */
  start: number
  /** The position after the last row. */
  end: number
}

/**
 * A sorted table of fixed-size binary rows, each of which starts with a unique key. Rows are packed into
 * blocks like the leaves of a B-tree, so there is no object per row, no pause to grow or rehash, and memory
 * shrinks as rows are deleted. Blocks have one size, because reallocating them doubled the resident memory.
 */
export class SortedRows {
  readonly #keyBytes: number
  readonly #rowBytes: number
  /** The blocks in key order. Only a sole block can be empty. */
  readonly #blocks: Block[] = [emptyBlock(FIRST_BLOCK_BYTES)]
  /** The block and the position in it that `#seek` found. */
  #index = 0
  #position = 0

  /** A row may have up to 256 bytes. */
  constructor(keyBytes: number, rowBytes = keyBytes) {
    this.#keyBytes = keyBytes
    this.#rowBytes = rowBytes
  }

  /** Decodes the row with this key, or returns undefined if there is none. */
  get<Row>(key: DataView, decode: (view: DataView, position: number) => Row): Row | undefined {
    return this.#seek(key) ? decode(this.#blocks[this.#index]!.view, this.#position) : undefined
  }

  /**
   * Decodes up to `countMax` rows from `key` onwards that share its first `prefixBytes` bytes. Ends early if
   * `decode` returns undefined.
   */
  range<Row>(
    key: DataView,
    prefixBytes: number,
    countMax: number,
    decode: (view: DataView, position: number) => Row | undefined,
  ): Row[] {
    const rows: Row[] = []
    this.scan(key, 1, (view, position) => {
      const isInRange = rows.length < countMax && compare(view, position, key, 0, prefixBytes) === 0
      const row = isInRange ? decode(view, position) : undefined
      return row !== undefined && rows.push(row) < countMax
    })
    return rows
  }

  /**
   * Visits the rows from `key` onwards, or if `direction` is -1, the rows before `key` in reverse. Stops and
   * returns false when `visit` does.
   */
  scan(key: DataView, direction: 1 | -1, visit: (view: DataView, position: number) => boolean): boolean {
    this.#seek(key)
    const step = direction * this.#rowBytes
    let position = this.#position + Math.min(0, step)
    for (let index = this.#index, block = this.#blocks[index]; block !== undefined; ) {
      for (const { view, start, end } = block; position >= start && position < end; position += step)
        if (!visit(view, position)) return false
      index += direction
      block = this.#blocks[index]
      position = step > 0 ? (block?.start ?? 0) : (block?.end ?? 0) + step
    }
    return true
  }

  /** Counts the rows from the key `first` up to, but excluding, the key `end`. */
  countBetween(first: DataView, end: DataView): number {
    this.#seek(first)
    let index = this.#index
    let bytes = -this.#position
    this.#seek(end)
    for (; index < this.#index; index++) bytes += this.#blocks[index]!.end - this.#blocks[index + 1]!.start
    return (bytes + this.#position) / this.#rowBytes
  }

  /** Adds a copy of the row at the position `at`, or replaces the row that has its key. */
  set(source: DataView, at = 0): void {
    const exists = this.#seek(source, at)
    if (!exists) this.#makeSpace(source, at)
    const block = this.#blocks[this.#index]!
    if (!exists) {
      if (this.#position < block.end)
        block.bytes.copyWithin(this.#position + this.#rowBytes, this.#position, block.end)
      block.end += this.#rowBytes
    }
    copy(source, at, block.view, this.#position, this.#rowBytes)
  }

  clear(): void {
    this.#blocks.splice(0, this.#blocks.length, emptyBlock(FIRST_BLOCK_BYTES))
  }

  /** Removes the row with this key, if there is one. */
  delete(key: DataView): void {
    if (!this.#seek(key)) return
    const block = this.#blocks[this.#index]!
    if (this.#position === block.start) block.start += this.#rowBytes
    else {
      block.bytes.copyWithin(this.#position, this.#position + this.#rowBytes, block.end)
      block.end -= this.#rowBytes
    }
    const usedBytes = block.end - block.start
    if (this.#blocks.length === 1) {
      const isSparse = block.bytes.length > Math.max(SHRUNK_BLOCK_BYTES_MIN, 4 * usedBytes)
      if (isSparse) moveRows(block, emptyBlock(block.bytes.length / 2))
    } else if (usedBytes === 0) this.#blocks.splice(this.#index, 1)
    // The first block may drain, as the last one fills.
    else if (this.#index > 0) this.#redistribute(false)
  }

  /**
   * Finds where a key is or belongs, and returns whether it exists. It first tries the previous position and its
   * neighbour, because jobs mostly arrive and leave in order.
   */
  #seek(key: DataView, at = 0): boolean {
    const block = this.#blocks[this.#index]
    if (block === undefined || block.start === block.end) return this.#bisect(key, at)
    const position = Math.max(block.start, Math.min(this.#position, block.end - this.#rowBytes))
    const side = compare(block.view, position, key, at, this.#keyBytes)
    this.#position = position
    if (side === 0) return true
    const neighbour = position - side * this.#rowBytes
    const isOutside = neighbour < block.start || neighbour === block.end
    if (isOutside && this.#index !== (side > 0 ? 0 : this.#blocks.length - 1)) return this.#bisect(key, at)
    const neighbourSide = isOutside ? -side : compare(block.view, neighbour, key, at, this.#keyBytes)
    if (neighbourSide === side) return this.#bisect(key, at)
    this.#position = neighbourSide === 0 ? neighbour : Math.max(position, neighbour)
    return neighbourSide === 0
  }

  #bisect(key: DataView, at: number): boolean {
    let index = 0
    for (let last = this.#blocks.length - 1; index < last; ) {
      const middle = (index + last + 1) >>> 1
      const { view, start } = this.#blocks[middle]!
      if (compare(view, start, key, at, this.#keyBytes) <= 0) index = middle
      else last = middle - 1
    }
    const { view, start, end } = this.#blocks[index]!
    this.#index = index
    let row = 0
    for (let rowEnd = (end - start) / this.#rowBytes; row < rowEnd; ) {
      const middle = (row + rowEnd) >>> 1
      this.#position = start + middle * this.#rowBytes
      const side = compare(view, this.#position, key, at, this.#keyBytes)
      if (side === 0) return true
      if (side < 0) row = middle + 1
      else rowEnd = middle
    }
    this.#position = start + row * this.#rowBytes
    return false
  }

  /** Ensures that a new row fits where `#seek` points, which may then be in another block. */
  #makeSpace(source: DataView, at: number): void {
    const block = this.#blocks[this.#index]!
    if (block.end + this.#rowBytes <= block.bytes.length) return
    if (block.start > 0 || block.bytes.length < BLOCK_BYTES_MAX) {
      this.#position -= block.start
      moveRows(block, block.start > 0 ? block : emptyBlock(2 * block.bytes.length))
    } else if (block === this.#blocks.at(-1) && this.#position === block.end) {
      // Ascending keys leave full blocks behind.
      this.#index = this.#blocks.push(emptyBlock()) - 1
      this.#position = 0
    } else {
      this.#redistribute(true)
      this.#seek(source, at)
    }
  }

  /** Spreads the rows around the current block evenly, if that frees a block or `isRequired` is set. */
  #redistribute(isRequired: boolean): void {
    const blocks = this.#blocks
    const first = Math.max(0, Math.min(this.#index - WINDOW_BLOCKS / 2, blocks.length - WINDOW_BLOCKS))
    const oldCount = Math.min(WINDOW_BLOCKS, blocks.length)
    let usedBytes = 0
    for (let index = first; index < first + oldCount; index++)
      usedBytes += blocks[index]!.end - blocks[index]!.start
    const rowCount = usedBytes / this.#rowBytes
    const count = Math.ceil(rowCount / Math.floor(Math.floor(BLOCK_BYTES_MAX / this.#rowBytes) * FILL_MAX))
    if (count >= oldCount && !isRequired) return
    let position = 0
    for (const { bytes, start, end } of blocks.slice(first, first + oldCount))
      position += bytes.copy(SCRATCH, position, start, end)
    if (count > oldCount) blocks.splice(first, 0, emptyBlock())
    else blocks.splice(first, oldCount - count)
    const startOf = (index: number) => Math.floor((rowCount * index) / count) * this.#rowBytes
    for (const [index, block] of blocks.slice(first, first + count).entries()) {
      block.start = 0
      block.end = SCRATCH.copy(block.bytes, 0, startOf(index), startOf(index + 1))
    }
  }
}

function emptyBlock(byteLength = BLOCK_BYTES_MAX): Block {
  const bytes = Buffer.allocUnsafeSlow(byteLength)
  return { bytes, view: rowsOf(bytes), start: 0, end: 0 }
}

/** Moves a block's rows to the start of this memory, which becomes the block's. */
function moveRows(block: Block, { bytes, view }: Block): void {
  block.end = block.bytes.copy(bytes, 0, block.start, block.end)
  block.start = 0
  block.bytes = bytes
  block.view = view
}

/** Compares `length` bytes, and returns -1, 0 or 1. For short keys, this is several times faster than `Buffer.compare`. */
function compare(view: DataView, position: number, key: DataView, at: number, length: number): number {
  let index = 0
  for (; index + 4 <= length; index += 4) {
    const word = view.getInt32(position + index)
    const keyWord = key.getInt32(at + index)
    if (word !== keyWord) return word >>> 0 < keyWord >>> 0 ? -1 : 1
  }
  for (; index < length; index++) {
    const difference = view.getUint8(position + index) - key.getUint8(at + index)
    if (difference !== 0) return difference < 0 ? -1 : 1
  }
  return 0
}

/** Copies `length` bytes. Unlike `Buffer.copy`, this allocates nothing. */
function copy(source: DataView, at: number, target: DataView, position: number, length: number): void {
  let index = 0
  for (; index + 4 <= length; index += 4) target.setInt32(position + index, source.getInt32(at + index))
  for (; index < length; index++) target.setUint8(position + index, source.getUint8(at + index))
}
