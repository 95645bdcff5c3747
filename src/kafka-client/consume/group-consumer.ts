import { PeriodicTask } from '../../base/timing.ts'
import { ignoreClientError, isKafkaError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { ConsumedRecord } from '../record.ts'
import {
  type PartitionOffset,
  partitionKey,
  type StartPosition,
  type TopicPartition,
} from '../topic-partition.ts'
import { commitOffsets, fetchCommittedOffsets } from './committed-offsets.ts'
import { Consumer, type ConsumerOptions } from './consumer.ts'
import { GroupMember, type GroupMemberOptions, type MembershipStatus } from './group-member.ts'
import { offsetsAt } from './offset-lookup.ts'

/** Options for `GroupConsumer`. */
export interface GroupConsumerOptions extends GroupMemberOptions {
  /** The start position for partitions that have no committed offset. */
  readonly start: StartPosition
  readonly fetchOptions?: ConsumerOptions
  /** Called after each join with the partitions assigned to this member. */
  readonly onAssigned?: (partitions: readonly TopicPartition[]) => void
  /** Called and awaited before this member rejoins the group and possibly loses its partitions. */
  readonly onRebalance?: () => Promise<void>
  /**
   * Returns the first unprocessed offset of each partition that the caller is still processing after a later
   * `poll`. Commits do not advance past these offsets.
   */
  readonly unprocessedOffsets?: () => Iterable<PartitionOffset>
}

const POLL_SLICE_MS = 200
/** Offsets are also committed on rebalance and close. */
const COMMIT_INTERVAL_MS = 5_000
const HEARTBEAT_INTERVAL_MS = 3_000

/**
 * A consumer group member that reads its assigned partitions from the committed offsets. Delivery is at least
 * once: records count as processed at the next `poll`, so the last poll's records are redelivered after a
 * crash.
 */
export class GroupConsumer {
  readonly #cluster: Cluster
  readonly #options: GroupConsumerOptions
  readonly #member: GroupMember
  readonly #consumer: Consumer
  #status: MembershipStatus | 'new' = 'new'
  #heartbeats: PeriodicTask | null = null
  #processedOffsets = new Map<string, PartitionOffset>()
  #lastCommitMs = 0
  #isClosed = false

  constructor(cluster: Cluster, options: GroupConsumerOptions) {
    this.#cluster = cluster
    this.#options = options
    this.#member = new GroupMember(cluster, options)
    this.#consumer = new Consumer(cluster, options.fetchOptions)
  }

  /**
   * Returns the next records of one partition, like `Consumer.poll`. Joins or rejoins the group if needed,
   * which may exceed `timeoutMs`.
   */
  async poll(timeoutMs: number): Promise<ConsumedRecord[]> {
    const { environment } = this.#cluster
    const deadlineMs = environment.monotonicMs() + timeoutMs
    while (!this.#isClosed) {
      if (this.#status !== 'stable') await this.#join()
      this.#updateProcessedOffsets()
      await this.#commitIfDue()
      const remainingMs = deadlineMs - environment.monotonicMs()
      const records = await this.#consumer.poll(Math.max(0, Math.min(remainingMs, POLL_SLICE_MS)))
      if (records.length > 0 || environment.monotonicMs() >= deadlineMs) return records
    }
    return []
  }

  /** Triggers a rebalance at the next `poll`, for example to get newly added partitions assigned. */
  rejoin(): void {
    if (this.#status !== 'stable') return
    // Closing the task also discards the stale result of an in-flight heartbeat.
    this.#heartbeats?.close()
    this.#status = 'rebalancing'
  }

  /** Stops returning a partition's records until `resume` or the next rebalance. */
  pause(partition: TopicPartition): void {
    this.#consumer.pause(partition)
  }

  /** Resumes a paused partition. */
  resume(partition: TopicPartition): void {
    this.#consumer.resume(partition)
  }

  /** Returns the next offset of each assigned partition, past the records that `poll` has returned. */
  positions(): PartitionOffset[] {
    return this.#consumer.positions()
  }

  /**
   * Stops consuming, commits and leaves the group. Does not close the `Cluster`.
   * @throws ClientError if the commit fails
   */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#heartbeats?.close()
    this.#updateProcessedOffsets()
    this.#consumer.close()
    try {
      if (this.#status === 'stable') await this.#commit()
    } finally {
      await this.#member.leave().catch(ignoreClientError)
    }
  }

  async #join(): Promise<void> {
    this.#heartbeats?.close()
    if (this.#status !== 'new') await this.#options.onRebalance?.()
    if (this.#status === 'rebalancing') {
      this.#updateProcessedOffsets()
      await this.#commit().catch(ignoreClientError)
    }
    this.#processedOffsets.clear()
    const partitions = await this.#member.join()
    const offsets = await this.#startingOffsets(partitions)
    this.#consumer.assign(offsets)
    this.#status = 'stable'
    this.#lastCommitMs = this.#cluster.environment.monotonicMs()
    this.#startHeartbeats()
    this.#options.onAssigned?.(partitions)
  }

  async #startingOffsets(partitions: readonly TopicPartition[]): Promise<PartitionOffset[]> {
    if (partitions.length === 0) return []
    const committed = await fetchCommittedOffsets(this.#cluster, this.#options.groupId, partitions)
    const committedOffsets = new Map(
      committed.map(({ topic, partition, offset }) => [partitionKey(topic, partition), offset]),
    )
    const uncommitted = partitions.filter(
      ({ topic, partition }) => !committedOffsets.has(partitionKey(topic, partition)),
    )
    const isolation = this.#options.fetchOptions?.isolationLevel ?? 1
    const resetOffsets = await offsetsAt(this.#cluster, uncommitted, this.#options.start, isolation)
    return partitions.map(({ topic, partition }) => {
      const key = partitionKey(topic, partition)
      return { topic, partition, offset: committedOffsets.get(key) ?? resetOffsets.get(key)! }
    })
  }

  #updateProcessedOffsets(): void {
    for (const position of this.#consumer.positions())
      this.#processedOffsets.set(partitionKey(position.topic, position.partition), position)
    for (const position of this.#options.unprocessedOffsets?.() ?? []) {
      const key = partitionKey(position.topic, position.partition)
      if (this.#processedOffsets.has(key)) this.#processedOffsets.set(key, position)
    }
  }

  async #commitIfDue(): Promise<void> {
    const nowMs = this.#cluster.environment.monotonicMs()
    if (nowMs - this.#lastCommitMs < COMMIT_INTERVAL_MS) return
    this.#lastCommitMs = nowMs
    try {
      await this.#commit()
    } catch (error) {
      if (!isKafkaError(error, 'REBALANCE_IN_PROGRESS', 'ILLEGAL_GENERATION', 'UNKNOWN_MEMBER_ID'))
        throw error
    }
  }

  #commit(): Promise<void> {
    return commitOffsets(
      this.#cluster,
      this.#options.groupId,
      [...this.#processedOffsets.values()],
      this.#member.committer,
    )
  }

  /** Sends heartbeats until the member must rejoin. After an error, the coordinator is looked up again. */
  #startHeartbeats(): void {
    const task = new PeriodicTask(this.#cluster.environment, HEARTBEAT_INTERVAL_MS, async () => {
      const status = await this.#member.heartbeat().catch(ignoreClientError)
      if (status === null) this.#cluster.invalidateCoordinator(this.#options.groupId)
      else if (!task.isClosed) this.#status = status
      if (this.#isClosed || this.#status !== 'stable') task.close()
    })
    this.#heartbeats = task.start()
  }
}
