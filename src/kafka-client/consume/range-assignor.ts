import { compareStrings } from '../../base/page-collector.ts'
import type { TopicPartition } from '../topic-partition.ts'

/** A group member and its subscribed topics, as input to the assignor. */
interface Subscriber {
  readonly memberId: string
  readonly instanceId: string | null
  readonly topics: readonly string[]
}

/**
 * Implements Kafka's range assignor. Each subscriber of a topic gets a contiguous range of partitions, and
 * the first members get one extra if there is a remainder. For a deterministic result, static members sort
 * first by instance ID, then the rest by member ID.
 */
export function assignRange(
  subscribers: readonly Subscriber[],
  partitionCounts: ReadonlyMap<string, number>,
): Map<string, TopicPartition[]> {
  const ordered = [...subscribers].sort(compareSubscribers)
  const assignments = new Map<string, TopicPartition[]>(ordered.map(({ memberId }) => [memberId, []]))
  for (const [topic, count] of partitionCounts) {
    const members = ordered.filter(({ topics }) => topics.includes(topic))
    if (members.length === 0) continue
    const perMember = Math.floor(count / members.length)
    const extra = count % members.length
    let partition = 0
    for (const [index, { memberId }] of members.entries()) {
      const end = partition + perMember + (index < extra ? 1 : 0)
      for (; partition < end; partition++) assignments.get(memberId)!.push({ topic, partition })
    }
  }
  return assignments
}

function compareSubscribers(a: Subscriber, b: Subscriber): number {
  if (a.instanceId !== null && b.instanceId !== null) return compareStrings(a.instanceId, b.instanceId)
  if (a.instanceId !== null) return -1
  if (b.instanceId !== null) return 1
  return compareStrings(a.memberId, b.memberId)
}
