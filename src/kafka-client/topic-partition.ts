import { groupBy } from '../base/collections.ts'

/** One partition of one topic. */
export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

/**
 * The position at which to start consuming. A timestamp selects the first record at or after it, or the end
 * if there is none. `shift` is a signed number added to the earliest or latest offset, and the result is
 * clamped to the log's range.
 */
export type StartPosition =
  | { readonly kind: 'earliest'; readonly shift?: number }
  | { readonly kind: 'latest'; readonly shift?: number }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'timestamp'; readonly timestampMs: number }

/** Returns a string that identifies a topic partition, for use as a map key. */
export function partitionKey(topic: string, partition: number): string {
  return `${topic}\u0000${partition}`
}

/**
 * Groups entries by topic, as most Kafka requests require. Topics keep the order of their first appearance.
 */
export function groupByTopic<T extends TopicPartition>(entries: Iterable<T>): Map<string, T[]> {
  return groupBy(entries, ({ topic }) => topic)
}

/** Converts partitions to one entry per topic with its partition indexes. The inverse of `flattenTopics`. */
export function indexesByTopic(entries: Iterable<TopicPartition>): { topic: string; partitions: number[] }[] {
  return Array.from(groupByTopic(entries), ([topic, list]) => ({
    topic,
    partitions: list.map(({ partition }) => partition),
  }))
}

export function flattenTopics(topics: readonly { topic: string; partitions: number[] }[]): TopicPartition[] {
  return topics.flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition })))
}

/** An offset in one partition. */
export interface PartitionOffset extends TopicPartition {
  readonly offset: number
}

/** Maximum number of partitions to name in one message. */
const LISTED_NAMES_MAX = 5

/** Formats partitions for a message: the first five by name, then the number of remaining partitions. */
export function formatPartitions(partitions: readonly TopicPartition[]): string {
  const names = partitions.slice(0, LISTED_NAMES_MAX).map(({ topic, partition }) => `${topic} [${partition}]`)
  const more =
    partitions.length > LISTED_NAMES_MAX ? `, and ${partitions.length - LISTED_NAMES_MAX} more` : ''
  return `${names.join(', ')}${more}`
}

/** A topic and its selected partitions. `partitions` is null if the whole topic is selected. */
export interface TopicSelection {
  readonly topic: string
  readonly partitions: readonly number[] | null
}

/** Returns whether the selections include a partition. Null selects every partition. */
export function isPartitionSelected(
  selections: readonly TopicSelection[] | null,
  topic: string,
  partition: number,
): boolean {
  if (selections === null) return true
  return selections.some(
    (selection) =>
      selection.topic === topic &&
      (selection.partitions === null || selection.partitions.includes(partition)),
  )
}

export function isSamePartition(a: TopicPartition, b: TopicPartition): boolean {
  return a.topic === b.topic && a.partition === b.partition
}

/** Returns the distinct topics of the partitions. */
export function topicsOf(partitions: readonly TopicPartition[]): string[] {
  return [...new Set(partitions.map(({ topic }) => topic))]
}

/** Orders partitions by topic name, and then by index. */
export function comparePartitions(a: TopicPartition, b: TopicPartition): number {
  return a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1
}
