import { getOrCreate } from '../../../base/collections.ts'
import type { TopicPartitions } from '../groups/group-types.ts'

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
    getOrCreate(this.#topics, topic, () => new Set()).add(partition)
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
  const missing = missingPartitions(existing, added)
  return missing.length === 0 ? existing : new PartitionSet([...existing, ...missing]).list()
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
