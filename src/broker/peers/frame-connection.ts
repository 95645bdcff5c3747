import { AssertionError, assert } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import type { Wire, WireReader } from '../../base/network.ts'
import { CONTROL_BYTES_MAX, type Frame, FrameError, OWN_KINDS, packr } from './frame.ts'
import { FrameReader } from './frame-reader.ts'
import { FrameWriter } from './frame-writer.ts'
import { Tunnel } from './tunnel.ts'

/** Beats of silence after which the other side counts as gone. */
const SILENT_BEATS_MAX = 5

const ALIVE = packr.pack([])
const NO_PIECES: readonly Buffer[] = []

/** The other broker has sent nothing for too long: it hangs, or the link to it drops packets. */
export class HeartbeatTimeoutError extends Error {
  override readonly name = 'HeartbeatTimeoutError'
}

/** The user of one connection. */
export interface FrameHandler {
  frame(frame: Frame): void
  /** The kernel has taken some of what was sent. */
  relieved(): void
  /**
   * The last call: the other side has closed (null), or the connection was lost or given up. An error with a `cause` is a fault of
   * the handler. Not called after `close`.
   */
  closed(error: Error | null): void
}

/** A connection that carries frames. Those of one turn leave by one write. */
export class FrameConnection implements WireReader {
  readonly remoteAddress: string
  /** The broker that forwards this connection; null if it is direct. */
  readonly relay: number | null
  handler: FrameHandler
  isClosed = false
  readonly #wire: Wire
  readonly #environment: Environment
  readonly #reader: FrameReader
  readonly #writer = new FrameWriter()
  #isFlushing = false
  #isPaused = false
  #hasSpoken = false
  #silentBeats = 0

  constructor(wire: Wire, environment: Environment, handler: FrameHandler, frameBytesMax: number) {
    this.#wire = wire
    this.#environment = environment
    this.handler = handler
    this.#reader = new FrameReader(frameBytesMax)
    this.remoteAddress = wire.remoteAddress
    this.relay = wire instanceof Tunnel ? wire.relay : null
    wire.start(this)
  }

  /** Bytes that were sent and that the kernel has not taken. */
  get bufferedBytes(): number {
    return this.#writer.pendingBytes + this.#wire.bufferedBytes
  }

  /** Takes larger frames from now on. */
  widen(frameBytesMax: number): void {
    this.#reader.widen(frameBytesMax)
  }

  /** Sends a frame whose control part is `packr`'s. `bytes` are borrowed until `released`, which is called once, later. */
  send(kind: number, control: Buffer, bytes = NO_PIECES, released: (() => void) | null = null): void {
    assert(
      !this.isClosed && control.length <= CONTROL_BYTES_MAX,
      'an inter-broker frame must be within the size limit and sent on an open connection',
    )
    this.#writer.add(kind, control, bytes, released)
    this.#hasSpoken = true
    if (this.#isFlushing) return
    this.#isFlushing = true
    this.#environment.afterTurn(this.#flush)
  }

  readonly #flush = (): void => {
    if (!this.#isFlushing) return
    this.#isFlushing = false
    const { pieces, written } = this.#writer.take()
    this.#wire.write(pieces, () => {
      written()
      if (!this.isClosed) this.handler.relieved()
    })
  }

  /** Reads no further, or goes on. What has been read already still comes. */
  pause(isPaused: boolean): void {
    if (isPaused === this.#isPaused || this.isClosed) return
    this.#isPaused = isPaused
    if (isPaused) this.#wire.pause()
    else this.#wire.resume()
  }

  /** Called once a second: says that somebody is here, and gives up the other side when it has said nothing for too long. */
  beat(): void {
    if (!this.#hasSpoken) this.send(OWN_KINDS.alive, ALIVE)
    this.#hasSpoken = false
    if (this.#isPaused) this.#silentBeats = 0
    else if (++this.#silentBeats > SILENT_BEATS_MAX)
      this.giveUp(new HeartbeatTimeoutError('no heartbeat from the other broker for 5 s'))
  }

  /** Sends a last frame, and closes when it has gone. What comes meanwhile is dropped. */
  closeWith(kind: number, control: Buffer): void {
    this.send(kind, control, NO_PIECES, () => this.#wire.destroy())
    this.#flush()
    this.isClosed = true
  }

  close(): void {
    if (this.isClosed) return
    // What was sent in this turn still goes to the kernel where it can, and what was lent comes back.
    this.#flush()
    this.isClosed = true
    this.#wire.destroy()
  }

  target(): Buffer {
    return this.#reader.target()
  }

  filled(count: number): void {
    if (this.isClosed) return
    this.#silentBeats = 0
    this.#reader.filled(count)
    try {
      for (;;) {
        const frame = this.isClosed ? null : this.#reader.next()
        if (frame === null) return
        if (frame.kind !== OWN_KINDS.alive) this.handler.frame(frame)
      }
    } catch (error) {
      if (error instanceof AssertionError) throw error
      const isForeseen = error instanceof FrameError
      this.giveUp(isForeseen ? error : new Error('internal error in this broker', { cause: error }))
    }
  }

  closed(error: Error | null): void {
    if (!this.isClosed) this.giveUp(error)
  }

  /** Closes, and tells the handler why. */
  giveUp(error: Error | null): void {
    this.close()
    this.handler.closed(error)
  }
}
