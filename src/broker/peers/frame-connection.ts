import { AssertionError, precondition } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import type { ConnectionReader, NetworkConnection } from '../../base/network.ts'
import { FRAME_HEADER_BYTES_MAX, type Frame, FrameError, packr, TRANSPORT_FRAME_KINDS } from './frame.ts'
import { FrameReader } from './frame-reader.ts'
import { FrameWriter } from './frame-writer.ts'
import { Tunnel } from './tunnel.ts'

/** The peer is considered dead after this many one-second ticks without incoming data. */
const SILENT_TICKS_MAX = 5

const KEEPALIVE_HEADER = packr.pack([])
const NO_PIECES: readonly Buffer[] = []

/** The other broker has sent nothing for too long: it hangs, or the link to it drops packets. */
export class HeartbeatTimeoutError extends Error {
  override readonly name = 'HeartbeatTimeoutError'
}

/** Receives the frames and events of one inter-broker connection. */
export interface FrameHandler {
  onFrame(frame: Frame): void
  /** Called when the kernel has accepted some of the buffered output. */
  onWritten(): void
  /**
   * Called last, when the connection fails or the peer closes it (`error` is null). An error with a `cause`
   * wraps an exception from this handler. Not called after `close`.
   */
  onClosed(error: Error | null): void
}

/**
 * An inter-broker connection that carries frames. Frames sent in one event loop iteration are batched into
 * one write.
 */
export class FrameConnection implements ConnectionReader {
  readonly remoteAddress: string
  /** The broker that forwards this connection; null if it is direct. */
  readonly relay: number | null
  handler: FrameHandler
  isClosed = false
  readonly #wire: NetworkConnection
  readonly #environment: Environment
  readonly #reader: FrameReader
  readonly #writer = new FrameWriter()
  #isFlushScheduled = false
  #hasSentSinceTick = false
  #silentTicks = 0

  constructor(
    wire: NetworkConnection,
    environment: Environment,
    handler: FrameHandler,
    frameBytesMax: number,
  ) {
    this.#wire = wire
    this.#environment = environment
    this.handler = handler
    this.#reader = new FrameReader(frameBytesMax)
    this.remoteAddress = wire.remoteAddress
    this.relay = wire instanceof Tunnel ? wire.relay : null
    wire.start(this)
  }

  /** The bytes passed to `send` that the kernel has not accepted yet. */
  get bufferedBytes(): number {
    return this.#writer.pendingBytes + this.#wire.bufferedBytes
  }

  /** Whether no frame was sent since the last `tick`. */
  get isIdle(): boolean {
    return !this.#hasSentSinceTick
  }

  /** Raises the size limit for incoming frames. */
  raiseFrameLimit(frameBytesMax: number): void {
    this.#reader.raiseFrameLimit(frameBytesMax)
  }

  /**
   * Sends a frame with a MessagePack-encoded `header`. `bytes` are borrowed until `onReleased`, which is
   * called once, asynchronously.
   */
  send(kind: number, header: Buffer, bytes = NO_PIECES, onReleased: (() => void) | null = null): void {
    precondition(
      !this.isClosed && header.length <= FRAME_HEADER_BYTES_MAX,
      'an inter-broker frame must be within the size limit and sent on an open connection',
    )
    this.#writer.add(kind, header, bytes, onReleased)
    this.#hasSentSinceTick = true
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    this.#environment.defer(this.#flush)
  }

  readonly #flush = (): void => {
    if (!this.#isFlushScheduled) return
    this.#isFlushScheduled = false
    const { pieces, written } = this.#writer.take()
    this.#wire.write(pieces, () => {
      written()
      if (!this.isClosed) this.handler.onWritten()
    })
  }

  /** The number of calls of `tick` since the peer last sent anything. */
  get silentTicks(): number {
    return this.#silentTicks
  }

  /**
   * Sends a keepalive if the connection was idle, and aborts if the peer has been silent for too long. Call
   * once per second.
   */
  tick(skipsKeepalive = false): void {
    if (this.isIdle && !skipsKeepalive) this.send(TRANSPORT_FRAME_KINDS.keepalive, KEEPALIVE_HEADER)
    this.#hasSentSinceTick = false
    if (++this.#silentTicks > SILENT_TICKS_MAX)
      this.abort(new HeartbeatTimeoutError('no heartbeat from the other broker for 5 s'))
  }

  /**
   * Sends a final frame and closes the connection once it is written. Incoming frames are dropped meanwhile.
   */
  closeWith(kind: number, header: Buffer): void {
    this.send(kind, header, NO_PIECES, () => this.#wire.destroy())
    this.#flush()
    this.isClosed = true
  }

  close(): void {
    if (this.isClosed) return
    // Try to write the pending frames. This also releases their borrowed buffers.
    this.#flush()
    this.isClosed = true
    this.#wire.destroy()
  }

  nextBuffer(): Buffer {
    return this.#reader.target()
  }

  onRead(count: number): void {
    if (this.isClosed) return
    this.#silentTicks = 0
    this.#reader.filled(count)
    try {
      for (;;) {
        const frame = this.isClosed ? null : this.#reader.next()
        if (frame === null) return
        if (frame.kind !== TRANSPORT_FRAME_KINDS.keepalive) this.handler.onFrame(frame)
      }
    } catch (error) {
      if (error instanceof AssertionError) throw error
      const isProtocolError = error instanceof FrameError
      this.abort(isProtocolError ? error : new Error('internal error in this broker', { cause: error }))
    }
  }

  onClose(error: Error | null): void {
    if (!this.isClosed) this.abort(error)
  }

  /** Closes the connection and passes `error` to the handler. */
  abort(error: Error | null): void {
    this.close()
    this.handler.onClosed(error)
  }
}
