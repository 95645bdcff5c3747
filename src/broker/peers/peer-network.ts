import { assert } from '../../base/assert.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { errorFields, type Logger } from '../../base/logger.ts'
import type { NetworkConnection, NetworkListener } from '../../base/network.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { PeerChannel } from './connection-pair.ts'
import { APPLICATION_FRAME_KIND_MIN, FRAME_HEADER_BYTES_MAX, FRAME_PREFIX_BYTES } from './frame.ts'
import type { FrameConnection } from './frame-connection.ts'
import type { Hello } from './hello.ts'
import { logDisconnect } from './log-disconnect.ts'
import { NonMemberConnection, type NonMemberRequest, requestAsNonMember } from './non-member-connection.ts'
import type { PeerContext } from './peer-context.ts'
import { PeerHandshake } from './peer-handshake.ts'
import { PeerRejectedError } from './peer-rejected-error.ts'
import {
  createPeerRoute,
  type PeerRequestHandler,
  type PeerRoute,
  peerUnreachableError,
} from './peer-requests.ts'
import { type PeerListener, PeerTable } from './peer-table.ts'
import { RejectedConnectionLog } from './rejected-connection-log.ts'
import type { PeerSchema } from './schemas.ts'

/**
 * Limits pending handshakes, and separately non-member connections. At the limit, the oldest handshake is
 * aborted or the new non-member is rejected.
 */
const NON_MEMBER_CONNECTIONS_MAX = 64
const PAYLOAD_BYTES_MAX = 16 * 1024 * 1024

const NO_PIECES: readonly Buffer[] = []

interface PeerNetworkOptions extends PeerContext {
  readonly logger: Logger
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
  readonly #table: PeerTable
  readonly #log: LogThrottle
  readonly #rejectionLog: RejectedConnectionLog
  readonly #handlers = new Map<string, PeerRoute>()
  readonly #nonMemberHandlers = new Map<string, PeerRoute>()
  readonly #handshakes = new Set<PeerHandshake>()
  readonly #nonMembers = new Set<NonMemberConnection>()
  #server: NetworkListener | null = null
  #isClosed = false

  private constructor(options: PeerNetworkOptions) {
    const { network, environment, identity, secret, validateFeatures, logger, listener, payloadBytesMax } =
      options
    const frameBytesMax = FRAME_PREFIX_BYTES + FRAME_HEADER_BYTES_MAX + (payloadBytesMax ?? PAYLOAD_BYTES_MAX)
    const context = { network, environment, identity, secret, validateFeatures }
    const handlers = { byName: this.#handlers, onError: this.#logHandlerError }
    this.#log = new LogThrottle(logger, environment)
    this.#rejectionLog = new RejectedConnectionLog(this.#log, environment)
    this.#table = new PeerTable(context, handlers, frameBytesMax, listener, this.#log, (wire) =>
      this.#accept(wire),
    )
  }

  /** Starts listening for other brokers. Rejects if the address cannot be bound. */
  static async open(options: PeerNetworkOptions): Promise<PeerNetwork> {
    const peers = new PeerNetwork(options)
    const { network, host, port } = options
    peers.#server = await network.listen(host, port, (wire) => peers.#accept(wire))
    return peers
  }

  get port(): number {
    return this.#server!.port
  }

  /** The identity and credentials with which this broker connects to others. */
  get context(): PeerContext {
    return this.#table.context
  }

  /** Closes all connections without notifying the `PeerListener`. Pending requests fail. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#table.close()
    for (const handshake of [...this.#handshakes]) handshake.abort(new Error('the broker is shutting down'))
    for (const nonMember of [...this.#nonMembers]) nonMember.close()
    await this.#server?.close()
  }

  /** Sets this broker's identity once it has joined a cluster. `addPeer` requires that identity. */
  join(clusterId: string, nodeId: number): void {
    this.#table.join(clusterId, nodeId)
  }

