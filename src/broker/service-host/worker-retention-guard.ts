import { calendarMs, type Environment } from '../../base/environment.ts'
import { SERVICE_CALLS_TOPICS } from '../../extensions/service-topics-and-configs.ts'
import type { SourceStart } from '../../state-machine/service/adapter/adapter-command.ts'
import type { InputClient } from '../../state-machine/service/input/input-client.ts'
import type { OwnerAuthorizer } from '../auth/owner-authorizer.ts'
import { isInternalTopic } from '../metadata/internal-topics.ts'
import type { Partition } from '../partition/partition.ts'

/**
 * A worker may process a record until this multiple of the topic's retention time or size. Then it must
 * dead-letter the record.
 */
const RETENTION_MULTIPLIER = 2
/**
 * How long workers may catch up after a paused definition, such as a webhook, resumes. After that,
 * `RETENTION_MULTIPLIER` applies again.
 */
const CATCH_UP_GRACE_MS = 24 * 3_600_000

/**
 * Delays the deletion of records that a service's workers, such as webhook delivery, have not processed yet.
 *
 * At twice the topic's retention time or size, the guard tells the workers to dead-letter them, and a later
 * retention check deletes them. A definition whose owner is missing a permission may not copy records (ADR 45),
 * and an unavailable service cannot. Their records stay until disk space is low, and the workers report the gap.
 */
export class WorkerRetentionGuard {
  readonly #service: Pick<InputClient, 'neededByAny' | 'partitionCount'>
  readonly #environment: Environment
  readonly #owners: Pick<OwnerAuthorizer, 'canPause'>
  /**
   * The monotonic time at which a paused definition, such as a webhook, was last found to need each
   * partition's records.
   */
  readonly #pausedAtMs = new WeakMap<Partition, number>()

  constructor(
    service: Pick<InputClient, 'neededByAny' | 'partitionCount'>,
    environment: Environment,
    owners: Pick<OwnerAuthorizer, 'canPause'> = { canPause: false },
  ) {
    this.#owners = owners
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
    const query = { source, startOffset: partition.startOffset, desiredStartOffset, isFormer: true }
    return this.#isNeededByPausedDefinition(partition, query).then(async (isNeededByPaused) => {
      const deadLetterEnd = isNeededByPaused ? query.startOffset : expiredOffset
      const neededOffset = await this.#service.neededByAny({ ...query, desiredStartOffset: deadLetterEnd })
      return Math.max(neededOffset ?? 0, partition.isRetentionUrgent ? expiredOffset : 0)
    })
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

  /**
   * Resolves to whether a definition that is paused, or was recently, may need records that retention would
   * delete.
   */
  async #isNeededByPausedDefinition(partition: Partition, query: SourceStart): Promise<boolean> {
    if (!this.#owners.canPause || partition.isRetentionUrgent) return false
    const pausedOffset = await this.#service.neededByAny({ ...query, isPausedOnly: true })
    if (pausedOffset === null) return true
    const nowMs = this.#environment.monotonicMs()
    if (pausedOffset < query.desiredStartOffset) this.#pausedAtMs.set(partition, nowMs)
    return nowMs - (this.#pausedAtMs.get(partition) ?? Number.NEGATIVE_INFINITY) < CATCH_UP_GRACE_MS
  }
}
