import { TimeSlice } from '../../../base/time-slice.ts'
import { withTimeout } from '../../../base/timing.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type CreatePartitionsRequestTopic,
  type CreatePartitionsResponseResult,
  defaultCreatePartitionsResponse,
} from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { controllerErrorCode, TIMED_OUT } from './controller-error-code.ts'
import { PARTITIONS_PER_REQUEST_MAX } from './create-topics.ts'
import type { AdminPorts } from './ports.ts'
import { applyMutationQuota, findDuplicates, waitForTopicReady } from './topic-mutations.ts'

/** The first CreatePartitions version that returns THROTTLING_QUOTA_EXCEEDED. */
const QUOTA_ERROR_SINCE = 3
/** The number of topics per metadata command. Other requests are served between chunks. */
const TOPICS_PER_CHUNK = 100

/**
 * Handles CreatePartitions. Every requested topic gets a result (C14). New partitions count against the
 * client's controller mutation quota (KIP-599).
 */
export function createPartitionsHandler(ports: AdminPorts): Handler<'CreatePartitions'> {
  return async (request, context) => {
    const { timeoutMs, validateOnly } = request
    const response = defaultCreatePartitionsResponse()
    const duplicates = findDuplicates(request.topics.map(({ name }) => name))
    for (const name of duplicates)
      response.results.push(
        topicResult(
          name,
          ERROR_CODES.INVALID_REQUEST,
          'The topic name appears more than once in the request',
        ),
      )
    const topics = request.topics.filter(({ name }) => !duplicates.has(name))
    const rejectAll = (errorCode: number, message: string | null): void => {
      for (const { name } of topics) response.results.push(topicResult(name, errorCode, message))
    }
    const addedCountOf = ({ name, count }: CreatePartitionsRequestTopic): number => {
      const currentCount = ports.metadata.image.topics.get(name)?.partitions.length ?? count
      return Math.max(0, count - currentCount)
    }
    let throttleTimeMs = 0
    const addedCount = topics.reduce((sum, topic) => sum + addedCountOf(topic), 0)
    if (timeoutMs <= 0) rejectAll(ERROR_CODES.REQUEST_TIMED_OUT, null)
    else if (addedCount > PARTITIONS_PER_REQUEST_MAX)
      rejectAll(
        ERROR_CODES.POLICY_VIOLATION,
        `A request can create at most ${PARTITIONS_PER_REQUEST_MAX} partitions`,
      )
    else {
      const isStrict = context.apiVersion >= QUOTA_ERROR_SINCE
      const credit = validateOnly ? null : ports.quotas.mutationQuotaFor(context, isStrict)
      const { granted, denied, ...throttle } = applyMutationQuota(credit, topics, addedCountOf)
      throttleTimeMs = throttle.throttleTimeMs
      for (const { name } of denied)
        response.results.push(topicResult(name, ERROR_CODES.THROTTLING_QUOTA_EXCEEDED, null))
      const deadlineMs = ports.environment.monotonicMs() + timeoutMs
      const timeSlice = new TimeSlice(ports.environment)
      for (let from = 0; from < granted.length; from += TOPICS_PER_CHUNK) {
        if (from > 0 && timeSlice.isExpired) await timeSlice.next()
        const chunk = granted.slice(from, from + TOPICS_PER_CHUNK)
        response.results.push(...(await createChunk(ports, chunk, validateOnly, deadlineMs)))
      }
    }
    return { ...response, throttleTimeMs }
  }
}

async function createChunk(
  ports: AdminPorts,
  topics: readonly CreatePartitionsRequestTopic[],
  validateOnly: boolean,
  deadlineMs: number,
): Promise<readonly CreatePartitionsResponseResult[]> {
  const remainingMs = (): number => Math.max(1, deadlineMs - ports.environment.monotonicMs())
  const addition = ports.metadata.submit({
    kind: 'create-partitions',
    topics: topics.map(({ name, count, assignments }) => ({
      name,
      count,
      assignment: assignments?.map(({ brokerIds }) => brokerIds) ?? null,
    })),
    validateOnly,
  })
  const outcome = await withTimeout(ports.environment, remainingMs(), addition, TIMED_OUT)
  if ('rejected' in outcome) {
    const errorCode = controllerErrorCode(outcome.rejected)
    return topics.map(({ name }) => topicResult(name, errorCode, null))
  }
  const results = outcome.topics.map(async ({ errorCode, message, topic }, position) => {
    const finalErrorCode =
      topic === null || validateOnly ? errorCode : await waitForTopicReady(ports, topic, remainingMs())
    return topicResult(topics[position]!.name, finalErrorCode, message)
  })
  return await Promise.all(results)
}

function topicResult(
  name: string,
  errorCode: number,
  errorMessage: string | null,
): CreatePartitionsResponseResult {
  return { name, errorCode, errorMessage }
}
