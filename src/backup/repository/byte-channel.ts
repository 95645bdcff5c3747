/** `write` blocks while more than this many bytes are queued. */
const QUEUED_BYTES_MAX = 16 * 1024 * 1024

interface Chunk {
  readonly bytes: Buffer
  readonly release: () => void
}

/**
 * A queue of buffers from one writer to one reader, with backpressure. The reader must be finished with a
 * buffer before it requests the next.
 */
export class ByteChannel implements AsyncIterable<Buffer> {
  readonly #queue: Chunk[] = []
  #queuedBytes = 0
  #hasEnded = false
  #failure: { readonly error: unknown } | null = null
  #wakeReader: (() => void) | null = null
  #wakeWriter: (() => void) | null = null

  /**
   * Enqueues `bytes`, which must not be modified until `release` is called (never, if `release` is omitted).
   * Resolves when the queue has capacity again, and rejects if the channel has failed.
   */
  async write(bytes: Buffer, release: () => void = () => {}): Promise<void> {
    this.#queue.push({ bytes, release })
    this.#queuedBytes += bytes.length
    this.#wakeReader?.()
    while (this.#failure === null && this.#queuedBytes > QUEUED_BYTES_MAX)
      await new Promise<void>((resolve) => {
        this.#wakeWriter = resolve
      })
    if (this.#failure !== null) throw this.#failure.error
  }

  /** Signals the end of the stream to the reader. */
  end(): void {
    this.#hasEnded = true
    this.#wakeReader?.()
  }

  /** Fails the channel. Both the reader and the writer receive the error. */
  fail(error: unknown): void {
    this.#failure ??= { error }
    this.#wakeReader?.()
    this.#wakeWriter?.()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer> {
    for (;;) {
      if (this.#failure !== null) throw this.#failure.error
      const chunk = this.#queue.shift()
      if (chunk !== undefined) {
        this.#queuedBytes -= chunk.bytes.length
        this.#wakeWriter?.()
        yield chunk.bytes
        chunk.release()
      } else if (this.#hasEnded) return
      else
        await new Promise<void>((resolve) => {
          this.#wakeReader = resolve
        })
    }
  }
}
