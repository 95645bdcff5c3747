import type { Environment, Timer } from '../../base/environment.ts'
import { generationOfReplica, isReplicaIn, nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import { BEAT_MS } from '../../raft/beats/beat.ts'
import { beatFields, readBeat, readReply, replyFields } from '../../raft/beats/beat-codec.ts'
import { Heartbeats } from '../../raft/beats/heartbeats.ts'
import type { Held, Message, Mismatch } from '../../raft/messages.ts'
import { hasReplica } from '../metadata/broker-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { keptReplicas } from '../metadata/partition-image.ts'
import type { Consensus, ReplicaNetwork } from '../partition/consensus.ts'
import { CopyPace } from '../partition/copy-pace.ts'
import { FIRST_FREE_KIND, type Frame } from '../peers/frame.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { decodeMessage, encodeMessage } from '../peers/raft-codec.ts'
import type { HeldCommits } from './cut-part.ts'

/** Kinds of frames between brokers. */
const MESSAGE = FIRST_FREE_KIND
const BEAT = FIRST_FREE_KIND + 1
const BEAT_REPLY = FIRST_FREE_KIND + 2

/** After the process stood still it is looked so often whether it is known again who leads. */
const LOOK_MS = 5

/** Bytes that follow a follower's place in the log go over the connection for data, so that they delay nothing else. */
const BULK: ReadonlySet<Message['type']> = new Set(['append', 'reset'])

/**
 * The replicas of this broker and those of others: takes messages and heartbeats from one to the other, and has the time of all
 * groups go on.
 */
export class Replication implements ReplicaNetwork, HeldCommits {
  readonly #environment: Environment
  readonly pace: CopyPace
  readonly #heartbeats: Heartbeats
  readonly #replicas = new Map<Uuid, (Consensus | undefined)[]>()
  /**
   * Replicas that could not go on because too much waited to be sent to a broker: a follower with its last answer, which it gives once and
   * its leader waits for, a leader with the follower that it did not send its log.
   */
  readonly #heldUp = new Map<number, Map<Consensus, Held | Mismatch | ReplicaId>>()
  /** The leaders that have something to commit and may not; null: all may. */
  #uncommitted: Set<Consensus> | null = null
  #peers: PeerNetwork | null = null
  #metadata: Pick<MetadataNode, 'image'> | null = null
  #timer: Timer | null = null

  constructor(environment: Environment) {
    this.#environment = environment
    this.pace = new CopyPace(environment)
    this.#heartbeats = new Heartbeats({
      nowMs: environment.monotonicMs(),
      find: (topicId, partition, name) => this.#find(topicId, partition, name),
      nodeOf: nodeOfReplica,
      random: () => environment.random(),
      send: (node, beat) => this.#peers?.send(node, 'control', BEAT, beatFields(beat)) ?? false,
      wantFlush: () => environment.afterTurn(() => this.#heartbeats.flush(environment.monotonicMs())),
    })
  }

  /** From now on other brokers are heard. */
  start(peers: PeerNetwork): void {
    this.#peers = peers
  }

  /** From now on it is known which replicas are gone for good. */
  follow(metadata: Pick<MetadataNode, 'image'>): void {
    this.#metadata = metadata
  }

  close(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#peers = null
  }

  begin(replica: Consensus, isPreferred: boolean): void {
    const { topicId, partition } = replica
    const replicas = this.#replicas.get(topicId) ?? []
    replicas[partition] = replica
    this.#replicas.set(topicId, replicas)
    this.#heartbeats.begin(replica, isPreferred, this.#environment.monotonicMs())
  }

  end(replica: Consensus): void {
    const { topicId, partition } = replica
    const replicas = this.#replicas.get(topicId)
    if (replicas?.[partition] !== replica) return
    delete replicas[partition]
    if (!replicas.some((other) => other !== undefined)) this.#replicas.delete(topicId)
    this.#heartbeats.end(replica)
  }

  changed(replica: Consensus): void {
    this.#heartbeats.changed(replica, this.#environment.monotonicMs())
  }

  send(replica: Consensus, message: Message, released: (() => void) | null = null): void {
    const { topicId, partition } = replica
    const node = nodeOfReplica(message.to)
    const { fields, bytes } = encodeMessage({ topicId, partition }, message)
    const isBulk = BULK.has(message.type)
    const channel = isBulk ? 'data' : 'control'
    const isSent = this.#peers?.send(node, channel, MESSAGE, fields, bytes, released) ?? false
    if (isSent) return
    released?.()
    const isAnswer = message.type === 'held' || message.type === 'mismatch'
    if (!(isBulk || isAnswer) || !this.#peers?.isConnected(node)) return
    const heldUp = this.#heldUp.get(node) ?? new Map<Consensus, Held | Mismatch | ReplicaId>()
    this.#heldUp.set(node, heldUp)
    heldUp.set(replica, isAnswer ? message : message.to)
  }

  confirmLeadership(replica: Consensus): Promise<boolean> | null {
    const { current, old } = replica.voters
    const isLone = old === null && current.length === 1 && current[0] === replica.self
    if (isLone && replica.isLeading) return null
    return new Promise((resolve) => this.#heartbeats.ask(replica, resolve))
  }

  whenSure(): Promise<void> | null {
    return this.#timer !== null && this.#heartbeats.isBehind(this.#environment.monotonicMs())
      ? this.#becomeSure()
      : null
  }

  async #becomeSure(): Promise<void> {
    this.#heartbeats.tick(this.#environment.monotonicMs())
    while (this.#heartbeats.isBehind(this.#environment.monotonicMs()))
      await new Promise<void>((resolve) => this.#environment.setTimer(LOOK_MS, resolve))
  }

  isReached(replica: ReplicaId): boolean {
    const directoryId = this.#peers?.directoryOf(nodeOfReplica(replica)) ?? null
    return directoryId !== null && isReplicaIn(replica, directoryId) !== false
  }

  /**
   * A broker that came back with another directory has replaced what it had. Who is not to have the log itself does not judge: an old
   * directory may have been started, whose place others have taken.
   */
  isGone({ topicId, partition, self }: Consensus, voter: ReplicaId): boolean {
    const image = this.#metadata?.image
    const known = image?.topicsById.get(topicId)?.partitions[partition]
    const broker = image?.brokers.get(nodeOfReplica(voter))
    if (known === undefined || broker === undefined || hasReplica(broker, voter)) return false
    // A replica that is newer than the image can be in a directory that the image does not know yet.
    return generationOfReplica(voter) <= image!.given.generation && keptReplicas(known).includes(self)
  }

  mayCommit(replica: Consensus): boolean {
    this.#uncommitted?.add(replica)
    return this.#uncommitted === null
  }

  holdCommits(): void {
    this.#uncommitted ??= new Set()
  }

  releaseCommits(): void {
    const uncommitted = this.#uncommitted
    this.#uncommitted = null
    for (const replica of uncommitted ?? [])
      if (this.#find(replica.topicId, replica.partition, replica.self) === replica) replica.progressed()
  }

  /** Both connections to a broker are there. */
  connected(node: number): void {
    this.#heartbeats.connected(node)
    // Who is alone has no use for time.
    if (this.#timer === null) this.#tick()
  }

  lost(node: number): void {
    this.#heldUp.delete(node)
    this.#heartbeats.disconnected(node)
  }

  /** Less waits to be sent to a broker: what was held up goes on. */
  drained(node: number): void {
    const heldUp = this.#heldUp.get(node)
    this.#heldUp.delete(node)
    for (const [replica, unsent] of heldUp ?? []) {
      if (this.#find(replica.topicId, replica.partition, replica.self) !== replica) continue
      if (typeof unsent === 'string') replica.unanswered(unsent)
      else this.send(replica, unsent)
    }
  }

  /** Takes a frame of another broker. Returns false for one that is not for replicas, or is none. */
  take(node: number, frame: Frame): boolean {
    const { kind, fields } = frame
    const nowMs = this.#environment.monotonicMs()
    switch (kind) {
      case MESSAGE:
        return this.#receive(frame, nowMs)
      case BEAT: {
        const beat = readBeat(fields)
        if (beat === null) return false
        const reply = this.#heartbeats.take(node, beat, nowMs)
        this.#peers?.send(node, 'control', BEAT_REPLY, replyFields(reply))
        return true
      }
      case BEAT_REPLY: {
        const reply = readReply(fields)
        if (reply === null) return false
        this.#heartbeats.answered(node, reply, nowMs)
        return true
      }
      default:
        return false
    }
  }

  #receive({ fields, bytes, release }: Frame, nowMs: number): boolean {
    const decoded = decodeMessage(fields, bytes)
    if (decoded === null) return false
    const { group, message } = decoded
    const replica = this.#find(group.topicId, group.partition, message.to)
    // Its metadata may be behind, or ahead.
    if (replica === null) return true
    const isAsked = message.type === 'vote-request'
    replica.receive(message, isAsked && this.#heartbeats.isLeaderAlive(replica, nowMs), release)
    return true
  }

  #find(topicId: Uuid, partition: number, name: ReplicaId): Consensus | null {
    const replica = this.#replicas.get(topicId)?.[partition]
    return replica?.self === name && !replica.hasFailed ? replica : null
  }

  #tick(): void {
    this.#timer = this.#environment.setTimer(BEAT_MS, () => {
      this.#heartbeats.tick(this.#environment.monotonicMs())
      if (this.#peers !== null) this.#tick()
    })
  }
}
