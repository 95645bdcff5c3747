import type { FrameSplitter } from '../../protocol/frame-splitter.ts'
import type { FrameBufferPool } from './frame-buffer-pool.ts'

/**
 * Chooses the buffer for a connection's next socket read, to avoid copies:
 * - The remainder of a large frame is read directly into that frame.
 * - If a frame of about the previous size is expected, it is read with its size prefix into a preallocated
 *   buffer, which becomes the frame.
 * - Otherwise the read goes to the pool's shared scratch buffer.
 */
export class ReadBufferSelector {
  readonly #splitter: FrameSplitter
  readonly #pool: FrameBufferPool
  #kind: 'frame' | 'scratch' | 'preallocated' = 'scratch'
  /**
   * The read buffer for the next expected request frame. The pool counts it as preallocated until the frame
   * has a memory reservation or the buffer is returned.
   */
  #preallocated: Buffer | null = null
  #isAdopted = false

  constructor(splitter: FrameSplitter, pool: FrameBufferPool) {
    this.#splitter = splitter
    this.#pool = pool
  }

  /**
   * Returns the buffer for the next read. Set `isFrameExpected` if a frame like the previous one is likely to
   * arrive soon.
   */
  next(isFrameExpected: boolean): Buffer {
    const rest = this.#splitter.directReadTarget()
    if (rest !== null) {
      this.#kind = 'frame'
      return rest
    }
    const bytes = isFrameExpected && this.#preallocated === null ? this.#splitter.expectedFrameBytes : 0
    if (bytes > 0) this.#preallocated = this.#pool.preallocate(bytes)
    this.#kind = bytes > 0 && this.#preallocated !== null ? 'preallocated' : 'scratch'
    return this.#kind === 'preallocated' ? this.#preallocated!.subarray(0, bytes) : this.#pool.scratch
  }

  /**
   * Passes `count` newly read bytes to the frame splitter. The caller must handle the frames and then call
   * `finishRead`. Returns false if the bytes are from the middle of a frame, so there is nothing to handle.
   */
  filled(count: number): boolean {
    if (this.#kind === 'frame') return this.#splitter.commitDirectRead(count)
    if (this.#kind === 'scratch') {
      this.#splitter.pushBorrowed(this.#pool.scratch.subarray(0, count))
      return true
    }
    const buffer = this.#preallocated!
    this.#isAdopted = this.#splitter.adopt(buffer, count)
    if (!this.#isAdopted) this.#splitter.pushBorrowed(buffer.subarray(0, count))
    return true
  }

  finishRead(): void {
    this.#splitter.copyBorrowed()
    const buffer = this.#preallocated
    const isAdopted = this.#isAdopted
    if (buffer === null || (isAdopted && this.#splitter.isAwaitingLease)) return
    this.release()
    if (!isAdopted) this.#pool.release(buffer)
  }

  /**
   * Stops tracking the preallocated buffer, because its frame has a memory reservation or the connection has
   * closed.
   */
  release(): void {
    if (this.#preallocated !== null) this.#pool.endPreallocation(this.#preallocated)
    this.#preallocated = null
    this.#isAdopted = false
  }
}
