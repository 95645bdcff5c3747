import type { Environment } from '../../base/environment.ts'
import { CONTROL_BYTES_MAX, FIRST_FREE_KIND, type Frame, FrameError, OWN_KINDS, packr } from './frame.ts'
import type { FrameConnection, FrameHandler } from './frame-connection.ts'
import type { ChannelName, Hello } from './hello.ts'
import { PeerRequests, type RequestHandlers } from './peer-requests.ts'

/** The connections of a pair of brokers. */
export type PairChannel = Exclude<ChannelName, 'guest'>

/** Unsent bytes of a channel above which nothing more is taken. */
const BUFFERED_BYTES_MAX = { control: 1024 * 1024, data: 8 * 1024 * 1024 } as const

/** Tunnels limit their own unsent bytes. This limit only protects against a broker that ignores its window. */
const RELAYED_BYTES_MAX = 32 * 1024 * 1024

const OPEN = packr.pack([])

/** Hears of one pair of connections. */
export interface PairOwner {
  readonly environment: Environment
  readonly handlers: RequestHandlers
  readonly frameBytesMax: number
  /** Both connections are there, on both sides. */
  opened(pair: PeerPair): void
  frame(pair: PeerPair, frame: Frame): void
  /** Handles a frame of the kind `relayed`. */
  relayed(pair: PeerPair, frame: Frame): void
  /** A channel that has refused a frame takes some again. */
  drained(pair: PeerPair, channel: PairChannel): void
  /** Both connections are closed. Not called after `close`. */
  ended(pair: PeerPair, error: Error | null): void
}

/** The two connections to another broker, which live and end together. */
export class PeerPair {
  readonly node: number
  readonly other: Hello
  isOpen = false
  readonly #owner: PairOwner
  readonly #connections: { control: FrameConnection | null; data: FrameConnection | null } = {
    control: null,
    data: null,
  }
  readonly #hasRefused = { control: false, data: false }
  #requests: PeerRequests | null = null
  #isEnded = false

  constructor(node: number, other: Hello, owner: PairOwner) {
    this.node = node
    this.other = other
    this.#owner = owner
  }

  /** Whether a connection of a process that says `hello` belongs to this pair. */
  isOf({ incarnation, link, channel }: Hello): boolean {
    const isFree = channel !== 'guest' && this.#connections[channel] === null
    return isFree && !this.#isEnded && incarnation === this.other.incarnation && link === this.other.link
  }

  /** The other side, as host:port of one of its connections. */
  get remoteAddress(): string {
    return this.#all()[0]?.remoteAddress ?? ''
  }

  /** The broker that forwards both connections; null if they are direct. */
  get relay(): number | null {
    return this.#connections.control?.relay ?? null
  }

  add(channel: PairChannel, connection: FrameConnection): void {
    const { environment, handlers, frameBytesMax } = this.#owner
    this.#connections[channel] = connection
    connection.widen(frameBytesMax)
    connection.handler = this.#handlerOf(channel, connection)
    if (channel === 'control') this.#requests = new PeerRequests(connection, environment, handlers, this.node)
  }

  /** Called by the side that has made both connections, once it has. */
  open(): void {
    for (const connection of this.#all()) connection.send(OWN_KINDS.open, OPEN)
    this.#opened()
  }

  /** False: the pair is not open or too much is unsent; nothing was kept. See PeerNetwork.send. */
  send(
    channel: PairChannel,
    kind: number,
    fields: readonly unknown[],
    bytes: readonly Buffer[],
    released: (() => void) | null,
  ): boolean {
    const connection = this.#connections[channel]
    if (!this.isOpen || connection === null) return false
    if (connection.bufferedBytes >= BUFFERED_BYTES_MAX[channel]) {
      this.#hasRefused[channel] = true
      return false
    }
    const control = packr.pack(fields)
    if (control.length > CONTROL_BYTES_MAX) {
      // A frame is lost only with its connection. The next connection restarts the heartbeats, which empties their lists.
      const error = new Error(`an inter-broker message of ${control.length} bytes exceeds the size limit`)
      this.#owner.environment.afterTurn(() => connection.closed(error))
      return false
    }
    connection.send(kind, control, bytes, released)
    return true
  }

  /** Like `send`, for a frame of the kind `relayed`. It is accepted even when the channel rejects other frames. */
  sendRelayed(
    channel: PairChannel,
    fields: readonly unknown[],
    bytes: readonly Buffer[],
    released: (() => void) | null,
  ): boolean {
    const connection = this.#connections[channel]
    if (!this.isOpen || connection === null || connection.isClosed) return false
    if (connection.bufferedBytes >= RELAYED_BYTES_MAX) return false
    connection.send(OWN_KINDS.relayed, packr.pack(fields), bytes, released)
    return true
  }

  /** The requests of this pair; null: it is not open. */
  get requests(): PeerRequests | null {
    return this.isOpen ? this.#requests : null
  }

  get bufferedBytes(): number {
    let sum = 0
    for (const connection of this.#all()) sum += connection.bufferedBytes
    return sum
  }

  pauseData(isPaused: boolean): void {
    this.#connections.data?.pause(isPaused)
  }

  beat(): void {
    for (const connection of this.#all()) if (!connection.isClosed) connection.beat()
  }

  /** Closes both connections. Requests that wait for an answer fail. */
  close(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.isOpen = false
    for (const connection of this.#all()) connection.close()
    this.#requests?.close()
  }

  #all(): FrameConnection[] {
    const { control, data } = this.#connections
    return [control, data].filter((connection) => connection !== null)
  }

  #handlerOf(channel: PairChannel, connection: FrameConnection): FrameHandler {
    return {
      frame: (frame) => this.#take(channel, frame),
      relieved: () => {
        if (channel === 'control') this.#requests?.relieved()
        if (!this.#hasRefused[channel] || connection.bufferedBytes > BUFFERED_BYTES_MAX[channel] / 2) return
        this.#hasRefused[channel] = false
        this.#owner.drained(this, channel)
      },
      closed: (error) => {
        if (this.#isEnded) return
        this.close()
        this.#owner.ended(this, error)
      },
    }
  }

  /** Each of both connections begins with `open`, so that no other frame comes before both are there. */
  #take(channel: PairChannel, frame: Frame): void {
    const { kind } = frame
    if (kind === OWN_KINDS.open && this.#all().length === 2) this.#opened()
    else if (!this.isOpen)
      throw new FrameError(
        `received an inter-broker frame of type ${kind} before both connections were established`,
      )
    else if (kind >= FIRST_FREE_KIND) this.#owner.frame(this, frame)
    else if (kind === OWN_KINDS.relayed) this.#owner.relayed(this, frame)
    else if (channel === 'control' && kind >= OWN_KINDS.request) this.#requests!.take(frame)
    else throw new FrameError(`unknown inter-broker frame type ${kind}`)
  }

  #opened(): void {
    if (this.isOpen) return
    this.isOpen = true
    this.#owner.opened(this)
  }
}
