/**
 * Log2 of the smallest pooled buffer size. The pool covers 16 KiB to 2 MiB: smaller buffers are cheap to
 * allocate, and larger ones are rare.
 */
const SIZE_BITS_MIN = 14
const SIZE_BITS_MAX = 21

/**
 * A pool of large, reusable buffers. Allocating such a buffer costs more than filling it, and frequent
 * allocations trigger full garbage collections. Returning a buffer to the pool is optional.
 */
export class BufferPool {
  readonly #idleBytesMax: number
  /** Idle buffers, indexed by log2 of their length. */
  readonly #idle: Buffer[][] = Array.from({ length: SIZE_BITS_MAX + 1 }, () => [])
  #idleBytes = 0

  constructor(idleBytesMax: number) {
    this.#idleBytesMax = idleBytesMax
  }

  get idleBytes(): number {
    return this.#idleBytes
  }

  /** Returns an uninitialized buffer of at least `byteLength` bytes. */
  acquire(byteLength: number): Buffer {
    const bits = byteLength === 0 ? SIZE_BITS_MIN : Math.max(SIZE_BITS_MIN, 32 - Math.clz32(byteLength - 1))
    if (bits > SIZE_BITS_MAX) return Buffer.allocUnsafeSlow(byteLength)
    const idle = this.#idle[bits]!.pop()
    if (idle === undefined) return Buffer.allocUnsafeSlow(1 << bits)
    this.#idleBytes -= idle.length
    return idle
  }

  /** Frees the idle buffers. */
  clear(): void {
    for (const buffers of this.#idle) buffers.length = 0
    this.#idleBytes = 0
  }

  /** Returns a buffer from `acquire` to the pool. Call at most once, and do not use the buffer afterwards. */
  release(buffer: Buffer): void {
    const { length } = buffer
    if (length > 1 << SIZE_BITS_MAX || this.#idleBytes + length > this.#idleBytesMax) return
    this.#idle[31 - Math.clz32(length)]!.push(buffer)
    this.#idleBytes += length
  }
}
