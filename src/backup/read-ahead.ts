import { Wakeup } from '../base/timing.ts'

/** Maximum number of items that are read concurrently. Each buffers up to `BUFFERED_CHUNKS_MAX` chunks. */
const CONCURRENT_READS_MAX = 8
const BUFFERED_CHUNKS_MAX = 2

/** Reads an async iterable ahead of its consumer, into a bounded buffer. */
class Prefetcher<Chunk> implements AsyncIterable<Chunk> {
  readonly #chunks: Chunk[] = []
  #hasEnded = false
  #failure: { readonly error: unknown } | null = null
  #isCancelled = false
  readonly #consumerWakeup = new Wakeup()
  readonly #readerWakeup = new Wakeup()
  readonly ended: Promise<void>

  constructor(source: AsyncIterable<Chunk>) {
    this.ended = this.#read(source)
  }

  async #read(source: AsyncIterable<Chunk>): Promise<void> {
    try {
      for await (const chunk of source) {
        this.#chunks.push(chunk)
        this.#consumerWakeup.wake()
        while (this.#chunks.length >= BUFFERED_CHUNKS_MAX && !this.#isCancelled)
          await this.#readerWakeup.wait()
        if (this.#isCancelled) return
      }
    } catch (error) {
      this.#failure = { error }
    } finally {
      this.#hasEnded = true
      this.#consumerWakeup.wake()
    }
  }

  cancel(): void {
    this.#isCancelled = true
    this.#readerWakeup.wake()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Chunk> {
    for (;;) {
      const chunk = this.#chunks.shift()
      if (chunk !== undefined) {
        this.#readerWakeup.wake()
        yield chunk
      } else if (this.#failure !== null) throw this.#failure.error
      else if (this.#hasEnded) return
      else await this.#consumerWakeup.wait()
    }
  }
}

/**
 * Consumes the items in order while prefetching the chunks of the next few, which hides the latency of many
 * small reads. `read` receives a slot number that is unique among the concurrent reads.
 */
export async function consumeWithReadAhead<Item, Chunk>(
  items: readonly Item[],
  read: (item: Item, slot: number) => AsyncIterable<Chunk>,
  consume: (item: Item, chunks: AsyncIterable<Chunk>) => Promise<void>,
): Promise<void> {
  const prefetchers: Prefetcher<Chunk>[] = []
  try {
    for (const [index, item] of items.entries()) {
      while (prefetchers.length < Math.min(index + CONCURRENT_READS_MAX, items.length)) {
        const slot = prefetchers.length % CONCURRENT_READS_MAX
        prefetchers.push(new Prefetcher(read(items[prefetchers.length]!, slot)))
      }
      await consume(item, prefetchers[index]!)
      prefetchers[index]!.cancel()
      await prefetchers[index]!.ended
    }
  } finally {
    for (const prefetcher of prefetchers) prefetcher.cancel()
  }
}
