import { ERROR_CODES, errorName } from '../../../src/protocol/error-codes.ts'
import { type ClusterClient, nullIfNoResponse } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { GroupHistory } from './group-history.ts'

const GROUP = 'members'
const MEMBERS = 3
const SESSION_MS = 6_000
const REBALANCE_MS = 10_000
const HEARTBEAT_MS = 1_000
/** The mean number of heartbeats before a member leaves or silently disappears. */
const HEARTBEATS_MEAN = 40
const PROTOCOL = 'in turns'

/** A member's state in one generation. */
interface Membership {
  readonly generationId: number
  readonly memberId: string
  /** The next offset to commit, by assigned partition. */
  readonly positions: Map<number, number>
}

/** Starts the members of a consumer group, which repeatedly join and leave. */
export function startGroupMembers(simulation: ClusterSimulation, isFinished: () => boolean): void {
  const history = new GroupHistory(GROUP)
  const { topic } = simulation.targets[0]!
  const partitions = simulation.targets.map(({ partition }) => partition)
  for (let index = 0; index < MEMBERS; index++) {
    const member = new GroupMember(simulation.newClient(`m${index}`), topic, partitions, history)
    simulation.spawn(member.run(isFinished, () => simulation.countEvent('a member gets its partitions')))
  }
}

/**
 * A consumer that joins a group with the classic protocol and commits increasing offsets for its partitions.
 */
class GroupMember {
  readonly #client: ClusterClient
  readonly #topic: string
  readonly #partitions: readonly number[]
  readonly #history: GroupHistory
  #memberId = ''

  constructor(client: ClusterClient, topic: string, partitions: readonly number[], history: GroupHistory) {
    this.#client = client
    this.#topic = topic
    this.#partitions = partitions
    this.#history = history
  }

