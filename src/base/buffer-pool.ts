/** The largest pooled buffer. Larger ones are rare. */
export const POOLED_BUFFER_BYTES_MAX = 2 * 1024 * 1024
/** The default size of the smallest pooled buffer. Smaller ones are cheap to allocate. */
const BUFFER_BYTES_MIN = 16 * 1024
/** How often the owner of a broker calls `BufferPool.trimAll`. */
export const TRIM_INTERVAL_MS = 30_000

/** The idle buffers of one size, in LIFO order. */
interface SizeClass {
  readonly buffers: Buffer[]
  /** The number of buffers at the bottom of the stack that have been idle since the last trim. */
  unusedCount: number
}

/**
 * A pool of large, reusable buffers whose sizes are powers of two. Allocating such a buffer costs more than filling
 * it, and frequent allocations trigger full garbage collections. Returning a buffer to the pool is optional.
 */
export class BufferPool {
  static readonly #pools = new Set<WeakRef<BufferPool>>()
  readonly #idleBytesMax: number
  readonly #bufferBytesMin: number
  /** Indexed by log2 of the buffer size. */
  readonly #classes: SizeClass[] = []
  #idleBytes = 0

  constructor(idleBytesMax: number, bufferBytesMin = BUFFER_BYTES_MIN) {
    this.#idleBytesMax = idleBytesMax
    this.#bufferBytesMin = bufferBytesMin
    for (let bytes = 1; bytes <= POOLED_BUFFER_BYTES_MAX; bytes *= 2)
      this.#classes.push({ buffers: [], unusedCount: 0 })
    BufferPool.#pools.add(new WeakRef(this))
  }

  /** Drops the buffers that have been idle since the previous call, in every pool of this thread. */
  static trimAll(): void {
    for (const reference of BufferPool.#pools) {
      const pool = reference.deref()
      if (pool === undefined) BufferPool.#pools.delete(reference)
      else pool.#trim()
    }
  }

  get idleBytes(): number {
    return this.#idleBytes
  }

  /** Returns the size of the buffer that `acquire` returns for `byteLength`. */
  sizeFor(byteLength: number): number {
    return byteLength > POOLED_BUFFER_BYTES_MAX ? byteLength : 1 << this.#classOf(byteLength)
  }

  /** Returns an uninitialized buffer of at least `byteLength` bytes. */
  acquire(byteLength: number): Buffer {
    return this.acquireIdle(byteLength) ?? Buffer.allocUnsafeSlow(this.sizeFor(byteLength))
  }

  /** Like `acquire`, but returns null instead of allocating a buffer. */
  acquireIdle(byteLength: number): Buffer | null {
    if (byteLength > POOLED_BUFFER_BYTES_MAX) return null
    const sizeClass = this.#classes[this.#classOf(byteLength)]!
    const buffer = sizeClass.buffers.pop()
    if (buffer === undefined) return null
    sizeClass.unusedCount = Math.min(sizeClass.unusedCount, sizeClass.buffers.length)
    this.#idleBytes -= buffer.length
    return buffer
  }

  /** Returns a buffer from `acquire` to the pool. Call at most once, and do not use the buffer afterwards. */
  release(buffer: Buffer): void {
    const { length } = buffer
    if (length > POOLED_BUFFER_BYTES_MAX || this.#idleBytes + length > this.#idleBytesMax) return
    this.#classes[31 - Math.clz32(length)]!.buffers.push(buffer)
    this.#idleBytes += length
  }

  #classOf(byteLength: number): number {
    return 32 - Math.clz32(Math.max(byteLength, this.#bufferBytesMin) - 1)
  }

  #trim(): void {
    for (const sizeClass of this.#classes) {
      for (const buffer of sizeClass.buffers.splice(0, sizeClass.unusedCount))
        this.#idleBytes -= buffer.length
      sizeClass.unusedCount = sizeClass.buffers.length
    }
  }
}
