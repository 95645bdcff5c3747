import { ZERO_UUID } from '../../../base/uuid.ts'
import type { ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { OffsetCommitRequestTopic } from '../../../protocol/generated/index.ts'
import type { CommitCommand, OffsetToCommit } from '../../coordinator/groups/group-types.ts'
import type { Handler } from '../../net/handler.ts'
import { coordinatorErrorCode } from './coordinator-error-code.ts'
import type { GroupApiPorts, TopicResolver } from './handler-dependencies.ts'

const GROUP_NOT_FOUND_SINCE = 9
const MEMBER_EPOCHS_SINCE = 9
export const TOPIC_IDS_SINCE = 10

/**
 * One partition's entry in an OffsetCommit response. It starts as a not-found error, which the coordinator's
 * result overwrites.
 */
interface PartitionResult {
  readonly partitionIndex: number
  errorCode: number
}

/**
 * Handles OffsetCommit. Responds once the offsets are durable (F8). Unknown partitions get an error without
 * failing the others.
 *
 * Versions:
 * - 9: an unknown group yields GROUP_ID_NOT_FOUND instead of ILLEGAL_GENERATION.
 * - 10: uses topic IDs instead of names.
 */
export function offsetCommitHandler({ coordinator, topics }: GroupApiPorts): Handler<'OffsetCommit'> {
  return async (request, { apiVersion, connection }) => {
    const usesTopicIds = apiVersion >= TOPIC_IDS_SINCE
    return commitExistingPartitions(request.topics, usesTopicIds, topics, async (offsets) => {
      const command: CommitCommand = {
        kind: 'commit',
        user: connection.principal.name,
        groupId: request.groupId,
        generation: request.generationIdOrMemberEpoch,
        memberId: request.memberId,
        instanceId: request.groupInstanceId,
        retentionMs: request.retentionTimeMs,
        predatesMemberEpochs: apiVersion < MEMBER_EPOCHS_SINCE,
        offsets,
      }
      const reply = await (usesTopicIds ? coordinator.submit(command) : coordinator.commitByName(command))
      if ('rejected' in reply) return coordinatorErrorCode(reply.rejected)
      if (reply.isGroupMissing && apiVersion < GROUP_NOT_FOUND_SINCE) return ERROR_CODES.ILLEGAL_GENERATION
      return reply.errors.map((error) => ERROR_CODES[error])
    })
  }
}

/**
 * Passes the offsets of existing partitions to `commit`, and resolves to the OffsetCommit or TxnOffsetCommit
 * response. `commit` resolves to one error code for all offsets, or to one per offset.
 */
export async function commitExistingPartitions(
  requested: readonly OffsetCommitRequestTopic[],
  usesTopicIds: boolean,
  topics: TopicResolver,
  commit: (offsets: readonly OffsetToCommit[]) => Promise<number | readonly number[]>,
): Promise<ResponseOf<'OffsetCommit'>> {
  const offsets: OffsetToCommit[] = []
  const results: PartitionResult[] = []
  const planned = requested.map((topic) => {
    const name = usesTopicIds ? topics.nameOf(topic.topicId) : topic.name
    const partitionCount = name === null ? 0 : topics.partitionCountOf(name)
    const topicId = usesTopicIds ? topic.topicId : name === null ? null : topics.idOf(name)
    const notFoundCode = name === null ? ERROR_CODES.UNKNOWN_TOPIC_ID : ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
    const partitions = topic.partitions.map((partition) => {
      const { partitionIndex, committedLeaderEpoch: epoch } = partition
      const exists = partitionIndex >= 0 && partitionIndex < partitionCount
      const result: PartitionResult = { partitionIndex, errorCode: notFoundCode }
      if (name !== null && exists) {
        results.push(result)
        offsets.push({
          topic: name,
          topicId: topicId ?? ZERO_UUID,
          partition: partitionIndex,
          offset: partition.committedOffset,
          // A Java consumer that fetches too high an epoch ignores all leader changes below it.
          leaderEpoch: topics.isForeignEpoch?.(name, partitionIndex, epoch) ? -1 : epoch,
          metadata: partition.committedMetadata ?? '',
        })
      }
      return result
    })
    return { name: topic.name, topicId: topic.topicId, partitions }
  })
  const errors = offsets.length === 0 ? [] : await commit(offsets)
  for (const [index, result] of results.entries())
    result.errorCode = typeof errors === 'number' ? errors : errors[index]!
  return { throttleTimeMs: 0, topics: planned }
}
