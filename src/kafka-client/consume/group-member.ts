import type { IncomingResponseOf } from '../../protocol/api.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { JoinGroupResponse } from '../../protocol/generated/groups.ts'
import { isKafkaError, KafkaError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { RequestFields } from '../connection/connection.ts'
import { toTopicMetadata } from '../topic-metadata.ts'
import type { TopicPartition } from '../topic-partition.ts'
import type { Committer } from './committed-offsets.ts'
import {
  CONSUMER_PROTOCOL,
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
  encodeSubscription,
  RANGE_ASSIGNOR,
} from './consumer-protocol.ts'
import { assignRange } from './range-assignor.ts'

/** Options for joining a consumer group. */
export interface GroupMemberOptions {
  readonly groupId: string
  readonly topics: readonly string[]
  /** The time without a heartbeat after which the coordinator removes this member. */
  readonly sessionTimeoutMs?: number
}

/**
 * A group member's status according to its last heartbeat: `stable` needs no action, `rebalancing` requires a
 * rejoin, and `dropped` means that the member was removed and must join again.
 */
export type MembershipStatus = 'stable' | 'rebalancing' | 'dropped'

/** How long the coordinator waits for members to rejoin during a rebalance. */
const REBALANCE_TIMEOUT_MS = 60_000
const RESPONSE_GRACE_MS = 5_000
const REJOIN_ERRORS = [
  'REBALANCE_IN_PROGRESS',
  'ILLEGAL_GENERATION',
  'UNKNOWN_MEMBER_ID',
  'MEMBER_ID_REQUIRED',
]

/**
 * Implements the classic group protocol for one member: join, sync, heartbeat and leave. Runs the range
 * assignor when elected group leader. `GroupConsumer` owns the timers and partition state.
 */
export class GroupMember {
  readonly groupId: string
  readonly #cluster: Cluster
  readonly #options: GroupMemberOptions
  #memberId = ''
  #generation = -1

  constructor(cluster: Cluster, options: GroupMemberOptions) {
    this.groupId = options.groupId
    this.#cluster = cluster
    this.#options = options
  }

  /** This member's identity for offset commits. The generation is -1 while the member is not in the group. */
  get committer(): Committer {
    return { memberId: this.#memberId, generation: this.#generation }
  }

  /**
   * Joins the group and returns the assigned partitions. Retries if another rebalance starts meanwhile.
   * @throws ClientError if the join fails
   */
  async join(): Promise<TopicPartition[]> {
    for (;;) {
      try {
        return await this.#cluster.withRetries({ groupId: this.groupId }, async () =>
          this.#sync(await this.#join()),
        )
      } catch (error) {
        if (!isKafkaError(error, ...REJOIN_ERRORS)) throw error
        if (error.name === 'UNKNOWN_MEMBER_ID') this.#memberId = ''
      }
    }
  }

  /**
   * Sends a heartbeat and returns the member's status.
   * @throws ClientError if the coordinator is unavailable
   */
  async heartbeat(): Promise<MembershipStatus> {
    const response = await this.#sendToCoordinator('Heartbeat', { generationId: this.#generation })
    switch (response.errorCode) {
      case ERROR_CODES.NONE:
        return 'stable'
      case ERROR_CODES.REBALANCE_IN_PROGRESS:
        return 'rebalancing'
      case ERROR_CODES.ILLEGAL_GENERATION:
        this.#generation = -1
        return 'dropped'
      case ERROR_CODES.UNKNOWN_MEMBER_ID:
        this.#memberId = ''
        this.#generation = -1
        return 'dropped'
      case ERROR_CODES.NOT_COORDINATOR:
      case ERROR_CODES.COORDINATOR_NOT_AVAILABLE:
        this.#cluster.invalidateCoordinator(this.groupId)
    }
    throw new KafkaError(response.errorCode, `send a heartbeat to group ${this.groupId}`)
  }

  /** Leaves the group, which releases the member's partitions immediately. */
  async leave(): Promise<void> {
    if (this.#memberId === '') return
    const member = { memberId: this.#memberId, groupInstanceId: null, reason: 'the consumer was closed' }
    const connection = await this.#cluster.connection(
      await this.#cluster.coordinator(this.groupId),
      this.#channel,
    )
    const isBatched = connection.versionOf('LeaveGroup') >= 3
    const response = await connection.request('LeaveGroup', {
      groupId: this.groupId,
      memberId: isBatched ? '' : this.#memberId,
      members: isBatched ? [member] : [],
    })
    this.#memberId = ''
    this.#generation = -1
    throwOnError(response.errorCode, `leave group ${this.groupId}`)
  }

  get #channel(): `group:${string}` {
    return `group:${this.groupId}`
  }

  async #join(): Promise<JoinGroupResponse> {
    const body = {
      sessionTimeoutMs: this.#options.sessionTimeoutMs ?? 30_000,
      rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS,
      protocolType: CONSUMER_PROTOCOL,
      protocols: [{ name: RANGE_ASSIGNOR, metadata: encodeSubscription(this.#options.topics) }],
    }
    const timeoutMs = REBALANCE_TIMEOUT_MS + RESPONSE_GRACE_MS
    const response = await this.#sendToCoordinator('JoinGroup', body, timeoutMs)
    if (response.errorCode === ERROR_CODES.MEMBER_ID_REQUIRED) this.#memberId = response.memberId
    throwOnError(response.errorCode, `join group ${this.groupId}`)
    this.#memberId = response.memberId
    this.#generation = response.generationId
    return response
  }

  async #sync(joinResponse: JoinGroupResponse): Promise<TopicPartition[]> {
    const isAssignor = joinResponse.leader === joinResponse.memberId && !joinResponse.skipAssignment
    const response = await this.#sendToCoordinator(
      'SyncGroup',
      {
        generationId: joinResponse.generationId,
        memberId: joinResponse.memberId,
        protocolType: CONSUMER_PROTOCOL,
        protocolName: joinResponse.protocolName,
        assignments: isAssignor ? await this.#assign(joinResponse) : [],
      },
      REBALANCE_TIMEOUT_MS + RESPONSE_GRACE_MS,
    )
    throwOnError(response.errorCode, `get the partition assignment from group ${this.groupId}`)
    return decodeAssignment(response.assignment)
  }

  async #assign(joinResponse: JoinGroupResponse): Promise<{ memberId: string; assignment: Buffer }[]> {
    const subscribers = joinResponse.members.map(({ memberId, groupInstanceId, metadata }) => ({
      memberId,
      instanceId: groupInstanceId,
      topics: decodeSubscription(metadata),
    }))
    const names = new Set(subscribers.flatMap(({ topics }) => topics))
    const partitionCounts = new Map<string, number>()
    for (const topic of await this.#cluster.describeTopics([...names].sort()))
      if (topic.errorCode === 0) partitionCounts.set(toTopicMetadata(topic).name, topic.partitions.length)
    return [...assignRange(subscribers, partitionCounts)].map(([memberId, partitions]) => ({
      memberId,
      assignment: encodeAssignment(partitions),
    }))
  }

  /** Sends a request that identifies this member. */
  #sendToCoordinator<Name extends 'JoinGroup' | 'SyncGroup' | 'Heartbeat'>(
    api: Name,
    body: RequestFields<Name>,
    timeoutMs?: number,
  ): Promise<IncomingResponseOf<Name>> {
    const options = { channel: this.#channel, ...(timeoutMs === undefined ? {} : { timeoutMs }) }
    const member = { groupId: this.groupId, memberId: this.#memberId }
    return this.#cluster.sendToCoordinator(member, api, { ...member, ...body }, options)
  }
}
