import type { Environment } from '../../base/environment.ts'
import type { ConnectionReader, NetworkConnection } from '../../base/network.ts'

/** The maximum bytes in flight in each direction. This also bounds what the relay buffers for one tunnel. */
const WINDOW_BYTES = { control: 256 * 1024, data: 2 * 1024 * 1024 } as const
const CHUNK_BYTES_MAX = 256 * 1024
/** The receiver acknowledges each time it has consumed this fraction of the window. */
const ACK_FRACTION = 1 / 4

/**
 * The messages of a tunnel. `position` is a byte position in the stream: for `data` that of the first byte,
 * and for `ack` the end of what the reader has consumed. An `open` is accepted with an `ack` at position 0.
 */
export const TUNNEL_STEPS = ['open', 'ack', 'data', 'close'] as const
export type TunnelStep = (typeof TUNNEL_STEPS)[number]

interface TunnelOptions {
  readonly environment: Environment
  /** The broker at the other end. */
  readonly node: number
  /** The broker that forwards the messages. */
  readonly relay: number
  readonly channel: keyof typeof WINDOW_BYTES
  /** Sends a message to the other end, and retains `bytes`. Returns false if the relay is not connected. */
  readonly send: (step: TunnelStep, position: number, bytes?: Buffer) => boolean
  /** Called once, when the tunnel stops sending and receiving. */
  readonly onEnded: () => void
}

interface PendingWrite {
  readonly pieces: Buffer[]
  readonly written: () => void
}

/**
 * One end of a byte stream through a relay broker, with the guarantees of a TCP connection. The relay keeps
 * no state and drops messages when it loses a connection, so the ends detect gaps and control the flow
 * themselves.
 */
export class Tunnel implements NetworkConnection {
  readonly remoteAddress: string
  readonly relay: number
  bufferedBytes = 0
  readonly #options: TunnelOptions
  readonly #windowBytes: number
  readonly #writes: PendingWrite[] = []
  readonly #unread: Buffer[] = []
  #reader: ConnectionReader | null = null
  #sentEnd = 0
  #acknowledgedEnd = 0
  #receivedEnd = 0
  #consumedEnd = 0
  #reportedEnd = 0
  #isEnded = false
  /** Set when the tunnel has closed, with the reason to report to the reader. */
  #pendingClose: { readonly reason: Error | null } | null = null

  constructor(options: TunnelOptions) {
    this.#options = options
    this.#windowBytes = WINDOW_BYTES[options.channel]
    this.relay = options.relay
    this.remoteAddress = `node-${options.node}:via-${options.relay}`
  }

  start(reader: ConnectionReader): void {
    this.#reader = reader
    this.#defer(this.#deliver)
  }

  write(pieces: readonly Buffer[], written: () => void): void {
    if (this.#isEnded) {
      this.#defer(written)
      return
    }
    for (const piece of pieces) this.bufferedBytes += piece.length
    this.#writes.push({ pieces: pieces.filter(({ length }) => length > 0), written })
    this.#transmit()
  }

  destroy(): void {
    this.#end()
    this.#reader = null
  }

  /**
   * Closes the tunnel and notifies the reader asynchronously. `reason` is null if the other end closed it.
   */
  abort(reason: Error | null): void {
    if (this.#isEnded) return
    this.#end()
    this.#pendingClose = { reason }
    this.#defer(this.#deliver)
  }

  /** Handles an `ack` from the other end. */
  acknowledge(position: number): void {
    this.#acknowledgedEnd = Math.max(this.#acknowledgedEnd, Math.min(position, this.#sentEnd))
    this.#transmit()
  }

  /** Handles `data` from the other end. Retains `bytes`. */
  receive(position: number, bytes: Buffer): void {
    const end = position + bytes.length
    if (position !== this.#receivedEnd || end - this.#reportedEnd > this.#windowBytes) {
      this.abort(new Error(`bytes were lost on the connection through broker ${this.relay}`))
      return
    }
    this.#receivedEnd = end
    if (bytes.length > 0) this.#unread.push(bytes)
    this.#deliver()
  }

  /**
   * Runs `callback` asynchronously, because a `NetworkConnection` must never call back into its caller
   * synchronously.
   */
  #defer(callback: () => void): void {
    this.#options.environment.setTimer(0, callback)
  }

  #transmit(): void {
    const { send } = this.#options
    for (let write = this.#writes[0]; write !== undefined; write = this.#writes[0]) {
      const piece = write.pieces[0]
      if (piece === undefined) {
        this.#writes.shift()
        this.#defer(write.written)
        continue
      }
      const freeBytes = this.#windowBytes - (this.#sentEnd - this.#acknowledgedEnd)
      const length = Math.min(piece.length, freeBytes, CHUNK_BYTES_MAX)
      if (length === 0) return
      // A copy, because the relay's connection can hold the chunk for longer than the piece is borrowed.
      if (!send('data', this.#sentEnd, Buffer.from(piece.subarray(0, length)))) {
        this.abort(new Error(`failed to send through broker ${this.relay}`))
        return
      }
      this.#sentEnd += length
      this.bufferedBytes -= length
      if (length === piece.length) write.pieces.shift()
      else write.pieces[0] = piece.subarray(length)
    }
  }

  readonly #deliver = (): void => {
    while (this.#reader !== null && this.#unread.length > 0) {
      const bytes = this.#unread[0]!
      const count = bytes.copy(this.#reader.nextBuffer())
      if (count === bytes.length) this.#unread.shift()
      else this.#unread[0] = bytes.subarray(count)
      this.#consumedEnd += count
      this.#reader.onRead(count)
    }
    const reader = this.#reader
    if (reader !== null && this.#pendingClose !== null) {
      this.#reader = null
      reader.onClose(this.#pendingClose.reason)
    }
    if (this.#isEnded || this.#consumedEnd - this.#reportedEnd < this.#windowBytes * ACK_FRACTION) return
    this.#reportedEnd = this.#consumedEnd
    if (!this.#options.send('ack', this.#consumedEnd))
      this.abort(new Error(`failed to send through broker ${this.relay}`))
  }

  #end(): void {
    if (this.#isEnded) return
    const { send, onEnded } = this.#options
    this.#isEnded = true
    this.bufferedBytes = 0
    for (const { written } of this.#writes.splice(0)) this.#defer(written)
    send('close', 0)
    onEnded()
  }
}
