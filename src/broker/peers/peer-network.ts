import { precondition } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import { ErrorBoundary, type ErrorBoundaryOptions } from '../../base/error-boundary.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { LogFields } from '../../base/logger.ts'
import type { NetworkConnection, NetworkListener } from '../../base/network.ts'
import type { PeerSchema } from '../../base/peer-schemas.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { Uuid } from '../../base/uuid.ts'
import { ConnectionPair, type PeerChannel } from './connection-pair.ts'
import {
  APPLICATION_FRAME_KIND_MIN,
  FRAME_HEADER_BYTES_MAX,
  FRAME_PREFIX_BYTES,
  type Frame,
} from './frame.ts'
import { type FrameConnection, HeartbeatTimeoutError } from './frame-connection.ts'
import { admissionErrorOf, duplicateNodeIdError, type Hello, type PeerContext } from './hello.ts'
import { NonMemberConnection, type NonMemberRequest, requestAsNonMember } from './non-member-connection.ts'
import { type DialerOwner, PeerDialer } from './peer-dialer.ts'
import { PeerHandshake } from './peer-handshake.ts'
import { PeerRejectedError } from './peer-rejected-error.ts'
import {
  PeerRequestError,
  type PeerRequestHandler,
  type PeerRoute,
  peerUnreachableError,
} from './peer-requests.ts'
import { RejectedConnectionLog } from './rejected-connection-log.ts'
import { RELAY_FEATURE, Relays } from './relays.ts'

/**
 * Limits pending handshakes, and separately non-member connections. At the limit, the oldest handshake is
 * aborted or the new non-member is rejected.
 */
const NON_MEMBER_CONNECTIONS_MAX = 64
const PAYLOAD_BYTES_MAX = 16 * 1024 * 1024

const NO_PIECES: readonly Buffer[] = []
const KEEPALIVE_INTERVAL_MS = 1000
/** The number of process incarnations remembered per broker, in order to reject superseded ones. */
const INCARNATIONS_MAX = 20

/**
 * Receives frames and connection events from other brokers. `PeerNetwork` methods never call it
 * synchronously, except that `removePeer` calls `onDisconnected`.
 */
interface PeerListener {
  /**
   * Called when both connections to `node` are established. Unacknowledged messages on earlier connections
   * may have been lost.
   */
  onConnected(node: number): void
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
  /** Connects and reconnects to the other broker. Null if that broker opens the connections. */
  dialer: PeerDialer | null
  /** The process incarnations that have connected with this node id, oldest first. */
  incarnations: readonly Uuid[]
}

interface PeerNetworkOptions extends PeerContext, ErrorBoundaryOptions {
  /** The address of the inter-broker listener. Port 0 selects any free port. */
  readonly host: string
  readonly port: number
  readonly listener: PeerListener
  /**
   * The maximum payload of an incoming frame. It must be at least what the other brokers send. Default: 16
   * MiB.
   */
  readonly payloadBytesMax?: number | undefined
}

/**
 * The inter-broker transport. Each two brokers share a control and a data connection, which the broker with
 * the higher node id opens. Frames on one channel arrive intact, in order and once, or else both connections
 * close.
 *
 * This layer does not encrypt. If a secret is set, only peers that know it can connect. If the link between
 * two brokers is down, their connections run through a third broker (see `Relays`).
 */
export class PeerNetwork {
  /** The identity and credentials with which this broker connects to others. */
  readonly context: PeerContext
  readonly #owner: DialerOwner
  readonly #listener: PeerListener
  readonly #peers = new Map<number, Peer>()
  readonly #removed = new Set<number>()
  readonly #keepalive: PeriodicTask
  #lastPairId = 0
  readonly #errorBoundary: ErrorBoundary
  readonly #log: LogThrottle
  readonly #rejectionLog: RejectedConnectionLog
  readonly #handlers = new Map<string, PeerRoute>()
  readonly #nonMemberHandlers = new Map<string, PeerRoute>()
  readonly #handshakes = new Set<PeerHandshake>()
  readonly #nonMembers = new Set<NonMemberConnection>()
  #server: NetworkListener | null = null
  #isClosed = false

