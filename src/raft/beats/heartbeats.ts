import { assert } from '../../base/assert.ts'
import type { LogPosition } from '../../base/log-position.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import type { RoleName } from '../role.ts'
import { BEAT_MS, type Beat, type BeatReply, ELECTION_TIMEOUT_MS, type LocalReplica } from './beat.ts'
import { BeatReceiver, type FindReplica } from './beat-receiver.ts'
import { BeatSender } from './beat-sender.ts'
import { ElectionClock } from './election-clock.ts'
import { LeadershipProofs, type ProofCallback } from './leadership-proofs.ts'
import { LedGroup } from './led-group.ts'

/** A tick that comes so much later than it should means that the process stood still. */
const LATE_MS = 200
/** After that it waits for so long, at most, for answers to new beats before it decides who leads. */
const CATCH_UP_MS = 300
/** While some broker is not heard, all groups are looked through so often. */
const RECHECK_MS = 500

interface Peer {
  readonly node: number
  readonly sender: BeatSender
  readonly receiver: BeatReceiver
  isConnected: boolean
}

/** A replica as it was after the last call of its core. */
interface Known {
  role: RoleName
  term: number
  leader: ReplicaId | null
  commit: LogPosition
  startOffset: number
  followers: readonly ReplicaId[]
  led: LedGroup | null
  /** The peer whose beats speak for its leader. */
  followed: Peer | null
}

/** The broker, as its heartbeats need it. */
interface HeartbeatsOptions {
  readonly nowMs: number
  readonly find: FindReplica
  /** The broker where a replica is. */
  readonly nodeOf: (replica: ReplicaId) => number
  /** In [0, 1). */
  readonly random: () => number
  /** Sends a beat. Returns false where it did not leave. */
  readonly send: (node: number, beat: Beat) => boolean
  /** `flush` is to be called when this turn of the event loop ends: a question waits for a beat. */
  readonly wantFlush: () => void
}

/**
 * The heartbeats, election timeouts and proofs of leadership of all Raft groups of a broker. Groups in which nothing happens cost
 * nothing: there is one message per pair of brokers and interval, and one comparison. Every `nowMs` is on one monotonic clock.
 *
 * Whoever owns it owes it this:
 * 1. `tick` is called every BEAT_MS, and `changed` after each call of a core, when all that it wanted is done (see LocalReplica).
 * 2. What comes from a peer is taken in order; `connected` and `disconnected` tell of each connection. Answers to beats that came on
 *    an older one are not given to it.
 * 3. Before a client is served as by a leader `isBehind` is asked. Where the process stood still `tick` is called at once, and the
 *    client waits, while peers are heard, until it is false: another leader may have been elected meanwhile.
 */
export class Heartbeats {
  readonly #options: HeartbeatsOptions
  readonly #clock: ElectionClock
  readonly #proofs = new LeadershipProofs()
  readonly #peers = new Map<number, Peer>()
  readonly #replicas = new Map<LocalReplica, Known>()
  readonly #led = new Set<LedGroup>()
  #tickedMs: number
  /** When the process went on after it stood still; null: leaders are sure since then. */
  #wokeMs: number | null = null
  /** The peers that were not heard when all groups were looked through last. */
  #silent = ''
  #checkedMs = Number.NEGATIVE_INFINITY
  #isFlushWanted = false

  constructor(options: HeartbeatsOptions) {
    this.#options = options
    this.#clock = new ElectionClock(options.random)
    this.#tickedMs = options.nowMs
  }

  /** Takes up a replica. The preferred one of its group is to lead a new group. */
  begin(replica: LocalReplica, isPreferred: boolean, nowMs: number): void {
    const { role, term, leader, commit, startOffset, followers } = replica.group
    assert(role === 'follower' && leader === null, 'a replica must start as a follower with no leader')
    this.#noticeGap(nowMs)
    const known = { role, term, leader, commit, startOffset, followers, led: null, followed: null }
    this.#replicas.set(replica, known)
    this.#clock.begin(replica, isPreferred, nowMs)
  }

  /** The replica is closed, or its core is to begin anew. */
  end(replica: LocalReplica): void {
    const known = this.#replicas.get(replica)
    if (known === undefined) return
    this.#replicas.delete(replica)
    this.#leadNoMore(known)
    known.followed?.receiver.left(replica)
    this.#clock.end(replica)
  }

