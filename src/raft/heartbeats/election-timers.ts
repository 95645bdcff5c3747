import { getOrCreate } from '../../base/collections.ts'
import {
  DEFAULT_RAFT_TIMEOUTS,
  ELECTION_GRACE_MS_MAX,
  LEARNER_HEARTBEAT_INTERVAL_MS,
  type LocalReplica,
  type RaftTimeouts,
} from './coalesced-heartbeat.ts'

/**
 * For this long after it starts, a group's preferred replica retries elections quickly, because the other
 * replicas may start later.
 */
const FAST_RETRY_PERIOD_MS = 1_000
/**
 * The first fraction of its time slot in which a Raft voter starts an election. Voters get separate slots to
 * avoid split votes, and the rest of the slot is left for the election.
 */
const SLOT_JITTER_FRACTION = 0.6
/**
 * The extension of the Raft election timeout for a peer with late heartbeats shrinks by 1 ms for every this
 * many ms of punctual heartbeats.
 */
const GRACE_DECAY_DIVISOR = 4
/**
 * Each election without a winner delays the candidate's next one by another election timeout, up to this
 * many.
 */
const FAILURES_MAX = 3
/**
 * An election needs several disk writes in sequence. A replica therefore extends its timeout by this multiple
 * of the time that storing its own term and vote took. Otherwise no election could finish while all disks are
 * slow.
 */
const WRITE_TIME_FACTOR = 3
const WRITE_ALLOWANCE_MS_MAX = 30_000

/** A broker that may host the leaders of local replicas. */
interface Peer {
  lastContactMs: number
  /** How long after `lastContactMs` the peer's next heartbeat is due. */
  intervalMs: number
  /** The extension of the election timeout because this peer's heartbeats have been late. */
  graceMs: number
  readonly followers: Set<Timeout>
}

interface Timeout {
  readonly replica: LocalReplica
  /** The broker whose heartbeats reset this Raft election timeout, or null if there is none. */
  peer: Peer | null
  timeoutMs: number
  /** When the timeout started to run. */
  startMs: number
  /** Until this time, the replica retries elections quickly. */
  fastRetryUntilMs: number
  /** The number of consecutive elections by this replica that had no winner. */
  failures: number
  /**
   * The approximate time that persisting the Raft term and vote took: how long after `startMs` they were last
   * seen not to be durable.
   */
  writeMs: number
}

/**
 * The election timeouts of all replicas on a broker (Raft §5.2). Followers are attached to their leader's
 * broker, and cost one comparison in total while its heartbeats arrive. Time during which this process was
 * paused does not count.
 *
 * Under overload, heartbeats are late and votes are slow, so each election could trigger more and leave
 * thousands of groups leaderless. To prevent such election storms, followers wait longer for a peer whose
 * heartbeats are late, and candidates back off.
 */
export class ElectionTimers {
  readonly #random: () => number
  readonly #raftTimeouts: RaftTimeouts
  readonly #timeouts = new Map<LocalReplica, Timeout>()
  readonly #peers = new Map<number, Peer>()
  /** The running timeouts that no peer's heartbeats reset. */
  readonly #detached = new Set<Timeout>()
  #pausedMs = 0

  /**
   * Creates the Raft election timers of a broker. `random` provides jitter, and must return a number in [0,
   * 1).
   */
  constructor(random: () => number, timeouts = DEFAULT_RAFT_TIMEOUTS) {
    this.#raftTimeouts = timeouts
    this.#random = random
  }

  /**
   * Starts a replica's election timeout. The preferred replica campaigns immediately, so that a new group
   * gets a leader quickly.
   */
  add(replica: LocalReplica, isPreferred: boolean, nowMs: number): void {
    const startMs = nowMs - this.#pausedMs
    const timeout = {
      replica,
      peer: null,
      timeoutMs: isPreferred ? 0 : this.#randomTimeoutMs(0),
      startMs,
      fastRetryUntilMs: isPreferred ? startMs + FAST_RETRY_PERIOD_MS : startMs,
      failures: 0,
      writeMs: 0,
    }
    this.#timeouts.set(replica, timeout)
    this.#detached.add(timeout)
  }

