import type { Timer } from '../../base/environment.ts'
import type { Wire } from '../../base/network.ts'
import type { FrameConnection } from './frame-connection.ts'
import { Handshake } from './handshake.ts'
import { checkRelease, type Hello, type Purpose } from './hello.ts'
import { type PairChannel, type PairOwner, PeerPair } from './peer-pair.ts'
import type { PeerSetting } from './peer-setting.ts'
import { PeerRefusedError } from './refusal.ts'
import type { Relays } from './relays.ts'

/** Short, since an attempt whose first packet was lost hears of a healed network only a second or more after that. */
const CONNECT_MS_MAX = 600
const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 300
/** The direct route and three relays. */
const ROUTES_PER_ROUND_MAX = 4
/** The interval between direct attempts while the pair is relayed. */
const PROBE_MS = 1000
/** The longest time that a relay is kept because the direct link failed again soon after it had recovered. */
const HOLD_MS_MAX = 60_000

/** The node id of a relay, or DIRECT. */
type Route = number | null
const DIRECT = null

/** Hears of what a dialler does. */
interface DiallerOwner extends PairOwner {
  readonly setting: PeerSetting
  readonly relays: Relays
  relaysTo(node: number): number[]
  /** A number for the next pair of connections: larger than all before. */
  nextLink(): number
  /** A pair is being made. It replaces the one before. */
  began(pair: PeerPair): void
  /** An attempt has failed, and others follow: told once until the reason changes. */
  missed(node: number, address: string, error: Error): void
}

/**
 * Keeps one other broker connected. Each round tries the direct route and then relays, and the pause between rounds grows from 50 to
 * 300 ms. A relayed pair stays in use until a direct handshake succeeds.
 */
export class Dialler {
  readonly #node: number
  readonly #owner: DiallerOwner
  #host: string
  #port: number
  #retryMs = RETRY_MS_MIN
  /** The reason that the owner has heard last. */
  #reason = ''
  #timer: Timer | null = null
  #pair: PeerPair | null = null
  #handshake: Handshake | null = null
  /** Grows when what is under way does not count any more. */
  #attempt = 0
  /** The routes that this round has tried. */
  readonly #tried = new Set<Route>()
  /** How long a new relayed pair is used before the direct route is tried again. */
  #holdMs = PROBE_MS
  /** When a direct connection last replaced a relayed pair; null if the pair has not been direct since it was last relayed. */
  #recoveredMs: number | null = null

  constructor(node: number, host: string, port: number, owner: DiallerOwner) {
    this.#node = node
    this.#host = host
    this.#port = port
    this.#owner = owner
    this.#beginRound()
  }

  /** The other broker is to be found there from now on. A pair that is open stays. */
  moveTo(host: string, port: number): void {
    if (host === this.#host && port === this.#port) return
    this.#host = host
    this.#port = port
    if (this.#pair?.isOpen) return
    this.stop()
    this.#beginRound()
  }

  /** Starts a new round after a pause. `prefersRelay`: the direct link drops packets, so an attempt on it would take long to fail. */
  lost(prefersRelay = false): void {
    this.stop()
    const { environment } = this.#owner.setting
    const delayMs = this.#retryMs * (0.5 + environment.random() / 2)
    this.#retryMs = Math.min(RETRY_MS_MAX, 2 * this.#retryMs)
    this.#timer = environment.setTimer(delayMs, () => this.#beginRound(prefersRelay))
  }

  /** Ends what is under way, and the pair with it. */
  stop(): void {
    this.#attempt++
    this.#timer?.cancel()
    this.#handshake?.give(new Error('the connection attempt to another broker was canceled'))
    this.#pair?.close()
    this.#pair = null
  }

  #beginRound(prefersRelay = false): void {
    this.#tried.clear()
    this.#begin(prefersRelay ? (this.#untriedRelay() ?? DIRECT) : DIRECT)
  }

  #untriedRelay(): number | undefined {
    const relays = this.#owner.relaysTo(this.#node).filter((relay) => !this.#tried.has(relay))
    if (relays.length <= 1) return relays[0]
    return relays[Math.floor(this.#owner.environment.random() * relays.length)]
  }

  #probeIn(delayMs: number): void {
    this.#timer = this.#owner.environment.setTimer(delayMs, () => this.#begin(DIRECT))
  }

  /** Doubles the time on a relay whenever the direct link fails soon after it recovered, so that a flapping link is avoided. */
  #holdRelay(): void {
    const nowMs = this.#owner.environment.monotonicMs()
    const isFlapping = this.#recoveredMs !== null && nowMs - this.#recoveredMs < HOLD_MS_MAX
    this.#holdMs = isFlapping ? Math.min(HOLD_MS_MAX, 2 * this.#holdMs) : PROBE_MS
    this.#recoveredMs = null
    this.#probeIn(this.#holdMs)
  }

