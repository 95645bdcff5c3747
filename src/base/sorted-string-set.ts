import { partitionPoint } from './collections.ts'

/** The maximum number of strings in a block. A block that grows larger is split in two. */
const BLOCK_LENGTH_MAX = 1_000

/**
 * A set of strings sorted by UTF-16 code units. The cost of reading a page barely depends on the size of the
 * set.
 */
export class SortedStringSet {
  /** The strings in sorted order, split into non-empty blocks. */
  readonly #blocks: string[][] = []

  get isEmpty(): boolean {
    return this.#blocks.length === 0
  }

  /** Adds a name, which must not be in the set yet. */
  add(name: string): void {
    const blockIndex = Math.max(0, this.#blockIndexOf(name))
    const block = this.#blocks[blockIndex]
    if (block === undefined) {
      this.#blocks.push([name])
      return
    }
    block.splice(lowerBound(block, name), 0, name)
    if (block.length > BLOCK_LENGTH_MAX)
      this.#blocks.splice(blockIndex + 1, 0, block.splice(BLOCK_LENGTH_MAX / 2))
  }

  /** Removes a name, which must be in the set. */
  delete(name: string): void {
    const blockIndex = this.#blockIndexOf(name)
    const block = this.#blocks[blockIndex]!
    block.splice(lowerBound(block, name), 1)
    if (block.length === 0) this.#blocks.splice(blockIndex, 1)
  }

  /** Yields the names greater than or equal to `first`, in sorted order. */
  *from(first: string): Generator<string, void, undefined> {
    const from = Math.max(0, this.#blockIndexOf(first))
    for (let blockIndex = from; blockIndex < this.#blocks.length; blockIndex++) {
      const block = this.#blocks[blockIndex]!
      for (let index = blockIndex === from ? lowerBound(block, first) : 0; index < block.length; index++)
        yield block[index]!
    }
  }

  /** Returns the index of the last block whose first name is at most `name`, or -1 if there is none. */
  #blockIndexOf(name: string): number {
    return partitionPoint(this.#blocks, (block) => block[0]! <= name) - 1
  }
}

/** Returns the index of the first entry that is greater than or equal to `name`. */
function lowerBound(block: readonly string[], name: string): number {
  return partitionPoint(block, (entry) => entry < name)
}
