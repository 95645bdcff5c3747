import type { Uuid } from '../../../base/uuid.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultOffsetCommitResponse,
  type OffsetCommitRequestTopic,
} from '../../../protocol/generated/index.ts'
import type { CommitCommand, OffsetToCommit } from '../../coordinator/groups/group-types.ts'
import type { Handler } from '../../net/handler.ts'
import { coordinatorErrorCode } from './coordinator-error-code.ts'
import type { GroupApiPorts, TopicResolver } from './ports.ts'

const GROUP_NOT_FOUND_SINCE = 9
const TOPIC_IDS_SINCE = 10

/**
 * One partition's entry in an OffsetCommit response. It starts as a not-found error, which the coordinator's
 * result overwrites.
 */
interface PartitionResult {
  readonly partitionIndex: number
  errorCode: number
}

/**
 * The response entries of an OffsetCommit request, and the offsets of the partitions that exist. `results[i]`
 * is the entry for `offsets[i]`.
 */
interface CommitPlan {
  readonly topics: readonly {
    readonly name: string
    readonly topicId: Uuid
    readonly partitions: readonly PartitionResult[]
  }[]
  readonly offsets: readonly OffsetToCommit[]
  readonly results: readonly PartitionResult[]
}

/**
 * Handles OffsetCommit. Responds once the offsets are durable (F8). Unknown partitions get an error without
 * failing the others.
 *
 * Versions:
 * - 9: an unknown group yields GROUP_ID_NOT_FOUND instead of ILLEGAL_GENERATION.
 * - 10: uses topic IDs instead of names.
 */
export function offsetCommitHandler({
  coordinator,
  topics,
}: Pick<GroupApiPorts, 'coordinator' | 'topics'>): Handler<'OffsetCommit'> {
  return async (request, { apiVersion }) => {
    const usesTopicIds = apiVersion >= TOPIC_IDS_SINCE
    const plan = planCommit(request.topics, usesTopicIds, topics)
    if (plan.offsets.length > 0) {
      const command: CommitCommand = {
        kind: 'commit',
        groupId: request.groupId,
        generation: request.generationIdOrMemberEpoch,
        memberId: request.memberId,
        instanceId: request.groupInstanceId,
        retentionMs: request.retentionTimeMs,
        offsets: plan.offsets,
      }
      const reply = await (usesTopicIds
        ? coordinator.submit<'commit'>(command)
        : coordinator.commitByName(command))
      plan.results.forEach((result, index) => {
        result.errorCode =
          'rejected' in reply
            ? coordinatorErrorCode(reply.rejected)
            : errorCodeOf(reply.errors[index]!, apiVersion)
      })
    }
    const topicResults = plan.topics.map(({ partitions, ...topic }) => ({
      ...topic,
      partitions: [...partitions],
    }))
    return { ...defaultOffsetCommitResponse(), topics: topicResults }
  }
}

function errorCodeOf(error: keyof typeof ERROR_CODES, apiVersion: number): number {
  const needsLegacyCode = error === 'GROUP_ID_NOT_FOUND' && apiVersion < GROUP_NOT_FOUND_SINCE
  return needsLegacyCode ? ERROR_CODES.ILLEGAL_GENERATION : ERROR_CODES[error]
}

function planCommit(
  requested: readonly OffsetCommitRequestTopic[],
  usesTopicIds: boolean,
  topics: TopicResolver,
): CommitPlan {
  const offsets: OffsetToCommit[] = []
  const results: PartitionResult[] = []
  const planned = requested.map((topic) => {
    const name = usesTopicIds ? topics.nameOf(topic.topicId) : topic.name
    const partitionCount = name === null ? 0 : topics.partitionCountOf(name)
    const topicId = usesTopicIds ? topic.topicId : name === null ? null : topics.idOf(name)
    const notFoundCode = name === null ? ERROR_CODES.UNKNOWN_TOPIC_ID : ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
    const partitions = topic.partitions.map((partition) => {
      const { partitionIndex } = partition
      const exists = partitionIndex >= 0 && partitionIndex < partitionCount
      const result: PartitionResult = { partitionIndex, errorCode: notFoundCode }
      if (name !== null && exists) {
        results.push(result)
        offsets.push({
          topic: name,
          topicId: topicId ?? ZERO_UUID,
          partition: partitionIndex,
          offset: partition.committedOffset,
          leaderEpoch: partition.committedLeaderEpoch,
          metadata: partition.committedMetadata ?? '',
        })
      }
      return result
    })
    return { name: topic.name, topicId: topic.topicId, partitions }
  })
  return { topics: planned, offsets, results }
}
