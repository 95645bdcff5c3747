import type { TopicPartitions } from './transaction-types.ts'

/** A set of topic partitions with constant-time lookup, for requests that list many partitions. */
export class PartitionSet {
  readonly #topics = new Map<string, Set<number>>()

  constructor(topics: readonly TopicPartitions[] = []) {
    for (const { topic, partitions } of topics) for (const partition of partitions) this.add(topic, partition)
  }

  has(topic: string, partition: number): boolean {
    return this.#topics.get(topic)?.has(partition) ?? false
  }

  add(topic: string, partition: number): void {
    const partitions = this.#topics.get(topic)
    if (partitions === undefined) this.#topics.set(topic, new Set([partition]))
    else partitions.add(partition)
  }

  /** Returns the partitions grouped by topic, in insertion order. */
  list(): readonly TopicPartitions[] {
    return Array.from(this.#topics, ([topic, partitions]) => ({ topic, partitions: [...partitions] }))
  }
}

/**
 * Returns the union of two partition lists in insertion order, or `existing` itself if `added` has nothing
 * new.
 */
export function addPartitions(
  existing: readonly TopicPartitions[],
  added: readonly TopicPartitions[],
): readonly TopicPartitions[] {
  const merged = new PartitionSet(existing)
  let isChanged = false
  for (const { topic, partitions } of added)
    for (const partition of partitions) {
      if (merged.has(topic, partition)) continue
      merged.add(topic, partition)
      isChanged = true
    }
  return isChanged ? merged.list() : existing
}

/** Returns the partitions of `requested` that are not in `existing`. */
export function missingPartitions(
  existing: readonly TopicPartitions[],
  requested: readonly TopicPartitions[],
): readonly TopicPartitions[] {
  const present = new PartitionSet(existing)
  const missing: TopicPartitions[] = []
  for (const { topic, partitions } of requested) {
    const absent = partitions.filter((partition) => !present.has(topic, partition))
    if (absent.length > 0) missing.push({ topic, partitions: absent })
  }
  return missing
}
