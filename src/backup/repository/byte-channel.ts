import { Wakeup } from '../../base/timing.ts'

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
  readonly #readerWakeup = new Wakeup()
  readonly #writerWakeup = new Wakeup()

  /**
   * Enqueues `bytes`, which must not be modified until `release` is called (never, if `release` is omitted).
   * Resolves when the queue has capacity again, and rejects if the channel has failed.
   */
  async write(bytes: Buffer, release: () => void = () => {}): Promise<void> {
    this.#queue.push({ bytes, release })
    this.#queuedBytes += bytes.length
    this.#readerWakeup.wake()
    while (this.#failure === null && this.#queuedBytes > QUEUED_BYTES_MAX) await this.#writerWakeup.wait()
    if (this.#failure !== null) throw this.#failure.error
  }

  /** Signals the end of the stream to the reader. */
  end(): void {
    this.#hasEnded = true
    this.#readerWakeup.wake()
  }

  /** Fails the channel. Both the reader and the writer receive the error. */
  fail(error: unknown): void {
    this.#failure ??= { error }
    this.#readerWakeup.wake()
    this.#writerWakeup.wake()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer> {
    for (;;) {
      if (this.#failure !== null) throw this.#failure.error
      const chunk = this.#queue.shift()
      if (chunk !== undefined) {
        this.#queuedBytes -= chunk.bytes.length
        this.#writerWakeup.wake()
        yield chunk.bytes
        chunk.release()
      } else if (this.#hasEnded) return
      else await this.#readerWakeup.wait()
    }
  }
}
