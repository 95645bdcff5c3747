import { assert } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import type { LogPosition } from '../model/log-position.ts'
import type { ReplicaId } from '../model/replica-id.ts'
import { allVoters, type Voters } from '../quorum.ts'
import type { RoleName } from '../role.ts'
import {
  type CoalescedHeartbeat,
  type CoalescedHeartbeatResponse,
  DEFAULT_RAFT_TIMEOUTS,
  type LocalReplica,
  type RaftTimeouts,
} from './coalesced-heartbeat.ts'
import { ElectionTimers } from './election-timers.ts'
import { type FindReplica, HeartbeatReceiver } from './heartbeat-receiver.ts'
import { HeartbeatSender } from './heartbeat-sender.ts'
import { LeaderQuorum } from './leader-quorum.ts'
import { type ReadIndexCallback, ReadIndexQueue } from './read-index-queue.ts'

/** A tick that is more than this late indicates that the process was paused. */
const PAUSE_THRESHOLD_MS = 200
/**
 * After a process pause, the longest wait for fresh heartbeat responses before leaders check their quorums.
 */
const PAUSE_RECOVERY_MS_MAX = 300
/** The interval between quorum checks while the set of unresponsive peers is unchanged. */
const QUORUM_CHECK_INTERVAL_MS = 500

interface Peer {
  readonly node: number
  readonly sender: HeartbeatSender
  readonly receiver: HeartbeatReceiver
  isConnected: boolean
}

/** A replica's state after the last call to its `RaftGroup`, used to detect changes. */
interface ReplicaState {
  role: RoleName
  term: number
  leader: ReplicaId | null
  commit: LogPosition
  startOffset: number
  followers: readonly ReplicaId[]
  voters: Voters
  /** The senders to the brokers of the other voters. Empty if this replica is a learner. */
  voterSenders: readonly HeartbeatSender[]
  quorum: LeaderQuorum | null
  /** The peer whose heartbeats cover this replica's leader. */
  leaderPeer: Peer | null
}

/** The dependencies of `HeartbeatManager` on the broker. */
interface HeartbeatManagerOptions {
  readonly nowMs: number
  /** Default: `DEFAULT_RAFT_TIMEOUTS`. */
  readonly timeouts?: RaftTimeouts
  readonly findReplica: FindReplica
  /** Returns the node id of the broker that hosts a replica. */
  readonly nodeOf: (replica: ReplicaId) => number
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  /** Sends a heartbeat to `node`. Returns false if it could not be sent. */
  readonly send: (node: number, heartbeat: CoalescedHeartbeat) => boolean
  /**
   * Schedules a call to `flush` at the end of this event loop iteration, because a ReadIndex request needs a
   * heartbeat.
   */
  readonly scheduleFlush: () => void
}

/**
 * Runs heartbeats, election timeouts, CheckQuorum and ReadIndex for all Raft groups on a broker. Idle groups
 * cost nothing: each interval takes at most one message and one comparison per peer. All `nowMs` values must
 * come from one monotonic clock.
 *
 * The caller's contract:
 * 1. Call `tick` once per heartbeat interval. Call `onReplicaChanged` after each call to a `RaftGroup`, once
 *    its `Ready` is processed (see `LocalReplica`).
 * 2. Deliver each peer's messages in order, and call `onConnected` and `onDisconnected` for each connection.
 *    Drop responses to heartbeats from an earlier connection.
 * 3. Check `isRecoveringFromPause` before serving a client as leader. If it is true, call `tick` immediately
 *    and delay the client, while still delivering peer messages, until it is false. Another leader may have
 *    been elected during the pause.
 */
export class HeartbeatManager {
  readonly #options: HeartbeatManagerOptions
  readonly #raftTimeouts: RaftTimeouts
  readonly #electionTimers: ElectionTimers
  readonly #readIndexQueue = new ReadIndexQueue()
  readonly #peers = new Map<number, Peer>()
  readonly #replicas = new Map<LocalReplica, ReplicaState>()
  readonly #leaderQuorums = new Set<LeaderQuorum>()
  #lastTickMs: number
  /** When the process resumed after a pause, or null once the leaders have rechecked their quorums. */
  #resumedMs: number | null = null
  /** The node ids of the peers that were unresponsive at the last quorum check, joined for comparison. */
  #silentPeers = ''
  #lastQuorumCheckMs = Number.NEGATIVE_INFINITY
  #isFlushScheduled = false

