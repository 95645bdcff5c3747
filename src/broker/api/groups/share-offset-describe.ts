import { TimeSlice } from '../../../base/time-slice.ts'
import { type Uuid, ZERO_UUID } from '../../../base/uuid.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { type ApiError, apiError, ERROR_CODES, invalidRequest } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import type { ShareGroupSummary } from '../../share/state/share-state-command.ts'
import { dedupeTopicPartitions } from '../dedupe-topic-partitions.ts'
import type { GroupApiPorts, TopicResolver } from './handler-dependencies.ts'
import { openShareOffsets } from './share-offsets.ts'

type RequestedGroup = RequestOf<'DescribeShareGroupOffsets'>['groups'][number]
type GroupResult = ResponseOf<'DescribeShareGroupOffsets'>['groups'][number]

/** Once a response has this many partitions, the remaining groups of the request are rejected. */
const PARTITIONS_MAX = 20_000
const TOO_LARGE = invalidRequest(
  `The response exceeds ${PARTITIONS_MAX} partitions. Describe fewer groups per request.`,
)
const NO_OFFSET = { startOffset: -1, leaderEpoch: 0, lag: -1, errorCode: 0, errorMessage: null }

/**
 * Handles DescribeShareGroupOffsets. Returns one result per requested group, in order. An unknown group, topic
 * or partition has the start offset -1, without an error.
 */
export function describeShareOffsetsHandler(ports: GroupApiPorts): Handler<'DescribeShareGroupOffsets'> {
  return async (request) => {
    const timeSlice = new TimeSlice(ports.environment)
    const groups: GroupResult[] = []
    let partitionCount = 0
    let remainingError: ApiError | null = null
    for (const group of request.groups) {
      const result: Pick<GroupResult, 'topics'> | ApiError =
        remainingError ?? (await describeGroup(ports, group, timeSlice))
      groups.push({ groupId: group.groupId, topics: [], errorCode: 0, errorMessage: null, ...result })
      if ('topics' in result) for (const { partitions } of result.topics) partitionCount += partitions.length
      // Otherwise every group of the request could wait for the same missing leader.
      else if (result.errorCode === ERROR_CODES.COORDINATOR_NOT_AVAILABLE) remainingError = result
      if (partitionCount >= PARTITIONS_MAX) remainingError = TOO_LARGE
      if (timeSlice.isExpired) await timeSlice.next()
    }
    return { throttleTimeMs: 0, groups }
  }
}

async function describeGroup(ports: GroupApiPorts, group: RequestedGroup, timeSlice: TimeSlice) {
  if (group.topics === null && !ports.coordinator.host.isLeaderFor(group.groupId))
    return apiError('NOT_COORDINATOR')
  const admin = await openShareOffsets(ports, group.groupId)
  const summary = await admin.summary()
  if ('errorCode' in summary) return summary
  const requested =
    group.topics?.map(({ topicName: name, partitions: partitionIndexes }) => ({ name, partitionIndexes })) ??
    initializedPartitions(summary, ports.topics)
  const stored = new Set(summary.topics.map(({ topicId }) => topicId))
  const wanted: { topicId: Uuid; partition: number; result: object }[] = []
  const topics = await timeSlice.map(
    await dedupeTopicPartitions(timeSlice, requested),
    ([topicName, indexes]) => {
      const topicId = ports.topics.idOf(topicName) ?? ZERO_UUID
      const partitionCount = stored.has(topicId) ? ports.topics.partitionCountOf(topicName) : 0
      const partitions = Array.from(indexes, (partition) => {
        const result = { partitionIndex: partition, ...NO_OFFSET }
        if (partition >= 0 && partition < partitionCount) wanted.push({ topicId, partition, result })
        return result
      })
      return { topicName, topicId, partitions }
    },
  )
  const offsets = await admin.describe(wanted)
  if ('errorCode' in offsets) return offsets
  for (const [index, offset] of offsets.entries())
    if (offset.startOffset >= 0) Object.assign(wanted[index]!.result, offset)
  return { topics }
}

function initializedPartitions(summary: ShareGroupSummary, topics: TopicResolver) {
  return summary.topics.flatMap(({ topicId, isSubscribed, partitions }) => {
    const name = topics.nameOf(topicId)
    if (name === null) return []
    const partitionIndexes = isSubscribed
      ? [...Array(topics.partitionCountOf(name)).keys()]
      : partitions.toSorted((a, b) => a - b)
    return [{ name, partitionIndexes }]
  })
}