  async run(isFinished: () => boolean, onJoined: () => void): Promise<void> {
    const { process } = this.#client
    while (!isFinished()) {
      const membership = await this.#join().catch(nullIfNoResponse)
      if (membership === null) {
        await this.#client.backOff()
        continue
      }
      onJoined()
      while (
        !isFinished() &&
        (await this.#heartbeatAndCommit(membership).catch(nullIfNoResponse)) !== false
      ) {
        await process.sleep(HEARTBEAT_MS * (0.5 + process.random()))
        if (process.random() * HEARTBEATS_MEAN >= 1) continue
        if (process.random() < 0.5) await this.#leave().catch(nullIfNoResponse)
        this.#memberId = ''
        await process.sleep(2 * SESSION_MS * process.random())
        break
      }
    }
  }

  async #join(): Promise<Membership | null> {
    const { process } = this.#client
    const response = await this.#client.callCoordinator(
      GROUP,
      0,
      'JoinGroup',
      7,
      {
        groupId: GROUP,
        sessionTimeoutMs: SESSION_MS,
        rebalanceTimeoutMs: REBALANCE_MS,
        memberId: this.#memberId,
        groupInstanceId: null,
        protocolType: 'consumer',
        reason: null,
        protocols: [{ name: PROTOCOL, metadata: Buffer.alloc(0) }],
      },
      2 * REBALANCE_MS,
    )
    if (response === null) return null
    if (response.errorCode === ERROR_CODES.MEMBER_ID_REQUIRED) this.#memberId = response.memberId
    if (response.errorCode !== 0) return this.#handleError(response.errorCode)
    const { generationId, memberId, leader, members } = response
    this.#memberId = memberId
    const assignments =
      leader === memberId
        ? members.map((member, index) => ({
            memberId: member.memberId,
            assignment: this.#assignmentOf(index, members.length),
          }))
        : []
    await process.sleep(20 * process.random())
    const synced = await this.#client.callCoordinator(
      GROUP,
      0,
      'SyncGroup',
      5,
      {
        groupId: GROUP,
        generationId,
        memberId,
        groupInstanceId: null,
        protocolType: 'consumer',
        protocolName: PROTOCOL,
        assignments,
      },
      2 * REBALANCE_MS,
    )
    if (synced === null) return null
    if (synced.errorCode !== 0) return this.#handleError(synced.errorCode)
    const assigned = [...(synced.assignment as Buffer)]
    this.#history.assigned(generationId, memberId, assigned)
    const positions = new Map<number, number>()
    for (const partition of assigned) {
      const offset = await this.#fetchOffset(partition)
      if (offset === null) return null
      positions.set(partition, offset + 1)
    }
    return { generationId, memberId, positions }
  }

  /** A round-robin assignment, encoded as one byte per partition. */
  #assignmentOf(index: number, count: number): Buffer {
    return Buffer.from(this.#partitions.filter((partition) => partition % count === index))
  }

  /** Returns false if the member must rejoin. */
  async #heartbeatAndCommit({ generationId, memberId, positions }: Membership): Promise<boolean> {
    const group = { groupId: GROUP, generationId, memberId, groupInstanceId: null }
    const heartbeat = await this.#client.callCoordinator(GROUP, 0, 'Heartbeat', 4, group)
    if (
      heartbeat !== null &&
      heartbeat.errorCode !== 0 &&
      !this.#client.handleCoordinatorError(GROUP, heartbeat.errorCode)
    ) {
      this.#handleError(heartbeat.errorCode)
      return false
    }
    for (const [partition, offset] of positions) {
      const response = await this.#client.callCoordinator(GROUP, 0, 'OffsetCommit', 8, {
        groupId: GROUP,
        generationIdOrMemberEpoch: generationId,
        memberId,
        groupInstanceId: null,
        retentionTimeMs: -1,
        topics: [
          {
            name: this.#topic,
            topicId: '' as never,
            partitions: [
              {
                partitionIndex: partition,
                committedOffset: offset,
                committedLeaderEpoch: -1,
                committedMetadata: '',
              },
            ],
          },
        ],
      })
      const errorCode = response?.topics[0]?.partitions[0]?.errorCode ?? null
      if (errorCode === null || this.#client.handleCoordinatorError(GROUP, errorCode)) continue
      if (errorCode !== 0) {
        this.#handleError(errorCode)
        return false
      }
      this.#history.committed(partition, offset)
      positions.set(partition, offset + 1)
    }
    return true
  }

  async #fetchOffset(partition: number): Promise<number | null> {
    const floor = this.#history.floorOf(partition)
    const response = await this.#client.callCoordinator(GROUP, 0, 'OffsetFetch', 7, {
      groupId: GROUP,
      topics: [{ name: this.#topic, partitionIndexes: [partition] }],
      groups: [],
      requireStable: true,
    })
    const found = response?.topics[0]?.partitions[0]
    const errorCode = response?.errorCode || (found?.errorCode ?? -1)
    if (errorCode !== 0) return this.#handleError(errorCode)
    this.#history.fetched(partition, found!.committedOffset, floor)
    return found!.committedOffset
  }

  async #leave(): Promise<void> {
    await this.#client.callCoordinator(GROUP, 0, 'LeaveGroup', 4, {
      groupId: GROUP,
      memberId: '',
      members: [{ memberId: this.#memberId, groupInstanceId: null, reason: null }],
    })
  }

  /** Resets the member ID if the coordinator no longer knows it. @throws Violation for an unexpected error */
  #handleError(errorCode: number): null {
    if (errorCode === -1 || this.#client.handleCoordinatorError(GROUP, errorCode)) return null
    if (errorCode === ERROR_CODES.UNKNOWN_MEMBER_ID) this.#memberId = ''
    else if (!EXPECTED_ERRORS.has(errorCode)) this.#history.rejected(errorName(errorCode))
    return null
  }
}

const EXPECTED_ERRORS: ReadonlySet<number> = new Set([
  ERROR_CODES.MEMBER_ID_REQUIRED,
  ERROR_CODES.REBALANCE_IN_PROGRESS,
  ERROR_CODES.ILLEGAL_GENERATION,
  ERROR_CODES.UNSTABLE_OFFSET_COMMIT,
  ERROR_CODES.REQUEST_TIMED_OUT,
])
