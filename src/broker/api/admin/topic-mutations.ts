import { withTimeout } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import type { MetadataNode } from '../../metadata/metadata-node.ts'
import type { ControllerMutationQuota } from '../../net/quotas/controller-mutation-quota.ts'
import type { AdminPorts } from './ports.ts'

/** Returns the keys that occur more than once. */
export function findDuplicates<Key>(keys: Iterable<Key>): Set<Key> {
  const seen = new Set<Key>()
  const duplicates = new Set<Key>()
  for (const key of keys) {
    if (seen.has(key)) duplicates.add(key)
    seen.add(key)
  }
  return duplicates
}

/**
 * Charges each topic's partitions to the client's controller mutation quota, and splits the topics into
 * granted and denied. If `credit` is null, no quota applies and all topics are granted.
 */
export function applyMutationQuota<Topic>(
  credit: ControllerMutationQuota | null,
  topics: readonly Topic[],
  partitionCountOf: (topic: Topic) => number,
): {
  readonly granted: readonly Topic[]
  readonly denied: readonly Topic[]
  readonly throttleTimeMs: number
} {
  if (credit === null) return { granted: topics, denied: [], throttleTimeMs: 0 }
  const granted: Topic[] = []
  const denied: Topic[] = []
  for (const topic of topics) {
    const count = partitionCountOf(topic)
    if (count === 0 || credit.tryAcquire(count)) granted.push(topic)
    else denied.push(topic)
  }
  return { granted, denied, throttleTimeMs: credit.applyThrottle() }
}

/**
 * Waits until a topic's new partitions are open and have leaders. Resolves to a Kafka error code: NONE,
 * REQUEST_TIMED_OUT, or KAFKA_STORAGE_ERROR if the partitions could not be opened.
 */
export async function waitForTopicReady(
  { metadata, partitions, environment }: AdminPorts,
  topic: TopicImage,
  timeoutMs: number,
): Promise<number> {
  const leaders = watchForLeaders(metadata, topic.id)
  const ready = partitions.whenOpen(topic.id).then(async (isReady) => {
    if (isReady) await leaders.elected
    return isReady
  })
  const isReady = await withTimeout(environment, timeoutMs, ready, null)
  leaders.unsubscribe()
  if (isReady === null) return ERROR_CODES.REQUEST_TIMED_OUT
  return isReady ? ERROR_CODES.NONE : ERROR_CODES.KAFKA_STORAGE_ERROR
}

/**
 * Watches the cluster metadata until `unsubscribe` is called. `elected` resolves once every partition of the
 * topic has a leader, or the topic is deleted.
 */
function watchForLeaders(
  metadata: MetadataNode,
  topicId: Uuid,
): { readonly elected: Promise<void>; readonly unsubscribe: () => void } {
  const hasLeaders = (): boolean =>
    metadata.image.topicsById.get(topicId)?.partitions.every(({ leader }) => leader !== -1) ?? true
  if (hasLeaders()) return { elected: Promise.resolve(), unsubscribe: () => {} }
  let unsubscribe = (): void => {}
  const elected = new Promise<void>((resolve) => {
    unsubscribe = metadata.subscribe(({ kind }) => {
      if ((kind === 'partitions-reported' || kind === 'topic-deleted') && hasLeaders()) resolve()
    })
  })
  return { elected, unsubscribe }
}
