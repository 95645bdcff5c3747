import { precondition } from '../base/assert.ts'
import { readInt16, readInt32 } from '../base/bytes.ts'

/** Default maximum frame size, equal to Kafka's `socket.request.max.bytes`. */
export const FRAME_BYTES_MAX = 100 * 1024 * 1024

const SIZE_BYTES = 4
const FIRST_BUFFER_BYTES_MAX = 1024 * 1024
/** Larger frames are read from the socket directly into their own buffer, which avoids a copy. */
const DIRECT_READ_BYTES_MIN = 32 * 1024
/** Queued chunks are merged up to this size. A paused socket can still deliver thousands of one-byte TLS records. */
const MERGED_CHUNK_BYTES_MAX = 1024

/** Provides the buffers in which `FrameSplitter` assembles frames. */
export interface FrameAllocator {
  /**
   * Returns an uninitialized buffer of at least `bytesMin` bytes. Returns `preferredBytes` or more if that is
   * possible without allocating more than `bytesMin`.
   */
  acquire(bytesMin: number, preferredBytes: number): Buffer
  /** Returns an acquired buffer to the pool. The buffer must no longer be referenced. */
  release(buffer: Buffer): void
}

/**
 * The result of `FrameSplitter.next`.
 * - `need-lease`: a frame of `bytes` bytes follows. Reserve memory for it, then call `grant`.
 * - `more`: more input is needed.
 * - `frame`: a complete frame, without its size prefix.
 * - `invalid`: the size is negative or above the limit, and the stream cannot be read further.
 */
type SplitterStep =
  | { readonly kind: 'need-lease'; readonly bytes: number }
  | FrameStep
  | { readonly kind: 'more' }
  | { readonly kind: 'invalid'; readonly size: number }

export interface FrameStep {
  readonly kind: 'frame'
  readonly frame: Buffer
  /**
   * The pooled buffer that holds only this frame, which the caller may release after use. Null if the frame
   * is a slice of a pushed chunk.
   */
  readonly buffer: Buffer | null
}

const MORE: SplitterStep = { kind: 'more' }

/** Allocates a new buffer for every frame. */
const UNPOOLED_BUFFERS: FrameAllocator = {
  acquire: (bytesMin) => Buffer.allocUnsafeSlow(bytesMin),
  release() {},
}

/**
 * Splits a byte stream into frames with an int32 size prefix. Does no I/O: the caller supplies bytes and
 * polls `next`. There are four ways to supply bytes:
 * - `push` transfers ownership of a chunk. A frame within one chunk is returned as a slice.
 * - `pushBorrowed` lends a chunk until `copyBorrowed`. Frames never share its memory.
 * - `directReadTarget` and `commitDirectRead` read straight into the frame's buffer.
 * - `adopt`, at a frame boundary, turns the read buffer into the frame's buffer.
 *
 * A frame that is not a slice gets its own buffer. Regardless of the declared size, the allocation starts at
 * no more than 1 MiB and grows to at most twice the bytes received. Chunks are queued while a frame waits for
 * its memory reservation, so the caller must pause its socket.
 */
export class FrameSplitter {
  readonly #frameBytesMax: number
  readonly #pool: FrameAllocator
  readonly #chunks: Buffer[] = []
  #head = 0
  /** The read position in the oldest queued chunk of socket input, which is at index `#head`. */
  #position = 0
  /** Whether the last chunk came from `pushBorrowed` and has not been copied yet. */
  #isBorrowed = false
  #sizeBytes = 0
  #size = 0
  #state: 'size' | 'lease' | 'body' | 'invalid' = 'size'
  #assembled: Buffer | null = null
  /** Start position of the frame in `#assembled`. */
  #assembledStart = 0
  #assembledBytes = 0
  #expectedFrameBytes = 0

  constructor(frameBytesMax: number = FRAME_BYTES_MAX, pool: FrameAllocator = UNPOOLED_BUFFERS) {
    this.#frameBytesMax = frameBytesMax
    this.#pool = pool
  }

  push(chunk: Buffer): void {
    precondition(
      !this.#isBorrowed,
      'a borrowed socket read buffer must be copied before the next chunk arrives',
    )
    if (chunk.length > 0) this.#chunks.push(chunk)
  }

