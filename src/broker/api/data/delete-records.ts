import type { Environment } from '../../../base/environment.ts'
import { Turn } from '../../../base/turn.ts'
import type { ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import type { TopicConfig } from '../../options/topic-config.ts'
import type { Partition } from '../../partition/partition.ts'
import type { PartitionRegistry } from '../../partition/registry.ts'
import { NO_EPOCH } from '../../partition/replica.ts'
import { within } from '../deadline.ts'
import { deposedOf } from '../deposed-leaders.ts'
import { waitMs, whenCommitted } from './committed-end.ts'

type AnsweredPartition = ResponseOf<'DeleteRecords'>['topics'][number]['partitions'][number]

/** Stands for everything that is there. */
const HIGH_WATERMARK = -1
const NO_WATERMARK = -1
/** The maximum wait for in-sync followers beyond the quorum. They serve consumers too (KIP-392). */
const FOLLOWER_WAIT_MS = 500

/**
 * DeleteRecords: moves log start offsets up (H1); what lies before is gone for readers when it is answered, and its
 * segments go after that. Every partition that was asked about is named (C14); one that was asked about twice gets its
 * last offset. What was appended before the question counts: it is waited for, and REQUEST_TIMED_OUT where that takes too
 * long. Success means that a quorum has persisted the new start (ADR 37).
 */
export function deleteRecordsHandler(
  registry: PartitionRegistry,
  environment: Environment,
): Handler<'DeleteRecords'> {
  return async (request) => {
    const wanted = new Map<string, Map<number, number>>()
    for (const { name, partitions } of request.topics) {
      const offsets = wanted.get(name) ?? new Map<number, number>()
      for (const { partitionIndex, offset } of partitions) offsets.set(partitionIndex, offset)
      if (offsets.size > 0) wanted.set(name, offsets)
    }
    const timeoutMs = waitMs(request.timeoutMs)
    const work: Promise<void>[] = []
    const turn = new Turn(environment)
    const topics: ResponseOf<'DeleteRecords'>['topics'] = []
    for (const [name, offsets] of wanted) {
      const partitions = [...offsets.keys()].map((index) => refused(index, ERROR_CODES.REQUEST_TIMED_OUT))
      topics.push({ name, partitions })
      for (const [position, [index, offset]] of [...offsets].entries()) {
        const deletion = deleteBefore(registry, name, index, offset, timeoutMs)
        work.push(
          deletion.then((answered) => {
            partitions[position] = answered
          }),
        )
        if (turn.isOver) await turn.next()
      }
    }
    await within(environment, timeoutMs, Promise.all(work), null)
    return { throttleTimeMs: 0, topics }
  }
}

async function deleteBefore(
  registry: PartitionRegistry,
  topic: string,
  partitionIndex: number,
  asked: number,
  timeoutMs: number,
): Promise<AnsweredPartition> {
  const partition = registry.get(topic, partitionIndex)
  if (registry.isInternal(topic)) return refused(partitionIndex, ERROR_CODES.INVALID_TOPIC_EXCEPTION)
  if (partition === undefined) return refused(partitionIndex, registry.absence(topic, partitionIndex))
  const refusal = refusalOf(partition, asked)
  if (refusal === ERROR_CODES.OFFSET_OUT_OF_RANGE && (await deposedOf([partition])).has(partition))
    return refused(partitionIndex, ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
  if (refusal !== 0) return refused(partitionIndex, refusal)
  const { leaderEpoch } = partition.replica
  if (asked === HIGH_WATERMARK || asked > partition.replica.highWatermark) {
    const unknown = await whenCommitted([partition], timeoutMs)
    const errorCode = unknown.get(partition) ?? refusalOf(partition, asked)
    if (errorCode !== 0) return refused(partitionIndex, errorCode)
    // What a full disk has no room for lies behind it: nobody can read that, and it may yet be written.
    if (asked > partition.replica.highWatermark)
      return refused(partitionIndex, ERROR_CODES.OFFSET_OUT_OF_RANGE)
  }
  const offset = asked === HIGH_WATERMARK ? partition.replica.highWatermark : asked
  if (!(await registry.forgetBefore(partition, offset)))
    return refused(partitionIndex, ERROR_CODES.REQUEST_TIMED_OUT)
  // If another broker has led meanwhile, this log may have been reset and the offset was not validated against it.
  if (partition.replica.checkLeader(leaderEpoch) !== 0)
    return refused(partitionIndex, ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
  try {
    await partition.replica.deleteBefore(offset)
  } catch {
    return refused(partitionIndex, ERROR_CODES.KAFKA_STORAGE_ERROR)
  }
  const { replica, log } = partition
  const lowWatermark = log.startOffset
  // Sends the heartbeat that carries the new start now, instead of at the next interval.
  void replica.confirmLeadership()
  const [errorCode] = await Promise.all([
    replica.whenStartReplicated('quorum', timeoutMs),
    replica.whenStartReplicated('in-sync', FOLLOWER_WAIT_MS),
  ])
  return errorCode === 0 ? { partitionIndex, lowWatermark, errorCode } : refused(partitionIndex, errorCode)
}

function refused(partitionIndex: number, errorCode: number): AnsweredPartition {
  return { partitionIndex, lowWatermark: NO_WATERMARK, errorCode }
}

function refusalOf(partition: Partition, offset: number): number {
  const notLeader = partition.replica.checkLeader(NO_EPOCH)
  if (notLeader !== 0) return notLeader
  if (keepsEveryKey(partition.config)) return ERROR_CODES.POLICY_VIOLATION
  if (offset < HIGH_WATERMARK || offset > partition.log.endOffset) return ERROR_CODES.OFFSET_OUT_OF_RANGE
  return partition.log.refusal() === 'failed' ? ERROR_CODES.KAFKA_STORAGE_ERROR : 0
}

/** Compacted and nothing else. A topic with no policy at all keeps what it is not told to delete. */
function keepsEveryKey({ isCompacted, deletes }: TopicConfig): boolean {
  return isCompacted && !deletes
}
