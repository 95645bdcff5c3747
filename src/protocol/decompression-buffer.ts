/**
 * A reusable output buffer for decompressing batches on one thread. Retains at most `retainedBytesMax` bytes;
 * a larger batch gets a temporary allocation.
 */
export class DecompressionScratch {
  readonly #retainedBytesMax: number
  #buffer: Buffer = Buffer.alloc(0)

  constructor(retainedBytesMax: number) {
    this.#retainedBytesMax = retainedBytesMax
  }

  /**
   * Returns an uninitialized buffer of exactly `bytes` bytes. The buffer is valid only until the next call,
   * which may reuse the memory.
   */
  allocate(bytes: number): Buffer {
    if (bytes > this.#retainedBytesMax) return Buffer.allocUnsafeSlow(bytes)
    if (bytes > this.#buffer.length)
      this.#buffer = Buffer.allocUnsafeSlow(
        Math.min(this.#retainedBytesMax, Math.max(bytes, RETAINED_BYTES_MIN)),
      )
    return this.#buffer.subarray(0, bytes)
  }
}

const RETAINED_BYTES_MIN = 256 * 1024
