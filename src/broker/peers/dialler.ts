import type { Timer } from '../../base/environment.ts'
import type { Wire } from '../../base/network.ts'
import type { FrameConnection } from './frame-connection.ts'
import { Handshake } from './handshake.ts'
import { checkRelease, type Hello, type Purpose } from './hello.ts'
import { type PairChannel, type PairOwner, PeerPair } from './peer-pair.ts'
import type { PeerSetting } from './peer-setting.ts'
import { PeerRefusedError } from './refusal.ts'

/** Short, since an attempt whose first packet was lost hears of a healed network only a second or more after that. */
const CONNECT_MS_MAX = 600
const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 300

/** Hears of what a dialler does. */
interface DiallerOwner extends PairOwner {
  readonly setting: PeerSetting
  /** A number for the next pair of connections: larger than all before. */
  nextLink(): number
  /** A pair is being made. It replaces the one before. */
  began(pair: PeerPair): void
  /** An attempt has failed, and others follow: told once until the reason changes. */
  missed(node: number, address: string, error: Error): void
}

/** Connects to one other broker, again and again until it is reached, with a pause that grows from 50 to 300 ms. */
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

  constructor(node: number, host: string, port: number, owner: DiallerOwner) {
    this.#node = node
    this.#host = host
    this.#port = port
    this.#owner = owner
    this.#begin()
  }

  /** The other broker is to be found there from now on. A pair that is open stays. */
  moveTo(host: string, port: number): void {
    if (host === this.#host && port === this.#port) return
    this.#host = host
    this.#port = port
    if (this.#pair?.isOpen) return
    this.stop()
    this.#begin()
  }

  /** The pair is lost: begins again, after a pause. */
  lost(): void {
    this.stop()
    const { environment } = this.#owner.setting
    const delayMs = this.#retryMs * (0.5 + environment.random() / 2)
    this.#retryMs = Math.min(RETRY_MS_MAX, 2 * this.#retryMs)
    this.#timer = environment.setTimer(delayMs, () => this.#begin())
  }

  /** Ends what is under way, and the pair with it. */
  stop(): void {
    this.#attempt++
    this.#timer?.cancel()
    this.#handshake?.give(new Error('the connection attempt to another broker was canceled'))
    this.#pair?.close()
    this.#pair = null
  }

  #begin(): void {
    const attempt = ++this.#attempt
    const link = this.#owner.nextLink()
    this.#connect(attempt, { channel: 'control', link }, (control, other) => {
      const pair = new PeerPair(this.#node, other, this.#owner)
      this.#pair = pair
      pair.add('control', control)
      this.#owner.began(pair)
      this.#connect(attempt, { channel: 'data', link }, (data) => {
        pair.add('data', data)
        this.#retryMs = RETRY_MS_MIN
        this.#reason = ''
        pair.open()
      })
    })
  }

  #connect(
    attempt: number,
    purpose: Purpose & { channel: PairChannel },
    agreed: (connection: FrameConnection, other: Hello) => void,
  ): void {
    const { network } = this.#owner.setting
    network.connect(this.#host, this.#port, CONNECT_MS_MAX).then(
      (wire) => {
        if (attempt === this.#attempt) this.#introduce(attempt, wire, purpose, agreed)
        else wire.destroy()
      },
      (error: Error) => this.#missed(attempt, error),
    )
  }

  #introduce(
    attempt: number,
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
        this.#missed(attempt, error)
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

  #missed(attempt: number, error: Error): void {
    if (attempt !== this.#attempt) return
    if (error.message !== this.#reason) this.#owner.missed(this.#node, `${this.#host}:${this.#port}`, error)
    this.#reason = error.message
    this.lost()
  }
}