  #begin(route: Route): void {
    this.#tried.add(route)
    const attempt = ++this.#attempt
    const link = this.#owner.nextLink()
    this.#connect(attempt, route, { channel: 'control', link }, (control, other) => {
      if (this.#pair?.isOpen) this.#recoveredMs = this.#owner.environment.monotonicMs()
      const pair = new PeerPair(this.#node, other, this.#owner)
      this.#pair = pair
      pair.add('control', control)
      this.#owner.began(pair)
      this.#connect(attempt, route, { channel: 'data', link }, (data) => {
        pair.add('data', data)
        this.#retryMs = RETRY_MS_MIN
        if (route === DIRECT) this.#reason = ''
        else this.#holdRelay()
        pair.open()
      })
    })
  }

  #connect(
    attempt: number,
    route: Route,
    purpose: Purpose & { channel: PairChannel },
    agreed: (connection: FrameConnection, other: Hello) => void,
  ): void {
    const { network } = this.#owner.setting
    const connecting =
      route === DIRECT
        ? network.connect(this.#host, this.#port, CONNECT_MS_MAX)
        : this.#owner.relays.connect(route, this.#node, purpose.channel, CONNECT_MS_MAX)
    connecting.then(
      (wire) => {
        if (attempt === this.#attempt) this.#introduce(attempt, route, wire, purpose, agreed)
        else wire.destroy()
      },
      (error: Error) => this.#missed(attempt, route, error),
    )
  }

  #introduce(
    attempt: number,
    route: Route,
    wire: Wire,
    purpose: Purpose,
    agreed: (connection: FrameConnection, other: Hello) => void,
  ): void {
    this.#handshake = new Handshake(wire, {
      ...this.#owner.setting,
      own: this.#owner.setting.identity,
      purpose,
      judge: (other) => this.#judge(other),
      agreed: (connection, other) => {
        this.#handshake = null
        agreed(connection, other)
      },
      failed: (error) => {
        this.#handshake = null
        this.#missed(attempt, route, error)
      },
    })
  }

  #judge(other: Hello): void {
    const { nodeId, incarnation } = other
    const address = `${this.#host}:${this.#port}`
    if (nodeId !== this.#node)
      throw new PeerRefusedError(
        'another-node',
        `expected node ${this.#node} at ${address}, but found node ${nodeId}`,
      )
    if (this.#pair !== null && this.#pair.other.incarnation !== incarnation)
      throw new PeerRefusedError('outdated', `node ${nodeId} restarted during the connection attempt`)
    checkRelease(this.#owner.setting, other)
  }

  #missed(attempt: number, route: Route, error: Error): void {
    if (attempt !== this.#attempt) return
    if (route === DIRECT && error.message !== this.#reason) {
      this.#reason = error.message
      this.#owner.missed(this.#node, `${this.#host}:${this.#port}`, error)
    }
    if (this.#pair?.isOpen) {
      this.#probeIn(PROBE_MS)
      return
    }
    const next = this.#tried.has(DIRECT) ? this.#untriedRelay() : DIRECT
    if (next === undefined || this.#tried.size >= ROUTES_PER_ROUND_MAX) this.lost()
    else {
      this.stop()
      this.#begin(next)
    }
  }
}
