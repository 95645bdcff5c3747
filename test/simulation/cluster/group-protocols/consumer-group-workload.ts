import { type Uuid, ZERO_UUID } from '../../../../src/base/uuid.ts'
import type { IncomingResponseOf } from '../../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../../src/protocol/error-codes.ts'
import { defaultConsumerGroupHeartbeatRequest } from '../../../../src/protocol/generated/consumer-groups.ts'
import { type ClusterClient, nullIfNoResponse } from '../cluster-client.ts'
import { ensureTopic } from '../cluster-state.ts'
import { Violation } from '../violation.ts'
import {
  checkRetriable,
  type GroupWorkload,
  HEARTBEAT_ERRORS,
  SESSION_MS,
  type WorkloadContext,
} from './workload.ts'

const GROUP = 'owners'
const TOPIC = 'owned'
const PARTITIONS = 4
/** One member of each kind runs at a time. A `range` member votes for that assignor. */
const MEMBER_KINDS = ['range', 'static', 'regex'] as const
/** Long enough that only the session timeout removes a member. */
const REBALANCE_MS = 3_600_000
const MEAN_LIFETIME_MS = 5_000
const CRASH_PROBABILITY = 0.15
/** The chance that a member completes a pending revocation before its next heartbeat. */
const REVOKE_PROBABILITY = 0.4

type MemberKind = (typeof MEMBER_KINDS)[number]

/**
 * Members that join, leave and abandon a consumer group (KIP-848). No partition may have two owners, and
 * every partition must have one after the faults.
 */
export class ConsumerGroupWorkload implements GroupWorkload {
  completed = 0
  readonly status = 'assigning every partition of the consumer group'
  readonly #context: WorkloadContext
  readonly #admin: ClusterClient
  readonly #members = new Set<Member>()
  #phase: 'churning' | 'settling' | 'finished' = 'churning'