  /**
   * Keeps a connection to `node`, reconnecting as needed, until `removePeer`. Call again to update the
   * address.
   */
  addPeer(node: number, host: string, port: number): void {
    assert(!this.#isClosed, 'a stopped broker must not connect to other brokers')
    this.#table.addPeer(node, host, port)
  }

  /** Closes the connections to `node`, and rejects new ones until `addPeer` is called for it again. */
  removePeer(node: number): void {
    this.#table.removePeer(node)
  }

  /** Closes the connections to brokers that no longer pass `validateFeatures`. */
  revalidatePeers(): void {
    this.#table.revalidatePeers()
  }

  isConnected(node: number): boolean {
    return this.#table.isConnected(node)
  }

  /** Whether `node` is connected through a third broker, because the direct connection failed. */
  isRelayed(node: number): boolean {
    return this.isConnected(node) && this.#table.pairOf(node)?.relay !== null
  }

  /** The number of brokers that are connected through a relay. */
  get relayedCount(): number {
    return this.#table.relayedCount
  }

  /** Returns the data directory id of `node`, or null if that broker is not connected. */
  directoryOf(node: number): Uuid | null {
    return this.isConnected(node) ? (this.#table.pairOf(node)?.remote.directoryId ?? null) : null
  }

  /** Returns the bytes queued for `node` that the kernel has not accepted yet. */
  bufferedBytes(node: number): number {
    return this.#table.pairOf(node)?.bufferedBytes ?? 0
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
    assert(
      kind >= APPLICATION_FRAME_KIND_MIN && kind < 256,
      'an inter-broker frame type must be in the unreserved range',
    )
    return this.#table.pairOf(node)?.send(channel, kind, fields, bytes, onReleased) ?? false
  }

  /**
   * Pauses or resumes reading the data channel from `node`, to apply TCP backpressure. The control channel is
   * unaffected. A new connection starts unpaused.
   */
  pauseData(node: number, isPaused: boolean): void {
    this.#table.pairOf(node)?.pauseData(isPaused)
  }

  /**
   * Calls the request handler `name` on `node` and resolves with its response. Rejects with a
   * PeerRequestError. `client` names the queue of a forwarded request (see `PeerRequests`).
   */
  request(node: number, name: string, body: unknown, timeoutMs: number, client?: string): Promise<unknown> {
    const requests = this.#table.pairOf(node)?.requests ?? null
    return requests === null
      ? Promise.reject(peerUnreachableError(name))
      : requests.request(name, body, timeoutMs, client)
  }

  /** Sends one request to a broker known only by its address, for example to join its cluster. */
  requestAsNonMember(request: NonMemberRequest): Promise<unknown> {
    return requestAsNonMember(this.#table.context, request)
  }

  /**
   * Registers the handler for `name` requests from cluster members. Bodies that do not match `schema` are
   * rejected.
   */
  serve<Body>(name: string, schema: PeerSchema<Body>, handler: PeerRequestHandler<Body>): void {
    this.#handlers.set(name, createPeerRoute(schema, handler))
  }

  /** Registers the handler for `name` requests on non-member connections only. */
  serveNonMembers<Body>(name: string, schema: PeerSchema<Body>, handler: PeerRequestHandler<Body>): void {
    this.#nonMemberHandlers.set(name, createPeerRoute(schema, handler))
  }

  #accept(wire: NetworkConnection): void {
    const { environment, identity, secret } = this.#table.context
    if (this.#isClosed) {
      wire.destroy()
      return
    }
    for (const oldest of this.#handshakes) {
      if (this.#handshakes.size < NON_MEMBER_CONNECTIONS_MAX) break
      oldest.abort(new Error('too many inter-broker connections are waiting to complete their handshake'))
    }
    const handshake = new PeerHandshake(wire, {
      environment,
      secret,
      local: identity,
      purpose: null,
      validate: (remote) => this.#validatePeer(remote),
      onComplete: (connection, remote) => {
        this.#handshakes.delete(handshake)
        this.#admit(connection, remote)
      },
      onFailed: (error) => {
        this.#handshakes.delete(handshake)
        this.#table.onHandshakeFailed(error)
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
    this.#table.validatePeer(remote)
  }

  #admit(connection: FrameConnection, remote: Hello): void {
    const { channel } = remote
    if (channel !== 'non-member') {
      this.#table.admit(connection, channel, remote)
      return
    }
    const { environment } = this.#table
    const handlers = { byName: this.#nonMemberHandlers, onError: this.#logHandlerError }
    const nonMember = new NonMemberConnection(connection, environment, handlers, (error) => {
      this.#nonMembers.delete(nonMember)
      const fields = { address: connection.remoteAddress }
      if (error !== null)
        logDisconnect(
          this.#log,
          'lost a temporary connection from another broker, such as one that is joining the cluster',
          fields,
          error,
        )
    })
    this.#nonMembers.add(nonMember)
  }

  readonly #logHandlerError = (request: string, error: unknown): void => {
    this.#log.log('error', 'internal error while handling a request from another broker', {
      request,
      ...errorFields(error),
    })
  }
}