  /** The core was called. */
  changed(replica: LocalReplica, nowMs: number): void {
    const known = this.#replicas.get(replica)
    if (known === undefined) return
    const { role, term, leader, commit, startOffset, followers, self } = replica.group
    if (commit !== known.commit || startOffset !== known.startOffset) {
      known.commit = commit
      known.startOffset = startOffset
      known.led?.committed()
    }
    const isSameTerm = term === known.term && leader === known.leader
    if (isSameTerm && role === known.role && followers === known.followers) return
    this.#noticeGap(nowMs)
    const wasLeading = known.led !== null
    const hasNewLeader = leader !== null && leader !== known.leader
    const hasNewTerm = term !== known.term
    Object.assign(known, { role, term, leader, followers })
    if (!isSameTerm) {
      this.#unfollow(replica, known)
      this.#leadNoMore(known)
    }
    if (leader === self) this.#lead(replica, known, nowMs)
    else if (hasNewTerm || hasNewLeader || wasLeading) this.#clock.restart(replica, nowMs)
  }

  /** Whether the replica leads, or follows a leader that is alive: it gives nobody a pre-vote then. */
  isLeaderAlive(replica: LocalReplica, nowMs: number): boolean {
    this.#noticeGap(nowMs)
    return this.#clock.isLeaderAlive(replica, nowMs)
  }

