import { assert } from '../../base/assert.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { faultFields, type Logger } from '../../base/logger.ts'
import type { NetworkListener, Wire } from '../../base/network.ts'
import type { Uuid } from '../../base/uuid.ts'
import { CONTROL_BYTES_MAX, FIRST_FREE_KIND, HEAD_BYTES } from './frame.ts'
import type { FrameConnection } from './frame-connection.ts'
import { GuestConnection, type GuestRequest, requestAsGuest } from './guest.ts'
import { Handshake } from './handshake.ts'
import type { Hello } from './hello.ts'
import type { PairChannel } from './peer-pair.ts'
import { type RequestHandler, type ServedRequest, servedRequest, unreachable } from './peer-requests.ts'
import type { PeerSetting } from './peer-setting.ts'
import { type PeerListener, PeerTable } from './peer-table.ts'
import { PeerRefusedError } from './refusal.ts'
import { RefusedConnections } from './refused-connections.ts'
import type { Shape } from './shapes.ts'
import { tellEnd } from './tell-end.ts'

/** Connections that have not introduced themselves, and guests. Of more the oldest is closed. */
const STRANGERS_MAX = 64
const FRAME_BYTES_MAX = 16 * 1024 * 1024

const NO_PIECES: readonly Buffer[] = []

interface PeerNetworkOptions extends PeerSetting {
  readonly logger: Logger
  /** Where other brokers find this one; port 0: any free one. */
  readonly host: string
  readonly port: number
  readonly listener: PeerListener
  /** The most raw bytes of a frame; 16 MiB unless it is said. All brokers need the same, or more than the others send. */
  readonly rawBytesMax?: number | undefined
}

/**
 * The connections of one broker to all others of its cluster: a pair for each, control and data, made by the broker with the larger
 * number. Frames of one channel arrive in order, whole and once, or both connections are lost. Nothing is encrypted; with a secret
 * nobody gets in who does not know it. If the link between two brokers is down, their pair runs through a third broker (see Relays).
 */
export class PeerNetwork {
  readonly #table: PeerTable
  readonly #log: LogThrottle
  readonly #refused: RefusedConnections
  readonly #handlers = new Map<string, ServedRequest>()
  readonly #guestHandlers = new Map<string, ServedRequest>()
  readonly #newcomers = new Set<Handshake>()
  readonly #guests = new Set<GuestConnection>()
  #server: NetworkListener | null = null
  #isClosed = false

  private constructor(options: PeerNetworkOptions) {
    const { network, environment, identity, secret, featuresFault, logger, listener, rawBytesMax } = options
    const frameBytesMax = HEAD_BYTES + CONTROL_BYTES_MAX + (rawBytesMax ?? FRAME_BYTES_MAX)
    const setting = { network, environment, identity, secret, featuresFault }
    const handlers = { byName: this.#handlers, faulted: this.#faulted }
    this.#log = new LogThrottle(logger, environment)
    this.#refused = new RefusedConnections(this.#log, environment)
    this.#table = new PeerTable(setting, handlers, frameBytesMax, listener, this.#log, (wire) =>
      this.#accept(wire),
    )
  }

  /** Listens for other brokers. Rejects where the address cannot be had. */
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
  get setting(): PeerSetting {
    return this.#table.setting
  }

  /** Closes all connections; the listener is told of none. Requests fail. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#table.close()
    for (const newcomer of [...this.#newcomers]) newcomer.give(new Error('the broker is shutting down'))
    for (const guest of [...this.#guests]) guest.close()
    await this.#server?.close()
  }

  /** This broker has become a member of a cluster: only now it may meet others. */
  join(clusterId: string, nodeId: number): void {
    this.#table.join(clusterId, nodeId)
  }

