import type { ReplicaId } from '../model/replica-id.ts'
import {
  type CoalescedHeartbeat,
  type CoalescedHeartbeatResponse,
  DEFAULT_RAFT_TIMEOUTS,
  type GroupAnnouncement,
  type GroupCommitUpdate,
  LEARNER_HEARTBEAT_INTERVAL_MS,
  type LocalReplica,
  type RaftTimeouts,
} from './coalesced-heartbeat.ts'

/** The maximum number of unacknowledged heartbeats. A peer at this limit gets no more until it responds. */
const IN_FLIGHT_MAX = 20
/**
 * The maximum number of Raft groups that one heartbeat describes in full: about 130 KB, which does not block
 * the receiver's event loop for long.
 */
const ANNOUNCEMENTS_MAX = 1_000
/**
 * The maximum number of commit updates per heartbeat: at most 450 KB, which stays within the frame size
 * limit.
 */
const UPDATES_MAX = 10_000

/** The heartbeat state of one remote follower of a Raft group that this broker leads. */
export interface HeartbeatTarget {
  readonly replica: LocalReplica
  readonly to: ReplicaId
  readonly term: number
  readonly handle: number
  /** The sequence number of the heartbeat that last announced this follower's group, or NOT_ANNOUNCED. */
  announcedSequence: number
  /**
   * Whether the peer broker was sent `handle`, the number that identifies this Raft group in heartbeats,
   * since the last heartbeat reset.
   */
  isKnownToPeer: boolean
  /** Whether the next heartbeat must include an announcement or update for this follower. */
  isDirty: boolean
  hasEnded: boolean
  /** Whether the peer's last response confirmed that the replica follows this leader. */
  isFollowing: boolean
  /**
   * When the replica was last known to follow, on the sender's clock. Not updated while `isFollowing` is
   * true.
   */
  lastConfirmedMs: number
}

interface InFlightHeartbeat {
  readonly sequence: number
  readonly sentMs: number
  readonly readSequence: number
}

const NOT_ANNOUNCED = Number.POSITIVE_INFINITY

/**
 * Builds the coalesced heartbeats for one peer broker. They contain only changes, so idle Raft groups cost
 * nothing.
 */
export class HeartbeatSender {
  /** The number of Raft groups in which the peer votes, and this broker votes or leads. */
  sharedGroupCount = 0
  readonly #targets = new Map<number, HeartbeatTarget>()
  /** The targets that are not known to follow their leader. */
  readonly #unconfirmed = new Set<HeartbeatTarget>()
  #dirty: HeartbeatTarget[] = []
  #ended: number[] = []
  #announcedCount = 0
  #inFlight: InFlightHeartbeat[] = []
  #sequence = 0
  #nextHandle = 0
  #isReset = true
  #lastContactMs = Number.NEGATIVE_INFINITY
  #ackedReadSequence = 0
  #sentReadSequence = 0
  #lastSentMs = 0
  /** The interval that the last heartbeat announced. */
  #sentIntervalMs = 0
  readonly #raftTimeouts: RaftTimeouts

  constructor(timeouts = DEFAULT_RAFT_TIMEOUTS) {
    this.#raftTimeouts = timeouts
  }

  /** The send time of the last heartbeat that the peer acknowledged. */
  get lastContactMs(): number {
    return this.#lastContactMs
  }

  get targetCount(): number {
    return this.#targets.size
  }

  /** The targets that are not known to follow their leader. */
  get unconfirmed(): ReadonlySet<HeartbeatTarget> {
    return this.#unconfirmed
  }

  /** Whether changes remain that did not fit in the last heartbeat. */
  get hasMore(): boolean {
    return this.#dirty.length > 0
  }

