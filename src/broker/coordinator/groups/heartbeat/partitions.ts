import { getOrCreate } from '../../../../base/collections.ts'
import type { Uuid } from '../../../../base/uuid.ts'
import type { Assignment } from '../assignors/assignor.ts'

/** Partition numbers by key. A key is a topic ID, or identifies a subtopology and a role in a streams group. */
export type Partitions = ReadonlyMap<string, Pick<ReadonlySet<number>, 'has' | 'keys' | 'size'>>

/** The partitions that a member owns by key, each with the epoch at which it was assigned (KIP-1251). */
export type OwnedPartitions = ReadonlyMap<string, ReadonlyMap<number, number>>

export const NO_PARTITIONS: ReadonlyMap<string, never> = new Map<string, never>()

export function hasPartition(partitions: Partitions, key: string, partition: number): boolean {
  return partitions.get(key)?.has(partition) === true
}

/** Returns whether `test` is true for at least one partition. */
export function somePartition(
  partitions: Partitions,
  test: (key: string, partition: number) => boolean,
): boolean {
  for (const [key, numbers] of partitions)
    for (const partition of numbers.keys()) if (test(key, partition)) return true
  return false
}

export function isSubset(subset: Partitions, all: Partitions): boolean {
  return !somePartition(subset, (key, partition) => !hasPartition(all, key, partition))
}

export function isSamePartitions(a: Partitions, b: Partitions): boolean {
  return a === b || (countPartitions(a) === countPartitions(b) && isSubset(a, b))
}

/** Returns the number of partitions over all keys. */
export function countPartitions(partitions: Partitions): number {
  let count = 0
  for (const { size } of partitions.values()) count += size
  return count
}

/** Converts partitions that are keyed by topic ID to the list in Kafka's messages and records. */
export function toTopicList(partitions: Partitions): { topicId: Uuid; partitions: number[] }[] {
  return Array.from(partitions, ([key, numbers]) => ({
    topicId: key as Uuid,
    partitions: [...numbers.keys()],
  }))
}

/** Indexes a list of partitions by topic ID. Merges duplicates and omits topics without partitions. */
export function fromTopicList(
  topics: readonly { readonly topicId: Uuid; readonly partitions: readonly number[] }[],
): Assignment {
  const assignment = new Map<string, Set<number>>()
  for (const { topicId, partitions } of topics)
    for (const partition of partitions) getOrCreate(assignment, topicId, () => new Set()).add(partition)
  return assignment
}