  /** Stays connected to `node` until `forget`, as far as that is possible. Where its address is new, it is looked for there. */
  meet(node: number, host: string, port: number): void {
    assert(!this.#isClosed, 'a stopped broker must not connect to other brokers')
    this.#table.meet(node, host, port)
  }

  /** Closes the connections to `node`, and refuses it until it is met again. */
  forget(node: number): void {
    this.#table.forget(node)
  }

  /** Closes the connections to brokers that `featuresFault` finds wanting by now. */
  judgeAgain(): void {
    this.#table.judgeAgain()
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

  /** The data directory of a broker that is connected; null: it is not. */
  directoryOf(node: number): Uuid | null {
    return this.isConnected(node) ? (this.#table.pairOf(node)?.other.directoryId ?? null) : null
  }

  /** Bytes for `node` that the kernel has not taken. */
  bufferedBytes(node: number): number {
    return this.#table.pairOf(node)?.bufferedBytes ?? 0
  }

  /**
   * Sends a frame of a kind from FIRST_FREE_KIND on: plain data, and bytes as they are, one piece behind the other. False: there is no
   * connection, or over 8 MiB of data (1 MiB of control) wait to be sent, and nothing was kept. What is sent may be lost, but only
   * with the connection. `bytes` are borrowed until `released`, which is called once, later, and not where this returns false.
   */
  send(
    node: number,
    channel: PairChannel,
    kind: number,
    fields: readonly unknown[],
    bytes: readonly Buffer[] = NO_PIECES,
    released: (() => void) | null = null,
  ): boolean {
    assert(
      kind >= FIRST_FREE_KIND && kind < 256,
      'an inter-broker frame type must be in the unreserved range',
    )
    return this.#table.pairOf(node)?.send(channel, kind, fields, bytes, released) ?? false
  }

  /**
   * Reads no more data from `node`, or reads on: it is held up when the kernel's buffers are full. Its control goes on. A new
   * connection reads.
   */
  pauseData(node: number, isPaused: boolean): void {
    this.#table.pairOf(node)?.pauseData(isPaused)
  }

  /** Asks `node`, whose handler of that name answers (see RequestHandler). Rejects with a PeerRequestError. `client`: see `PeerRequests`. */
  request(node: number, name: string, body: unknown, timeoutMs: number, client?: string): Promise<unknown> {
    const requests = this.#table.pairOf(node)?.requests ?? null
    return requests === null ? Promise.reject(unreachable(name)) : requests.ask(name, body, timeoutMs, client)
  }

  /** Asks a broker of which nothing but its address is known: to become a member of its cluster. See requestAsGuest. */
  requestAsGuest(request: GuestRequest): Promise<unknown> {
    return requestAsGuest(this.#table.setting, request)
  }

  /** Answers the requests of that name of members, as far as they are of this shape. */
  serve<Body>(name: string, shape: Shape<Body>, handler: RequestHandler<Body>): void {
    this.#handlers.set(name, servedRequest(shape, handler))
  }

  /** Answers the requests of that name of guests, and of nobody else. */
  serveGuests<Body>(name: string, shape: Shape<Body>, handler: RequestHandler<Body>): void {
    this.#guestHandlers.set(name, servedRequest(shape, handler))
  }

  #accept(wire: Wire): void {
    const { environment, identity, secret } = this.#table.setting
    if (this.#isClosed) {
      wire.destroy()
      return
    }
    for (const oldest of this.#newcomers) {
      if (this.#newcomers.size < STRANGERS_MAX) break
      oldest.give(new Error('too many inter-broker connections are waiting to complete their handshake'))
    }
    const newcomer = new Handshake(wire, {
      environment,
      secret,
      own: identity,
      purpose: null,
      judge: (other) => this.#judge(other),
      agreed: (connection, other) => {
        this.#newcomers.delete(newcomer)
        this.#admit(connection, other)
      },
      failed: (error) => {
        this.#newcomers.delete(newcomer)
        this.#table.failed(error)
        // Whoever has called itself hears of it at the other end: there it is known whether that is wrong.
        const isOwn = error instanceof PeerRefusedError && error.refusal === 'connected-to-itself'
        if (!this.#isClosed && !isOwn) this.#refused.tell(newcomer.remoteAddress, error.message)
      },
    })
    this.#newcomers.add(newcomer)
  }

  /** Throws a PeerRefusedError where `other`, which has proved itself, is not to be connected. */
  #judge(other: Hello): void {
    const { channel } = other
    if (channel === 'guest') {
      if (this.#guests.size < STRANGERS_MAX) return
      throw new PeerRefusedError(
        'too-many-guests',
        'the broker has too many connections from brokers that are joining; try again later',
      )
    }
    this.#table.judge(other)
  }

  #admit(connection: FrameConnection, other: Hello): void {
    const { channel } = other
    if (channel !== 'guest') {
      this.#table.admit(connection, channel, other)
      return
    }
    const { environment } = this.#table
    const handlers = { byName: this.#guestHandlers, faulted: this.#faulted }
    const guest = new GuestConnection(connection, environment, handlers, (error) => {
      this.#guests.delete(guest)
      const fields = { address: connection.remoteAddress }
      if (error !== null)
        tellEnd(
          this.#log,
          'lost a temporary connection from another broker, such as one that is joining the cluster',
          fields,
          error,
        )
    })
    this.#guests.add(guest)
  }

  readonly #faulted = (request: string, error: unknown): void => {
    this.#log.log('error', 'internal error while handling a request from another broker', {
      request,
      ...faultFields(error),
    })
  }
}
