import { getOrCreate, sumBy } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { PeriodicTask, sleep } from '../../base/timing.ts'
import type { Uuid } from '../../base/uuid.ts'
import { DEFAULT_RAFT_TIMEOUTS } from '../../raft/heartbeats/coalesced-heartbeat.ts'
import {
  decodeHeartbeat,
  decodeHeartbeatResponse,
  encodeHeartbeat,
  encodeHeartbeatResponse,
} from '../../raft/heartbeats/heartbeat-codec.ts'
import { HeartbeatManager } from '../../raft/heartbeats/heartbeat-manager.ts'
import type { AppendAck, AppendReject, RaftMessage } from '../../raft/messages.ts'
import {
  generationOfReplica,
  isReplicaInDirectory,
  nodeOfReplica,
  type ReplicaId,
} from '../../raft/model/replica-id.ts'
import { isInCurrentDirectory } from '../metadata/broker-image.ts'
import { METADATA_TOPIC_ID } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { retainedReplicas } from '../metadata/partition-image.ts'
import { isWriteFenced, writeFenceOf } from '../metadata/write-fence.ts'
import type { Consensus, ReplicaNetwork } from '../partition/consensus.ts'
import { ReplicationThrottle } from '../partition/replication-throttle.ts'
import { SendWindow } from '../partition/send-window.ts'
import { APPLICATION_FRAME_KIND_MIN, type Frame } from '../peers/frame.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { decodeRaftMessage, encodeRaftMessage } from '../peers/raft-codec.ts'
import type { PausableCommits } from './cluster-snapshot-participant.ts'

/** The peer frame kind that carries a Raft message. */
const MESSAGE_FRAME = APPLICATION_FRAME_KIND_MIN
const HEARTBEAT_FRAME = APPLICATION_FRAME_KIND_MIN + 1
const HEARTBEAT_REPLY_FRAME = APPLICATION_FRAME_KIND_MIN + 2

/**
 * After a process stall, the interval at which to check whether heartbeats have confirmed the current leaders
 * again.
 */
const POLL_INTERVAL_MS = 5

/**
 * Raft messages that modify a follower's log. They use the data connection, so that they do not delay control
 * messages.
 */
const DATA_CHANNEL_TYPES: ReadonlySet<RaftMessage['type']> = new Set(['append', 'reset'])

/**
 * Carries Raft messages and heartbeats between the local replicas and other brokers, and drives the timers of
 * all Raft groups.
 */
export class ReplicationTransport implements ReplicaNetwork, PausableCommits {
  readonly #environment: Environment
  readonly throttle: ReplicationThrottle
  readonly #heartbeats: HeartbeatManager
  readonly #replicas = new Map<Uuid, (Consensus | undefined)[]>()
  /**
   * The replicas blocked by a full send queue, by destination broker. A follower stores its unsent append
   * response, which it produces only once and its leader waits for. A leader stores the id of the follower
   * that it could not send to.
   */
  readonly #blocked = new Map<number, Map<Consensus, AppendAck | AppendReject | ReplicaId>>()
  readonly #sendWindows = new Map<number, SendWindow>()
  /** The leaders that are waiting to commit while commits are paused, or null if commits are not paused. */
  #pausedLeaders: Set<Consensus> | null = null
  #peers: PeerNetwork | null = null
  #metadata: Pick<MetadataNode, 'image'> | null = null
  #ticker: PeriodicTask | null = null
  readonly #tickMs: number

