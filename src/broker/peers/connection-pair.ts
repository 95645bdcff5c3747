import type { Environment } from '../../base/environment.ts'
import {
  APPLICATION_FRAME_KIND_MIN,
  FRAME_HEADER_BYTES_MAX,
  type Frame,
  FrameError,
  packr,
  TRANSPORT_FRAME_KINDS,
} from './frame.ts'
import type { FrameConnection, FrameHandler } from './frame-connection.ts'
import type { ChannelName, Hello } from './hello.ts'
import { type PeerRequestHandlers, PeerRequests } from './peer-requests.ts'

/** One of the two connections between cluster members: control or data. */
export type PeerChannel = Exclude<ChannelName, 'non-member'>

/** A channel rejects new frames once it has this many unsent bytes. */
const BUFFERED_BYTES_MAX = { control: 1024 * 1024, data: 8 * 1024 * 1024 } as const

/**
 * The limit on unsent bytes for traffic tunneled through a third broker. Tunnels have their own flow control,
 * so this only protects against a broker that ignores its window.
 */
const RELAYED_BYTES_MAX = 32 * 1024 * 1024

const OPEN_HEADER = packr.pack([])

/** The dependencies and event callbacks of a `ConnectionPair`. */
export interface ConnectionPairOwner {
  readonly environment: Environment
  readonly handlers: PeerRequestHandlers
  readonly frameBytesMax: number
  /** Called when both connections are established on both sides. */
  onOpened(pair: ConnectionPair): void
  onFrame(pair: ConnectionPair, frame: Frame): void
  /** Handles a frame of a connection that is tunneled through a third broker. */
  onRelayedFrame(pair: ConnectionPair, frame: Frame): void
  /** Called when a channel that rejected a frame can accept frames again. */
  onDrained(pair: ConnectionPair, channel: PeerChannel): void
  /** Called when both connections have closed, unless `close` closed them. */
  onEnded(pair: ConnectionPair, error: Error | null): void
}

/** The control and data connections to another broker. If either fails, both are closed. */
export class ConnectionPair {
  readonly node: number
  readonly remote: Hello
  isOpen = false
  readonly #owner: ConnectionPairOwner
  readonly #connections: Record<PeerChannel, FrameConnection | null> = { control: null, data: null }
  readonly #needsDrain = { control: false, data: false }
  #requests: PeerRequests | null = null
  #isEnded = false
  /** Whether the last tick sent a keepalive on both connections. */
  #hasSentKeepalives = false

  constructor(node: number, remote: Hello, owner: ConnectionPairOwner) {
    this.node = node
    this.remote = remote
    this.#owner = owner
  }

  /**
   * Returns whether a new inter-broker connection, identified by its handshake message, is the missing
   * control or data connection of this pair.
   */
  matches({ incarnation, pairId, channel }: Hello): boolean {
    const isFree = channel !== 'non-member' && this.#connections[channel] === null
    return (
      isFree && !this.#isEnded && incarnation === this.remote.incarnation && pairId === this.remote.pairId
    )
  }

  /** The peer's host:port on one of the connections. */
  get remoteAddress(): string {
    return this.#allConnections()[0]?.remoteAddress ?? ''
  }

