import { BEAT_MS, ELECTION_TIMEOUT_MS, type LocalReplica, PATIENCE_MS_MAX } from './beat.ts'

/** For so long the preferred replica of a group that begins stands again soon, since others may begin later, in ms. */
const FIRST_CHANCE_MS = 1_000
/** The part of its turn within which a successor stands: the rest is for its election. */
const TURN_SHARE = 0.6
/** The time in which beats come as they should, for each ms that replicas wait less again. */
const CALM_SHARE = 4
/** An election that nobody has won delays the next one of its candidate: by one election timeout more each time, and so many at most. */
const FAILURES_MAX = 3
/**
 * An election needs several disk writes in sequence. A replica therefore extends its timeout by this multiple of the time
 * that storing its own term and vote took. Otherwise no election could finish while all disks are slow.
 */
const WRITE_TIME_FACTOR = 3
const WRITE_ALLOWANCE_MS_MAX = 30_000

/** A broker that may lead groups of which replicas are here. */
interface Peer {
  heardMs: number
  /** It is waited for so much longer than for one that is never late. */
  patienceMs: number
  readonly followers: Set<Timeout>
}

interface Timeout {
  readonly replica: LocalReplica
  /** The peer whose beats speak for its leader; null: there is none. */
  peer: Peer | null
  timeoutMs: number
  /** When it began to wait. */
  sinceMs: number
  /** Until then it stands again soon. */
  eagerUntilMs: number
  /** The elections in a row that it stood for and nobody won. */
  failures: number
  /** How long after `sinceMs` the term or vote was last seen unstored. */
  writeMs: number
}

/**
 * The election timeouts of all replicas of a broker (Raft §5.2). Those that follow a leader on a peer cost one comparison together as
 * long as that peer is heard. Time in which the process stood still does not count.
 *
 * Where brokers have more to do than they can, beats are late and votes are slow. Each election would then be the cause of others, and
 * thousands of groups might have no leader for as long as that lasts: so replicas wait longer for a peer whose beats are late, and
 * candidates for their next election.
 */
export class ElectionClock {
  readonly #random: () => number
  readonly #timeouts = new Map<LocalReplica, Timeout>()
  readonly #peers = new Map<number, Peer>()
  /** Replicas that follow nobody for whom a peer speaks. */
  readonly #alone = new Set<Timeout>()
  #stoodStillMs = 0

  /** `random`: in [0, 1). */
  constructor(random: () => number) {
    this.#random = random
  }

  /** A replica begins. The preferred one of its group stands at once, so that a new group has a leader soon. */
  begin(replica: LocalReplica, isPreferred: boolean, nowMs: number): void {
    const sinceMs = nowMs - this.#stoodStillMs
    const timeout = {
      replica,
      peer: null,
      timeoutMs: isPreferred ? 0 : this.#draw(0),
      sinceMs,
      eagerUntilMs: isPreferred ? sinceMs + FIRST_CHANCE_MS : sinceMs,
      failures: 0,
      writeMs: 0,
    }
    this.#timeouts.set(replica, timeout)
    this.#alone.add(timeout)
  }

  end(replica: LocalReplica): void {
    const timeout = this.#timeouts.get(replica)
    if (timeout === undefined) return
    timeout.peer?.followers.delete(timeout)
    this.#alone.delete(timeout)
    this.#timeouts.delete(replica)
  }

  /** The replica waits from now on: a term has begun, or its leader was heard, for which no peer speaks yet. */
  restart(replica: LocalReplica, nowMs: number): void {
    const timeout = this.#timeouts.get(replica)
    if (timeout === undefined) return
    this.#leave(timeout)
    this.#alone.add(timeout)
    timeout.eagerUntilMs = Number.NEGATIVE_INFINITY
    this.#wait(timeout, nowMs - this.#stoodStillMs)
  }

  /** The replica leads: it waits for nobody until `restart`. */
  lead(replica: LocalReplica): void {
    const timeout = this.#timeouts.get(replica)
    if (timeout === undefined) return
    this.#leave(timeout)
    this.#alone.delete(timeout)
    timeout.failures = 0
  }

  /** The replica follows a leader on `node`, and hears it whenever that is heard. */
  follow(replica: LocalReplica, node: number): void {
    const timeout = this.#timeouts.get(replica)
    if (timeout === undefined) return
    this.#leave(timeout)
    const peer = this.#peer(node)
    timeout.timeoutMs = this.#drawTurn(replica)
    timeout.peer = peer
    timeout.failures = 0
    timeout.writeMs = 0
    peer.followers.add(timeout)
    this.#alone.delete(timeout)
  }

  /** Nobody speaks for the leader of the replica any more, which was heard when its peer was. */
  unfollow(replica: LocalReplica): void {
    const timeout = this.#timeouts.get(replica)
    if (timeout !== undefined) this.#leave(timeout)
  }