  private constructor(options: PeerNetworkOptions) {
    const { environment, logger, listener, payloadBytesMax = PAYLOAD_BYTES_MAX } = options
    this.context = options
    this.#listener = listener
    this.#log = new LogThrottle(logger, environment)
    this.#errorBoundary = ErrorBoundary.of(options)
    this.#rejectionLog = new RejectedConnectionLog(this.#log, environment)
    this.#keepalive = new PeriodicTask(environment, KEEPALIVE_INTERVAL_MS, () => this.#tick())
    const relays = new Relays({
      environment,
      nodeId: options.identity.nodeId,
      relayPairOf: (node) => this.#relayPairOf(node),
      accept: (wire) => this.#accept(wire),
    })
    this.#owner = {
      environment,
      relays,
      handlers: { byName: this.#handlers, onError: this.#logHandlerError },
      frameBytesMax: FRAME_PREFIX_BYTES + FRAME_HEADER_BYTES_MAX + payloadBytesMax,
      context: options,
      relaysTo: (node) =>
        [...this.#peers.keys()].filter((id) => id !== node && this.#relayPairOf(id) !== null),
      nextPairId: () => ++this.#lastPairId,
      onPairCreated: (pair) => this.#replacePair(this.#getOrCreatePeer(pair.node), pair),
      onConnectFailed: (node, address, error) => {
        this.#onHandshakeFailed(error)
        const level = error instanceof PeerRejectedError ? 'warn' : 'info'
        this.#log.log(level, 'failed to connect to another broker', { node, address, reason: error.message })
      },
      onOpened: (pair) => this.#onOpened(pair),
      onFrame: ({ node }, frame) => listener.onFrame(node, frame),
      onRelayedFrame: (pair, frame) => relays.handleFrame(pair, frame),
      onDrained: ({ node }, channel) => listener.onDrained(node, channel),
      onEnded: (pair, error) => this.#onEnded(pair, error),
    }
  }

  /** Starts listening for other brokers. Rejects if the address cannot be bound. */
  static async open(options: PeerNetworkOptions): Promise<PeerNetwork> {
    const peers = new PeerNetwork(options)
    const { network, host, port } = options
    peers.#server = await network.listen(host, port, (wire) =>
      peers.#errorBoundary.run(wire, () => peers.#accept(wire)),
    )
    return peers
  }

  get port(): number {
    return this.#server!.port
  }

