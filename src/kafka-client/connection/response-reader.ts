import type { DirectReader } from '../../base/socket-direct-read.ts'
import { type FrameAllocator, FrameSplitter, type FrameStep } from '../../protocol/frame-splitter.ts'

/**
 * The maximum response size. A larger response closes the connection. The limit is high because a Fetch
 * response with one large batch can exceed the requested size.
 */
const RESPONSE_BYTES_MAX = 256 * 1024 * 1024
const SCRATCH_BYTES = 16 * 1024

/**
 * Splits a connection's byte stream into response frames. The remainder of a large response is read directly
 * into its final buffer, without copying.
 */
export class ResponseReader implements DirectReader {
  readonly #splitter: FrameSplitter
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  #isUsingScratch = true
  /** Called when a response may be complete. The callback must call `next` until it returns null. */
  onBytes: () => void = () => {}
  /** Returns the buffer pool for the next response, or null to allocate a new buffer. */
  bufferPool: () => FrameAllocator | null = () => null
  /** Called with the size of each response before it is buffered. If it returns false, reading stops. */
  admit: (bytes: number) => boolean = () => true

  constructor() {
    this.#splitter = new FrameSplitter(RESPONSE_BYTES_MAX, {
      acquire: (bytesMin, preferredBytes) =>
        this.bufferPool()?.acquire(bytesMin, preferredBytes) ?? Buffer.allocUnsafeSlow(bytesMin),
      release: (buffer) => this.bufferPool()?.release(buffer),
    })
  }

  nextBuffer(): Buffer {
    const rest = this.#splitter.directReadTarget()
    this.#isUsingScratch = rest === null
    return rest ?? this.#scratch
  }

  onRead(count: number): void {
    if (!this.#isUsingScratch) {
      if (this.#splitter.commitDirectRead(count)) this.onBytes()
      return
    }
    this.#splitter.pushBorrowed(this.#scratch.subarray(0, count))
    this.onBytes()
    this.#splitter.copyBorrowed()
  }

  /** Adds a chunk that the socket read into its own buffer, as TLS sockets do. */
  push(chunk: Buffer): void {
    this.#splitter.push(chunk)
    this.onBytes()
  }

  /**
   * Returns the next response frame, or null if it is incomplete. The caller owns the frame's buffer. The
   * kind is `invalid` if the size prefix is out of range.
   */
  next(): FrameStep | { readonly kind: 'invalid'; readonly size: number } | null {
    const step = this.#splitter.next()
    if (step.kind === 'more') return null
    if (step.kind !== 'need-lease') return step
    if (!this.admit(step.bytes)) return null
    this.#splitter.grant()
    return this.next()
  }
}
