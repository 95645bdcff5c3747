import { backoffMs } from '../../base/backoff.ts'
import type { Timer } from '../../base/environment.ts'
import type { NetworkConnection } from '../../base/network.ts'
import { ConnectionPair, type ConnectionPairOwner, type PeerChannel } from './connection-pair.ts'
import type { FrameConnection } from './frame-connection.ts'
import { admissionErrorOf, type ConnectionPurpose, type Hello, type PeerContext } from './hello.ts'
import { PeerHandshake } from './peer-handshake.ts'
import { PeerRejectedError } from './peer-rejected-error.ts'
import type { Relays } from './relays.ts'

/**
 * The timeout for connecting to another broker. It is short because TCP takes a second or more to retransmit
 * a lost SYN, which would delay reconnecting after the network recovers.
 */
const CONNECT_TIMEOUT_MS = 600
const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 300
/** The ways to reach a peer that one connection attempt tries: directly, and through three other brokers. */
const ROUTES_PER_ROUND_MAX = 4
/**
 * The interval between attempts to connect directly to a broker that is currently reached through a third
 * broker.
 */
const PROBE_INTERVAL_MS = 1000
/** The longest time that a relay is kept because the direct link failed again soon after it had recovered. */
const HOLD_MS_MAX = 60_000

/** The node id of a relay, or DIRECT. */
type Route = number | null
const DIRECT = null

/** The dependencies and callbacks of a `PeerDialer`. */
export interface DialerOwner extends ConnectionPairOwner {
  readonly context: PeerContext
  readonly relays: Relays
  relaysTo(node: number): number[]
  /** Returns a strictly increasing id for the next connection pair. */
  nextPairId(): number
  /** Called when a new connection pair is being established. It replaces the previous pair. */
  onPairCreated(pair: ConnectionPair): void
  /**
   * Called when a direct attempt fails for a different reason than the previous one. The dialer keeps
   * retrying.
   */
  onConnectFailed(node: number, address: string, error: Error): void
}

/**
 * Connects and reconnects to one other broker. Each round tries the direct route and then relay brokers, and
 * the backoff between rounds grows from 50 to 300 ms. Relayed connections stay in use until a direct
 * handshake succeeds.
 */
export class PeerDialer {
  readonly #node: number
  readonly #owner: DialerOwner
  #host: string
  #port: number
  #retryCount = 0
  /** The failure reason last reported to the owner. */
  #lastFailureReason = ''
  #timer: Timer | null = null
  #pair: ConnectionPair | null = null
  #handshake: PeerHandshake | null = null
  /** Incremented to invalidate the attempt in progress. */
  #attempt = 0
  /**
   * The routes to the other broker, direct or through a relay broker, that this round of connection attempts
   * has tried.
   */
  readonly #triedRoutes = new Set<Route>()
  /** How long new connections through a relay broker are used before a direct connection is tried again. */
  #holdMs = PROBE_INTERVAL_MS
  /**
   * When a direct connection last replaced a relayed pair; null if the pair has not been direct since it was
   * last relayed.
   */
  #recoveredMs: number | null = null

  constructor(node: number, host: string, port: number, owner: DialerOwner) {
    this.#node = node
    this.#host = host
    this.#port = port
    this.#owner = owner
    this.#startRound()
  }