  /** Whether the process stood still, and leaders do not know yet whether they still lead. */
  isBehind(nowMs: number): boolean {
    this.#noticeGap(nowMs)
    if (this.#wokeMs !== null) this.#catchUp(this.#wokeMs, nowMs)
    return this.#wokeMs !== null
  }

  /** Both brokers know nothing of each other yet. */
  connected(node: number): void {
    const peer = this.#peer(node)
    this.#forget(peer)
    peer.isConnected = true
    for (const { replica, to } of peer.sender.connected()) replica.call((group) => group.unanswered(to))
  }

  disconnected(node: number): void {
    const peer = this.#peer(node)
    peer.isConnected = false
    this.#forget(peer)
  }

  /** Takes a beat of a peer. Returns what to answer. */
  take(node: number, beat: Beat, nowMs: number): BeatReply {
    this.#noticeGap(nowMs)
    const peer = this.#peer(node)
    this.#clock.heard(node, nowMs)
    const { heartbeats, leaderless, forgotten } = peer.receiver.take(beat)
    for (const replica of forgotten) this.#clock.unfollow(replica)
    for (const replica of leaderless) replica.call((group) => group.stepDown())
    for (const { replica, message } of heartbeats) replica.call((group) => group.receive(message, false))
    const { reply, following } = peer.receiver.reply()
    for (const replica of following) {
      const known = this.#replicas.get(replica)
      assert(known !== undefined, 'a replica must be started before it handles heartbeats')
      known.followed = peer
      this.#clock.follow(replica, node)
    }
    return reply
  }

  /** Takes the answer to a beat. */
  answered(node: number, reply: BeatReply, nowMs: number): void {
    this.#noticeGap(nowMs)
    const { sender } = this.#peer(node)
    for (const { replica, to } of sender.answered(reply)) replica.call((group) => group.unanswered(to))
    if (this.#wokeMs !== null) this.#catchUp(this.#wokeMs, nowMs)
    this.#proofs.settleAll()
    this.#wantFlush()
  }

  /** A heartbeat interval has passed. */
  tick(nowMs: number): void {
    this.#noticeGap(nowMs)
    this.#tickedMs = nowMs
    for (const peer of this.#peers.values()) if (peer.isConnected) this.#beat(peer, nowMs)
    if (this.#wokeMs !== null) this.#catchUp(this.#wokeMs, nowMs)
    if (this.#wokeMs !== null) return
    this.#checkQuorums(nowMs)
    for (const replica of this.#clock.alone())
      if (replica.group.role === 'pre-candidate') replica.call((group) => group.beat())
    for (const replica of this.#clock.due(nowMs)) replica.call((group) => group.stand())
  }

  /**
   * Asks whether the group is led here, now. True: at the time of the question nobody had committed anything that is not before the
   * core's commit when `callback` is called. False: it is not led here, or no more.
   */
  ask(replica: LocalReplica, callback: ProofCallback): void {
    const led = this.#replicas.get(replica)?.led ?? null
    if (led === null) {
      callback(false)
      return
    }
    this.#proofs.ask(led, callback)
    this.#wantFlush()
  }

  /** Sends the beats for which questions wait. */
  flush(nowMs: number): void {
    this.#isFlushWanted = false
    for (const peer of this.#peers.values()) if (this.#isBeatWanted(peer)) this.#beat(peer, nowMs)
  }

  #lead(replica: LocalReplica, known: Known, nowMs: number): void {
    if (known.led === null) {
      known.led = new LedGroup(replica, (follower) => this.#peer(this.#options.nodeOf(follower)).sender)
      this.#led.add(known.led)
      this.#clock.lead(replica)
    }
    known.led.feed(nowMs)
    this.#proofs.settle(known.led)
  }

  #leadNoMore(known: Known): void {
    const { led } = known
    if (led === null) return
    known.led = null
    this.#led.delete(led)
    led.end()
    this.#proofs.lost(led)
  }

  #unfollow(replica: LocalReplica, known: Known): void {
    known.followed?.receiver.left(replica)
    known.followed = null
    this.#clock.unfollow(replica)
  }

  #forget({ receiver }: Peer): void {
    for (const replica of receiver.disconnected()) this.#clock.unfollow(replica)
  }

  #beat({ node, sender }: Peer, nowMs: number): void {
    do {
      const beat = sender.next(nowMs, this.#proofs.asked)
      if (beat === null) return
      if (this.#options.send(node, beat)) continue
      sender.connected()
      return
    } while (sender.hasMore)
  }

  #isBeatWanted({ isConnected, sender }: Peer): boolean {
    return isConnected && this.#proofs.isWaiting && sender.isWanted(this.#proofs.asked)
  }

  #wantFlush(): void {
    if (this.#isFlushWanted || ![...this.#peers.values()].some((peer) => this.#isBeatWanted(peer))) return
    this.#isFlushWanted = true
    this.#options.wantFlush()
  }

  /** Time in which nothing ran is noticed by whoever comes first. */
  #noticeGap(nowMs: number): void {
    const lateMs = nowMs - this.#tickedMs - BEAT_MS
    if (lateMs <= LATE_MS) return
    this.#clock.stoodStill(lateMs)
    this.#tickedMs = nowMs - BEAT_MS
    this.#wokeMs = nowMs
  }

  /** Leaders look whether they still lead when all that are connected have said since the process went on that they follow, or some do not. */
  #catchUp(wokeMs: number, nowMs: number): void {
    if (nowMs - wokeMs < CATCH_UP_MS)
      for (const { isConnected, sender } of this.#peers.values())
        if (isConnected && sender.count > 0 && (sender.heardMs < wokeMs || sender.strays.size > 0)) return
    this.#wokeMs = null
    this.#checkedMs = Number.NEGATIVE_INFINITY
    this.#checkQuorums(nowMs)
  }

  /**
   * Deposes leaders that no quorum has followed for an election timeout, or longer where beats are late, as others wait for a leader. For
   * so long they may answer readers with what they know, though another one leads. While all peers are heard nearly nobody is looked at.
   */
  #checkQuorums(nowMs: number): void {
    const sinceMs = nowMs - ELECTION_TIMEOUT_MS - this.#clock.patienceMs
    let silent = ''
    for (const { node, sender } of this.#peers.values())
      if (sender.count > 0 && sender.heardMs <= sinceMs) silent += `${node} `
    if (silent === this.#silent && nowMs - this.#checkedMs < RECHECK_MS) return
    this.#silent = silent
    this.#checkedMs = nowMs
    for (const led of silent === '' ? this.#strays() : this.#led)
      if (!led.isFollowedSince(sinceMs)) led.replica.call((group) => group.stepDown())
  }

  /** Groups of which some follower does not follow. */
  #strays(): Set<LedGroup> {
    const strays = new Set<LedGroup>()
    for (const { sender } of this.#peers.values())
      for (const { replica } of sender.strays) {
        const led = this.#replicas.get(replica)?.led ?? null
        if (led !== null) strays.add(led)
      }
    return strays
  }

  #peer(node: number): Peer {
    let peer = this.#peers.get(node)
    if (peer === undefined) {
      const receiver = new BeatReceiver(this.#options.find)
      peer = { node, sender: new BeatSender(), receiver, isConnected: false }
      this.#peers.set(node, peer)
    }
    return peer
  }
}