  constructor(environment: Environment, timeouts = DEFAULT_RAFT_TIMEOUTS) {
    this.#tickMs = timeouts.heartbeatIntervalMs
    this.#environment = environment
    this.throttle = new ReplicationThrottle(environment)
    this.#heartbeats = new HeartbeatManager({
      nowMs: environment.monotonicMs(),
      timeouts,
      findReplica: (topicId, partition, replicaId) => this.#find(topicId, partition, replicaId),
      nodeOf: nodeOfReplica,
      random: () => environment.random(),
      send: (node, heartbeat) =>
        this.#peers?.send(node, 'control', HEARTBEAT_FRAME, encodeHeartbeat(heartbeat)) ?? false,
      scheduleFlush: () => environment.defer(() => this.#heartbeats.flush(environment.monotonicMs())),
    })
  }

  /** Starts exchanging messages over the peer network. */
  start(peers: PeerNetwork): void {
    this.#peers = peers
  }

  /** Supplies the metadata from which the transport determines whether a replica is permanently lost. */
  attachMetadata(metadata: Pick<MetadataNode, 'image'>): void {
    this.#metadata = metadata
  }

  close(): void {
    this.#ticker?.close()
    this.#ticker = null
    this.#peers = null
  }

  register(replica: Consensus, isPreferred: boolean): void {
    getOrCreate(this.#replicas, replica.topicId, () => [])[replica.partition] = replica
    this.#heartbeats.addReplica(replica, isPreferred, this.#environment.monotonicMs())
  }

  unregister(replica: Consensus): void {
    const { topicId, partition } = replica
    const replicas = this.#replicas.get(topicId)
    if (replicas?.[partition] !== replica) return
    delete replicas[partition]
    if (!replicas.some((other) => other !== undefined)) this.#replicas.delete(topicId)
    this.#heartbeats.removeReplica(replica)
  }

  onReplicaChanged(replica: Consensus): void {
    this.#heartbeats.onReplicaChanged(replica, this.#environment.monotonicMs())
  }

  send(replica: Consensus, message: RaftMessage, onReleased: (() => void) | null = null): void {
    const { topicId, partition } = replica
    const node = nodeOfReplica(message.to)
    const { fields, bytes } = encodeRaftMessage({ topicId, partition }, message)
    const isBulk = DATA_CHANNEL_TYPES.has(message.type)
    const isSent = isBulk
      ? this.#sendBulk(message.to, fields, bytes, onReleased)
      : this.#peers?.send(node, 'control', MESSAGE_FRAME, fields, bytes, onReleased)
    if (isSent) return
    onReleased?.()
    const isResponse = message.type === 'append-ack' || message.type === 'append-reject'
    if (!(isBulk || isResponse) || !this.#peers?.isConnected(node)) return
    getOrCreate(this.#blocked, node, () => new Map()).set(replica, isResponse ? message : message.to)
  }

  /** Sends a frame on the data connection, and counts it in the send window until the socket has accepted it. */
  #sendBulk(
    to: ReplicaId,
    fields: readonly unknown[],
    bytes: readonly Buffer[],
    onReleased: (() => void) | null,
  ): boolean {
    const window = this.sendWindowOf(to)
    const byteLength = sumBy(bytes, ({ length }) => length)
    const isSent = this.#peers?.send(nodeOfReplica(to), 'data', MESSAGE_FRAME, fields, bytes, () => {
      onReleased?.()
      window.release(byteLength)
    })
    if (isSent) window.reserve(byteLength)
    return isSent === true
  }

  sendWindowOf(replica: ReplicaId): SendWindow {
    return getOrCreate(this.#sendWindows, nodeOfReplica(replica), () => new SendWindow())
  }

  confirmLeadership(replica: Consensus): Promise<boolean> | null {
    const { current, old } = replica.voters
    const isSoleVoter = old === null && current.length === 1 && current[0] === replica.self
    if (isSoleVoter && replica.isRaftLeader) return null
    return new Promise((resolve) => this.#heartbeats.confirmLeadership(replica, resolve))
  }

  whenLeadershipFresh(): Promise<void> | null {
    return this.#ticker !== null && this.#heartbeats.isRecoveringFromPause(this.#environment.monotonicMs())
      ? this.#recoverFromStall()
      : null
  }

  async #recoverFromStall(): Promise<void> {
    this.#heartbeats.tick(this.#environment.monotonicMs())
    while (this.#heartbeats.isRecoveringFromPause(this.#environment.monotonicMs()))
      await sleep(this.#environment, POLL_INTERVAL_MS)
  }

  isReachable(replica: ReplicaId): boolean {
    const directoryId = this.#peers?.directoryOf(nodeOfReplica(replica)) ?? null
    return directoryId !== null && isReplicaInDirectory(replica, directoryId)
  }

  /**
   * Whether a voter is permanently lost because its broker returned with a different data directory. Always
   * false if the metadata no longer lists the local replica, which may belong to an old directory that has
   * been replaced.
   */
  isPermanentlyLost({ topicId, partition, self }: Consensus, voter: ReplicaId): boolean {
    const image = this.#metadata?.image
    const partitionImage = image?.topicsById.get(topicId)?.partitions[partition]
    const broker = image?.brokers.get(nodeOfReplica(voter))
    if (partitionImage === undefined || broker === undefined || isInCurrentDirectory(broker, voter))
      return false
    // A replica that is newer than the image can be in a directory that the image does not know yet.
    return (
      generationOfReplica(voter) <= image!.lastIssued.generation &&
      retainedReplicas(partitionImage).includes(self)
    )
  }

  canCommit(replica: Consensus): boolean {
    this.#pausedLeaders?.add(replica)
    return this.#pausedLeaders === null
  }

  pauseCommits(): void {
    this.#pausedLeaders ??= new Set()
  }

  resumeCommits(): void {
    const pausedLeaders = this.#pausedLeaders
    this.#pausedLeaders = null
    for (const replica of pausedLeaders ?? [])
      if (this.#find(replica.topicId, replica.partition, replica.self) === replica) replica.onLogProgress()
  }

  /** Called when both the control and the data connection to a broker are established. */
  onPeerConnected(node: number): void {
    this.#heartbeats.onConnected(node)
    // A single broker needs no heartbeats, so the timer starts with the first peer.
    const tick = () => this.#heartbeats.tick(this.#environment.monotonicMs())
    this.#ticker ??= new PeriodicTask(this.#environment, this.#tickMs, tick).start()
  }

  onPeerDisconnected(node: number): void {
    this.#blocked.delete(node)
    // The waiting leaders probe their followers again when the broker reconnects.
    this.#sendWindows.delete(node)
    this.#heartbeats.onDisconnected(node)
  }

  /** Resumes the blocked replicas after the send queue to a broker has drained. */
  onPeerDrained(node: number): void {
    const blocked = this.#blocked.get(node)
    this.#blocked.delete(node)
    for (const [replica, unsent] of blocked ?? []) {
      if (this.#find(replica.topicId, replica.partition, replica.self) !== replica) continue
      if (typeof unsent === 'string') replica.reportUnreachable(unsent)
      else this.send(replica, unsent)
    }
  }

  /**
   * Handles a frame from another broker. Returns false if the frame is malformed or is not a replication
   * frame.
   */
  handleFrame(node: number, frame: Frame): boolean {
    const { kind, fields } = frame
    const nowMs = this.#environment.monotonicMs()
    switch (kind) {
      case MESSAGE_FRAME:
        return this.#receive(node, frame, nowMs)
      case HEARTBEAT_FRAME: {
        const heartbeat = decodeHeartbeat(fields)
        if (heartbeat === null) return false
        const reply = this.#heartbeats.handleHeartbeat(node, heartbeat, nowMs)
        this.#peers?.send(node, 'control', HEARTBEAT_REPLY_FRAME, encodeHeartbeatResponse(reply))
        return true
      }
      case HEARTBEAT_REPLY_FRAME: {
        const reply = decodeHeartbeatResponse(fields)
        if (reply === null) return false
        this.#heartbeats.handleResponse(node, reply, nowMs)
        return true
      }
      default:
        return false
    }
  }

  #receive(node: number, { fields, bytes, release }: Frame, nowMs: number): boolean {
    const decoded = decodeRaftMessage(fields, bytes)
    if (decoded === null) return false
    const { group, message } = decoded
    const replica = this.#find(group.topicId, group.partition, message.to)
    // An unknown replica is not an error: the sender's metadata may be older or newer than this broker's.
    if (replica === null || this.#isExcluded(node, group.topicId)) return true
    const isVoteRequest = message.type === 'vote-request'
    replica.receive(message, isVoteRequest && this.#heartbeats.isLeaderAlive(replica, nowMs), release)
    return true
  }

  /** A broker that has missed the cluster's fence may replicate only the metadata, from which it learns of it. */
  #isExcluded(node: number, topicId: Uuid): boolean {
    const image = this.#metadata?.image
    if (image === undefined || !isWriteFenced(image) || topicId === METADATA_TOPIC_ID) return false
    return writeFenceOf(image)!.excludedBrokers.includes(node)
  }

  #find(topicId: Uuid, partition: number, replicaId: ReplicaId): Consensus | null {
    const replica = this.#replicas.get(topicId)?.[partition]
    return replica?.self === replicaId && !replica.hasFailed ? replica : null
  }
}
