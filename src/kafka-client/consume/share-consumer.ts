import { getOrCreate, groupBy } from '../../base/collections.ts'
import { sleep } from '../../base/timing.ts'
import { uuidFromRandom, uuidToString } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { ClientError, InvalidOperationError, ignoreClientError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { toTopicMetadata } from '../topic-metadata.ts'
import {
  type Acknowledgement,
  type AcquiredRecord,
  type SharedPartition,
  ShareSession,
} from './share-session.ts'

const EPOCH_JOIN = 0
const EPOCH_LEAVE = -1
const REJOIN_ERRORS: readonly number[] = [
  ERROR_CODES.UNKNOWN_MEMBER_ID,
  ERROR_CODES.FENCED_MEMBER_EPOCH,
  ERROR_CODES.GROUP_ID_NOT_FOUND,
]

/**
 * A member of a share group (KIP-932), which reads topics as a work queue. Calls must not overlap. Heartbeats
 * are sent by `poll`. A member that stops polling is removed from the group, and rejoins at its next poll.
 */
export class ShareConsumer {
  readonly #cluster: Cluster
  readonly #groupId: string
  readonly #topics: string[]
  readonly #memberId: string
  readonly #sessions = new Map<object, ShareSession>()
  readonly #acquiredIn = new WeakMap<AcquiredRecord, ShareSession>()
  /** The assigned partitions that have a leader, by its broker ID. */
  #assignment: [nodeId: number, partitions: SharedPartition[]][] = []
  #epoch = EPOCH_JOIN
  #heartbeatDueMs = Number.NEGATIVE_INFINITY
  #fetchCount = 0
  #consecutiveEmptyCount = 0

  constructor(cluster: Cluster, options: { readonly groupId: string; readonly topics: readonly string[] }) {
    this.#cluster = cluster
    this.#groupId = options.groupId
    this.#topics = [...options.topics]
    this.#memberId = uuidToString(uuidFromRandom(cluster.environment.randomBytes(16)))
  }

  /**
   * Acquires up to `recordsMax` records from the next broker in turn, so an empty result does not mean that the
   * queue is empty. A broker without KIP-1206 rounds `recordsMax` up to whole batches.
   * @throws ClientError if the error is not retriable, or the coordinator stays unavailable
   */
  async poll(timeoutMs: number, recordsMax: number): Promise<AcquiredRecord[]> {
    const cluster = this.#cluster
    if (cluster.environment.monotonicMs() >= this.#heartbeatDueMs)
      await cluster.withRetries({ groupId: this.#groupId }, () => this.#refreshAssignment())
    try {
      if (this.#assignment.length > 0) return await this.#fetch(timeoutMs, recordsMax)
    } catch (error) {
      if (!(error instanceof ClientError && error.retriable)) throw error
      cluster.recordRetry(this, error)
    }
    this.#heartbeatDueMs = Number.NEGATIVE_INFINITY
    await sleep(cluster.environment, timeoutMs)
    return []
  }

  /**
   * Acknowledges records that `poll` returned, and resolves when the result is durable.
   * @throws ClientError if a lock expired or a leader changed. The records may then be delivered again.
   */
  async acknowledge(records: readonly AcquiredRecord[], type: Acknowledgement): Promise<void> {
    for (const [session, list] of groupBy(records, (record) => this.#acquiredIn.get(record)!))
      await session.acknowledge(list, type)
  }

  /** Releases the records that were not acknowledged, and leaves the share group. */
  async close(): Promise<void> {
    this.#cluster.stalls.clear(this)
    await Promise.all(Array.from(this.#sessions.values(), (session) => session.close()))
    if (this.#epoch !== EPOCH_JOIN) await this.#heartbeat(EPOCH_LEAVE).catch(ignoreClientError)
  }

  async #fetch(timeoutMs: number, recordsMax: number): Promise<AcquiredRecord[]> {
    const brokerCount = this.#assignment.length
    const [nodeId, partitions] = this.#assignment[this.#fetchCount++ % brokerCount]!
    const connection = await this.#cluster.connection(nodeId, `share:${this.#memberId}`)
    const session = getOrCreate(this.#sessions, connection, () => {
      connection.onClose(() => this.#sessions.delete(connection))
      return new ShareSession(connection, this.#groupId, this.#memberId)
    })
    // An idle broker must not delay the backlog on another one.
    const waitMs = this.#consecutiveEmptyCount >= brokerCount - 1 ? Math.ceil(timeoutMs / brokerCount) : 0
    const records = await session.fetch(partitions, waitMs, recordsMax)
    this.#cluster.stalls.clear(this)
    this.#consecutiveEmptyCount = records.length === 0 ? this.#consecutiveEmptyCount + 1 : 0
    for (const record of records) this.#acquiredIn.set(record, session)
    return records
  }

  async #refreshAssignment(): Promise<void> {
    let response = await this.#heartbeat(this.#epoch)
    if (REJOIN_ERRORS.includes(response.errorCode)) response = await this.#heartbeat(EPOCH_JOIN)
    if (response.errorCode === ERROR_CODES.GROUP_ID_NOT_FOUND)
      throw new InvalidOperationError(`group ${this.#groupId} is not a share group: choose another group ID`)
    throwOnError(response.errorCode, `join share group ${this.#groupId}`, response.errorMessage)
    this.#epoch = response.memberEpoch
    const assigned = new Map(
      response.assignment?.topicPartitions.map(({ topicId, partitions }) => [topicId, new Set(partitions)]),
    )
    const led = (await this.#cluster.describeTopics(this.#topics))
      .map(toTopicMetadata)
      .flatMap(({ name, id, partitions }) =>
        partitions
          .filter(({ index, leaderId }) => leaderId >= 0 && assigned.get(id)?.has(index))
          .map(({ index, leaderId }) => ({ topic: name, topicId: id, partition: index, leaderId })),
      )
    this.#assignment = [...groupBy(led, ({ leaderId }) => leaderId)]
    this.#heartbeatDueMs = this.#cluster.environment.monotonicMs() + response.heartbeatIntervalMs
  }

  /** Sends a share group heartbeat. It always lists the topics, so the response always has the assignment. */
  #heartbeat(memberEpoch: number) {
    const body = {
      groupId: this.#groupId,
      memberId: this.#memberId,
      memberEpoch,
      subscribedTopicNames: this.#topics,
    }
    return this.#cluster.sendToCoordinator(body, 'ShareGroupHeartbeat', body)
  }
}
