import type { Environment } from '../../base/environment.ts'

const SEED = 0x9747b28c
const MULTIPLIER = 0x5bd1e995

/**
 * Computes MurmurHash2 as a signed int32, with the seed and little-endian word order of Kafka's Java
 * producer, so both clients map a key to the same partition.
 */
export function murmur2(data: Uint8Array): number {
  const bytes = data.length
  let hash = SEED ^ bytes
  let position = 0
  for (; position + 4 <= bytes; position += 4) {
    let word =
      data[position]! | (data[position + 1]! << 8) | (data[position + 2]! << 16) | (data[position + 3]! << 24)
    word = Math.imul(word, MULTIPLIER)
    word = Math.imul(word ^ (word >>> 24), MULTIPLIER)
    hash = Math.imul(hash, MULTIPLIER) ^ word
  }
  const rest = bytes - position
  if (rest >= 3) hash ^= data[position + 2]! << 16
  if (rest >= 2) hash ^= data[position + 1]! << 8
  if (rest >= 1) hash = Math.imul(hash ^ data[position]!, MULTIPLIER)
  hash = Math.imul(hash ^ (hash >>> 13), MULTIPLIER)
  return (hash ^ (hash >>> 15)) | 0
}

/** Returns the partition for a record key, matching Kafka's default partitioner. */
export function partitionOfKey(key: Uint8Array, partitionCount: number): number {
  return (murmur2(key) & 0x7fffffff) % partitionCount
}

/**
 * Chooses partitions for records without a key (KIP-480). Sticks to one partition until its batch closes,
 * then picks another at random, so batches fill up even at low throughput.
 */
export class StickyPartitioner {
  readonly #environment: Environment
  readonly #current = new Map<string, number>()

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /**
   * Returns the topic's current sticky partition. `available` lists the partitions that have a leader, and
   * must not be empty.
   */
  partition(topic: string, available: readonly number[]): number {
    const current = this.#current.get(topic)
    if (current !== undefined && available.includes(current)) return current
    return this.#choose(topic, available, current)
  }

  /**
   * Switches records without a key to another partition if the closed batch belongs to the sticky partition.
   */
  onBatchClosed(topic: string, partition: number): void {
    if (this.#current.get(topic) === partition) this.#current.set(topic, -1 - partition)
  }

  #choose(topic: string, available: readonly number[], previous: number | undefined): number {
    const last = previous !== undefined && previous < 0 ? -1 - previous : -1
    const candidates = available.length > 1 ? available.filter((partition) => partition !== last) : available
    const chosen = candidates[Math.floor(this.#environment.random() * candidates.length)]!
    this.#current.set(topic, chosen)
    return chosen
  }
}
