import type { Environment, Timer } from '../../base/environment.ts'
import type { Wire } from '../../base/network.ts'
import { type Frame, OWN_KINDS, packr } from './frame.ts'
import { FrameConnection, type FrameHandler } from './frame-connection.ts'
import {
  checkHello,
  describe,
  encodeHello,
  type Hello,
  helloControl,
  helloOf,
  NONCE_BYTES,
  type PeerIdentity,
  type Purpose,
} from './hello.ts'
import { isProof, proofOf, type Side } from './proof.ts'
import { PeerRefusedError, refusalOf } from './refusal.ts'

const HANDSHAKE_MS_MAX = 5000
/** All that is read of a stranger, and held in memory for one. */
const HELLO_BYTES_MAX = 4096

/** The two sides' settings of one handshake. */
interface HandshakeOptions {
  readonly environment: Environment
  readonly own: PeerIdentity
  /** The purpose that a connector has. null: an acceptor hears it. */
  readonly purpose: Purpose | null
  readonly secret: string | null
  /** Throws a PeerRefusedError where the other side is not wanted. An acceptor asks it once the other has proved itself. */
  readonly judge: (other: Hello) => void
  /** The connection is agreed on, and its next frame is the owner's: the handler must be set at once. */
  readonly agreed: (connection: FrameConnection, other: Hello) => void
  /** Both sides know why (a PeerRefusedError), or the connection was lost. It is closed. */
  readonly failed: (error: Error) => void
}

/**
 * The first frames of a connection: HELLO of the connector, HELLO of the acceptor, then each one's proof, the connector's first, so
 * that a stranger gets none. The acceptor's proof is its consent. Instead of any of these a refusal may come.
 */
export class Handshake implements FrameHandler {
  readonly remoteAddress: string
  readonly #options: HandshakeOptions
  readonly #connection: FrameConnection
  #ownHello: Buffer = Buffer.alloc(0)
  readonly #timer: Timer
  readonly #side: Side
  #other: { readonly hello: Hello; readonly bytes: Buffer } | null = null

  constructor(wire: Wire, options: HandshakeOptions) {
    const { environment, purpose } = options
    this.#options = options
    this.#side = purpose === null ? 'acceptor' : 'connector'
    this.#connection = new FrameConnection(wire, environment, this, HELLO_BYTES_MAX)
    this.remoteAddress = this.#connection.remoteAddress
    this.#timer = environment.setTimer(HANDSHAKE_MS_MAX, () =>
      this.give(new Error(`the inter-broker handshake did not complete within ${HANDSHAKE_MS_MAX / 1000} s`)),
    )
    if (purpose !== null) this.#greet(purpose)
  }

  /** Gives up. */
  give(error: Error): void {
    this.#timer.cancel()
    this.#connection.close()
    this.#options.failed(error)
  }

  frame({ kind, fields }: Frame): void {
    try {
      if (kind === OWN_KINDS.refusal) this.give(refusalOf(fields))
      else if (kind === OWN_KINDS.hello && this.#other === null) this.#greeted(fields)
      else if (kind === OWN_KINDS.proof && this.#other !== null) this.#proved(this.#other.hello, fields[0])
      else
        throw new PeerRefusedError(
          'not-a-peer',
          'the other side of the inter-broker connection is not a Millrace broker',
        )
    } catch (error) {
      if (!(error instanceof PeerRefusedError)) throw error
      this.#timer.cancel()
      this.#connection.closeWith(OWN_KINDS.refusal, packr.pack([error.refusal, error.message]))
      this.#options.failed(error)
    }
  }

  relieved(): void {}

  closed(error: Error | null): void {
    this.#timer.cancel()
    this.#options.failed(
      error ?? new Error('the other side closed the connection during the inter-broker handshake'),
    )
  }

  #greeted(fields: readonly unknown[]): void {
    const { own, judge } = this.#options
    const other = helloOf(fields)
    checkHello(own, other.hello)
    this.#other = other
    if (this.#side === 'connector') {
      judge(other.hello)
      this.#prove('connector')
    } else this.#greet(other.hello)
  }

  #greet({ channel, link }: Purpose): void {
    const { environment, own } = this.#options
    this.#ownHello = encodeHello({ ...own, channel, link }, environment.randomBytes(NONCE_BYTES))
    this.#connection.send(OWN_KINDS.hello, helloControl(this.#ownHello))
  }

  #proved(other: Hello, proof: unknown): void {
    const { own, judge, agreed } = this.#options
    if (!isProof(this.#proofOf(this.#side === 'connector' ? 'acceptor' : 'connector'), proof))
      throw new PeerRefusedError(
        'wrong-secret',
        `peer.secret differs between ${describe(own)} and ${describe(other)}, or is set on only one of them`,
      )
    if (this.#side === 'acceptor') {
      judge(other)
      this.#prove('acceptor')
    }
    this.#timer.cancel()
    agreed(this.#connection, other)
  }

  #prove(side: Side): void {
    this.#connection.send(OWN_KINDS.proof, packr.pack([this.#proofOf(side)]))
  }

  #proofOf(side: Side): Buffer {
    const hellos = [this.#ownHello, this.#other!.bytes]
    return proofOf(this.#options.secret, side, this.#side === 'connector' ? hellos : hellos.reverse())
  }
}
