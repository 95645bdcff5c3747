import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { firstSerialOf, NO_TAG, taggedProducerId } from '../../protocol/producer-id-tag.ts'
import { STATE_TOPIC_PREFIX } from '../../security/protected-topics.ts'
import type { MetadataNode } from './metadata-node.ts'

/**
 * Issues producer ids from blocks that the controller allocates to this broker. Ids left in a block at
 * shutdown are never used.
 *
 * Each cluster counts from its own start, so that a producer that outlives a failover does not share its ID with a
 * producer of the next cluster (ADR 109).
 */
export class ProducerIdAllocator {
  readonly #metadata: MetadataNode
  #next = 0
  #end = 0
  #allocation: Promise<number> | null = null

  constructor(metadata: MetadataNode) {
    this.#metadata = metadata
  }

  /** Returns the next producer id with a user's tag, or a Kafka error code if no block can be allocated now. */
  async next(tag = NO_TAG): Promise<{ readonly producerId: number } | { readonly errorCode: number }> {
    while (this.#next === this.#end) {
      const errorCode = await this.#refill()
      if (errorCode !== 0) return { errorCode }
    }
    return { producerId: taggedProducerId(this.#next++, tag) }
  }

  /**
   * Allocates a block as soon as a service is in use. Its output buffer needs an id for its first record, which may
   * become due while the controller is unavailable.
   */
  reserveForServices(): void {
    const reserveFor = (topic: string): void => {
      if (topic.startsWith(STATE_TOPIC_PREFIX) && this.#next === this.#end) void this.#refill()
    }
    for (const topic of this.#metadata.image.topics.keys()) reserveFor(topic)
    this.#metadata.subscribe((change) => {
      // A subscriber runs within the controller's commit, so it must not submit a command synchronously.
      if (change.kind === 'topic-created') void Promise.resolve(change.topic.name).then(reserveFor)
    })
  }

  #refill(): Promise<number> {
    this.#allocation ??= this.#allocate().finally(() => {
      this.#allocation = null
    })
    return this.#allocation
  }

  async #allocate(): Promise<number> {
    const block = await this.#metadata.allocateProducerIds()
    if ('rejected' in block) return ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS
    this.#next = firstSerialOf(this.#metadata.image.clusterId) + block.first
    this.#end = this.#next + block.count
    return 0
  }
}