  /** A beat has come from `node`. */
  heard(node: number, nowMs: number): void {
    const peer = this.#peer(node)
    const clockMs = nowMs - this.#stoodStillMs
    const sinceMs = clockMs - peer.heardMs
    peer.heardMs = clockMs
    if (sinceMs === Number.POSITIVE_INFINITY) return
    const wantedMs = Math.min(2 * (sinceMs - 2 * BEAT_MS), PATIENCE_MS_MAX)
    peer.patienceMs = Math.max(wantedMs, peer.patienceMs - sinceMs / CALM_SHARE, 0)
  }

  /** How much longer than an election timeout it may take until all peers are heard, as far as is known. */
  get patienceMs(): number {
    let patienceMs = 0
    for (const peer of this.#peers.values()) patienceMs = Math.max(patienceMs, peer.patienceMs)
    return patienceMs
  }

  /** Whether the replica leads, or follows a leader that was heard within the shortest election timeout. */
  isLeaderAlive(replica: LocalReplica, nowMs: number): boolean {
    const timeout = this.#timeouts.get(replica)
    const { leader, self } = replica.group
    if (timeout === undefined || leader === null) return false
    const heardMs = timeout.peer?.heardMs ?? timeout.sinceMs
    const timeoutMs = ELECTION_TIMEOUT_MS + (timeout.peer?.patienceMs ?? 0)
    return leader === self || nowMs - this.#stoodStillMs - heardMs < timeoutMs
  }

  /** The process stood still for so long: what was not heard then is not missed. */
  stoodStill(durationMs: number): void {
    this.#stoodStillMs += durationMs
  }

  /** Replicas that follow nobody for whom a peer speaks: some may be standing. */
  alone(): LocalReplica[] {
    return Array.from(this.#alone, ({ replica }) => replica)
  }

  /** Replicas that have heard no leader for their timeout: they are to stand. Each waits anew. */
  due(nowMs: number): LocalReplica[] {
    const due: Timeout[] = []
    const clockMs = nowMs - this.#stoodStillMs
    for (const { heardMs, patienceMs, followers } of this.#peers.values()) {
      const missedMs = clockMs - heardMs - patienceMs
      if (missedMs < ELECTION_TIMEOUT_MS) continue
      for (const timeout of followers) if (missedMs >= timeout.timeoutMs) due.push(timeout)
    }
    for (const timeout of this.#alone) if (hasExpired(timeout, clockMs)) due.push(timeout)
    return due.map((timeout) => {
      if (timeout.replica.group.role === 'candidate')
        timeout.failures = Math.min(timeout.failures + 1, FAILURES_MAX)
      this.#leave(timeout)
      this.#wait(timeout, clockMs)
      return timeout.replica
    })
  }

  #wait(timeout: Timeout, clockMs: number): void {
    timeout.sinceMs = clockMs
    timeout.writeMs = 0
    const isEager = clockMs < timeout.eagerUntilMs
    timeout.timeoutMs = isEager ? Math.max(BEAT_MS, 2 * timeout.timeoutMs) : this.#draw(timeout.failures)
  }

  #leave(timeout: Timeout): void {
    if (timeout.peer === null) return
    timeout.sinceMs = timeout.peer.heardMs
    timeout.peer.followers.delete(timeout)
    timeout.peer = null
    this.#alone.add(timeout)
  }

  #draw(failures: number): number {
    return ELECTION_TIMEOUT_MS * (1 + failures + this.#random() * (1 + failures))
  }

  /**
   * The timeout after which a replica stands when its leader is lost. The other voters take turns, another one first for each partition:
   * where thousands of groups lose their leaders at once hardly any splits its votes, and all brokers get some. The first turn begins
   * when no voter hears the leader any more.
   */
  #drawTurn({ group, partition }: LocalReplica): number {
    const { leader, self } = group
    const { current } = group.voters
    const place = current.indexOf(self)
    if (place < 0) return this.#draw(0)
    const leaderPlace = leader === null ? -1 : current.indexOf(leader)
    const count = Math.max(1, current.length - 1)
    const turn = ((leaderPlace >= 0 && leaderPlace < place ? place - 1 : place) + partition) % count
    const turnMs = (ELECTION_TIMEOUT_MS - BEAT_MS) / count
    return ELECTION_TIMEOUT_MS + BEAT_MS + turnMs * (turn + TURN_SHARE * this.#random())
  }

  #peer(node: number): Peer {
    let peer = this.#peers.get(node)
    if (peer === undefined) {
      peer = { heardMs: Number.NEGATIVE_INFINITY, patienceMs: 0, followers: new Set() }
      this.#peers.set(node, peer)
    }
    return peer
  }
}

/** Whether a replica without a live leader has waited long enough. The timeout does not run while its vote is being stored. */
function hasExpired(timeout: Timeout, clockMs: number): boolean {
  const waitedMs = clockMs - timeout.sinceMs
  if (!timeout.replica.group.isPersisted) {
    timeout.writeMs = waitedMs
    return false
  }
  const allowanceMs = Math.min(WRITE_TIME_FACTOR * timeout.writeMs, WRITE_ALLOWANCE_MS_MAX)
  return waitedMs >= timeout.timeoutMs + timeout.writeMs + allowanceMs
}