  remove(replica: LocalReplica): void {
    const timeout = this.#timeouts.get(replica)
    if (timeout === undefined) return
    timeout.peer?.followers.delete(timeout)
    this.#detached.delete(timeout)
    this.#timeouts.delete(replica)
  }

  /**
   * Restarts a replica's election timeout after a new term, or after contact with a leader that no peer's
   * heartbeats cover yet.
   */
  restart(replica: LocalReplica, nowMs: number): void {
    const timeout = this.#timeouts.get(replica)
    if (timeout === undefined) return
    this.#detach(timeout)
    this.#detached.add(timeout)
    timeout.fastRetryUntilMs = Number.NEGATIVE_INFINITY
    this.#resetTimeout(timeout, nowMs - this.#pausedMs)
  }

  /** Stops the election timeout of a replica that has become leader, until `restart`. */
  suspend(replica: LocalReplica): void {
    const timeout = this.#timeouts.get(replica)
    if (timeout === undefined) return
    this.#detach(timeout)
    this.#detached.delete(timeout)
    timeout.failures = 0
  }

  /**
   * Attaches a follower to its leader's broker `node`, so that every heartbeat from that broker resets its
   * election timeout.
   */
  attach(replica: LocalReplica, node: number): void {
    const timeout = this.#timeouts.get(replica)
    if (timeout === undefined) return
    this.#detach(timeout)
    const peer = this.#getOrCreatePeer(node)
    timeout.timeoutMs = this.#staggeredTimeoutMs(replica)
    timeout.peer = peer
    timeout.failures = 0
    timeout.writeMs = 0
    peer.followers.add(timeout)
    this.#detached.delete(timeout)
  }

  /**
   * Detaches a follower from its leader's broker. Its election timeout then runs from that broker's last
   * heartbeat.
   */
  detach(replica: LocalReplica): void {
    const timeout = this.#timeouts.get(replica)
    if (timeout !== undefined) this.#detach(timeout)
  }