  constructor(options: HeartbeatManagerOptions) {
    this.#options = options
    this.#raftTimeouts = options.timeouts ?? DEFAULT_RAFT_TIMEOUTS
    this.#electionTimers = new ElectionTimers(options.random, this.#raftTimeouts)
    this.#lastTickMs = options.nowMs
  }

  /** Registers a replica. The preferred replica campaigns immediately, so that it leads a new group. */
  addReplica(replica: LocalReplica, isPreferred: boolean, nowMs: number): void {
    const { role, term, leader, commit, startOffset, followers, voters } = replica.group
    assert(role === 'follower' && leader === null, 'a replica must start as a follower with no leader')
    this.#detectPause(nowMs)
    const status = { role, term, leader, commit, startOffset, followers, voters }
    const state = { ...status, voterSenders: [], quorum: null, leaderPeer: null }
    this.#replicas.set(replica, state)
    this.#shareGroup(state, otherVoters(replica))
    this.#electionTimers.add(replica, isPreferred, nowMs)
  }

  /** Unregisters a replica that is closing or whose `RaftGroup` is being recreated. */
  removeReplica(replica: LocalReplica): void {
    const state = this.#replicas.get(replica)
    if (state === undefined) return
    this.#replicas.delete(replica)
    this.#shareGroup(state, [])
    this.#untrackLeader(state)
    state.leaderPeer?.receiver.stopFollowing(replica)
    this.#electionTimers.remove(replica)
  }

  /**
   * Picks up changes to a replica's role, term, voters, followers and commit position. Call after every call
   * to its `RaftGroup`.
   */
  onReplicaChanged(replica: LocalReplica, nowMs: number): void {
    const state = this.#replicas.get(replica)
    if (state === undefined) return
    const { role, term, leader, commit, startOffset, followers, voters, self } = replica.group
    if (
      voters.current !== state.voters.current ||
      voters.old !== state.voters.old ||
      leader !== state.leader
    ) {
      state.voters = voters
      this.#shareGroup(state, otherVoters(replica))
    }
    if (commit !== state.commit || startOffset !== state.startOffset) {
      state.commit = commit
      state.startOffset = startOffset
      state.quorum?.markDirty()
    }
    const isSameTermAndLeader = term === state.term && leader === state.leader
    if (isSameTermAndLeader && role === state.role && followers === state.followers) return
    this.#detectPause(nowMs)
    const wasLeading = state.quorum !== null
    const hasNewLeader = leader !== null && leader !== state.leader
    const hasNewTerm = term !== state.term
    Object.assign(state, { role, term, leader, followers })
    if (!isSameTermAndLeader) {
      this.#stopFollowing(replica, state)
      this.#untrackLeader(state)
    }
    if (leader === self) this.#trackLeader(replica, state, nowMs)
    else if (hasNewTerm || hasNewLeader || wasLeading) this.#electionTimers.restart(replica, nowMs)
  }

  /** Returns whether the replica is the leader or follows a live leader. If so, it rejects pre-votes. */
  isLeaderAlive(replica: LocalReplica, nowMs: number): boolean {
    this.#detectPause(nowMs)
    return this.#electionTimers.isLeaderAlive(replica, nowMs)
  }