  /** Adds a chunk that the caller will reuse. Call `copyBorrowed` before the chunk is overwritten. */
  pushBorrowed(chunk: Buffer): void {
    this.push(chunk)
    this.#isBorrowed = chunk.length > 0
  }

  /** Copies the unread part of the borrowed chunk, if any, so that the caller can reuse the chunk. */
  copyBorrowed(): void {
    if (!this.#isBorrowed) return
    this.#isBorrowed = false
    const last = this.#chunks.length - 1
    const isHead = this.#head === last
    const unread = this.#chunks.pop()!.subarray(isHead ? this.#position : 0)
    if (isHead) this.#position = 0
    const previous = isHead ? null : this.#chunks[last - 1]!
    if (previous === null || previous.length + unread.length > MERGED_CHUNK_BYTES_MAX) {
      this.#chunks.push(Buffer.from(unread))
      return
    }
    // A pooled buffer would keep a slab alive that is full of its predecessors.
    const merged = Buffer.allocUnsafeSlow(previous.length + unread.length)
    merged.set(previous)
    merged.set(unread, previous.length)
    this.#chunks[last - 1] = merged
  }

  /**
   * Returns the unfilled part of a large frame's buffer, for the socket to read into directly. Returns null
   * if no large frame is in progress or chunks are queued. The buffer stays valid until `commitDirectRead`,
   * even across calls to `next`.
   */
  directReadTarget(): Buffer | null {
    if (this.#state !== 'body' || this.#size <= DIRECT_READ_BYTES_MIN || this.#chunks.length > 0) return null
    if (this.#assembledBytes === this.#size) return null
    const buffer = this.#reserve(1)
    const start = this.#assembledStart
    return buffer.subarray(start + this.#assembledBytes, Math.min(start + this.#size, buffer.length))
  }

  /**
   * Records that `count` bytes were read into the buffer from `directReadTarget`. Returns true if the frame
   * is now complete.
   */
  commitDirectRead(count: number): boolean {
    const capacity = (this.#assembled?.length ?? 0) - this.#assembledStart
    const end = this.#assembledBytes + count
    precondition(
      this.#chunks.length === 0 && end <= Math.min(capacity, this.#size),
      'a direct socket read must stay within its target buffer',
    )
    this.#assembledBytes = end
    return end === this.#size
  }

  /**
   * Predicted size of the next frame, including the size prefix, based on the previous frame. 0 if that frame
   * was too small for a direct read, or if a frame is in progress.
   */
  get expectedFrameBytes(): number {
    return this.isAtBoundary ? this.#expectedFrameBytes : 0
  }

  /** Whether a frame's size has been read but memory for the frame has not been granted yet. */
  get isAwaitingLease(): boolean {
    return this.#state === 'lease'
  }

  /**
   * Tries to use a pooled buffer, which starts with the next `count` bytes of the stream, as the next frame's
   * buffer. Call only at a frame boundary. On success, takes ownership, copies any bytes after the frame and
   * returns true. Returns false without side effects if the frame is small, does not fit or fills less than
   * half the buffer.
   */
  adopt(buffer: Buffer, count: number): boolean {
    precondition(this.isAtBoundary, 'a socket read buffer can only be adopted at a Kafka frame boundary')
    const size = count < SIZE_BYTES ? 0 : readInt32(buffer, 0)
    if (size <= DIRECT_READ_BYTES_MIN || size > this.#frameBytesMax) return false
    if (size + SIZE_BYTES > buffer.length || 2 * size < buffer.length) return false
    this.#size = size
    this.#sizeBytes = SIZE_BYTES
    this.#state = 'lease'
    this.#assembled = buffer
    this.#assembledStart = SIZE_BYTES
    this.#assembledBytes = Math.min(size, count - SIZE_BYTES)
    const end = SIZE_BYTES + size
    if (count > end) this.push(Buffer.from(buffer.subarray(end, count)))
    return true
  }

  /**
   * Confirms that memory is reserved for the pending frame. Until this call, `next` keeps returning
   * `need-lease`.
   */
  grant(): void {
    precondition(this.#state === 'lease', 'memory was granted for a Kafka frame that did not request it')
    this.#state = 'body'
  }

  /**
   * Returns the first int16 (a request's API key) of the frame that is waiting for memory, or null if those
   * bytes have not arrived.
   */
  peekInt16(): number | null {
    if (this.#state !== 'lease') return null
    if (this.#assembledBytes >= 2) return readInt16(this.#assembled!, this.#assembledStart)
    let high = this.#assembledBytes === 1 ? this.#assembled![this.#assembledStart]! : -1
    let position = this.#position
    for (let index = this.#head; index < this.#chunks.length; index++) {
      const chunk = this.#chunks[index]!
      for (; position < chunk.length; position++) {
        if (high >= 0) return ((high << 24) >> 16) | chunk[position]!
        high = chunk[position]!
      }
      position = 0
    }
    return null
  }

  /** Whether the splitter is between frames with no buffered bytes, so that the stream can end cleanly. */
  get isAtBoundary(): boolean {
    return this.#state === 'size' && this.#sizeBytes === 0 && this.#head === this.#chunks.length
  }

  next(): SplitterStep {
    if (this.#state === 'size' && !this.#readSize()) return MORE
    if (this.#state === 'invalid') return { kind: 'invalid', size: this.#size }
    if (this.#state === 'lease') return { kind: 'need-lease', bytes: this.#size }
    const step = this.#readBody()
    if (step === null) return MORE
    this.#expectedFrameBytes = this.#size > DIRECT_READ_BYTES_MIN ? this.#size + SIZE_BYTES : 0
    this.#state = 'size'
    this.#sizeBytes = 0
    this.#size = 0
    return step
  }

  #readSize(): boolean {
    while (this.#sizeBytes < SIZE_BYTES) {
      const chunk = this.#chunks[this.#head]
      if (chunk === undefined) return false
      this.#size = (this.#size << 8) | chunk[this.#position]!
      this.#sizeBytes++
      this.#advance(chunk, 1)
    }
    this.#state = this.#size < 0 || this.#size > this.#frameBytesMax ? 'invalid' : 'lease'
    return true
  }

  #readBody(): FrameStep | null {
    for (;;) {
      const missing = this.#size - this.#assembledBytes
      if (missing === 0) return this.#takeAssembled()
      const chunk = this.#chunks[this.#head]
      if (chunk === undefined) return null
      const position = this.#position
      const count = Math.min(missing, chunk.length - position)
      const isBorrowed = this.#isBorrowed && this.#head === this.#chunks.length - 1
      if (count === this.#size && !isBorrowed) {
        this.#advance(chunk, count)
        return { kind: 'frame', frame: chunk.subarray(position, position + count), buffer: null }
      }
      const target = this.#reserve(count)
      target.set(chunk.subarray(position, position + count), this.#assembledStart + this.#assembledBytes)
      this.#assembledBytes += count
      this.#advance(chunk, count)
    }
  }

  /** Returns the current frame's buffer, grown if necessary to hold `count` more bytes. */
  #reserve(count: number): Buffer {
    const needed = this.#assembledBytes + count
    const previous = this.#assembled
    const start = this.#assembledStart
    if (previous !== null && previous.length >= start + needed) return previous
    const capacity = Math.max(FIRST_BUFFER_BYTES_MAX, 2 * needed)
    const grown = this.#pool.acquire(Math.min(this.#size, capacity), this.#size)
    if (previous !== null) {
      grown.set(previous.subarray(start, start + this.#assembledBytes))
      this.#pool.release(previous)
    }
    this.#assembled = grown
    this.#assembledStart = 0
    return grown
  }

  #takeAssembled(): FrameStep {
    const buffer = this.#assembled
    const start = this.#assembledStart
    this.#assembled = null
    this.#assembledStart = 0
    this.#assembledBytes = 0
    if (buffer === null) return { kind: 'frame', frame: Buffer.alloc(0), buffer }
    return { kind: 'frame', frame: buffer.subarray(start, start + this.#size), buffer }
  }

  #advance(chunk: Buffer, count: number): void {
    this.#position += count
    if (this.#position < chunk.length) return
    this.#position = 0
    this.#head++
    if (this.#head === this.#chunks.length) {
      this.#chunks.length = 0
      this.#head = 0
      this.#isBorrowed = false
    }
  }
}
