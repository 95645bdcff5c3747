import type { PartitionImage } from '../../metadata/partition-image.ts'
import { isReported } from '../../metadata/planning/replica-changes.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { partitionLeaderOf } from './reachable-brokers.ts'
import { waitForTopicReady } from './topic-mutations.ts'

/** After this time, a late election must not delay the requests for a topic's other partitions. */
export const NEW_TOPIC_MS = 5_000

/** How long a Metadata response waits for first leaders. kafka-ts does not retry, and kcat times out after 5 s. */
export const FIRST_LEADERS_WAIT_MS = 3_000

/**
 * Returns whether a topic has new partitions that are electing their first leaders. A Metadata response waits for those,
 * because some clients do not retry a write that a provisional leader rejects.
 */
export function isElecting(ports: AdminPorts, name: string): boolean {
  const topic = ports.metadata.image.topics.get(name)
  if (topic === undefined || ports.partitions.ageMsOf(topic.id) >= NEW_TOPIC_MS) return false
  return topic.partitions.some((partition) => partitionLeaderOf(ports, topic, partition).isProvisional)
}

/** Waits until none of the topics is electing its first leaders, or until the monotonic time `deadlineMs`. */
export async function whenElected(
  ports: AdminPorts,
  names: readonly string[],
  deadlineMs: number,
): Promise<void> {
  const { metadata, environment } = ports
  for (const name of names)
    if (isElecting(ports, name) && environment.monotonicMs() < deadlineMs)
      await waitForTopicReady(ports, metadata.image.topics.get(name)!.id, deadlineMs)
}

/**
 * Waits until the leaders on other brokers have reported, or until `deadlineMs`. The metadata names a sole replica as
 * the leader before its log is open, and kafka-python does not retry a rejected write by default.
 */
export async function whenServed(
  ports: AdminPorts,
  names: readonly string[],
  deadlineMs: number,
): Promise<void> {
  const { metadata, environment } = ports
  const isServed = (partition: PartitionImage) =>
    partition.leader === metadata.image.nodeId || isReported(partition)
  for (const name of names) {
    const topic = metadata.image.topics.get(name)
    if (topic !== undefined && !topic.partitions.every(isServed) && environment.monotonicMs() < deadlineMs)
      await waitForTopicReady(ports, topic.id, deadlineMs, isServed)
  }
}
