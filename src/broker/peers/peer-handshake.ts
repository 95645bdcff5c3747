import type { Timer } from '../../base/environment.ts'
import type { NetworkConnection } from '../../base/network.ts'
import { type Frame, packr, TRANSPORT_FRAME_KINDS } from './frame.ts'
import { FrameConnection, type FrameHandler } from './frame-connection.ts'
import { computeHandshakeProof, type HandshakeSide, isValidProof } from './handshake-proof.ts'
import {
  type ConnectionPurpose,
  checkHello,
  decodeHello,
  describePeer,
  encodeHello,
  encodeHelloHeader,
  type Hello,
  NONCE_BYTES,
  notAPeerError,
  type PeerContext,
} from './hello.ts'
import { decodePeerRejection, PeerRejectedError } from './peer-rejected-error.ts'

const HANDSHAKE_TIMEOUT_MS = 5000
/** The frame size limit for an unauthenticated peer, which bounds the memory that it can use. */
const HELLO_BYTES_MAX = 4096

/** The options for either side of a handshake. */
interface HandshakeOptions {
  readonly context: PeerContext
  /**
   * The inter-broker connection's channel and pair ID, as chosen by the connecting side. Null on the
   * accepting side, which learns them in the handshake.
   */
  readonly purpose: ConnectionPurpose | null
  /**
   * Throws a PeerRejectedError to reject the peer. The accepting side calls it after the peer has
   * authenticated.
   */
  readonly validate: (remote: Hello) => void
  /**
   * Called when the handshake succeeds. It must set the connection's handler synchronously to receive the
   * next frame.
   */
  readonly onComplete: (connection: FrameConnection, remote: Hello) => void
  /**
   * Called if either side rejects the handshake (PeerRejectedError) or the connection is lost. The connection
   * is already closed.
   */
  readonly onFailed: (error: Error) => void
}

/**
 * Mutually authenticates an inter-broker connection. The connector and then the acceptor send a HELLO; then
 * each sends an HMAC proof of the shared secret. The connector proves itself first, so an unauthenticated
 * connector never obtains a proof. The acceptor's proof signals acceptance. Either side may send a rejection
 * at any step.
 */
export class PeerHandshake implements FrameHandler {
  readonly remoteAddress: string
  readonly #options: HandshakeOptions
  readonly #connection: FrameConnection
  #localHello: Buffer = Buffer.alloc(0)
  readonly #timer: Timer
  readonly #side: HandshakeSide
  #remote: { readonly hello: Hello; readonly bytes: Buffer } | null = null

  constructor(wire: NetworkConnection, options: HandshakeOptions) {
    const { purpose } = options
    const { environment } = options.context
    this.#options = options
    this.#side = purpose === null ? 'acceptor' : 'connector'
    this.#connection = new FrameConnection(wire, environment, this, HELLO_BYTES_MAX)
    this.remoteAddress = this.#connection.remoteAddress
    this.#timer = environment.setTimer(HANDSHAKE_TIMEOUT_MS, () =>
      this.abort(
        new Error(`the inter-broker handshake did not complete within ${HANDSHAKE_TIMEOUT_MS / 1000} s`),
      ),
    )
    if (purpose !== null) this.#sendHello(purpose)
  }

  /** Closes the connection and fails the handshake with `error`. */
  abort(error: Error): void {
    this.#timer.cancel()
    this.#connection.close()
    this.#options.onFailed(error)
  }

  onFrame({ kind, fields }: Frame): void {
    try {
      if (kind === TRANSPORT_FRAME_KINDS.rejection) this.abort(decodePeerRejection(fields))
      else if (kind === TRANSPORT_FRAME_KINDS.hello && this.#remote === null) this.#handleHello(fields)
      else if (kind === TRANSPORT_FRAME_KINDS.proof && this.#remote !== null)
        this.#handleProof(this.#remote.hello, fields[0])
      else throw notAPeerError()
    } catch (error) {
      if (!(error instanceof PeerRejectedError)) throw error
      this.#timer.cancel()
      this.#connection.closeWith(
        TRANSPORT_FRAME_KINDS.rejection,
        packr.pack([error.rejection, error.message]),
      )
      this.#options.onFailed(error)
    }
  }

  onWritten(): void {}

  onClosed(error: Error | null): void {
    this.#timer.cancel()
    this.#options.onFailed(
      error ?? new Error('the other side closed the connection during the inter-broker handshake'),
    )
  }

  #handleHello(fields: readonly unknown[]): void {
    const { context, validate } = this.#options
    const remote = decodeHello(fields)
    checkHello(context.identity, remote.hello)
    this.#remote = remote
    if (this.#side === 'connector') {
      validate(remote.hello)
      this.#sendProof('connector')
    } else this.#sendHello(remote.hello)
  }

  #sendHello({ channel, pairId }: ConnectionPurpose): void {
    const { environment, identity } = this.#options.context
    this.#localHello = encodeHello({ ...identity, channel, pairId }, environment.randomBytes(NONCE_BYTES))
    this.#connection.send(TRANSPORT_FRAME_KINDS.hello, encodeHelloHeader(this.#localHello))
  }

  #handleProof(remote: Hello, proof: unknown): void {
    const { context, validate, onComplete } = this.#options
    if (!isValidProof(this.#proofOf(this.#side === 'connector' ? 'acceptor' : 'connector'), proof))
      throw new PeerRejectedError(
        'wrong-secret',
        `peer.secret differs between ${describePeer(context.identity)} and ${describePeer(remote)}, or is set on only one of them`,
      )
    if (this.#side === 'acceptor') {
      validate(remote)
      this.#sendProof('acceptor')
    }
    this.#timer.cancel()
    onComplete(this.#connection, remote)
  }

  #sendProof(side: HandshakeSide): void {
    this.#connection.send(TRANSPORT_FRAME_KINDS.proof, packr.pack([this.#proofOf(side)]))
  }

  #proofOf(side: HandshakeSide): Buffer {
    const hellos = [this.#localHello, this.#remote!.bytes]
    if (this.#side === 'acceptor') hellos.reverse()
    return computeHandshakeProof(this.#options.context.secret, side, hellos)
  }
}
