import type { ByteAccount } from '../../base/byte-account.ts'

const CAPACITY_MIN = 256
const GROWTH_BYTES_MAX = 2 * 1024 * 1024

/**
 * Buffers the unprocessed input of one Redis connection: a partial command, or complete commands that wait to
 * be scheduled.
 */
export class RespInputBuffer {
  readonly #account: Pick<ByteAccount, 'fits' | 'add'>
  #bytes: Buffer | null = null
  #start = 0
  #length = 0

  constructor(account: Pick<ByteAccount, 'fits' | 'add'>) {
    this.#account = account
  }

  get length(): number {
    return this.#length
  }

  /** The buffered bytes, which are valid until the next `append`. The buffer must not be empty. */
  get bytes(): Buffer {
    return this.#bytes!.subarray(this.#start, this.#start + this.#length)
  }

  get capacity(): number {
    return this.#bytes?.length ?? 0
  }

  /** Moves the bytes to the start of a buffer that has at least this size. Returns false at the memory limit. */
  reserve(capacity: number): boolean {
    const previous = this.#bytes
    if (capacity > this.capacity) {
      if (!this.#account.fits(capacity - this.capacity)) return false
      this.#account.add(capacity - this.capacity)
      this.#bytes = Buffer.allocUnsafeSlow(capacity)
    }
    previous?.copy(this.#bytes!, 0, this.#start, this.#start + this.#length)
    this.#start = 0
    return true
  }

  /** Appends a copy of a range of `source`. Returns false if that would exceed the memory limit. */
  append(source: Buffer, start: number, end: number): boolean {
    const length = this.#length + end - start
    const { capacity } = this
    const grown = Math.max(CAPACITY_MIN, length, capacity + Math.min(capacity, GROWTH_BYTES_MAX))
    if (this.#start + length > capacity && !this.reserve(length > capacity ? grown : capacity)) return false
    source.copy(this.#bytes!, this.#start + this.#length, start, end)
    this.#length = length
    return true
  }

  /** Discards the first `count` bytes, and frees the buffer if it becomes empty, or shrinks it if it is mostly unused. */
  drop(count: number): void {
    if (count === 0) return
    this.#length -= count
    if (this.#length === 0) {
      this.#account.add(-this.#bytes!.length)
      this.#bytes = null
      this.#start = 0
      return
    }
    this.#start += count
    const unusedBytes = this.#bytes!.length - this.#length
    if (unusedBytes < GROWTH_BYTES_MAX + this.#length) return
    this.#account.add(-unusedBytes)
    this.#bytes = Buffer.from(this.bytes)
    this.#start = 0
  }
}
