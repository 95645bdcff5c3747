import { assert } from '../../base/assert.ts'
import type { Timer } from '../../base/environment.ts'
import type { LogThrottle } from '../../base/log-throttle.ts'
import type { NetworkConnection } from '../../base/network.ts'
import type { Uuid } from '../../base/uuid.ts'
import { ConnectionPair, type ConnectionPairOwner, type PeerChannel } from './connection-pair.ts'
import type { Frame } from './frame.ts'
import { type FrameConnection, HeartbeatTimeoutError } from './frame-connection.ts'
import { checkRelease, duplicateNodeIdError, type Hello } from './hello.ts'
import { logDisconnect } from './log-disconnect.ts'
import type { PeerContext } from './peer-context.ts'
import { PeerDialer } from './peer-dialer.ts'
import { PeerRejectedError } from './peer-rejected-error.ts'
import type { PeerRequestHandlers } from './peer-requests.ts'
import { RELAY_FEATURE, Relays } from './relays.ts'

const KEEPALIVE_INTERVAL_MS = 1000
/** The number of process incarnations remembered per broker, in order to reject superseded ones. */
const INCARNATIONS_MAX = 20

/** The identity and features of a connected broker process. */
interface PeerInfo {
  readonly directoryId: Uuid
  /** Changes when the broker restarts, which loses its in-memory state from earlier messages. */
  readonly incarnation: Uuid
  readonly features: readonly string[]
}

/**
 * Receives frames and connection events from other brokers. `PeerNetwork` methods never call it
 * synchronously, except that `removePeer` calls `onDisconnected`.
 */
export interface PeerListener {
  /**
   * Called when both connections to `node` are established. Unacknowledged messages on earlier connections
   * may have been lost.
   */
  onConnected(node: number, info: PeerInfo): void
  onDisconnected(node: number): void
  /** Called for each application frame. Its fields are untrusted and must be validated. */
  onFrame(node: number, frame: Frame): void
  /** Called when a channel for which `send` returned false can accept frames again. */
  onDrained(node: number, channel: PeerChannel): void
  /**
   * Called when a handshake fails because a release, possibly this broker's, is too old. Any client of the
   * port can trigger this, so verify it before acting.
   */
  onReleaseRejected?(): void
  /** Returns whether `node` has announced that it is shutting down. */
  isShuttingDown?(node: number): boolean
}

/** The connection state of another broker. */
interface Peer {
  pair: ConnectionPair | null
  /** Whether the listener has been notified that the broker is connected. */
  isConnected: boolean
  /** Null if the other broker opens the connections. */
  dialer: PeerDialer | null
  /** The process incarnations that have connected with this node id, oldest first. */
  incarnations: readonly Uuid[]
}

/** Tracks the other brokers of the cluster and the connection pair to each. */
export class PeerTable implements ConnectionPairOwner {
  context: PeerContext
  readonly handlers: PeerRequestHandlers
  readonly frameBytesMax: number
  readonly relays = new Relays(this)
  /** Starts the handshake of a connection that another broker has opened through a relay. */
  readonly accept: (wire: NetworkConnection) => void
  readonly #listener: PeerListener
  readonly #log: LogThrottle
  readonly #peers = new Map<number, Peer>()
  readonly #removed = new Set<number>()
  #keepaliveTimer: Timer | null = null
  #lastPairId = 0

  constructor(
    context: PeerContext,
    handlers: PeerRequestHandlers,
    frameBytesMax: number,
    listener: PeerListener,
    log: LogThrottle,
    accept: (wire: NetworkConnection) => void,
  ) {
    this.accept = accept
    this.context = context
    this.handlers = handlers
    this.frameBytesMax = frameBytesMax
    this.#listener = listener
    this.#log = log
  }

  get environment(): PeerContext['environment'] {
    return this.context.environment
  }

  get nodeId(): number | null {
    return this.context.identity.nodeId
  }

