const NO_BYTES = Buffer.alloc(0)

/**
 * Copies the pieces of an input into one buffer of at most twice their size. A list of buffers or a concatenated
 * string would take 32 bytes or more for each piece, however small.
 */
export class ByteCollector {
  readonly #expectedBytesMax: number
  #buffer = NO_BYTES
  #length = 0

  /** The buffer gets no spare capacity beyond `expectedBytesMax`. */
  constructor(expectedBytesMax = Number.POSITIVE_INFINITY) {
    this.#expectedBytesMax = expectedBytesMax
  }

  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.#length)
  }

  add(piece: Buffer): void {
    const length = this.#length + piece.length
    if (length > this.#buffer.length) {
      const grown = Buffer.allocUnsafe(Math.max(length, Math.min(2 * this.#length, this.#expectedBytesMax)))
      this.#buffer.copy(grown)
      this.#buffer = grown
    }
    this.#length += piece.copy(this.#buffer, this.#length)
  }

  clear(): void {
    this.#buffer = NO_BYTES
    this.#length = 0
  }
}
