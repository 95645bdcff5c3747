import { chunksOf } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { type ApiError, apiError, type ErrorName, invalidRequest } from '../../../protocol/error-codes.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { TopicOutcome } from '../../metadata/metadata-command.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import type { PartitionImage } from '../../metadata/partition-image.ts'
import type { ControllerMutationQuota } from '../../net/quotas/controller-mutation-quota.ts'
import { controllerResult, outcomeBy } from './controller-outcome.ts'
import type { AdminPorts } from './handler-dependencies.ts'

/** The number of topics per metadata command. Other requests are served between chunks. */
const TOPICS_PER_CHUNK = 100
/** The maximum number of partitions that one request may create, as in Kafka's controller. */
const PARTITIONS_PER_REQUEST_MAX = 10_000

export const DUPLICATE_TOPIC = invalidRequest('The topic name appears more than once in the request')
export const QUOTA_EXCEEDED = apiError('THROTTLING_QUOTA_EXCEEDED')

/** Returns the error for a request that would create `partitionCount` partitions, or null if it is valid. */
export function validatePartitionCreation(timeoutMs: number, partitionCount: number): ApiError | null {
  if (timeoutMs <= 0) return apiError('REQUEST_TIMED_OUT')
  if (partitionCount <= PARTITIONS_PER_REQUEST_MAX) return null
  return apiError('POLICY_VIOLATION', `A request can create at most ${PARTITIONS_PER_REQUEST_MAX} partitions`)
}

/**
 * Submits changes to topics in chunks that share one timeout, and yields the results of each chunk. With
 * `waitsForLeaders`, a topic succeeds only when its new partitions are ready.
 */
export async function* submitTopicChunks<Topic>(
  ports: AdminPorts,
  topics: readonly Topic[],
  { timeoutMs, waitsForLeaders }: { readonly timeoutMs: number; readonly waitsForLeaders: boolean },
  submit: (chunk: readonly Topic[]) => Promise<{ readonly topics: readonly TopicOutcome[] } | Rejected>,
): AsyncGenerator<{ requested: Topic; topic: TopicImage | null; error: ApiError }[]> {
  const { environment } = ports
  const deadlineMs = environment.monotonicMs() + timeoutMs
  const timeSlice = new TimeSlice(environment)
  for (const chunk of chunksOf(topics, TOPICS_PER_CHUNK)) {
    if (timeSlice.isExpired) await timeSlice.next()
    const outcome = await outcomeBy(environment, deadlineMs, submit(chunk))
    const results = chunk.map(async (requested, position) => {
      if ('rejected' in outcome) return { requested, topic: null, error: controllerResult(outcome) }
      const { topic, ...item } = outcome.topics[position]!
      if (topic === null || !waitsForLeaders) return { requested, topic, error: controllerResult(item) }
      return { requested, topic, error: apiError(await waitForTopicReady(ports, topic.id, deadlineMs)) }
    })
    yield await Promise.all(results)
  }
}

/**
 * Charges each topic's partitions to the client's controller mutation quota, and splits the topics into
 * granted and denied. If `credit` is null, no quota applies and all topics are granted.
 */
export function applyMutationQuota<Topic>(
  credit: ControllerMutationQuota | null,
  topics: readonly Topic[],
  partitionCountOf: (topic: Topic) => number,
) {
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

/** Waits until a topic's new partitions are open and have leaders, or the topic is deleted. */
export async function waitForTopicReady(
  { metadata, partitions, environment }: AdminPorts,
  topicId: Uuid,
  deadlineMs: number,
  hasLeader = ({ leader }: PartitionImage) => leader !== -1,
): Promise<ErrorName> {
  const hasLeaders = (): boolean =>
    metadata.image.topicsById.get(topicId)?.partitions.every(hasLeader) ?? true
  let unsubscribe = (): void => {}
  const elected = new Promise<ErrorName>((resolve) => {
    if (hasLeaders()) return resolve('NONE')
    unsubscribe = metadata.subscribe(({ kind }) => {
      if ((kind === 'partitions-reported' || kind === 'topic-deleted') && hasLeaders()) resolve('NONE')
    })
  })
  const ready = partitions.whenOpen(topicId).then((isOpen) => (isOpen ? elected : 'KAFKA_STORAGE_ERROR'))
  const outcome = await outcomeBy(environment, deadlineMs, ready)
  unsubscribe()
  return typeof outcome === 'string' ? outcome : 'REQUEST_TIMED_OUT'
}
