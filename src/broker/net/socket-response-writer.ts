import type { Socket } from 'node:net'
import { precondition } from '../../base/assert.ts'
import type { BytePart, FileRegion } from '../../base/byte-source.ts'
import type { FileRegionSender, RegionTransfer } from './file-region-sender.ts'

/** An encoded response that is queued for sending. */
export interface OutgoingResponse {
  readonly parts: readonly BytePart[]
  readonly byteLength: number
  /** Called exactly once, when the kernel has accepted all bytes or the connection has closed. */
  onDone(): void
}

/**
 * The only writer of a client socket. Sends responses in `push` order. Buffers pushed in one event loop
 * iteration share one writev(2); a file region goes through `FileRegionSender` once everything before it is
 * written. The writer releases every region pushed to it.
 */
export class SocketResponseWriter {
  /**
   * The bytes of responses that the kernel has not accepted yet. A response counts in full until its last
   * byte is sent.
   */
  pendingBytes = 0
  /** The number of responses sent completely. */
  sentCount = 0
  readonly #socket: Socket
  readonly #sender: FileRegionSender
  readonly #onSent: () => void
  readonly #onError: (error: Error) => void
  /**
   * The responses not yet passed to the socket. The first `#partIndex` parts of the first response are
   * already written.
   */
  readonly #queue: OutgoingResponse[] = []
  #partIndex = 0
  /**
   * One element per outstanding write callback: the response that the write completes, or null for a partial
   * write.
   */
  readonly #pendingWrites: (OutgoingResponse | null)[] = []
  #region: FileRegion | null = null
  #transfer: RegionTransfer | null = null
  #sentBytes = 0
  #isFlushing = false
  #isFlushScheduled = false
  #isClosed = false

  /**
   * Creates the response writer of a client socket. `onSent` is called after each response is sent. `onError`
   * is called if sending fails; the owner must then call `close`.
   */
  constructor(socket: Socket, sender: FileRegionSender, onSent: () => void, onError: (error: Error) => void) {
    this.#socket = socket
    this.#sender = sender
    this.#onSent = onSent
    this.#onError = onError
  }

  push(outgoing: OutgoingResponse): void {
    precondition(!this.#isClosed, 'cannot queue a response on a closed connection')
    this.#queue.push(outgoing)
    this.pendingBytes += outgoing.byteLength
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    process.nextTick(this.#flush)
  }

  /** A counter that changes whenever the kernel accepts bytes. Used to detect stalled clients. */
  get progressBytes(): number {
    return this.#sentBytes + (this.#transfer?.sentBytes ?? 0) - handleQueueBytes(this.#socket)
  }

  /**
   * Drops all unsent responses and calls their `onDone`. A file region that is being sent is released when
   * its transfer ends.
   */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    const inTransfer = this.#region === null ? null : this.#queue[0]!
    let partIndex = inTransfer === null ? this.#partIndex : this.#partIndex + 1
    for (const outgoing of this.#queue) {
      for (; partIndex < outgoing.parts.length; partIndex++) releasePart(outgoing.parts[partIndex]!)
      partIndex = 0
      if (outgoing !== inTransfer) outgoing.onDone()
    }
    for (const outgoing of this.#pendingWrites) outgoing?.onDone()
    this.#queue.length = inTransfer === null ? 0 : 1
    this.#pendingWrites.length = 0
    this.pendingBytes = 0
  }

  readonly #flush = (): void => {
    this.#isFlushScheduled = false
    if (this.#isFlushing) return
    this.#isFlushing = true
    while (!this.#isClosed && this.#region === null && this.#queue.length > 0) {
      this.#socket.cork()
      const region = this.#writeBuffers()
      this.#socket.uncork()
      if (region === null || this.#socket.writableLength > 0) break
      this.#region = region
      this.#transfer = null
      const transfer = this.#sender.send(this.#socket, region, this.#onRegionSent)
      if (this.#region !== null) this.#transfer = transfer
    }
    this.#isFlushing = false
  }

  /**
   * Writes the queued buffers up to the next file region. Returns that region, or null if the queue is empty.
   */
  #writeBuffers(): FileRegion | null {
    for (;;) {
      const outgoing = this.#queue[0]
      if (outgoing === undefined) return null
      while (this.#partIndex < outgoing.parts.length) {
        const part = outgoing.parts[this.#partIndex]!
        if (!Buffer.isBuffer(part)) return part
        this.#partIndex++
        const next = outgoing.parts[this.#partIndex]
        if (next === undefined || !Buffer.isBuffer(next)) {
          this.#pendingWrites.push(next === undefined ? outgoing : null)
          this.#socket.write(part, this.#afterWrite)
        } else {
          this.#socket.write(part)
        }
      }
      this.#queue.shift()
      this.#partIndex = 0
    }
  }

  readonly #afterWrite = (error?: Error | null): void => {
    if (this.#isClosed) return
    if (error) {
      this.#onError(error)
      return
    }
    const outgoing = this.#pendingWrites.shift()
    if (outgoing) this.#finish(outgoing)
    this.#flush()
  }

  readonly #onRegionSent = (error: Error | null): void => {
    this.#region!.release()
    this.#region = null
    this.#transfer = null
    const outgoing = this.#queue[0]!
    if (this.#isClosed) {
      this.#queue.length = 0
      outgoing.onDone()
      return
    }
    this.#partIndex++
    if (error !== null) {
      this.#onError(error)
      return
    }
    if (this.#partIndex === outgoing.parts.length) {
      this.#queue.shift()
      this.#partIndex = 0
      this.#finish(outgoing)
    }
    this.#flush()
  }

  #finish(outgoing: OutgoingResponse): void {
    this.pendingBytes -= outgoing.byteLength
    this.#sentBytes += outgoing.byteLength
    this.sentCount++
    outgoing.onDone()
    this.#onSent()
  }
}

function releasePart(part: BytePart): void {
  if (!Buffer.isBuffer(part)) part.release()
}

/**
 * Returns the bytes of the current write that libuv still has queued. Node's public API does not report
 * partial progress.
 */
function handleQueueBytes(socket: Socket): number {
  if (!('_handle' in socket)) return 0
  const handle: unknown = socket._handle
  if (typeof handle !== 'object' || handle === null || !('writeQueueSize' in handle)) return 0
  return typeof handle.writeQueueSize === 'number' ? handle.writeQueueSize : 0
}
