import { precondition } from '../../base/assert.ts'
import type { FrameAllocator } from '../../protocol/frame-splitter.ts'

const SCRATCH_BYTES = 64 * 1024
const CLASS_BITS_MIN = 12
const CLASS_BYTES_MIN = 1 << CLASS_BITS_MIN
const CLASS_BYTES_MAX = 2 * 1024 * 1024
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
  readonly #idleBytesMax: number
  readonly #poisonByte: number | null
  /** The idle buffers, indexed by size class. */
  readonly #idle: Buffer[][] = []
  #idleBytes = 0
  #preallocatedBytes = 0
  /** The numbers of pooled buffers that were newly allocated and that were reused. */
  allocatedCount = 0
  reusedCount = 0

  constructor(options: FrameBufferPoolOptions = {}) {
    this.#isRecycling = options.recycling ?? false
    this.#idleBytesMax = options.idleBytesMax ?? IDLE_BYTES_MAX
    this.#poisonByte = options.poisonByte ?? null
    for (let bytes = CLASS_BYTES_MIN; bytes <= CLASS_BYTES_MAX; bytes *= 2) this.#idle.push([])
  }

  get idleBytes(): number {
    return this.#idleBytes
  }

  get preallocatedBytes(): number {
    return this.#preallocatedBytes
  }

  acquire(bytesMin: number, preferredBytes: number): Buffer {
    if (bytesMin < CLASS_BYTES_MIN) return Buffer.allocUnsafe(bytesMin)
    if (!this.#isRecycling || bytesMin > CLASS_BYTES_MAX) return Buffer.allocUnsafeSlow(bytesMin)
    const idle = this.#takeIdle(preferredBytes) ?? this.#takeIdle(bytesMin)
    if (idle !== null) return idle
    this.allocatedCount++
    return Buffer.allocUnsafeSlow(CLASS_BYTES_MIN << sizeClassOf(bytesMin))
  }

  /**
   * Returns a buffer for an expected frame of `bytes`, before any memory is reserved in the request budget.
   * Returns null if too much is preallocated or the buffer could not be recycled. A connection that goes idle
   * keeps its one buffer.
   */
  preallocate(bytes: number): Buffer | null {
    if (!this.#isRecycling || bytes > CLASS_BYTES_MAX) return null
    const length = CLASS_BYTES_MIN << sizeClassOf(bytes)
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
    if (!this.#isRecycling || length < CLASS_BYTES_MIN || length > CLASS_BYTES_MAX) return
    precondition(buffer.buffer.byteLength === length, 'a request buffer must be returned to the pool in full')
    if (this.#poisonByte !== null) buffer.fill(this.#poisonByte)
    if (this.#idleBytes + length > this.#idleBytesMax) return
    this.#idle[sizeClassOf(length)]!.push(buffer)
    this.#idleBytes += length
  }

  #takeIdle(bytes: number): Buffer | null {
    const buffer = this.#idle[sizeClassOf(bytes)]?.pop()
    if (buffer === undefined) return null
    this.#idleBytes -= buffer.length
    this.reusedCount++
    return buffer
  }
}

/** Returns the index of the smallest size class that fits `bytes`. */
function sizeClassOf(bytes: number): number {
  return bytes <= CLASS_BYTES_MIN ? 0 : 32 - Math.clz32((bytes - 1) >>> CLASS_BITS_MIN)
}