  /** Sets this broker's cluster id and node id. Call before adding any peer. */
  join(clusterId: string, nodeId: number): void {
    assert(this.#peers.size === 0, 'the node id must not change after connecting to other brokers')
    this.context = { ...this.context, identity: { ...this.context.identity, clusterId, nodeId } }
  }

  /** Keeps `node` connected, and dials it if its node id is lower than this broker's. */
  addPeer(node: number, host: string, port: number): void {
    const { nodeId } = this.context.identity
    assert(
      nodeId !== null && nodeId !== node,
      'a broker must have a node id, different from that of the broker it connects to',
    )
    this.#removed.delete(node)
    const peer = this.#getOrCreatePeer(node)
    if (nodeId < node) return
    if (peer.dialer === null) peer.dialer = new PeerDialer(node, host, port, this)
    else peer.dialer.updateAddress(host, port)
  }

  /** Closes the connections to `node`, and rejects new ones until it is added again. */
  removePeer(node: number): void {
    this.#removed.add(node)
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    this.#peers.delete(node)
    peer.dialer?.stop()
    peer.pair?.close()
    if (peer.isConnected) this.#listener.onDisconnected(node)
  }

  /**
   * Closes the connections to brokers that do not support the cluster's new feature level. Their later
   * handshakes are rejected.
   */
  revalidatePeers(): void {
    for (const peer of this.#peers.values()) {
      const { pair, dialer } = peer
      if (pair === null || (this.context.validateFeatures?.(pair.remote.features) ?? null) === null) continue
      pair.close()
      peer.pair = null
      dialer?.scheduleReconnect()
      this.#markDisconnected(pair.node, peer)
    }
  }

  /** Notifies the listener if a handshake failed because a release is too old. */
  onHandshakeFailed(error: Error): void {
    if (error instanceof PeerRejectedError && error.rejection === 'release-too-old')
      this.#listener.onReleaseRejected?.()
  }

  isConnected(node: number): boolean {
    return this.#peers.get(node)?.isConnected ?? false
  }

  /** Returns the connection pair to `node`, which may not be open yet, or null if there is none. */
  pairOf(node: number): ConnectionPair | null {
    return this.#peers.get(node)?.pair ?? null
  }

  /** The number of brokers that are connected through a relay. */
  get relayedCount(): number {
    return [...this.#peers.values()].filter(({ pair }) => pair?.isOpen && pair.relay !== null).length
  }

  /** Returns the open connection pair to `node` if it can carry tunnels, or else null. */
  relayPairOf(node: number): ConnectionPair | null {
    const pair = this.pairOf(node)
    return pair?.isOpen && pair.relay === null && pair.remote.features.includes(RELAY_FEATURE) ? pair : null
  }

  /** Returns the brokers that may be able to forward a connection to `node`. */
  relaysTo(node: number): number[] {
    return [...this.#peers.keys()].filter(
      (candidate) => candidate !== node && this.relayPairOf(candidate) !== null,
    )
  }

  close(): void {
    this.#keepaliveTimer?.cancel()
    for (const { dialer, pair } of this.#peers.values()) {
      dialer?.stop()
      pair?.close()
    }
    this.#peers.clear()
  }

  /**
   * Validates an incoming connection from a cluster member.
   * @throws PeerRejectedError if the member must not connect.
   */
  validatePeer(remote: Hello): void {
    const { nodeId, incarnation, pairId } = remote
    const localNodeId = this.context.identity.nodeId
    if (this.#removed.has(nodeId!))
      throw new PeerRejectedError('removed', `node ${nodeId} was removed from the cluster`)
    if (nodeId! < localNodeId!)
      throw new PeerRejectedError(
        'wrong-direction',
        `node ${nodeId} must wait for node ${localNodeId} to open the connection between the two brokers`,
      )
    checkRelease(this.context, remote)
    const peer = this.#peers.get(nodeId!)
    if (peer?.incarnations.slice(0, -1).includes(incarnation))
      throw new PeerRejectedError(
        'outdated',
        `a newer process is running as node ${nodeId}, with the same data directory or a copy of it: stop one of the two processes`,
      )
    const previous = peer?.pair?.remote
    if (previous === undefined) return
    if (previous.directoryId !== remote.directoryId) throw duplicateNodeIdError(previous, remote)
    if (previous.incarnation === incarnation && pairId < previous.pairId)
      throw new PeerRejectedError(
        'outdated',
        `node ${nodeId} has already opened a newer connection to this broker`,
      )
  }

  /** Adds an incoming connection that has completed its handshake. */
  admit(connection: FrameConnection, channel: PeerChannel, remote: Hello): void {
    const node = remote.nodeId!
    const peer = this.#getOrCreatePeer(node)
    if (!peer.incarnations.includes(remote.incarnation))
      peer.incarnations = [...peer.incarnations, remote.incarnation].slice(-INCARNATIONS_MAX)
    if (!peer.pair?.matches(remote)) this.#replacePair(peer, new ConnectionPair(node, remote, this))
    peer.pair!.add(channel, connection)
  }

  nextPairId(): number {
    return ++this.#lastPairId
  }

  onPairCreated(pair: ConnectionPair): void {
    this.#replacePair(this.#getOrCreatePeer(pair.node), pair)
  }

  onConnectFailed(node: number, address: string, error: Error): void {
    this.onHandshakeFailed(error)
    const level = error instanceof PeerRejectedError ? 'warn' : 'info'
    this.#log.log(level, 'failed to connect to another broker', { node, address, reason: error.message })
  }

  onOpened(pair: ConnectionPair): void {
    const { node, remote } = pair
    const peer = this.#peers.get(node)!
    peer.isConnected = true
    this.#keepaliveTimer ??= this.environment.setTimer(KEEPALIVE_INTERVAL_MS, this.#tick)
    if (pair.relay === null) this.#log.log('info', 'connected to another broker', { node })
    else
      this.#log.log(
        'warn',
        'connected to another broker through a relay because the direct connection failed; check the network between the two brokers',
        { node, relay: pair.relay },
      )
    this.#listener.onConnected(node, remote)
  }

  onFrame({ node }: ConnectionPair, frame: Frame): void {
    this.#listener.onFrame(node, frame)
  }

  onRelayedFrame(pair: ConnectionPair, frame: Frame): void {
    this.relays.handleFrame(pair, frame)
  }

  onDrained({ node }: ConnectionPair, channel: PeerChannel): void {
    this.#listener.onDrained(node, channel)
  }

  onEnded(pair: ConnectionPair, error: Error | null): void {
    const { node } = pair
    const peer = this.#peers.get(node)!
    peer.pair = null
    peer.dialer?.scheduleReconnect(error instanceof HeartbeatTimeoutError && pair.relay === null)
    const fields = { node, address: pair.remoteAddress }
    if (error?.cause === undefined && this.#listener.isShuttingDown?.(node) === true)
      this.#log.log('info', 'another broker shut down', fields)
    else logDisconnect(this.#log, 'lost the connection to another broker', fields, error)
    this.#markDisconnected(node, peer)
  }

  #getOrCreatePeer(node: number): Peer {
    let peer = this.#peers.get(node)
    if (peer === undefined) {
      peer = { pair: null, isConnected: false, dialer: null, incarnations: [] }
      this.#peers.set(node, peer)
    }
    return peer
  }

  /**
   * Replaces a peer's connection pair. A broker that reconnects has lost its old connections, even if this
   * side has not noticed.
   */
  #replacePair(peer: Peer, pair: ConnectionPair): void {
    peer.pair?.close()
    peer.pair = pair
    this.#markDisconnected(pair.node, peer)
  }

  #markDisconnected(node: number, peer: Peer): void {
    if (!peer.isConnected) return
    peer.isConnected = false
    this.#listener.onDisconnected(node)
  }

  readonly #tick = (): void => {
    this.#keepaliveTimer = null
    for (const { pair } of [...this.#peers.values()]) {
      if (pair === null) continue
      this.#keepaliveTimer ??= this.environment.setTimer(KEEPALIVE_INTERVAL_MS, this.#tick)
      pair.tick()
    }
  }
}
