import { assert } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { Turn } from '../../base/turn.ts'
import { type Uuid, ZERO_UUID } from '../../base/uuid.ts'
import type { Refused } from '../../machine/answers.ts'
import { MachineHost } from '../../machine/host.ts'
import type { InternalTopic } from '../../machine/internal-topic.ts'
import type { Caller } from '../../machine/runtime.ts'
import { findUnknownTopics } from './groups/deleted-topics.ts'
import type { Group } from './groups/group.ts'
import { groupCodec } from './groups/group-codec.ts'
import type { GroupConfig } from './groups/group-config.ts'
import { GroupMachine } from './groups/group-machine.ts'
import { GroupMemory } from './groups/group-memory.ts'
import type {
  CommitCommand,
  CommitReply,
  DeletedTopics,
  DeleteGroupsReply,
  DescribeGroupsReply,
  FetchOffsetsCommand,
  FetchOffsetsReply,
  GroupCommand,
  GroupEvent,
  GroupReply,
  GroupRequests,
  ListGroupsReply,
  TransactionalCommitCommand,
} from './groups/group-types.ts'
import type { KnownTopics } from './known-topics.ts'

interface GroupCoordinatorOptions {
  readonly topic: InternalTopic
  readonly topics: KnownTopics
  readonly config: GroupConfig
  readonly environment: Environment
  readonly logger: Logger
  /** Largest batch of the offsets topic. */
  readonly batchBytesMax: number
  /** offsets.commit.timeout.ms */
  readonly commitTimeoutMs?: number
}

/**
 * Groups of one partition that are described, or deleted, by one command: between two others are served. A group may have
 * tens of thousands of offsets, each of which is an event when it is deleted.
 */
const DESCRIBED_AT_ONCE = 50
const DELETED_AT_ONCE = 1
const DELETION_RETRY_MS = 1_000
/** Longer than one attempt of the read barrier, so that requests keep failing fast until an attempt succeeds. */
const FAIL_FAST_MS = 2_500

/** The group coordinator, for the partitions of __consumer_offsets that this broker leads: one machine each. */
export class GroupCoordinator {
  readonly #environment: Environment
  readonly #topics: KnownTopics
  readonly host: MachineHost<GroupCommand, GroupEvent, GroupReply, never, GroupMachine>
  /** The memory account of all groups, whichever partition they are in. */
  readonly memory: GroupMemory
  #failFastUntilMs = 0

