import type { Uuid } from '../../base/uuid.ts'
import type { RaftHeartbeat } from '../messages.ts'
import type { ReplicaId } from '../model/replica-id.ts'
import type {
  CoalescedHeartbeat,
  CoalescedHeartbeatResponse,
  GroupCommitUpdate,
  LocalReplica,
} from './coalesced-heartbeat.ts'

/** Returns the local replica with this id, or null if it is not on this broker or its disk has failed. */
export type FindReplica = (topicId: Uuid, partition: number, replicaId: ReplicaId) => LocalReplica | null

/** A Raft group that a peer broker leads, according to that broker's heartbeats. */
interface TrackedGroup {
  readonly handle: number
  readonly from: ReplicaId
  readonly term: number
  readonly replica: LocalReplica | null
  isFollowing: boolean
}

/** The effects of a coalesced heartbeat on the local replicas. */
interface ExpandedHeartbeat {
  readonly heartbeats: readonly { readonly replica: LocalReplica; readonly message: RaftHeartbeat }[]
  /** The replicas whose leader has stopped leading them. */
  readonly leaderless: readonly LocalReplica[]
  /**
   * The replicas that the peer's heartbeats no longer cover after a reset. The peer may announce them again.
   */
  readonly detached: readonly LocalReplica[]
}

/**
 * Receives the coalesced heartbeats of one peer broker, and tracks which local replicas follow a leader on
 * that broker.
 */
export class HeartbeatReceiver {
  readonly #findReplica: FindReplica
  readonly #groups = new Map<number, TrackedGroup>()
  readonly #following = new Map<LocalReplica, TrackedGroup>()
  /** The groups announced in the last heartbeat. */
  #announced: TrackedGroup[] = []
  #notFollowing: number[] = []
  #sequence = 0
  #expectedGroupCount = 0

  constructor(findReplica: FindReplica) {
    this.#findReplica = findReplica
  }

  /**
   * Expands a coalesced heartbeat into per-group messages. Deliver them to their groups before calling
   * `respond`.
   */
  receive(heartbeat: CoalescedHeartbeat): ExpandedHeartbeat {
    const detached = heartbeat.isReset ? this.reset() : []
    const leaderless: LocalReplica[] = []
    for (const handle of heartbeat.ended) {
      const tracked = this.#groups.get(handle)
      this.#groups.delete(handle)
      if (tracked?.replica && this.#clearFollowing(tracked)) leaderless.push(tracked.replica)
    }
    const heartbeats: { replica: LocalReplica; message: RaftHeartbeat }[] = []
    const addMessage = ({ replica, from, term }: TrackedGroup, update: GroupCommitUpdate): void => {
      const { commit, startOffset } = update
      if (replica === null) return
      const to = replica.group.self
      heartbeats.push({ replica, message: { type: 'heartbeat', from, to, term, commit, startOffset } })
    }
    this.#announced = []
    for (const group of heartbeat.announced) {
      const { handle, topicId, partition, from, to, term } = group
      const replica = this.#findReplica(topicId, partition, to)
      const tracked = { handle, from, term, replica, isFollowing: false }
      this.#groups.set(handle, tracked)
      this.#announced.push(tracked)
      addMessage(tracked, group)
    }
    for (const group of heartbeat.updated) {
      const tracked = this.#groups.get(group.handle)
      if (tracked?.isFollowing) addMessage(tracked, group)
    }
    this.#sequence = heartbeat.sequence
    this.#expectedGroupCount = heartbeat.groupCount
    return { heartbeats, leaderless, detached }
  }

  /** Returns the response to the last heartbeat, and the replicas that it newly confirms as followers. */
  respond(): { readonly response: CoalescedHeartbeatResponse; readonly following: readonly LocalReplica[] } {
    const following: LocalReplica[] = []
    for (const tracked of this.#announced) {
      const { replica, handle, from, term } = tracked
      if (replica !== null && replica.group.leader === from && replica.group.term === term) {
        tracked.isFollowing = true
        this.#following.set(replica, tracked)
        following.push(replica)
      } else this.#notFollowing.push(handle)
    }
    const response = {
      sequence: this.#sequence,
      notFollowing: this.#notFollowing,
      needsReset: this.#groups.size !== this.#expectedGroupCount,
    }
    this.#announced = []
    this.#notFollowing = []
    return { response, following }
  }

  /**
   * Records that the replica no longer follows the announced leader and term. The next response reports this
   * to the peer.
   */
  stopFollowing(replica: LocalReplica): void {
    const tracked = this.#following.get(replica)
    if (tracked !== undefined && this.#clearFollowing(tracked)) this.#notFollowing.push(tracked.handle)
  }

  /**
   * Discards all announced groups, for example after a disconnect. Returns the replicas that were following
   * the peer.
   */
  reset(): LocalReplica[] {
    const following = [...this.#following.keys()]
    this.#groups.clear()
    this.#following.clear()
    this.#announced = []
    this.#notFollowing = []
    return following
  }

  #clearFollowing(tracked: TrackedGroup): boolean {
    const { isFollowing, replica } = tracked
    tracked.isFollowing = false
    if (isFollowing && replica !== null) this.#following.delete(replica)
    return isFollowing
  }
}
