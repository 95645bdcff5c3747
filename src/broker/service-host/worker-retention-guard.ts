import { calendarMs, type Environment } from '../../base/environment.ts'
import { SERVICE_CALLS_TOPICS } from '../../extensions/service-topics-and-configs.ts'
import type { SourceStart } from '../../state-machine/service/adapter/adapter-command.ts'
import type { InputClient } from '../../state-machine/service/input/input-client.ts'
import { isInternalTopic } from '../metadata/internal-topics.ts'
import type { Partition } from '../partition/partition.ts'

/**
 * A worker may process a record until this multiple of the topic's retention time or size. Then it must
 * dead-letter the record.
 */
const RETENTION_MULTIPLIER = 2

/**
 * Delays the deletion of records that a service's workers, such as webhook delivery, have not processed yet.
 *
 * At twice the topic's retention time or size, the guard tells the workers to dead-letter them, and a later
 * retention check deletes them. While the service is unavailable, they stay until disk space is low, and the
 * workers then report the gap.
 */
export class WorkerRetentionGuard {
  readonly #service: Pick<InputClient, 'neededByAny' | 'partitionCount'>
  readonly #environment: Environment

  constructor(service: Pick<InputClient, 'neededByAny' | 'partitionCount'>, environment: Environment) {
    this.#service = service
    this.#environment = environment
  }

  /**
   * Returns the first offset that retention must keep, or null if normal retention applies. On a follower the
   * offset is 0, because followers adopt the leader's log start offset.
   */
  firstNeededOffset(partition: Partition): Promise<number> | null {
    const { replica, topic, topicId, index } = partition
    const isReadableByWorkers = SERVICE_CALLS_TOPICS.includes(topic) || !isInternalTopic(topic)
    if (this.#service.partitionCount === 0 || !isReadableByWorkers) return null
    const nowMs = calendarMs(this.#environment)
    const desiredStartOffset = partition.startOffsetAfterRetention(nowMs)
    if (desiredStartOffset === partition.startOffset) return null
    if (!replica.isReadyLeader) return Promise.resolve(0)
    // All users share a calls topic, so one user's calls must not displace the undelivered ones of another.
    const expiredOffset =
      isInternalTopic(topic) && !partition.isRetentionUrgent
        ? partition.startOffsetAfterTimeLimit(nowMs, RETENTION_MULTIPLIER)
        : partition.startOffsetAfterRetention(nowMs, RETENTION_MULTIPLIER)
    const source = { topicId, partition: index }
    return this.#service
      .neededByAny({
        source,
        startOffset: partition.startOffset,
        desiredStartOffset: expiredOffset,
        isFormer: true,
      })
      .then((neededOffset) => Math.max(neededOffset ?? 0, partition.isRetentionUrgent ? expiredOffset : 0))
  }

  /** Resolves to whether a worker has stored a position in a partition, or to null if the service is unavailable. */
  async hasPosition(source: SourceStart['source']): Promise<boolean | null> {
    const offset = await this.#service.neededByAny({
      source,
      startOffset: 0,
      desiredStartOffset: 0,
      isFormer: true,
    })
    return offset === null ? null : Number.isFinite(offset)
  }
}
