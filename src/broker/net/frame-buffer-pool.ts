import { precondition } from '../../base/assert.ts'
import { BufferPool, POOLED_BUFFER_BYTES_MAX } from '../../base/buffer-pool.ts'
import type { FrameAllocator } from '../../protocol/frame-splitter.ts'

const SCRATCH_BYTES = 64 * 1024
const CLASS_BYTES_MIN = 4096
const IDLE_BYTES_MAX = 32 * 1024 * 1024
const PREALLOCATED_BYTES_MAX = 8 * 1024 * 1024

interface FrameBufferPoolOptions {
  /**
   * Whether returned buffers are reused. Safe only if every user of a Produce frame either stops using its
   * bytes when the exchange finishes or calls `keepFrame`.
   */
  readonly recycling?: boolean
  readonly idleBytesMax?: number
  /** For tests: returned buffers are filled with this byte to expose use after release. */
  readonly poisonByte?: number
}

/**
 * The per-process pool of buffers that connections read requests into.
 *
 * With recycling, frames of 4 KiB to 2 MiB get a buffer rounded up to a power of two, and returned buffers
 * are reused in LIFO order. The pool limits idle and preallocated buffers; the request memory budget limits
 * buffers in use.
 */
export class FrameBufferPool implements FrameAllocator {
  /**
   * The buffer that all connections read into while the next frame's size is unknown. Sharing is safe because
   * a read and the handling of its bytes are one synchronous step.
   */
  readonly scratch: Buffer = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  readonly #isRecycling: boolean
  readonly #poisonByte: number | null
  readonly #pool: BufferPool
  #preallocatedBytes = 0
  /** The numbers of pooled buffers that were newly allocated and that were reused. */
  allocatedCount = 0
  reusedCount = 0

  constructor(options: FrameBufferPoolOptions = {}) {
    this.#isRecycling = options.recycling ?? false
    this.#pool = new BufferPool(options.idleBytesMax ?? IDLE_BYTES_MAX, CLASS_BYTES_MIN)
    this.#poisonByte = options.poisonByte ?? null
  }

  get idleBytes(): number {
    return this.#pool.idleBytes
  }

  get preallocatedBytes(): number {
    return this.#preallocatedBytes
  }

  acquire(bytesMin: number, preferredBytes: number): Buffer {
    if (bytesMin < CLASS_BYTES_MIN) return Buffer.allocUnsafe(bytesMin)
    if (!this.#isRecycling || bytesMin > POOLED_BUFFER_BYTES_MAX) return Buffer.allocUnsafeSlow(bytesMin)
    const idle = this.#pool.acquireIdle(preferredBytes) ?? this.#pool.acquireIdle(bytesMin)
    if (idle === null) this.allocatedCount++
    else this.reusedCount++
    return idle ?? this.#pool.acquire(bytesMin)
  }

  /**
   * Returns a buffer for an expected frame of `bytes`, before any memory is reserved in the request budget.
   * Returns null if too much is preallocated or the buffer could not be recycled. A connection that goes idle
   * keeps its one buffer.
   */
  preallocate(bytes: number): Buffer | null {
    if (!this.#isRecycling || bytes > POOLED_BUFFER_BYTES_MAX) return null
    const length = this.#pool.sizeFor(bytes)
    if (this.#preallocatedBytes + length > PREALLOCATED_BYTES_MAX) return null
    this.#preallocatedBytes += length
    return this.acquire(length, length)
  }

  /** Stops counting `buffer` as preallocated, because it now contains a frame or is about to be returned. */
  endPreallocation(buffer: Buffer): void {
    this.#preallocatedBytes -= buffer.length
  }

  release(buffer: Buffer): void {
    const { length } = buffer
    if (!this.#isRecycling || length < CLASS_BYTES_MIN || length > POOLED_BUFFER_BYTES_MAX) return
    precondition(buffer.buffer.byteLength === length, 'a request buffer must be returned to the pool in full')
    if (this.#poisonByte !== null) buffer.fill(this.#poisonByte)
    this.#pool.release(buffer)
  }
}
