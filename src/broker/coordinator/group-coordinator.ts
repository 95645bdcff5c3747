import { assert } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { RoundRobin } from '../../base/round-robin.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { sleep } from '../../base/timing.ts'
import { type Uuid, ZERO_UUID } from '../../base/uuid.ts'
import type { Caller } from '../../state-machine/hosted-machine.ts'
import type { InternalTopic } from '../../state-machine/internal-topic.ts'
import { MachineHost } from '../../state-machine/machine-host.ts'
import { STEPS_TIME_SLICE_MS } from '../../state-machine/machine-timers.ts'
import type { Rejected } from '../../state-machine/pending-requests.ts'
import { findUnknownTopics } from './groups/deleted-topic-offsets.ts'
import type { Group, GroupOperation } from './groups/group.ts'
import { groupCodec } from './groups/group-codec.ts'
import type { GroupConfig } from './groups/group-config.ts'
import { GroupMachine } from './groups/group-machine.ts'
import { GroupMemory } from './groups/group-memory.ts'
import type {
  CommitCommand,
  CommitReply,
  DeletedTopics,
  DeleteGroupsReply,
  DescribedGroup,
  DescribeGroupsReply,
  FetchOffsetsCommand,
  FetchOffsetsReply,
  GroupCommand,
  GroupEvent,
  GroupReply,
  GroupReplyTo,
  ListGroupsReply,
  TransactionalCommitCommand,
} from './groups/group-types.ts'
import type { KnownTopics, TopicCatalog } from './known-topics.ts'

interface GroupCoordinatorOptions {
  readonly topic: InternalTopic
  readonly topics: KnownTopics
  /** The topics that consumer, share and streams groups can be assigned. Default: none. */
  readonly catalog?: TopicCatalog
  readonly config: GroupConfig
  readonly environment: Environment
  readonly logger: Logger
  /** The maximum size of a record batch in `__consumer_offsets`. */
  readonly batchBytesMax: number
  /** The timeout for an offset commit (`offsets.commit.timeout.ms`). */
  readonly commitTimeoutMs?: number
}

/**
 * The number of groups that one command describes or deletes. Other requests are served between commands. A
 * group can have tens of thousands of offsets, and deleting the group writes one event for each.
 */
const DESCRIBE_BATCH_SIZE = 50
const DELETE_BATCH_SIZE = 1
/** The amount of member records that a new coordinator replays in a few milliseconds. */
const REPLAY_SLICE_BYTES = 16 * 1024
const DELETION_RETRY_MS = 1_000
/**
 * How long requests fail immediately after a metadata read barrier has failed. Longer than one barrier
 * attempt, so that requests keep failing fast until an attempt succeeds.
 */
const FAIL_FAST_MS = 2_500

/**
 * The consumer group coordinator. Runs one state machine for each `__consumer_offsets` partition that this
 * broker leads.
 */
export class GroupCoordinator {
  readonly #environment: Environment
  readonly #steps: RoundRobin
  readonly #topics: KnownTopics
  readonly host: MachineHost<GroupCommand, GroupEvent, GroupReply, never, GroupMachine>
  /** Tracks the memory used by all consumer groups on this broker. */
  readonly memory: GroupMemory
  #failFastUntilMs = 0

  constructor(options: GroupCoordinatorOptions) {
    const { config, topics, catalog, ...common } = options
    this.#topics = topics
    this.#environment = options.environment
    this.#steps = new RoundRobin(options.environment, STEPS_TIME_SLICE_MS)
    this.memory = new GroupMemory(config.memoryBytesMax, config.userMemoryPercent)
    this.host = new MachineHost({
      ...common,
      name: 'group coordinator',
      codec: groupCodec,
      steps: this.#steps,
      sliceBytes: REPLAY_SLICE_BYTES,
      createMachine: (_epoch, _runtime, partition) => {
        const machine = new GroupMachine(config, this.memory, catalog)
        machine.mayHoldNewerTopics = true
        let isClosed = false
        const close = (): void => {
          isClosed = true
          machine.close()
        }
        return {
          machine,
          onLoaded: () => void this.#deleteOrphanedOffsets(partition, machine, () => isClosed),
          close,
        }
      },
    })
  }

  /** Yields every group that this broker coordinates. The groups are live state: read them synchronously. */
  *groups(): Iterable<Group> {
    for (const machine of this.host.machines()) yield* machine.groups.values()
  }

  /**
   * Submits a command to the state machine of its group. If `connection` closes while the request is pending,
   * the state machine is notified so that it can expire the member.
   */
  submit<Kind extends GroupCommand['kind']>(
    command: GroupCommand & { readonly kind: Kind; readonly groupId: string },
    connection: Pick<Caller<GroupCommand>, 'onClose'> | null = null,
  ): Promise<GroupReplyTo<Kind> | Rejected> {
    const memberId = 'memberId' in command ? command.memberId : ''
    const caller = connection && createCaller(connection, command.groupId, memberId)
    return this.host.submit(command.groupId, command, caller) as Promise<GroupReplyTo<Kind> | Rejected>
  }