  /** Closes all connections without notifying the `PeerListener`. Pending requests fail. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#keepalive.close()
    for (const { dialer, pair } of this.#peers.values()) {
      dialer?.stop()
      pair?.close()
    }
    this.#peers.clear()
    for (const handshake of [...this.#handshakes]) handshake.abort(new Error('the broker is shutting down'))
    for (const nonMember of [...this.#nonMembers]) nonMember.close()
    await this.#server?.close()
  }

  /**
   * Keeps a connection to `node`, reconnecting as needed, until `removePeer`. Call again to update the
   * address.
   */
  addPeer(node: number, host: string, port: number): void {
    precondition(!this.#isClosed, 'a stopped broker must not connect to other brokers')
    const { nodeId } = this.context.identity
    precondition(
      nodeId !== null && nodeId !== node,
      'a broker must have a node id, different from that of the broker it connects to',
    )
    this.#removed.delete(node)
    const peer = this.#getOrCreatePeer(node)
    if (nodeId < node) return
    if (peer.dialer === null) peer.dialer = new PeerDialer(node, host, port, this.#owner)
    else peer.dialer.updateAddress(host, port)
  }

  /** Closes the connections to `node`, and rejects new ones until `addPeer` is called for it again. */
  removePeer(node: number): void {
    this.#removed.add(node)
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    this.#peers.delete(node)
    peer.dialer?.stop()
    peer.pair?.close()
    if (peer.isConnected) this.#listener.onDisconnected(node)
  }

  /** Closes the connections to brokers whose release or data directory is now known to be too old. */
  revalidatePeers(): void {
    for (const peer of this.#peers.values()) {
      const { pair, dialer } = peer
      if (pair === null || admissionErrorOf(this.context, pair.remote) === null) continue
      pair.close()
      peer.pair = null
      dialer?.scheduleReconnect()
      this.#markDisconnected(pair.node, peer)
    }
  }

  isConnected(node: number): boolean {
    return this.#peers.get(node)?.isConnected ?? false
  }

  /** Returns a lower bound on the time since `node` last sent anything, or Infinity if it is not connected. */
  silentMsOf(node: number): number {
    if (!this.isConnected(node)) return Number.POSITIVE_INFINITY
    return Math.max(0, (this.#pairOf(node)?.silentTicks ?? 0) - 1) * KEEPALIVE_INTERVAL_MS
  }

  /** Whether `node` is connected through a third broker, because the direct connection failed. */
  isRelayed(node: number): boolean {
    return this.isConnected(node) && this.#pairOf(node)?.relay !== null
  }

  /** The number of brokers that are connected through a relay. */
  get relayedCount(): number {
    return [...this.#peers.values()].filter(({ pair }) => pair?.isOpen && pair.relay !== null).length
  }

  /** Returns the data directory id of `node`, or null if that broker is not connected. */
  directoryOf(node: number): Uuid | null {
    return this.isConnected(node) ? (this.#pairOf(node)?.remote.directoryId ?? null) : null
  }

  /**
   * Sends a frame with plain-data `fields` and the concatenation of `bytes` as its payload. `kind` must be at
   * least APPLICATION_FRAME_KIND_MIN. An accepted frame is lost only if the connection is lost.
   *
   * Returns false and retains nothing if `node` is not connected or the channel's backlog has reached 8 MiB
   * (data) or 1 MiB (control). Otherwise `bytes` are borrowed until `onReleased`, which is called once,
   * asynchronously.
   */
  send(
    node: number,
    channel: PeerChannel,
    kind: number,
    fields: readonly unknown[],
    bytes: readonly Buffer[] = NO_PIECES,
    onReleased: (() => void) | null = null,
  ): boolean {
    precondition(
      kind >= APPLICATION_FRAME_KIND_MIN && kind < 256,
      'an inter-broker frame type must be in the unreserved range',
    )
    return this.#pairOf(node)?.send(channel, kind, fields, bytes, onReleased) ?? false
  }

  /**
   * Calls the request handler `name` on `node` and resolves with its response. Rejects with a
   * PeerRequestError. `client` names the queue of a forwarded request (see `PeerRequests`).
   */
  request(
    node: number,
    name: string,
    body: unknown,
    timeoutMs: number,
    client?: string,
    isAbandoned?: () => boolean,
  ): Promise<unknown> {
    const requests = this.#pairOf(node)?.requests ?? null
    return requests === null
      ? Promise.reject(peerUnreachableError(name))
      : requests.request(name, body, timeoutMs, client, isAbandoned)
  }

  /** Sends one request to a broker known only by its address, for example to join its cluster. */
  requestAsNonMember(request: NonMemberRequest): Promise<unknown> {
    return requestAsNonMember(this.context, request)
  }

  /**
   * Registers the handler for `name` requests from cluster members. Bodies that do not match `schema` are
   * rejected.
   */
  serve<Body>(name: string, schema: PeerSchema<Body>, handler: PeerRequestHandler<Body>): void {
    this.#handlers.set(name, { schema, handler } as PeerRoute)
  }

  /** Registers the handler for `name` requests on non-member connections only. */
  serveNonMembers<Body>(name: string, schema: PeerSchema<Body>, handler: PeerRequestHandler<Body>): void {
    this.#nonMemberHandlers.set(name, { schema, handler } as PeerRoute)
  }

  #accept(wire: NetworkConnection): void {
    if (this.#isClosed) {
      wire.destroy()
      return
    }
    for (const oldest of this.#handshakes) {
      if (this.#handshakes.size < NON_MEMBER_CONNECTIONS_MAX) break
      oldest.abort(new Error('too many inter-broker connections are waiting to complete their handshake'))
    }
    const handshake = new PeerHandshake(wire, {
      context: this.context,
      purpose: null,
      validate: (remote) => this.#validatePeer(remote),
      onComplete: (connection, remote) => {
        this.#handshakes.delete(handshake)
        this.#admit(connection, remote)
      },
      onFailed: (error) => {
        this.#handshakes.delete(handshake)
        this.#onHandshakeFailed(error)
        // A broker that dialed itself also gets the error on the dialing side, which knows whether that is a
        // mistake.
        const isSelfConnection =
          error instanceof PeerRejectedError && error.rejection === 'connected-to-itself'
        if (!this.#isClosed && !isSelfConnection)
          this.#rejectionLog.record(handshake.remoteAddress, error.message)
      },
    })
    this.#handshakes.add(handshake)
  }

  /** Throws a PeerRejectedError if the authenticated peer `remote` must not connect. */
  #validatePeer(remote: Hello): void {
    const { channel } = remote
    if (channel === 'non-member') {
      if (this.#nonMembers.size < NON_MEMBER_CONNECTIONS_MAX) return
      throw new PeerRejectedError(
        'too-many-non-members',
        'the broker has too many connections from brokers that are joining; try again later',
      )
    }
    const { nodeId, incarnation, pairId } = remote
    const localNodeId = this.context.identity.nodeId
    if (this.#removed.has(nodeId!))
      throw new PeerRejectedError('removed', `node ${nodeId} was removed from the cluster`)
    if (nodeId! < localNodeId!)
      throw new PeerRejectedError(
        'wrong-direction',
        `node ${nodeId} must wait for node ${localNodeId} to open the connection between the two brokers`,
      )
    const error = admissionErrorOf(this.context, remote)
    if (error !== null) throw error
    const peer = this.#peers.get(nodeId!)
    // Only a connected process keeps others out, so one that has exited leaves no trace.
    if (!peer?.pair) return
    const previous = peer.pair.remote
    if (previous.directoryId !== remote.directoryId) throw duplicateNodeIdError(previous, remote)
    if (peer.incarnations.slice(0, -1).includes(incarnation))
      throw new PeerRejectedError(
        'outdated',
        `a newer process is running as node ${nodeId}, with the same data directory or a copy of it: stop one of the two processes`,
      )
    if (previous.incarnation === incarnation && pairId < previous.pairId)
      throw new PeerRejectedError(
        'outdated',
        `node ${nodeId} has already opened a newer connection to this broker`,
      )
  }

  #admit(connection: FrameConnection, remote: Hello): void {
    const { channel } = remote
    if (channel !== 'non-member') {
      const node = remote.nodeId!
      const peer = this.#getOrCreatePeer(node)
      const others = peer.incarnations.filter((incarnation) => incarnation !== remote.incarnation)
      peer.incarnations = [...others, remote.incarnation].slice(-INCARNATIONS_MAX)
      if (!peer.pair?.matches(remote)) this.#replacePair(peer, new ConnectionPair(node, remote, this.#owner))
      peer.pair!.add(channel, connection)
      return
    }
    const { environment } = this.context
    const handlers = { byName: this.#nonMemberHandlers, onError: this.#logHandlerError }
    const nonMember = new NonMemberConnection(connection, environment, handlers, (error) => {
      this.#nonMembers.delete(nonMember)
      const fields = { address: connection.remoteAddress }
      // The other side closes without reading to the end, which can reset the connection.
      if (error !== null && (error as NodeJS.ErrnoException).code !== 'ECONNRESET')
        this.#logDisconnect(
          'lost a temporary connection from another broker, such as one that is joining the cluster',
          fields,
          error,
        )
    })
    this.#nonMembers.add(nonMember)
  }

  /** Notifies the listener if a handshake failed because a release is too old. */
  #onHandshakeFailed(error: Error): void {
    if (error.cause !== undefined)
      this.#errorBoundary.report(error.cause, 'internal error in a handshake with another broker')
    if (error instanceof PeerRejectedError && error.rejection === 'release-too-old')
      this.#listener.onReleaseRejected?.()
  }

  /** Returns the connection pair to `node`, which may not be open yet, or null if there is none. */
  #pairOf(node: number): ConnectionPair | null {
    return this.#peers.get(node)?.pair ?? null
  }

  /** Returns the open connection pair to `node` if it can carry tunnels, or else null. */
  #relayPairOf(node: number): ConnectionPair | null {
    const pair = this.#pairOf(node)
    return pair?.isOpen && pair.relay === null && pair.remote.features.includes(RELAY_FEATURE) ? pair : null
  }

  #onOpened(pair: ConnectionPair): void {
    const { node } = pair
    const peer = this.#peers.get(node)!
    peer.isConnected = true
    this.#keepalive.start()
    if (pair.relay === null) this.#log.log('info', 'connected to another broker', { node })
    else
      this.#log.log(
        'warn',
        'connected to another broker through a relay because the direct connection failed; check the network between the two brokers',
        { node, relay: pair.relay },
      )
    this.#listener.onConnected(node)
  }

  #onEnded(pair: ConnectionPair, error: Error | null): void {
    const { node } = pair
    const peer = this.#peers.get(node)!
    peer.pair = null
    peer.dialer?.scheduleReconnect(error instanceof HeartbeatTimeoutError && pair.relay === null)
    const fields = { node, address: pair.remoteAddress }
    if (error?.cause === undefined && this.#listener.isShuttingDown?.(node) === true)
      this.#log.log('info', 'another broker shut down', fields)
    else this.#logDisconnect('lost the connection to another broker', fields, error)
    this.#markDisconnected(node, peer)
  }

  #getOrCreatePeer(node: number): Peer {
    const create = (): Peer => ({ pair: null, isConnected: false, dialer: null, incarnations: [] })
    return getOrCreate(this.#peers, node, create)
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

  #tick(): void {
    const peers = [...this.#peers.values()]
    if (peers.every(({ pair }) => pair === null)) this.#keepalive.stop()
    for (const { pair } of peers) pair?.tick()
  }

  /**
   * Logs why an inter-broker connection closed. An error with a `cause` is an internal error of this broker
   * and is logged with its stack.
   */
  #logDisconnect(message: string, fields: LogFields, error: Error | null): void {
    if (error?.cause === undefined)
      this.#log.log('warn', message, { ...fields, reason: error?.message ?? 'closed by the other side' })
    else this.#errorBoundary.report(error.cause, message, fields)
  }

  readonly #logHandlerError = (request: string, error: unknown): void => {
    this.#errorBoundary.report(error, 'internal error while handling a request from another broker', {
      request,
    })
  }
}

/** Like `PeerNetwork.request`, but resolves to undefined if the request fails or is rejected. */
export function tryRequest(
  peers: Pick<PeerNetwork, 'request'>,
  ...request: Parameters<PeerNetwork['request']>
): Promise<unknown> {
  return peers.request(...request).catch((error: unknown) => {
    if (!(error instanceof PeerRequestError)) throw error
  })
}
