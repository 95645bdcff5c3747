import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { defaultOffsetDeleteResponse } from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { coordinatorErrorCode } from './coordinator-error-code.ts'
import type { GroupApiPorts } from './handler-dependencies.ts'

/** Handles OffsetDelete. Returns a result for every requested partition, in request order. */
export function offsetDeleteHandler({ coordinator, topics }: GroupApiPorts): Handler<'OffsetDelete'> {
  return async (request) => {
    const response = defaultOffsetDeleteResponse()
    const exists = (topic: string, partition: number) =>
      partition >= 0 && partition < topics.partitionCountOf(topic)
    const reply = await coordinator.submit({
      kind: 'delete-offsets',
      groupId: request.groupId,
      topics: request.topics.map(({ name, partitions }) => ({
        topic: name,
        partitions: partitions
          .map((partition) => partition.partitionIndex)
          .filter((index) => exists(name, index)),
      })),
    })
    if ('rejected' in reply) return { ...response, errorCode: coordinatorErrorCode(reply.rejected) }
    if (reply.error !== 'NONE') return { ...response, errorCode: ERROR_CODES[reply.error] }
    const topicResults = request.topics.map(({ name, partitions }, index) => {
      const codes = new Map(
        reply.topics[index]!.partitions.map(({ partition, error }) => [partition, ERROR_CODES[error]]),
      )
      return {
        name,
        partitions: partitions.map(({ partitionIndex }) => ({
          partitionIndex,
          errorCode: codes.get(partitionIndex) ?? ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
        })),
      }
    })
    return { ...response, topics: topicResults }
  }
}