  constructor(context: WorkloadContext) {
    this.#context = context
    this.#admin = context.newClient(GROUP)
    // The members start at once, so some subscribe before the topic exists.
    context.spawn(ensureTopic(this.#admin, TOPIC, { partitions: PARTITIONS, replicas: context.replicas }))
    for (const kind of MEMBER_KINDS) context.spawn(this.#run(context.newClient(`${GROUP}-${kind}`), kind))
  }

  async finish(): Promise<void> {
    this.#phase = 'settling'
    for (;;) {
      const leased = [...this.#members].filter(({ isRunning }) => isRunning).map(({ leased }) => leased)
      const ownerCount = leased.filter(({ length }) => length > 0).length
      if (ownerCount === MEMBER_KINDS.length && leased.flat().length === PARTITIONS) break
      await this.#admin.backOff()
    }
    this.#phase = 'finished'
  }

  async #run(client: ClusterClient, kind: MemberKind): Promise<void> {
    const { process } = client
    const { pauseMs } = this.#context
    for (let number = 0; ; number++) {
      const member = new Member(client, kind, `${kind}-${number}`)
      this.#members.add(member)
      do {
        if (this.#phase === 'finished') return
        if (await member.renewLease()) this.#checkOwners(member)
        await process.sleep(2 * pauseMs * process.random())
      } while (this.#phase !== 'churning' || process.random() > pauseMs / MEAN_LIFETIME_MS)
      member.isRunning = false
      if (process.random() > CRASH_PROBABILITY) await member.leave()
      process.setTimer(SESSION_MS, () => this.#members.delete(member))
      await process.sleep(4 * pauseMs * process.random())
    }
  }

  #checkOwners(member: Member): void {
    this.completed++
    this.#context.countEvent('a consumer group member commits')
    for (const other of this.#members) {
      const shared = other.leased.find((partition) => member.leased.includes(partition))
      if (other !== member && shared !== undefined)
        throw new Violation(`${TOPIC}-${shared} is owned by two members: ${other.id} and ${member.id}`)
    }
  }
}

/** A consumer group member that commits offsets without fetching, and is slow to revoke partitions. */
class Member {
  readonly id: string
  isRunning = true
  readonly #client: ClusterClient
  readonly #kind: MemberKind
  readonly #instanceId: string | null
  #epoch = 0
  #topicId: Uuid = ZERO_UUID
  #assigned: readonly number[] = []
  /** The assigned partitions, and those that the member has not revoked yet. */
  #owned: readonly number[] = []
  #needsFullRequest = true
  #leaseEndMs = 0

  constructor(client: ClusterClient, kind: MemberKind, id: string) {
    this.#client = client
    this.#kind = kind
    this.#instanceId = kind === 'static' ? kind : null
    this.id = id
  }

  /** The partitions that the member owns, or none if its session may have expired. */
  get leased(): readonly number[] {
    return this.#client.process.monotonicMs() < this.#leaseEndMs ? this.#owned : []
  }

  /**
   * Sends a heartbeat and a commit, and returns whether both succeeded. A deposed coordinator cannot commit,
   * so success proves that the heartbeat extended the session.
   */
  async renewLease(): Promise<boolean> {
    const { process } = this.#client
    if (process.random() < REVOKE_PROBABILITY) this.#owned = this.#assigned
    const sentMs = process.monotonicMs()
    if (!(await this.#heartbeat()) || this.#owned.length === 0 || !(await this.#commit())) return false
    this.#leaseEndMs = sentMs + SESSION_MS
    return true
  }

  async leave(): Promise<void> {
    if (this.#epoch === 0) return
    this.#reset(this.#instanceId === null ? -1 : -2)
    await this.#send()
  }

  #reset(epoch: number): void {
    this.#epoch = epoch
    this.#assigned = []
    this.#owned = []
    this.#leaseEndMs = 0
  }

  async #heartbeat(): Promise<boolean> {
    const response = await this.#send()
    this.#needsFullRequest = response?.errorCode !== 0
    if (response === null || this.#client.handleCoordinatorError(GROUP, response.errorCode)) return false
    if (response.errorCode === ERROR_CODES.UNKNOWN_MEMBER_ID && this.leased.length > 0)
      throw new Violation(`${this.id} was removed from its consumer group before its session expired`)
    if (response.errorCode !== 0) {
      this.#reset(0)
      return false
    }
    if (response.memberEpoch < this.#epoch)
      throw new Violation(`the epoch of ${this.id} fell from ${this.#epoch} to ${response.memberEpoch}`)
    this.#epoch = response.memberEpoch
    if (response.assignment !== null) {
      const [topic] = response.assignment.topicPartitions
      this.#topicId = topic?.topicId ?? this.#topicId
      this.#assigned = topic?.partitions ?? []
      this.#owned = [...new Set([...this.#owned, ...this.#assigned])]
    }
    return true
  }

  async #send(): Promise<IncomingResponseOf<'ConsumerGroupHeartbeat'> | null> {
    const response = await this.#client
      .callCoordinator(GROUP, 0, 'ConsumerGroupHeartbeat', 1, {
        ...defaultConsumerGroupHeartbeatRequest(),
        groupId: GROUP,
        memberId: this.id,
        memberEpoch: this.#epoch,
        instanceId: this.#instanceId,
        topicPartitions:
          this.#owned.length === 0 ? [] : [{ topicId: this.#topicId, partitions: [...this.#owned] }],
        ...(this.#needsFullRequest && {
          rebalanceTimeoutMs: REBALANCE_MS,
          serverAssignor: this.#kind === 'range' ? 'range' : null,
          ...(this.#kind === 'regex'
            ? { subscribedTopicRegex: `${TOPIC}.*` }
            : { subscribedTopicNames: [TOPIC] }),
        }),
      })
      .catch(nullIfNoResponse)
    // A static member that crashed keeps its instance ID until its session expires.
    const isStaticJoin = this.#instanceId !== null && this.#epoch === 0
    if (response !== null && !(isStaticJoin && response.errorCode === ERROR_CODES.UNRELEASED_INSTANCE_ID))
      checkRetriable(`ConsumerGroupHeartbeat of ${this.id}`, response.errorCode, HEARTBEAT_ERRORS)
    return response
  }

  async #commit(): Promise<boolean> {
    const partitions = this.#owned.map((partitionIndex) => ({
      partitionIndex,
      committedOffset: Math.floor(this.#client.process.monotonicMs()),
      committedLeaderEpoch: -1,
      committedMetadata: '',
    }))
    const response = await this.#client
      .callCoordinator(GROUP, 0, 'OffsetCommit', 9, {
        groupId: GROUP,
        memberId: this.id,
        generationIdOrMemberEpoch: this.#epoch,
        groupInstanceId: this.#instanceId,
        retentionTimeMs: -1,
        topics: [{ name: TOPIC, topicId: this.#topicId, partitions }],
      })
      .catch(nullIfNoResponse)
    if (response === null) return false
    const { errorCode } = response.topics[0]!.partitions[0]!
    checkRetriable(`OffsetCommit of ${this.id}`, errorCode, [
      ...HEARTBEAT_ERRORS,
      'REQUEST_TIMED_OUT',
      'UNKNOWN_TOPIC_OR_PARTITION',
    ])
    return errorCode === 0
  }
}