  /** Changes the address of the other broker. Open connections are kept. */
  updateAddress(host: string, port: number): void {
    if (host === this.#host && port === this.#port) return
    this.#host = host
    this.#port = port
    if (this.#pair?.isOpen) return
    this.stop()
    this.#startRound()
  }

  /**
   * Starts a new round after a backoff. Set `prefersRelay` if the direct link drops packets, so that a direct
   * attempt would be slow to fail.
   */
  scheduleReconnect(prefersRelay = false): void {
    this.stop()
    const { environment } = this.#owner
    const delayMs = backoffMs(this.#retryCount++, RETRY_MS_MIN, RETRY_MS_MAX, environment.random())
    this.#timer = environment.setTimer(delayMs, () => this.#startRound(prefersRelay))
  }

  /** Cancels the attempt in progress and closes the connection pair. */
  stop(): void {
    this.#attempt++
    this.#timer?.cancel()
    this.#handshake?.abort(new Error('the connection attempt to another broker was canceled'))
    this.#pair?.close()
    this.#pair = null
  }

  #startRound(prefersRelay = false): void {
    this.#triedRoutes.clear()
    this.#dial(prefersRelay ? (this.#untriedRelay() ?? DIRECT) : DIRECT)
  }

  #untriedRelay(): number | undefined {
    const relays = this.#owner.relaysTo(this.#node).filter((relay) => !this.#triedRoutes.has(relay))
    if (relays.length <= 1) return relays[0]
    return relays[Math.floor(this.#owner.environment.random() * relays.length)]
  }

  #scheduleProbe(delayMs: number): void {
    this.#timer = this.#owner.environment.setTimer(delayMs, () => this.#dial(DIRECT))
  }

  /**
   * Doubles the time on a relay whenever the direct link fails soon after it recovered, so that a flapping
   * link is avoided.
   */
  #holdRelay(): void {
    const nowMs = this.#owner.environment.monotonicMs()
    const isFlapping = this.#recoveredMs !== null && nowMs - this.#recoveredMs < HOLD_MS_MAX
    this.#holdMs = isFlapping ? Math.min(HOLD_MS_MAX, 2 * this.#holdMs) : PROBE_INTERVAL_MS
    this.#recoveredMs = null
    this.#scheduleProbe(this.#holdMs)
  }

  #dial(route: Route): void {
    this.#triedRoutes.add(route)
    const attempt = ++this.#attempt
    const pairId = this.#owner.nextPairId()
    this.#connect(attempt, route, { channel: 'control', pairId }, (control, remote) => {
      if (this.#pair?.isOpen) this.#recoveredMs = this.#owner.environment.monotonicMs()
      const pair = new ConnectionPair(this.#node, remote, this.#owner)
      this.#pair = pair
      pair.add('control', control)
      this.#owner.onPairCreated(pair)
      this.#connect(attempt, route, { channel: 'data', pairId }, (data) => {
        pair.add('data', data)
        this.#retryCount = 0
        if (route === DIRECT) this.#lastFailureReason = ''
        else this.#holdRelay()
        pair.open()
      })
    })
  }

  #connect(
    attempt: number,
    route: Route,
    purpose: ConnectionPurpose & { channel: PeerChannel },
    onComplete: (connection: FrameConnection, remote: Hello) => void,
  ): void {
    const { network } = this.#owner.context
    const connecting =
      route === DIRECT
        ? network.connect(this.#host, this.#port, CONNECT_TIMEOUT_MS)
        : this.#owner.relays.connect(route, this.#node, purpose.channel, CONNECT_TIMEOUT_MS)
    const startHandshake = (wire: NetworkConnection): void => {
      this.#handshake = new PeerHandshake(wire, {
        context: this.#owner.context,
        purpose,
        validate: (remote) => this.#validatePeer(remote),
        onComplete: (connection, remote) => {
          this.#handshake = null
          onComplete(connection, remote)
        },
        onFailed: (error) => {
          this.#handshake = null
          this.#onAttemptFailed(attempt, route, error)
        },
      })
    }
    connecting.then(
      (wire) => (attempt === this.#attempt ? startHandshake(wire) : wire.destroy()),
      (error: Error) => this.#onAttemptFailed(attempt, route, error),
    )
  }

  #validatePeer(remote: Hello): void {
    const { nodeId, incarnation } = remote
    const address = `${this.#host}:${this.#port}`
    if (nodeId !== this.#node)
      throw new PeerRejectedError(
        'another-node',
        `expected node ${this.#node} at ${address}, but found node ${nodeId}`,
      )
    if (this.#pair !== null && this.#pair.remote.incarnation !== incarnation)
      throw new PeerRejectedError('outdated', `node ${nodeId} restarted during the connection attempt`)
    const error = admissionErrorOf(this.#owner.context, remote)
    if (error !== null) throw error
  }

  #onAttemptFailed(attempt: number, route: Route, error: Error): void {
    if (attempt !== this.#attempt) return
    if (route === DIRECT && error.message !== this.#lastFailureReason) {
      this.#lastFailureReason = error.message
      this.#owner.onConnectFailed(this.#node, `${this.#host}:${this.#port}`, error)
    }
    if (this.#pair?.isOpen) {
      this.#scheduleProbe(PROBE_INTERVAL_MS)
      return
    }
    const next = this.#triedRoutes.has(DIRECT) ? this.#untriedRelay() : DIRECT
    if (next === undefined || this.#triedRoutes.size >= ROUTES_PER_ROUND_MAX) this.scheduleReconnect()
    else {
      this.stop()
      this.#dial(next)
    }
  }
}