  /**
   * Returns whether the process was paused and the local leaders have not yet confirmed that they still lead.
   */
  isRecoveringFromPause(nowMs: number): boolean {
    this.#detectPause(nowMs)
    if (this.#resumedMs !== null) this.#maybeFinishRecovery(this.#resumedMs, nowMs)
    return this.#resumedMs !== null
  }

  /**
   * Resets the heartbeat state for a new connection to `node`, and makes the local leaders probe their
   * followers there.
   */
  onConnected(node: number): void {
    const peer = this.#getOrCreatePeer(node)
    this.#resetReceiver(peer)
    peer.isConnected = true
    for (const { replica, to } of peer.sender.reset())
      replica.withGroup((group) => group.reportUnreachable(to))
  }

  onDisconnected(node: number): void {
    const peer = this.#getOrCreatePeer(node)
    peer.isConnected = false
    this.#resetReceiver(peer)
  }

  /** Handles a heartbeat from `node` and returns the response. */
  handleHeartbeat(node: number, heartbeat: CoalescedHeartbeat, nowMs: number): CoalescedHeartbeatResponse {
    this.#detectPause(nowMs)
    const peer = this.#getOrCreatePeer(node)
    this.#electionTimers.recordHeartbeat(node, nowMs, heartbeat.intervalMs)
    const { heartbeats, leaderless, detached } = peer.receiver.receive(heartbeat)
    for (const replica of detached) this.#electionTimers.detach(replica)
    for (const replica of leaderless) replica.withGroup((group) => group.stepDown())
    for (const { replica, message } of heartbeats) replica.withGroup((group) => group.step(message, false))
    const { response, following } = peer.receiver.respond()
    for (const replica of following) {
      const state = this.#replicas.get(replica)
      assert(state !== undefined, 'a replica must be started before it handles heartbeats')
      state.leaderPeer = peer
      this.#electionTimers.attach(replica, node)
    }
    return response
  }

  /** Handles a heartbeat response from `node`, which may complete ReadIndex requests. */
  handleResponse(node: number, response: CoalescedHeartbeatResponse, nowMs: number): void {
    this.#detectPause(nowMs)
    const { sender } = this.#getOrCreatePeer(node)
    for (const { replica, to } of sender.handleResponse(response))
      replica.withGroup((group) => group.reportUnreachable(to))
    if (this.#resumedMs !== null) this.#maybeFinishRecovery(this.#resumedMs, nowMs)
    this.#readIndexQueue.advanceAll()
    this.#maybeScheduleFlush()
  }

  /** Sends heartbeats, checks quorums and starts due elections. Call once per heartbeat interval. */
  tick(nowMs: number): void {
    this.#detectPause(nowMs)
    this.#lastTickMs = nowMs
    for (const peer of this.#peers.values()) {
      const mustConfirm = this.#resumedMs !== null && peer.sender.targetCount > 0
      if (peer.isConnected && (mustConfirm || peer.sender.isDue(nowMs))) this.#sendHeartbeats(peer, nowMs)
    }
    if (this.#resumedMs !== null) this.#maybeFinishRecovery(this.#resumedMs, nowMs)
    if (this.#resumedMs !== null) return
    this.#checkQuorums(nowMs)
    for (const replica of this.#electionTimers.detachedReplicas())
      if (replica.group.role === 'pre-candidate') replica.withGroup((group) => group.tickPreCandidate())
    for (const replica of this.#electionTimers.takeExpired(nowMs))
      replica.withGroup((group) => group.campaign())
  }

  /**
   * Confirms with a quorum that the replica is still the leader (ReadIndex). If `callback` receives true, the
   * group's commit position includes everything that was committed before this call. It receives false if the
   * replica is not the leader or loses leadership.
   */
  confirmLeadership(replica: LocalReplica, callback: ReadIndexCallback): void {
    const quorum = this.#replicas.get(replica)?.quorum ?? null
    if (quorum === null) {
      callback(false)
      return
    }
    this.#readIndexQueue.add(quorum, callback)
    this.#maybeScheduleFlush()
  }

  /** Sends the heartbeats that pending ReadIndex requests need. */
  flush(nowMs: number): void {
    this.#isFlushScheduled = false
    for (const peer of this.#peers.values())
      if (this.#needsReadHeartbeat(peer)) this.#sendHeartbeats(peer, nowMs)
  }

  /** Replaces the voters whose brokers get a heartbeat in every tick because of this replica. */
  #shareGroup(state: ReplicaState, voters: readonly ReplicaId[]): void {
    for (const sender of state.voterSenders) sender.sharedGroupCount--
    state.voterSenders = voters.map((voter) => this.#getOrCreatePeer(this.#options.nodeOf(voter)).sender)
    for (const sender of state.voterSenders) sender.sharedGroupCount++
  }

  #trackLeader(replica: LocalReplica, state: ReplicaState, nowMs: number): void {
    if (state.quorum === null) {
      state.quorum = new LeaderQuorum(
        replica,
        (follower) => this.#getOrCreatePeer(this.#options.nodeOf(follower)).sender,
      )
      this.#leaderQuorums.add(state.quorum)
      this.#electionTimers.suspend(replica)
    }
    state.quorum.updateFollowers(nowMs)
    this.#readIndexQueue.advance(state.quorum)
  }

  #untrackLeader(state: ReplicaState): void {
    const { quorum } = state
    if (quorum === null) return
    state.quorum = null
    this.#leaderQuorums.delete(quorum)
    quorum.close()
    this.#readIndexQueue.fail(quorum)
  }

  #stopFollowing(replica: LocalReplica, state: ReplicaState): void {
    state.leaderPeer?.receiver.stopFollowing(replica)
    state.leaderPeer = null
    this.#electionTimers.detach(replica)
  }

  #resetReceiver({ receiver }: Peer): void {
    for (const replica of receiver.reset()) this.#electionTimers.detach(replica)
  }

  #sendHeartbeats({ node, sender }: Peer, nowMs: number): void {
    do {
      const heartbeat = sender.next(nowMs, this.#readIndexQueue.lastSequence)
      if (heartbeat === null) return
      if (this.#options.send(node, heartbeat)) continue
      sender.reset()
      return
    } while (sender.hasMore)
  }

  #needsReadHeartbeat({ isConnected, sender }: Peer): boolean {
    return (
      isConnected &&
      this.#readIndexQueue.hasPending &&
      sender.needsHeartbeatFor(this.#readIndexQueue.lastSequence)
    )
  }

  #maybeScheduleFlush(): void {
    if (this.#isFlushScheduled || ![...this.#peers.values()].some((peer) => this.#needsReadHeartbeat(peer)))
      return
    this.#isFlushScheduled = true
    this.#options.scheduleFlush()
  }

  /** Detects a process pause from an overdue tick. Any entry point may be the first to run after a pause. */
  #detectPause(nowMs: number): void {
    const lateMs = nowMs - this.#lastTickMs - this.#raftTimeouts.heartbeatIntervalMs
    if (lateMs <= PAUSE_THRESHOLD_MS) return
    this.#electionTimers.recordPause(lateMs)
    this.#lastTickMs = nowMs - this.#raftTimeouts.heartbeatIntervalMs
    this.#resumedMs = nowMs
  }

  /**
   * Ends the recovery from a pause and checks the quorums, once all connected followers have confirmed their
   * leaders since `resumedMs` or PAUSE_RECOVERY_MS_MAX has passed.
   */
  #maybeFinishRecovery(resumedMs: number, nowMs: number): void {
    if (nowMs - resumedMs < PAUSE_RECOVERY_MS_MAX)
      for (const { isConnected, sender } of this.#peers.values())
        if (
          isConnected &&
          sender.targetCount > 0 &&
          (sender.lastContactMs < resumedMs || sender.unconfirmed.size > 0)
        )
          return
    this.#resumedMs = null
    this.#lastQuorumCheckMs = Number.NEGATIVE_INFINITY
    this.#checkQuorums(nowMs)
  }

  /**
   * CheckQuorum: makes leaders step down if no quorum has confirmed them for an election timeout, plus the
   * grace period that followers also allow for late heartbeats. Until then, a deposed leader may serve stale
   * reads. While all peers respond, only groups with unconfirmed followers are checked.
   */
  #checkQuorums(nowMs: number): void {
    const sinceMs = nowMs - this.#raftTimeouts.electionTimeoutMs - this.#electionTimers.graceMs
    let silentPeers = ''
    for (const { node, sender } of this.#peers.values())
      if (sender.targetCount > 0 && sender.lastContactMs <= sinceMs) silentPeers += `${node} `
    if (silentPeers === this.#silentPeers && nowMs - this.#lastQuorumCheckMs < QUORUM_CHECK_INTERVAL_MS)
      return
    this.#silentPeers = silentPeers
    this.#lastQuorumCheckMs = nowMs
    for (const quorum of silentPeers === '' ? this.#unconfirmedQuorums() : this.#leaderQuorums)
      if (!quorum.hasQuorumSince(sinceMs)) quorum.replica.withGroup((group) => group.stepDown())
  }

  /** Returns the locally led groups that have an unconfirmed follower. */
  #unconfirmedQuorums(): Set<LeaderQuorum> {
    const quorums = new Set<LeaderQuorum>()
    for (const { sender } of this.#peers.values())
      for (const { replica } of sender.unconfirmed) {
        const quorum = this.#replicas.get(replica)?.quorum ?? null
        if (quorum !== null) quorums.add(quorum)
      }
    return quorums
  }

  #getOrCreatePeer(node: number): Peer {
    return getOrCreate(this.#peers, node, () => {
      const receiver = new HeartbeatReceiver(this.#options.findReplica)
      return { node, sender: new HeartbeatSender(this.#raftTimeouts), receiver, isConnected: false }
    })
  }
}

/** Returns the other voters of a replica's group, or none if the replica neither votes nor leads. */
function otherVoters({ group: { self, leader, voters } }: LocalReplica): ReplicaId[] {
  const all = [...allVoters(voters)]
  return leader === self || all.includes(self) ? all.filter((voter) => voter !== self) : []
}