  /**
   * Records a heartbeat from `node`, and adapts that peer's grace period to how late the heartbeat was. The
   * next one is due in `intervalMs`. The interval never extends an election timeout.
   */
  recordHeartbeat(node: number, nowMs: number, intervalMs = this.#raftTimeouts.heartbeatIntervalMs): void {
    const peer = this.#getOrCreatePeer(node)
    const clockMs = nowMs - this.#pausedMs
    const gapMs = clockMs - peer.lastContactMs
    const lateMs = gapMs - peer.intervalMs
    const isPausing = !Number.isFinite(intervalMs) || !Number.isFinite(peer.intervalMs)
    peer.lastContactMs = clockMs
    peer.intervalMs = intervalMs
    const neededGraceMs = Math.min(
      2 * (lateMs - this.#raftTimeouts.heartbeatIntervalMs),
      ELECTION_GRACE_MS_MAX,
    )
    peer.graceMs = isPausing ? 0 : Math.max(neededGraceMs, peer.graceMs - gapMs / GRACE_DECAY_DIVISOR, 0)
  }

  /** The largest extension of the election timeout that any peer currently has for late heartbeats. */
  get graceMs(): number {
    let graceMs = 0
    for (const peer of this.#peers.values()) graceMs = Math.max(graceMs, peer.graceMs)
    return graceMs
  }

  /**
   * Returns whether the replica is the leader, or had contact with its leader within the minimum election
   * timeout plus the grace period.
   */
  isLeaderAlive(replica: LocalReplica, nowMs: number): boolean {
    const timeout = this.#timeouts.get(replica)
    const { leader, self } = replica.group
    if (timeout === undefined || leader === null) return false
    const lastContactMs = timeout.peer?.lastContactMs ?? timeout.startMs
    const timeoutMs = this.#raftTimeouts.electionTimeoutMs + (timeout.peer?.graceMs ?? 0)
    return leader === self || nowMs - this.#pausedMs - lastContactMs < timeoutMs
  }

  /** Excludes a pause of this process from all election timeouts. */
  recordPause(durationMs: number): void {
    this.#pausedMs += durationMs
  }

  /** Returns the non-leader replicas that no peer's heartbeats cover, which includes all candidates. */
  detachedReplicas(): LocalReplica[] {
    return Array.from(this.#detached, ({ replica }) => replica)
  }

  /**
   * Returns the replicas whose election timeout has expired and that should campaign, and restarts their
   * timeouts.
   */
  takeExpired(nowMs: number): LocalReplica[] {
    const expired: Timeout[] = []
    const clockMs = nowMs - this.#pausedMs
    for (const { lastContactMs, graceMs, followers } of this.#peers.values()) {
      const silentMs = clockMs - lastContactMs - graceMs
      if (silentMs < this.#raftTimeouts.electionTimeoutMs) continue
      for (const timeout of followers) if (silentMs >= timeout.timeoutMs) expired.push(timeout)
    }
    for (const timeout of this.#detached) if (hasExpired(timeout, clockMs)) expired.push(timeout)
    return expired.map((timeout) => {
      if (timeout.replica.group.role === 'candidate')
        timeout.failures = Math.min(timeout.failures + 1, FAILURES_MAX)
      this.#detach(timeout)
      this.#resetTimeout(timeout, clockMs)
      return timeout.replica
    })
  }

  #resetTimeout(timeout: Timeout, clockMs: number): void {
    timeout.startMs = clockMs
    timeout.writeMs = 0
    const isFastRetry = clockMs < timeout.fastRetryUntilMs
    timeout.timeoutMs = isFastRetry
      ? Math.max(this.#raftTimeouts.heartbeatIntervalMs, 2 * timeout.timeoutMs)
      : this.#randomTimeoutMs(timeout.failures)
  }

  #detach(timeout: Timeout): void {
    if (timeout.peer === null) return
    timeout.startMs = timeout.peer.lastContactMs
    timeout.peer.followers.delete(timeout)
    timeout.peer = null
    this.#detached.add(timeout)
  }

  #randomTimeoutMs(failures: number): number {
    return this.#raftTimeouts.electionTimeoutMs * (1 + failures + this.#random() * (1 + failures))
  }

  /**
   * Returns a follower's election timeout. Each voter other than the leader gets its own time slot, in an
   * order that rotates by partition. If thousands of groups lose their leader at once, this avoids split
   * votes and spreads the new leaders over the brokers. The first slot starts when no voter considers the old
   * leader alive.
   */
  #staggeredTimeoutMs({ group, partition }: LocalReplica): number {
    const { leader, self } = group
    const { current } = group.voters
    const index = current.indexOf(self)
    if (index < 0) return Math.max(this.#randomTimeoutMs(0), 2 * LEARNER_HEARTBEAT_INTERVAL_MS)
    const leaderIndex = leader === null ? -1 : current.indexOf(leader)
    const slotCount = Math.max(1, current.length - 1)
    const slot = ((leaderIndex >= 0 && leaderIndex < index ? index - 1 : index) + partition) % slotCount
    const { electionTimeoutMs, heartbeatIntervalMs } = this.#raftTimeouts
    const slotMs = (electionTimeoutMs - heartbeatIntervalMs) / slotCount
    return electionTimeoutMs + heartbeatIntervalMs + slotMs * (slot + SLOT_JITTER_FRACTION * this.#random())
  }

  #getOrCreatePeer(node: number): Peer {
    return getOrCreate(this.#peers, node, () => ({
      lastContactMs: Number.NEGATIVE_INFINITY,
      intervalMs: Number.POSITIVE_INFINITY,
      graceMs: 0,
      followers: new Set<Timeout>(),
    }))
  }
}

/**
 * Returns whether the election timeout of a replica without a live leader has expired. The timeout does not
 * run while the replica's vote is being persisted.
 */
function hasExpired(timeout: Timeout, clockMs: number): boolean {
  const waitedMs = clockMs - timeout.startMs
  if (!timeout.replica.group.isPersisted) {
    timeout.writeMs = waitedMs
    return false
  }
  const allowanceMs = Math.min(WRITE_TIME_FACTOR * timeout.writeMs, WRITE_ALLOWANCE_MS_MAX)
  return waitedMs >= timeout.timeoutMs + timeout.writeMs + allowanceMs
}
