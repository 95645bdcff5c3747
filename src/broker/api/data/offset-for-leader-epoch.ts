import type { ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import type { Partition } from '../../partition/partition.ts'
import type { PartitionRegistry } from '../../partition/partition-registry.ts'
import { findDeposedLeaders } from '../stale-leader-check.ts'

type PartitionResult = ResponseOf<'OffsetForLeaderEpoch'>['topics'][number]['partitions'][number]

/**
 * Handles OffsetForLeaderEpoch: returns the end offset of a leader epoch, so that a client can detect log
 * truncation (KIP-320, E15). Leadership is confirmed first, because a deposed leader would report the end of
 * records that the new leader has replaced.
 */
export function offsetForLeaderEpochHandler(registry: PartitionRegistry): Handler<'OffsetForLeaderEpoch'> {
  return async (request) => {
    const deposed = await findDeposedLeaders(
      request.topics.flatMap(({ topic, partitions }) =>
        partitions.map(({ partition }) => registry.get(topic, partition)),
      ),
    )
    const topics = request.topics.map(({ topic, partitions }) => ({
      topic,
      partitions: partitions.map((requested): PartitionResult => {
        const partition = registry.get(topic, requested.partition)
        const errorCode =
          partition === undefined
            ? registry.missingPartitionError(topic, requested.partition)
            : deposed.has(partition)
              ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER
              : partition.replica.checkLeader(requested.currentLeaderEpoch)
        if (partition === undefined || errorCode !== 0)
          return { errorCode, partition: requested.partition, leaderEpoch: -1, endOffset: -1 }
        const { epoch, endOffset } = endOfEpoch(partition, requested.leaderEpoch)
        return { errorCode: 0, partition: requested.partition, leaderEpoch: epoch, endOffset }
      }),
    }))
    return { throttleTimeMs: 0, topics }
  }
}

/**
 * A consumer that comes from the source of a mirror sends an epoch of that cluster, which means nothing here.
 * Mirrored records are never replaced, so no epoch ends before them.
 */
function endOfEpoch(partition: Partition, requested: number): { epoch: number; endOffset: number } {
  const { log } = partition
  const { term, mirroredEnd } = log.marks.last()
  const found = endOfOwnEpoch(partition, requested)
  if (mirroredEnd === undefined || requested < 0) return found
  const endOffset = Math.max(found.endOffset, Math.min(mirroredEnd, log.endOffset))
  return { epoch: found.epoch < 0 ? term : found.epoch, endOffset }
}

/** For an epoch that is older than the local log, the replica knows only an upper bound, which the archived epochs lower. */
function endOfOwnEpoch({ log, replica, archive, startOffset }: Partition, requested: number) {
  const local = replica.endOfEpoch(requested)
  if (archive === null || requested <= 0 || requested >= log.marks.first().term) return local
  const { epochs } = archive
  const end = epochs.find(({ epoch }) => epoch > requested)?.startOffset ?? local.endOffset
  return {
    epoch: epochs.findLast(({ epoch }) => epoch <= requested)?.epoch ?? requested,
    endOffset: Math.max(end, startOffset),
  }
}