  /** Runs an operation on a group. Resolves to its result once the state that it read or wrote is committed. */
  async run<Result>(groupId: string, operation: GroupOperation<Result>): Promise<Result | Rejected> {
    const reply = await this.host.submit(groupId, { kind: 'operation', groupId, operation })
    return 'rejected' in reply ? reply : ((reply as GroupReplyTo<'operation'>).result as Result)
  }

  /**
   * Like `run`, but first tries to catch up with the controller. Many operations can wait for one read barrier,
   * so they then run in time slices.
   */
  async runAfterBarrier<Result>(
    groupId: string,
    operation: GroupOperation<Result>,
  ): Promise<Result | Rejected> {
    if (this.host.isLeaderFor(groupId)) await this.passBarrier()
    return new Promise((resolve) => this.#steps.add(groupId, () => resolve(this.run(groupId, operation))))
  }

  /**
   * Commits offsets whose topic IDs come from this broker's metadata image. If the image is stale, an offset
   * is stored for a topic's predecessor and deleted with it. So the commit is acknowledged only after a read
   * barrier has confirmed the IDs. The barrier runs while the commit is replicated.
   */
  async commitByName(command: CommitCommand | TransactionalCommitCommand): Promise<CommitReply | Rejected> {
    const committed = this.submit(command)
    const isCurrent = this.host.isLeaderFor(command.groupId) && this.#confirmTopicIds()
    const reply = await committed
    if ('rejected' in reply || reply.error !== 'NONE') return reply
    const isConfirmed =
      (await isCurrent) && command.offsets.every(({ topic, topicId }) => this.#topics.idOf(topic) === topicId)
    return isConfirmed ? reply : { rejected: 'unavailable' }
  }

  /**
   * Confirms for a client's request that this broker's metadata is current (a read barrier). Fails at once
   * while confirmations keep failing: waiting requests would delay the heartbeats behind them, and group
   * members' sessions would expire.
   */
  passBarrier(): Promise<boolean> | false {
    const environment = this.#environment
    const isFailing = environment.monotonicMs() < this.#failFastUntilMs
    const passed = this.#topics.passBarrier().then((isCurrent) => {
      this.#failFastUntilMs = isCurrent ? 0 : environment.monotonicMs() + FAIL_FAST_MS
      return isCurrent
    })
    return isFailing ? false : passed
  }