  constructor(options: GroupCoordinatorOptions) {
    const { config, topics, ...common } = options
    this.#topics = topics
    this.#environment = options.environment
    this.memory = GroupMemory.of(config.memoryBytesMax)
    this.host = new MachineHost({
      ...common,
      name: 'group coordinator',
      codec: groupCodec,
      begin: (_epoch, _runtime, partition) => {
        const machine = new GroupMachine(config, this.memory)
        machine.mayHoldNewerTopics = true
        let isClosed = false
        const close = (): void => {
          isClosed = true
          machine.close()
        }
        return { machine, serves: () => void this.#deleteOrphans(partition, machine, () => isClosed), close }
      },
    })
  }

  /** Every group of the partitions led here, as it is now: to be looked at within the turn. */
  *groups(): Iterable<Group> {
    for (const machine of this.host.machines()) yield* machine.groups.values()
  }

  /** Decides a command for one group. A member that is kept waiting is given up when its connection is gone. */
  submit<Kind extends keyof GroupRequests>(
    command: GroupRequests[Kind]['command'],
    connection: Pick<Caller<GroupCommand>, 'onClose'> | null = null,
  ): Promise<GroupRequests[Kind]['reply'] | Refused> {
    const caller = connection === null ? null : callerOf(connection, command.groupId, memberIdOf(command))
    return this.host.submit(command.groupId, command, caller) as Promise<
      GroupRequests[Kind]['reply'] | Refused
    >
  }

  /**
   * Commits offsets whose topic IDs come from this broker's metadata image. If the image is stale, an offset is stored for
   * a topic's predecessor and deleted with it. So the commit is acknowledged only after a read barrier has confirmed the
   * IDs. The barrier runs while the commit is replicated.
   */
  async commitByName(command: CommitCommand | TransactionalCommitCommand): Promise<CommitReply | Refused> {
    const committed = this.submit<'commit' | 'transactional-commit'>(command)
    const isCurrent = this.host.leads(command.groupId) && this.#passBarrier()
    const reply = await committed
    if ('refused' in reply || reply.error !== 'NONE') return reply
    const isConfirmed =
      (await isCurrent) && command.offsets.every(({ topic, topicId }) => this.#topics.idOf(topic) === topicId)
    return isConfirmed ? reply : { refused: 'unavailable' }
  }

  /**
   * Passes the read barrier for a client's request. Fails at once while the barrier keeps failing: waiting requests would
   * delay the heartbeats behind them on the connection, and the members' sessions would expire.
   */
  #passBarrier(): Promise<boolean> | false {
    const environment = this.#environment
    const isFailing = environment.monotonicMs() < this.#failFastUntilMs
    const passed = this.#topics.passBarrier().then((isCurrent) => {
      this.#failFastUntilMs = isCurrent ? 0 : environment.monotonicMs() + FAIL_FAST_MS
      return isCurrent
    })
    return isFailing ? false : passed
  }

  /**
   * Returns a group's committed offsets, without those of deleted topics. A consumer that resumed from the offset of a
   * topic's predecessor would skip records, so a request that finds a stored offset waits for a read barrier.
   */
  async fetchOffsets(command: FetchOffsetsCommand): Promise<FetchOffsetsReply | Refused> {
    const { idOf } = this.#topics
    const usedIds = new Map<string, Uuid | null>()
    const topicIdOf = (topic: string): Uuid | null => {
      const id = idOf(topic)
      usedIds.set(topic, id)
      return id
    }
    // The machine decides synchronously, so `usedIds` is complete after this call.
    const fetched = this.submit<'fetch-offsets'>({ ...command, topicIdOf })
    if (usedIds.size === 0) return fetched
    if (!(await this.#passBarrier())) return { refused: 'loading' }
    if ([...usedIds].every(([topic, id]) => idOf(topic) === id)) return fetched
    return this.submit<'fetch-offsets'>({ ...command, topicIdOf: idOf })
  }

  /** Every group of the partitions led here; refused where one of them can't say. */
  async listGroups(): Promise<ListGroupsReply | Refused> {
    const replies = await this.host.submitToAll({ kind: 'list-groups' })
    if ('refused' in replies) return replies
    const groups: ListGroupsReply['groups'][number][] = []
    for (const reply of replies)
      if (reply.kind === 'list-groups') for (const group of reply.groups) groups.push(group)
    return { kind: 'list-groups', groups }
  }

  /** Describes groups, each by its partition, or says why it can't. */
  describeGroups(
    groupIds: readonly string[],
  ): Promise<ReadonlyMap<string, DescribeGroupsReply['groups'][number] | Refused>> {
    return this.#forEachGroup(groupIds, DESCRIBED_AT_ONCE, async (partition, ids) => {
      const reply = await this.host.submitTo(partition, { kind: 'describe-groups', groupIds: ids })
      return 'refused' in reply || reply.kind !== 'describe-groups' ? (reply as Refused) : reply.groups
    })
  }

  /** Deletes groups; what became of each, or why that is not known. */
  deleteGroups(
    groupIds: readonly string[],
  ): Promise<ReadonlyMap<string, DeleteGroupsReply['groups'][number] | Refused>> {
    return this.#forEachGroup(groupIds, DELETED_AT_ONCE, async (partition, ids) => {
      const reply = await this.host.submitTo(partition, { kind: 'delete-groups', groupIds: ids })
      return 'refused' in reply || reply.kind !== 'delete-groups' ? (reply as Refused) : reply.groups
    })
  }

  /** Deletes the offsets of a deleted topic in every partition led here, as soon as the partition accepts commands. */
  topicDeleted(name: string, id: Uuid): void {
    const topics = new Map([[name, new Set([id, ZERO_UUID])]])
    for (const partition of this.host.partitions) this.#deleteOffsets(partition, topics)
  }

  /** Deletes the offsets of topics whose deletion the partition's previous coordinator did not process. */
  async #deleteOrphans(partition: number, machine: GroupMachine, isClosed: () => boolean): Promise<void> {
    const { idOf, passBarrier } = this.#topics
    const unknown = new Map<string, Set<Uuid>>()
    const turn = new Turn(this.#environment)
    for (const group of machine.groups.values()) {
      findUnknownTopics(group, idOf, unknown)
      if (turn.isOver) await turn.next()
      if (isClosed()) return
    }
    while (unknown.size > 0 && !(await passBarrier()) && !isClosed())
      await new Promise<void>((resolve) => this.#environment.setTimer(DELETION_RETRY_MS, resolve))
    machine.mayHoldNewerTopics = false
    if (isClosed() || unknown.size === 0) return
    for (const [topic, ids] of unknown) {
      const currentId = idOf(topic)
      if (currentId !== null) for (const id of [currentId, ZERO_UUID]) ids.delete(id)
    }
    this.#deleteOffsets(partition, unknown)
  }

  /**
   * Asks whoever leads the partition by then again, until it is done: a machine may have been dropped with the answer. There may be
   * other topics with the names by then, whose offsets stay.
   */
  #deleteOffsets(partition: number, topics: DeletedTopics, untilMs = Number.POSITIVE_INFINITY): void {
    const environment = this.#environment
    const askedMs = Math.min(untilMs, environment.wallMs())
    void this.host.submitTo(partition, { kind: 'topics-deleted', topics, untilMs }).then((reply) => {
      const isRefused = 'refused' in reply
      if (isRefused ? reply.refused === 'not-leader' : reply.kind === 'topics-deleted' && reply.isDone) return
      const delayMs = isRefused ? DELETION_RETRY_MS : 0
      environment.setTimer(delayMs, () => this.#deleteOffsets(partition, topics, askedMs))
    })
  }

  async #forEachGroup<Result extends { readonly groupId: string }>(
    groupIds: readonly string[],
    atOnce: number,
    ask: (partition: number | null, groupIds: readonly string[]) => Promise<readonly Result[] | Refused>,
  ): Promise<ReadonlyMap<string, Result | Refused>> {
    const turn = new Turn(this.#environment)
    // What is not answered yet is there, so that the answers have the order of the questions.
    const results = new Map<string, Result | Refused | null>()
    const parts = new Map<number | null, string[]>()
    const asked: Promise<void>[] = []
    const askFor = async (partition: number | null, ids: readonly string[]): Promise<void> => {
      const answer = await ask(partition, ids)
      if ('refused' in answer) for (const groupId of ids) results.set(groupId, answer)
      else for (const result of answer) results.set(result.groupId, result)
    }
    for (const groupId of groupIds) {
      if (results.has(groupId)) continue
      results.set(groupId, null)
      const partition = this.host.partitionOf(groupId)
      const ids = parts.get(partition) ?? []
      if (ids.push(groupId) === 1) parts.set(partition, ids)
      if (ids.length === atOnce) {
        parts.delete(partition)
        asked.push(askFor(partition, ids))
      }
      if (turn.isOver) await turn.next()
    }
    for (const [partition, ids] of parts) {
      asked.push(askFor(partition, ids))
      if (turn.isOver) await turn.next()
    }
    await Promise.all(asked)
    for (const result of results.values())
      assert(result !== null, 'every consumer group in a request must have a result')
    return results as ReadonlyMap<string, Result | Refused>
  }
}

function memberIdOf(command: GroupRequests[keyof GroupRequests]['command']): string {
  return 'memberId' in command ? command.memberId : ''
}

/** Keeps nothing of the command but the names in it. */
function callerOf(
  connection: Pick<Caller<GroupCommand>, 'onClose'>,
  groupId: string,
  memberId: string,
): Caller<GroupCommand> {
  return {
    client: connection,
    onClose: (callback) => connection.onClose(callback),
    gone: (ticket) => ({ kind: 'deserted', groupId, memberId, ticket }),
  }
}
