import { type Uuid, ZERO_UUID } from '../../../base/uuid.ts'
import type { Group } from './group.ts'
import type { CommittedOffset, DeletedTopics, OffsetToCommit, TopicIdOf } from './group-types.ts'

/**
 * Returns whether an offset was committed for the topic that has this name now. Without a topic ID, the name
 * decides.
 */
export function belongsToCurrentTopic(
  topic: string,
  { topicId }: CommittedOffset,
  topicIdOf: TopicIdOf,
): boolean {
  const currentId = topicIdOf(topic)
  return currentId !== null && (topicId === currentId || topicId === ZERO_UUID)
}

/** Returns whether an offset belongs to a deleted topic, and not to a newer topic with the same name. */
export function belongsToDeletedTopic(
  topic: string,
  { topicId, commitTimestampMs }: CommittedOffset,
  deleted: DeletedTopics,
  untilMs: number,
): boolean {
  const ids = deleted.get(topic)
  if (topicId !== ZERO_UUID) return ids?.has(topicId) === true
  return ids?.has(ZERO_UUID) === true && commitTimestampMs <= untilMs
}

/** Returns whether a commit would replace an offset of another topic with the same name. */
export function replacesOtherTopic(
  { offsets }: Group,
  { topic, topicId, partition }: OffsetToCommit,
): boolean {
  for (const stored of offsets.committedAndPending(topic, partition))
    if (stored.topicId !== topicId && stored.topicId !== ZERO_UUID) return true
  return false
}

/** Adds to `found` the topics for which a group has offsets and that `topicIdOf` does not know. */
export function findUnknownTopics(
  { offsets }: Group,
  topicIdOf: TopicIdOf,
  found: Map<string, Set<Uuid>>,
): void {
  for (const { topic, partition } of offsets.partitions())
    for (const committed of offsets.committedAndPending(topic, partition))
      if (!belongsToCurrentTopic(topic, committed, topicIdOf))
        found.set(topic, (found.get(topic) ?? new Set<Uuid>()).add(committed.topicId))
}
