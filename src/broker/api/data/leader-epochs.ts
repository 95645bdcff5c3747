import type { ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import type { PartitionRegistry } from '../../partition/registry.ts'
import { deposedOf } from '../deposed-leaders.ts'

type Answered = ResponseOf<'OffsetForLeaderEpoch'>['topics'][number]['partitions'][number]

/**
 * OffsetForLeaderEpoch: where an epoch ends, so that a client finds out whether what it has read was cut off (KIP-320,
 * E15). Leadership is confirmed first: a deposed leader would report the end of records that the new leader has replaced.
 */
export function offsetForLeaderEpochHandler(registry: PartitionRegistry): Handler<'OffsetForLeaderEpoch'> {
  return async (request) => {
    const deposed = await deposedOf(
      request.topics.flatMap(({ topic, partitions }) =>
        partitions.map(({ partition }) => registry.get(topic, partition)),
      ),
    )
    const topics = request.topics.map(({ topic, partitions }) => ({
      topic,
      partitions: partitions.map((asked): Answered => {
        const partition = registry.get(topic, asked.partition)
        const errorCode =
          partition === undefined
            ? registry.absence(topic, asked.partition)
            : deposed.has(partition)
              ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER
              : partition.replica.checkLeader(asked.currentLeaderEpoch)
        if (partition === undefined || errorCode !== 0)
          return { errorCode, partition: asked.partition, leaderEpoch: -1, endOffset: -1 }
        const { epoch, endOffset } = partition.log.endOffsetForEpoch(asked.leaderEpoch)
        return { errorCode: 0, partition: asked.partition, leaderEpoch: epoch, endOffset }
      }),
    }))
    return { throttleTimeMs: 0, topics }
  }
}
