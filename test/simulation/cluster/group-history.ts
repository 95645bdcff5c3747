import { Violation } from './violation.ts'

/**
 * Checks the responses to a consumer group: a partition has one owner per generation, and commits are never
 * lost.
 */
export class GroupHistory {
  readonly #name: string
  /** Member IDs, by generation and partition. */
  readonly #owners = new Map<string, string>()
  readonly #committed = new Map<number, number>()

  constructor(name: string) {
    this.#name = name
  }

  /** Records a member's assignment in a generation. */
  assigned(generationId: number, memberId: string, partitions: readonly number[]): void {
    for (const partition of partitions) {
      const key = `${generationId} ${partition}`
      const owner = this.#owners.get(key) ?? memberId
      if (owner !== memberId)
        this.#fail(
          `partition ${partition} is assigned to ${owner} and ${memberId} in generation ${generationId}`,
        )
      this.#owners.set(key, memberId)
    }
  }

  /** The commit of `offset` was acknowledged. */
  committed(partition: number, offset: number): void {
    this.#committed.set(partition, Math.max(offset, this.#committed.get(partition) ?? -1))
  }

  /** The lowest offset that an OffsetFetch sent now may return. */
  floorOf(partition: number): number {
    return this.#committed.get(partition) ?? -1
  }

  /** Checks a fetched offset against the `floor` from when the request was sent. */
  fetched(partition: number, offset: number, floor: number): void {
    if (offset < floor)
      this.#fail(`offset ${floor} of partition ${partition} was committed, but ${offset} was fetched`)
    this.committed(partition, offset)
  }

  /** Reports an unexpected error response to a member. */
  rejected(error: string): never {
    this.#fail(`a member was rejected with ${error}`)
  }

  #fail(description: string): never {
    throw new Violation(`${this.#name}: ${description}`)
  }
}
