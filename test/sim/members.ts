import { ERROR_CODES, errorName } from '../../src/protocol/error-codes.ts'
import { type ClusterClient, nullIfUnanswered } from './cluster-client.ts'
import { GroupHistory } from './group-history.ts'
import type { World } from './world.ts'

const GROUP = 'members'
const MEMBERS = 3
const SESSION_MS = 6_000
const REBALANCE_MS = 10_000
const HEARTBEAT_MS = 1_000
/** A member leaves, or is gone without a word, after so many heartbeats on average. */
const BEATS_MEAN = 40
const PROTOCOL = 'in turns'

/** A member's place in its group, for one generation. */
interface Membership {
  readonly generationId: number
  readonly memberId: string
  /** The partitions of its topic that are its own, and the next offset to commit of each. */
  readonly positions: Map<number, number>
}

/** Members of one group share the partitions of a topic, and come and go. */
export function beginGroup(world: World, isOver: () => boolean): void {
  const history = new GroupHistory(GROUP)
  const { topic } = world.targets[0]!
  const partitions = world.targets.map(({ partition }) => partition)
  for (let index = 0; index < MEMBERS; index++) {
    const member = new GroupMember(world.newClient(`m${index}`), topic, partitions, history)
    world.begin(member.live(isOver, () => world.counted('a member gets its partitions')))
  }
}

/** A consumer of a group by the classic protocol: it joins, is given partitions, and commits ever larger offsets of them. */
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

  async live(isOver: () => boolean, joined: () => void): Promise<void> {
    const { process } = this.#client
    while (!isOver()) {
      const membership = await this.#join().catch(nullIfUnanswered)
      if (membership === null) {
        await this.#client.pause()
        continue
      }
      joined()
      while (!isOver() && (await this.#goesOn(membership).catch(nullIfUnanswered)) !== false) {
        await process.sleep(HEARTBEAT_MS * (0.5 + process.random()))
        if (process.random() * BEATS_MEAN >= 1) continue
        if (process.random() < 0.5) await this.#leave().catch(nullIfUnanswered)
        this.#memberId = ''
        await process.sleep(2 * SESSION_MS * process.random())
        break
      }
    }
  }

  async #join(): Promise<Membership | null> {
    const { process } = this.#client
    const answer = await this.#client.callCoordinator(
      GROUP,
      0,
      'JoinGroup',
      7,
      {
        ...{ groupId: GROUP, sessionTimeoutMs: SESSION_MS, rebalanceTimeoutMs: REBALANCE_MS },
        ...{ memberId: this.#memberId, groupInstanceId: null, protocolType: 'consumer', reason: null },
        protocols: [{ name: PROTOCOL, metadata: Buffer.alloc(0) }],
      },
      2 * REBALANCE_MS,
    )
    if (answer === null) return null
    if (answer.errorCode === ERROR_CODES.MEMBER_ID_REQUIRED) this.#memberId = answer.memberId
    if (answer.errorCode !== 0) return this.#refused(answer.errorCode)
    const { generationId, memberId, leader, members } = answer
    this.#memberId = memberId
    const assignments =
      leader === memberId
        ? members.map((member, index) => ({
            memberId: member.memberId,
            assignment: this.#shareOf(index, members.length),
          }))
        : []
    await process.sleep(20 * process.random())
    const synced = await this.#client.callCoordinator(
      GROUP,
      0,
      'SyncGroup',
      5,
      {
        ...{ groupId: GROUP, generationId, memberId, groupInstanceId: null },
        ...{ protocolType: 'consumer', protocolName: PROTOCOL, assignments },
      },
      2 * REBALANCE_MS,
    )
    if (synced === null) return null
    if (synced.errorCode !== 0) return this.#refused(synced.errorCode)
    const own = [...(synced.assignment as Buffer)]
    this.#history.assigned(generationId, memberId, own)
    const positions = new Map<number, number>()
    for (const partition of own) {
      const offset = await this.#committed(partition)
      if (offset === null) return null
      positions.set(partition, offset + 1)
    }
    return { generationId, memberId, positions }
  }

  /** Every partition of the topic is somebody's, by its number: a byte each. */
  #shareOf(index: number, count: number): Buffer {
    return Buffer.from(this.#partitions.filter((partition) => partition % count === index))
  }

  /** False: it is to join again. */
  async #goesOn({ generationId, memberId, positions }: Membership): Promise<boolean> {
    const group = { groupId: GROUP, generationId, memberId, groupInstanceId: null }
    const beat = await this.#client.callCoordinator(GROUP, 0, 'Heartbeat', 4, group)
    if (beat !== null && beat.errorCode !== 0 && !this.#client.isElsewhere(GROUP, beat.errorCode)) {
      this.#refused(beat.errorCode)
      return false
    }
    for (const [partition, offset] of positions) {
      const answer = await this.#client.callCoordinator(GROUP, 0, 'OffsetCommit', 8, {
        ...{ groupId: GROUP, generationIdOrMemberEpoch: generationId, memberId, groupInstanceId: null },
        retentionTimeMs: -1,
        topics: [
          {
            ...{ name: this.#topic, topicId: '' as never },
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
      const errorCode = answer?.topics[0]?.partitions[0]?.errorCode ?? null
      if (errorCode === null || this.#client.isElsewhere(GROUP, errorCode)) continue
      if (errorCode !== 0) {
        this.#refused(errorCode)
        return false
      }
      this.#history.committed(partition, offset)
      positions.set(partition, offset + 1)
    }
    return true
  }

  async #committed(partition: number): Promise<number | null> {
    const floor = this.#history.floorOf(partition)
    const answer = await this.#client.callCoordinator(GROUP, 0, 'OffsetFetch', 7, {
      groupId: GROUP,
      topics: [{ name: this.#topic, partitionIndexes: [partition] }],
      groups: [],
      requireStable: true,
    })
    const found = answer?.topics[0]?.partitions[0]
    const errorCode = answer?.errorCode || (found?.errorCode ?? -1)
    if (errorCode !== 0) return this.#refused(errorCode)
    this.#history.told(partition, found!.committedOffset, floor)
    return found!.committedOffset
  }

  async #leave(): Promise<void> {
    await this.#client.callCoordinator(GROUP, 0, 'LeaveGroup', 4, {
      ...{ groupId: GROUP, memberId: '' },
      members: [{ memberId: this.#memberId, groupInstanceId: null, reason: null }],
    })
  }

  /** A member that is not known any more comes back as a new one. @throws Violation where no coordinator may say so */
  #refused(errorCode: number): null {
    if (errorCode === -1 || this.#client.isElsewhere(GROUP, errorCode)) return null
    if (errorCode === ERROR_CODES.UNKNOWN_MEMBER_ID) this.#memberId = ''
    else if (!FORESEEN.has(errorCode)) this.#history.refused(errorName(errorCode))
    return null
  }
}

const FORESEEN: ReadonlySet<number> = new Set([
  ERROR_CODES.MEMBER_ID_REQUIRED,
  ERROR_CODES.REBALANCE_IN_PROGRESS,
  ERROR_CODES.ILLEGAL_GENERATION,
  ERROR_CODES.UNSTABLE_OFFSET_COMMIT,
  ERROR_CODES.REQUEST_TIMED_OUT,
])
