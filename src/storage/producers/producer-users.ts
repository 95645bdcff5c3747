import { getOrCreate } from '../../base/collections.ts'

/** The users of a partition's producers, as far as its leader has seen them. The log does not store them. */
export class ProducerUsers {
  readonly #userOf = new Map<number, string>()
  /** The producers of each user, least recently active first. */
  readonly #producersOf = new Map<string, Set<number>>()

  /** Marks a producer as active. It stays with its first user. */
  touch(producerId: number, user: string): void {
    const owner = getOrCreate(this.#userOf, producerId, () => user)
    const producers = getOrCreate(this.#producersOf, owner, () => new Set())
    producers.delete(producerId)
    producers.add(producerId)
  }

  delete(producerId: number): void {
    const user = this.#userOf.get(producerId)
    if (user === undefined) return
    this.#userOf.delete(producerId)
    const producers = this.#producersOf.get(user)!
    producers.delete(producerId)
    if (producers.size === 0) this.#producersOf.delete(user)
  }

  /**
   * Returns the producers of the user that has the most, least recently active first. Returns none if more of
   * the partition's `producerCount` producers have no known user.
   */
  ofLargestUser(producerCount: number): ReadonlySet<number> {
    let largest = new Set<number>()
    for (const producers of this.#producersOf.values()) if (producers.size > largest.size) largest = producers
    return largest.size >= producerCount - this.#userOf.size ? largest : new Set()
  }
}