  /** Passes the read barrier. Without a metadata quorum, offsets are served from the local image, as in Kafka. */
  async #confirmTopicIds(): Promise<boolean> {
    const isQuorumLost = () => this.#topics.isQuorumLost?.() === true
    return isQuorumLost() || (await this.passBarrier()) || isQuorumLost()
  }

  /**
   * Returns a group's committed offsets, without those of deleted topics. A consumer that resumed from the
   * offset of a topic's predecessor would skip records, so a request that finds a stored offset waits for a
   * read barrier.
   */
  async fetchOffsets(command: FetchOffsetsCommand): Promise<FetchOffsetsReply | Rejected> {
    const { idOf } = this.#topics
    const usedIds = new Map<string, Uuid | null>()
    const topicIdOf = (topic: string) => getOrCreate(usedIds, topic, () => idOf(topic))
    // The state machine decides synchronously, so `usedIds` is complete after this call.
    const fetched = this.submit({ ...command, topicIdOf })
    if (usedIds.size === 0) return fetched
    if (!(await this.#confirmTopicIds())) return { rejected: 'loading' }
    if (this.#topics.isQuorumLost?.()) {
      // An unknown topic may be new rather than deleted. Without its offset, the consumer would reset.
      const unknown = new Map<string, Set<Uuid>>()
      const checked = await this.run(command.groupId, (group) => {
        findUnknownTopics(group, idOf, unknown)
        return [...usedIds.keys()].every((topic) => !unknown.has(topic))
      })
      if (checked !== true) return { rejected: 'loading' }
    }
    if ([...usedIds].every(([topic, id]) => idOf(topic) === id)) return fetched
    return this.submit({ ...command, topicIdOf: idOf })
  }

  /**
   * Lists all groups that this broker coordinates. Returns a rejection if any partition that it leads cannot
   * respond.
   */
  async listGroups(): Promise<ListGroupsReply | Rejected> {
    const replies = await this.host.submitToAll({ kind: 'list-groups' })
    if ('rejected' in replies) return replies
    const groups = replies.flatMap((reply) => (reply.kind === 'list-groups' ? reply.groups : []))
    return { kind: 'list-groups', groups }
  }

  /**
   * Returns a description of each group by group ID, or a rejection if the group's partition cannot respond.
   */
  describeGroups(groupIds: readonly string[]): Promise<ReadonlyMap<string, DescribedGroup | Rejected>> {
    return this.#forEachGroup<DescribeGroupsReply>(groupIds, DESCRIBE_BATCH_SIZE, 'describe-groups')
  }

  /**
   * Deletes groups. Returns the result for each group by group ID, or a rejection if the outcome is unknown.
   */
  deleteGroups(
    groupIds: readonly string[],
  ): Promise<ReadonlyMap<string, DeleteGroupsReply['groups'][number] | Rejected>> {
    return this.#forEachGroup<DeleteGroupsReply>(groupIds, DELETE_BATCH_SIZE, 'delete-groups')
  }

  /**
   * Deletes the committed offsets of a deleted topic from every `__consumer_offsets` partition that this
   * broker leads, as soon as the partition accepts commands.
   */
  onTopicDeleted(name: string, id: Uuid): void {
    const topics = new Map([[name, new Set([id, ZERO_UUID])]])
    for (const partition of this.host.partitions) this.#deleteOffsets(partition, topics)
  }

  /** Deletes the offsets of topics whose deletion the partition's previous coordinator did not process. */
  async #deleteOrphanedOffsets(
    partition: number,
    machine: GroupMachine,
    isClosed: () => boolean,
  ): Promise<void> {
    const { idOf, passBarrier } = this.#topics
    const unknownTopics = new Map<string, Set<Uuid>>()
    const timeSlice = new TimeSlice(this.#environment)
    let hasAssignments = false
    for (const group of machine.groups.values()) {
      hasAssignments ||= group.heartbeatGroup !== null
      findUnknownTopics(group, idOf, unknownTopics)
      if (timeSlice.isExpired) await timeSlice.next()
      if (isClosed()) return
    }
    while ((hasAssignments || unknownTopics.size > 0) && !(await passBarrier()) && !isClosed())
      await sleep(this.#environment, DELETION_RETRY_MS)
    machine.mayHoldNewerTopics = false
    if (isClosed() || unknownTopics.size === 0) return
    for (const [topic, ids] of unknownTopics) {
      const currentId = idOf(topic)
      if (currentId !== null) for (const id of [currentId, ZERO_UUID]) ids.delete(id)
    }
    this.#deleteOffsets(partition, unknownTopics)
  }

  /**
   * Deletes the offsets of deleted topics, and retries until that is done or this broker stops leading the
   * partition. A reply can be lost when the state machine is reloaded. Offsets of topics that were re-created
   * meanwhile are kept.
   */
  #deleteOffsets(partition: number, topics: DeletedTopics, untilMs = Number.POSITIVE_INFINITY): void {
    const environment = this.#environment
    const firstAttemptMs = Math.min(untilMs, environment.wallMs())
    void this.host.submit(partition, { kind: 'topics-deleted', topics, untilMs }).then((reply) => {
      const isRejected = 'rejected' in reply
      if (isRejected ? reply.rejected === 'not-leader' : reply.kind === 'topics-deleted' && reply.isDone)
        return
      const delayMs = isRejected ? DELETION_RETRY_MS : 0
      environment.setTimer(delayMs, () => this.#deleteOffsets(partition, topics, firstAttemptMs))
    })
  }

  async #forEachGroup<Reply extends DescribeGroupsReply | DeleteGroupsReply>(
    groupIds: readonly string[],
    batchSize: number,
    kind: Reply['kind'],
  ) {
    type Result = Reply['groups'][number]
    const timeSlice = new TimeSlice(this.#environment)
    // Null placeholders keep the results in request order.
    const results = new Map<string, Result | Rejected | null>()
    const idsByPartition = new Map<number | null, string[]>()
    const requests: Promise<void>[] = []
    const submitBatch = async (partition: number | null, ids: readonly string[]): Promise<void> => {
      const reply = await this.host.submit(partition, { kind, groupIds: ids })
      if ('rejected' in reply) for (const groupId of ids) results.set(groupId, reply)
      else for (const result of (reply as Reply).groups) results.set(result.groupId, result)
    }
    for (const groupId of groupIds) {
      if (results.has(groupId)) continue
      results.set(groupId, null)
      const partition = this.host.partitionOf(groupId)
      const ids = getOrCreate(idsByPartition, partition, () => [])
      if (ids.push(groupId) === batchSize) {
        idsByPartition.delete(partition)
        requests.push(submitBatch(partition, ids))
      }
      if (timeSlice.isExpired) await timeSlice.next()
    }
    for (const [partition, ids] of idsByPartition) {
      requests.push(submitBatch(partition, ids))
      if (timeSlice.isExpired) await timeSlice.next()
    }
    await Promise.all(requests)
    for (const result of results.values())
      assert(result !== null, 'every consumer group in a request must have a result')
    return results as ReadonlyMap<string, Result | Rejected>
  }
}

/**
 * Creates the caller that reports a disconnect to the state machine. Takes only the IDs, so that the closures
 * do not retain the whole command.
 */
function createCaller(
  connection: Pick<Caller<GroupCommand>, 'onClose'>,
  groupId: string,
  memberId: string,
): Caller<GroupCommand> {
  return {
    client: connection,
    onClose: (callback) => connection.onClose(callback),
    disconnectCommand: (requestId) => ({ kind: 'disconnected', groupId, memberId, requestId }),
  }
}
