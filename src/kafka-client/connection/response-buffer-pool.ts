import { BufferPool } from '../../base/buffer-pool.ts'
import type { FrameAllocator } from '../../protocol/frame-splitter.ts'

const IDLE_BYTES_MAX = 64 * 1024 * 1024

/**
 * Reusable buffers for large responses. Allocating a buffer per response causes frequent full garbage
 * collections when a caller reads many responses and discards them.
 *
 * Pass the pool in `RequestOptions`. The caller may return each response's buffer to the pool, or keep it
 * indefinitely.
 */
export class ResponseBufferPool implements FrameAllocator {
  readonly #pool = new BufferPool(IDLE_BYTES_MAX)
  readonly #borrowed = new WeakMap<ArrayBufferLike, Buffer>()

  acquire(bytesMin: number, preferredBytes = bytesMin): Buffer {
    const buffer = this.#pool.acquireIdle(preferredBytes) ?? this.#pool.acquire(bytesMin)
    this.#borrowed.set(buffer.buffer, buffer)
    return buffer
  }

  /**
   * Returns a response's entire buffer to the pool, given any view into it. The response must not be used
   * afterwards.
   */
  release(view: Buffer): void {
    const buffer = this.#borrowed.get(view.buffer)
    if (buffer === undefined) return
    this.#borrowed.delete(view.buffer)
    this.#pool.release(buffer)
  }
}
