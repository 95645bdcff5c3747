import { PageCollector } from '../../../base/page-collector.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import type { ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type DescribeTopicPartitionsRequest,
  type DescribeTopicPartitionsResponseTopic,
  defaultDescribeTopicPartitionsResponse,
  defaultDescribeTopicPartitionsResponseTopic,
} from '../../../protocol/generated/index.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import type { PartitionImage } from '../../metadata/partition-image.ts'
import type { Handler } from '../../net/handler.ts'
import { TOPIC_OPERATIONS } from './authorized-operations.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { partitionLeaderOf, replicaStatesOf, unknownTopicResult } from './reachable-brokers.ts'

type DescribeTopicPartitionsResponse = ResponseOf<'DescribeTopicPartitions'>

/**
 * Handles DescribeTopicPartitions: returns topics sorted by name, in pages with a bounded number of
 * partitions (KIP-966).
 *
 * - The response's cursor points to the first partition that did not fit. A request with that cursor resumes
 *   there.
 * - An empty topic list selects all topics. An unknown topic counts as one partition of the page.
 * - Unlike in Metadata, a partition without a leader is not an error.
 */
export function describeTopicPartitionsHandler(ports: AdminPorts): Handler<'DescribeTopicPartitions'> {
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  return async (request) => {
    const timeSlice = new TimeSlice(ports.environment)
    const { topics: topicImages } = ports.metadata.image
    const { cursor } = request
    const isAllTopics = request.topics.length === 0
    const names = new Set(isAllTopics ? topicImages.keys() : request.topics.map(({ name }) => name))
    if (cursor !== null && (cursor.partitionIndex < 0 || (!isAllTopics && !names.has(cursor.topicName))))
      return invalidCursorResponse(request)
    const from = cursor?.topicName ?? ''
    const limit = Math.min(
      Math.max(1, request.responsePartitionLimit),
      ports.options.get('max.request.partition.size.limit'),
    )
    // One more name than fits, for the next cursor.
    const laterNames = new PageCollector({ prefix: '', after: from, limit: limit + 1 })
    await timeSlice.map(names, (name) => laterNames.add(name))
    const pageNames = laterNames.sortedNames()
    if (timeSlice.isExpired) await timeSlice.next()
    if (names.has(from)) pageNames.unshift(from)
    const topics: DescribeTopicPartitionsResponseTopic[] = []
    let nextCursor: DescribeTopicPartitionsResponse['nextCursor'] = null
    let remaining = limit
    for (const name of pageNames) {
      const firstIndex = cursor !== null && name === cursor.topicName ? cursor.partitionIndex : 0
      if (remaining === 0) {
        nextCursor = { topicName: name, partitionIndex: firstIndex }
        break
      }
      const topic = topicImages.get(name)
      if (topic === undefined) {
        topics.push(unknownTopicResult(name, TOPIC_OPERATIONS))
        remaining--
        continue
      }
      const partitions = topic.partitions.slice(firstIndex, firstIndex + remaining)
      topics.push(describeTopic(ports, topic, partitions))
      remaining -= partitions.length
      if (firstIndex + partitions.length < topic.partitions.length) {
        nextCursor = { topicName: name, partitionIndex: firstIndex + partitions.length }
        break
      }
    }
    return { ...defaultDescribeTopicPartitionsResponse(), topics, nextCursor }
  }
}

function invalidCursorResponse(request: DescribeTopicPartitionsRequest): DescribeTopicPartitionsResponse {
  return {
    ...defaultDescribeTopicPartitionsResponse(),
    topics: request.topics.map(({ name }) => ({
      ...defaultDescribeTopicPartitionsResponseTopic(),
      errorCode: ERROR_CODES.INVALID_REQUEST,
      name,
    })),
  }
}

function describeTopic(
  ports: AdminPorts,
  topic: TopicImage,
  partitions: readonly PartitionImage[],
): DescribeTopicPartitionsResponseTopic {
  return {
    errorCode: ERROR_CODES.NONE,
    name: topic.name,
    topicId: topic.id,
    isInternal: topic.internal,
    partitions: partitions.map((partition) => {
      const { leaderId, leaderEpoch } = partitionLeaderOf(ports, topic, partition)
      return {
        errorCode: ERROR_CODES.NONE,
        partitionIndex: partition.index,
        leaderId,
        leaderEpoch,
        ...replicaStatesOf(ports, topic, partition),
        eligibleLeaderReplicas: [],
        lastKnownElr: [],
      }
    }),
    topicAuthorizedOperations: TOPIC_OPERATIONS,
  }
}