  /** The number of calls of `tick` since the peer last sent anything on either connection. */
  get silentTicks(): number {
    return Math.min(...this.#allConnections().map(({ silentTicks }) => silentTicks))
  }

  /** The broker that forwards both connections; null if they are direct. */
  get relay(): number | null {
    return this.#connections.control?.relay ?? null
  }

  add(channel: PeerChannel, connection: FrameConnection): void {
    const { environment, handlers, frameBytesMax } = this.#owner
    this.#connections[channel] = connection
    connection.raiseFrameLimit(frameBytesMax)
    connection.handler = this.#createHandler(channel, connection)
    if (channel === 'control')
      this.#requests = new PeerRequests(connection, environment, handlers, this.node, this.remote.features)
  }

  /**
   * Opens the pair and notifies the peer. The dialing side calls this once both connections are established.
   */
  open(): void {
    for (const connection of this.#allConnections()) connection.send(TRANSPORT_FRAME_KINDS.open, OPEN_HEADER)
    this.#markOpen()
  }

  /**
   * Sends a frame. Returns false and retains nothing if the pair is not open or the channel is backed up. See
   * `PeerNetwork.send`.
   */
  send(
    channel: PeerChannel,
    kind: number,
    fields: readonly unknown[],
    bytes: readonly Buffer[],
    onReleased: (() => void) | null,
  ): boolean {
    const connection = this.#connections[channel]
    if (!this.isOpen || connection === null) return false
    if (connection.bufferedBytes >= BUFFERED_BYTES_MAX[channel]) {
      this.#needsDrain[channel] = true
      return false
    }
    const header = packr.pack(fields)
    if (header.length > FRAME_HEADER_BYTES_MAX) {
      // A frame may be lost only with its connection. Reconnecting resets the heartbeat state, which empties
      // its lists.
      const error = new Error(`an inter-broker message of ${header.length} bytes exceeds the size limit`)
      this.#owner.environment.defer(() => connection.onClose(error))
      return false
    }
    connection.send(kind, header, bytes, onReleased)
    return true
  }

  /**
   * Like `send`, for a frame of the kind `relayed`. It is accepted even when the channel rejects other
   * frames.
   */
  sendRelayed(
    channel: PeerChannel,
    fields: readonly unknown[],
    bytes: readonly Buffer[],
    onReleased: (() => void) | null,
  ): boolean {
    const connection = this.#connections[channel]
    if (!this.isOpen || connection === null || connection.isClosed) return false
    if (connection.bufferedBytes >= RELAYED_BYTES_MAX) return false
    connection.send(TRANSPORT_FRAME_KINDS.relayed, packr.pack(fields), bytes, onReleased)
    return true
  }

  /** The request/response layer on the control connection, or null if the pair is not open. */
  get requests(): PeerRequests | null {
    return this.isOpen ? this.#requests : null
  }

  /** Call once per second. A pair that carries nothing else sends keepalives only in every second tick. */
  tick(): void {
    const connections = this.#allConnections()
    const isIdle = connections.every((connection) => connection.isIdle)
    const skipsKeepalive = isIdle && this.#hasSentKeepalives
    this.#hasSentKeepalives = isIdle && !skipsKeepalive
    for (const connection of connections) if (!connection.isClosed) connection.tick(skipsKeepalive)
    this.#requests?.tick()
  }

  /** Closes both connections. Pending requests fail. */
  close(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.isOpen = false
    for (const connection of this.#allConnections()) connection.close()
    this.#requests?.close()
  }

  #allConnections(): FrameConnection[] {
    const { control, data } = this.#connections
    return [control, data].filter((connection) => connection !== null)
  }

  #createHandler(channel: PeerChannel, connection: FrameConnection): FrameHandler {
    return {
      onFrame: (frame) => this.#handleFrame(channel, frame),
      onWritten: () => {
        if (channel === 'control') this.#requests?.onWritten()
        if (!this.#needsDrain[channel] || connection.bufferedBytes > BUFFERED_BYTES_MAX[channel] / 2) return
        this.#needsDrain[channel] = false
        this.#owner.onDrained(this, channel)
      },
      onClosed: (error) => {
        if (this.#isEnded) return
        this.close()
        this.#owner.onEnded(this, error)
      },
    }
  }

  /**
   * Routes an incoming frame. Each connection starts with an `open` frame, so no other frame arrives before
   * both are established.
   */
  #handleFrame(channel: PeerChannel, frame: Frame): void {
    const { kind } = frame
    if (kind === TRANSPORT_FRAME_KINDS.open && this.#allConnections().length === 2) this.#markOpen()
    else if (!this.isOpen)
      throw new FrameError(
        `received an inter-broker frame of type ${kind} before both connections were established`,
      )
    else if (kind >= APPLICATION_FRAME_KIND_MIN) this.#owner.onFrame(this, frame)
    else if (kind === TRANSPORT_FRAME_KINDS.relayed) this.#owner.onRelayedFrame(this, frame)
    else if (channel === 'control' && kind >= TRANSPORT_FRAME_KINDS.request)
      this.#requests!.handleFrame(frame)
    else throw new FrameError(`unknown inter-broker frame type ${kind}`)
  }

  #markOpen(): void {
    if (this.isOpen) return
    this.isOpen = true
    this.#owner.onOpened(this)
  }
}
