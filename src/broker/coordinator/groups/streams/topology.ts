import { getOrCreate } from '../../../../base/collections.ts'
import type { StreamsGroupTopologyValue } from '../../../../protocol/generated/streams-group-records.ts'

/** The topics that a Kafka Streams application reads and needs, as its members send them (KIP-1071). */
export type Topology = StreamsGroupTopologyValue
export type Subtopology = Topology['subtopologies'][number]
/** A repartition or changelog topic. A partition count or replication factor of 0 means "not specified". */
export type InternalTopicInfo = Subtopology['stateChangelogTopics'][number]

/** Returns the source and repartition topics that a subtopology reads. */
export function inputTopicsOf({ sourceTopics, repartitionSourceTopics }: Subtopology): string[] {
  return [...new Set([...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)])]
}

/** Returns the topics that the broker creates for a subtopology. */
export function internalTopicsOf(subtopology: Subtopology): InternalTopicInfo[] {
  return [...subtopology.repartitionSourceTopics, ...subtopology.stateChangelogTopics]
}

/** Returns the topics that must exist before a subtopology can run. */
export function requiredTopicsOf(subtopology: Subtopology): string[] {
  return [...subtopology.sourceTopics, ...internalTopicsOf(subtopology).map(({ name }) => name)]
}

/** Returns an error message if a topology's tasks could never be derived, whichever topics exist. */
export function validateTopologyGraph(topology: Topology): string | null {
  const counts = propagatePartitionCounts(topology, () => 1)
  for (const subtopology of topology.subtopologies) {
    const error = validateSubtopology(subtopology, counts)
    if (error !== null) return `Subtopology ${subtopology.subtopologyId} is invalid: ${error}`
  }
  return null
}

function validateSubtopology(subtopology: Subtopology, counts: ReadonlyMap<string, number>): string | null {
  if (inputTopicsOf(subtopology).length === 0) return 'it reads no topic'
  for (const { name, partitions } of subtopology.repartitionSourceTopics) {
    if (partitions < 0) return `repartition topic ${name} has a negative partition count`
    if (!counts.has(name))
      return `repartition topic ${name} has no partition count, and is not downstream of a topic that has one`
  }
  for (const group of subtopology.copartitionGroups)
    for (const list of ['sourceTopics', 'repartitionSourceTopics'] as const)
      if (group[list].some((index) => subtopology[list][index] === undefined))
        return 'a copartition group has a topic index that is out of range'
  return null
}

/**
 * Returns the partition counts of source and repartition topics, before copartitioning. A repartition topic
 * without a specified count gets the largest count among the inputs of the subtopologies that write to it.
 * The largest counts spread downstream first, so each topic is visited once, even in a cycle.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function propagatePartitionCounts(
  { subtopologies }: Topology,
  sourceCountOf: (topic: string) => number,
): Map<string, number> {
  const counts = new Map<string, number>()
  const readers = new Map<string, Subtopology[]>()
  for (const subtopology of subtopologies) {
    for (const topic of inputTopicsOf(subtopology)) getOrCreate(readers, topic, () => []).push(subtopology)
    for (const topic of subtopology.sourceTopics) counts.set(topic, sourceCountOf(topic))
    for (const { name, partitions } of subtopology.repartitionSourceTopics)
      if (partitions > 0) counts.set(name, partitions)
  }
  const unvisited = new Set(subtopologies)
  for (const [origin, count] of [...counts].sort((a, b) => b[1] - a[1])) {
    const reached = new Set([origin])
    for (const topic of reached) {
      counts.set(topic, count)
      for (const reader of readers.get(topic) ?? []) {
        if (!unvisited.delete(reader)) continue
        for (const sink of reader.repartitionSinkTopics) if (!counts.has(sink)) reached.add(sink)
      }
    }
  }
  return counts
}

/** True if two topologies are equal, apart from the order of their subtopologies. */
export function isSameTopology(a: Topology, b: Topology): boolean {
  const textOf = ({ subtopologies }: Topology) =>
    subtopologies
      .map((each) => JSON.stringify(each))
      .sort()
      .join()
  return a.epoch === b.epoch && textOf(a) === textOf(b)
}
