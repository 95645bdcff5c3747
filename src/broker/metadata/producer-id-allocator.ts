import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { MetadataNode } from './metadata-node.ts'

/**
 * Issues producer ids from blocks that the controller allocates to this broker. Ids left in a block at
 * shutdown are never used.
 */
export class ProducerIdAllocator {
  readonly #metadata: MetadataNode
  #next = 0
  #end = 0
  #allocation: Promise<number> | null = null

  constructor(metadata: MetadataNode) {
    this.#metadata = metadata
  }

  /** Returns the next producer id, or a Kafka error code if no block can be allocated now. */
  async next(): Promise<{ readonly producerId: number } | { readonly errorCode: number }> {
    while (this.#next === this.#end) {
      this.#allocation ??= this.#allocate().finally(() => {
        this.#allocation = null
      })
      const errorCode = await this.#allocation
      if (errorCode !== 0) return { errorCode }
    }
    return { producerId: this.#next++ }
  }

  async #allocate(): Promise<number> {
    const block = await this.#metadata.allocateProducerIds()
    if ('rejected' in block) return ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS
    this.#next = block.first
    this.#end = block.first + block.count
    return 0
  }
}