  get #intervalMs(): number {
    if (this.sharedGroupCount > 0) return this.#raftTimeouts.heartbeatIntervalMs
    return this.#targets.size > 0 ? LEARNER_HEARTBEAT_INTERVAL_MS : Number.POSITIVE_INFINITY
  }

  /** Returns whether to send a heartbeat in this tick: something has changed, or the next tick is too late. */
  isDue(nowMs: number): boolean {
    const intervalMs = this.#intervalMs
    if (this.#isReset || this.hasMore || this.#ended.length > 0 || intervalMs !== this.#sentIntervalMs)
      return true
    return nowMs + this.#raftTimeouts.heartbeatIntervalMs >= this.#lastSentMs + intervalMs
  }

  /**
   * Returns whether to send an extra heartbeat for the ReadIndex requests up to `readSequence`: no sent
   * heartbeat covers them, and fewer than two are in flight.
   */
  needsHeartbeatFor(readSequence: number): boolean {
    return this.#targets.size > 0 && this.#sentReadSequence < readSequence && this.#inFlight.length < 2
  }

  /**
   * Adds a follower of a locally led group, after an election or a membership change. The follower counts as
   * confirmed at `nowMs`.
   */
  add(replica: LocalReplica, to: ReplicaId, nowMs: number): HeartbeatTarget {
    const target: HeartbeatTarget = {
      replica,
      to,
      term: replica.group.term,
      handle: this.#nextHandle++,
      announcedSequence: NOT_ANNOUNCED,
      isKnownToPeer: false,
      isDirty: false,
      hasEnded: false,
      isFollowing: false,
      lastConfirmedMs: nowMs,
    }
    this.#targets.set(target.handle, target)
    this.#unconfirmed.add(target)
    this.markDirty(target)
    return target
  }

  /** Includes the target in the next heartbeat, for example because the commit position has advanced. */
  markDirty(target: HeartbeatTarget): void {
    if (target.isDirty) return
    target.isDirty = true
    this.#dirty.push(target)
  }

  /** Removes a target because the leader stepped down, the term changed or the follower left the group. */
  remove(target: HeartbeatTarget): void {
    target.hasEnded = true
    this.#targets.delete(target.handle)
    this.#unconfirmed.delete(target)
    if (!target.isKnownToPeer) return
    this.#ended.push(target.handle)
    this.#announcedCount--
  }

  /** Returns the last time at which the target was known to follow its leader. */
  lastConfirmedMs(target: HeartbeatTarget): number {
    return target.isFollowing ? Math.max(target.lastConfirmedMs, this.#lastContactMs) : target.lastConfirmedMs
  }

  /**
   * Returns the sequence number of the last ReadIndex request made before a heartbeat that the target
   * acknowledged, or 0 if the target is not following.
   */
  ackedReadSequence(target: HeartbeatTarget): number {
    return target.isFollowing ? this.#ackedReadSequence : 0
  }

  /**
   * Resets the heartbeat state for a peer broker, so that all Raft groups are described in full again.
   * Returns all followers on that peer, because messages to them may have been lost.
   */
  reset(): readonly HeartbeatTarget[] {
    this.#isReset = true
    this.#inFlight = []
    this.#ended = []
    this.#announcedCount = 0
    for (const target of this.#targets.values()) {
      target.isKnownToPeer = false
      this.#reannounce(target)
    }
    return [...this.#targets.values()]
  }

  /**
   * Returns the next heartbeat, or null if too many are unacknowledged. `readSequence` is the sequence number
   * of the latest ReadIndex request.
   */
  next(nowMs: number, readSequence: number): CoalescedHeartbeat | null {
    if (this.#inFlight.length >= IN_FLIGHT_MAX) return null
    const sequence = ++this.#sequence
    const announced: GroupAnnouncement[] = []
    const updated: GroupCommitUpdate[] = []
    const deferred: HeartbeatTarget[] = []
    for (const target of this.#dirty) {
      if (target.hasEnded) continue
      const isAnnounced = target.announcedSequence !== NOT_ANNOUNCED
      if (isAnnounced ? updated.length === UPDATES_MAX : announced.length === ANNOUNCEMENTS_MAX) {
        deferred.push(target)
        continue
      }
      target.isDirty = false
      const { handle, replica } = target
      if (isAnnounced) {
        updated.push({ handle, commit: replica.group.commit, startOffset: replica.group.startOffset })
        continue
      }
      target.announcedSequence = sequence
      if (!target.isKnownToPeer) this.#announcedCount++
      target.isKnownToPeer = true
      announced.push(toAnnouncement(target))
    }
    const heartbeat = {
      sequence,
      isReset: this.#isReset,
      announced,
      updated,
      ended: this.#ended,
      groupCount: this.#announcedCount,
      intervalMs: this.#intervalMs,
    }
    this.#lastSentMs = nowMs
    this.#sentIntervalMs = heartbeat.intervalMs
    this.#dirty = deferred
    this.#ended = []
    this.#isReset = false
    this.#sentReadSequence = readSequence
    this.#inFlight.push({ sequence, sentMs: nowMs, readSequence })
    return heartbeat
  }

  /**
   * Handles a heartbeat response. Returns the targets that are not following, whose logs the leader must
   * probe again.
   */
  handleResponse({ sequence, notFollowing, needsReset }: CoalescedHeartbeatResponse): HeartbeatTarget[] {
    const index = this.#inFlight.findIndex((sent) => sent.sequence === sequence)
    if (index < 0) return []
    const { sentMs, readSequence } = this.#inFlight[index]!
    this.#inFlight.splice(0, index + 1)
    if (needsReset) {
      this.reset()
      return []
    }
    const lostFollowers: HeartbeatTarget[] = []
    for (const handle of notFollowing) {
      const target = this.#targets.get(handle)
      // If the group was announced again since, the response to that later heartbeat decides.
      if (target === undefined || target.announcedSequence > sequence) continue
      this.#reannounce(target)
      lostFollowers.push(target)
    }
    this.#lastContactMs = sentMs
    this.#ackedReadSequence = readSequence
    for (const target of this.#unconfirmed) {
      if (target.announcedSequence > sequence) continue
      target.isFollowing = true
      this.#unconfirmed.delete(target)
    }
    return lostFollowers
  }

  #reannounce(target: HeartbeatTarget): void {
    target.lastConfirmedMs = this.lastConfirmedMs(target)
    target.isFollowing = false
    target.announcedSequence = NOT_ANNOUNCED
    this.#unconfirmed.add(target)
    this.markDirty(target)
  }
}

function toAnnouncement({ handle, replica, to, term }: HeartbeatTarget): GroupAnnouncement {
  const { topicId, partition, group } = replica
  const { self, commit, startOffset } = group
  return { handle, topicId, partition, from: self, to, term, commit, startOffset }
}
