import { InvalidRequestError, MillraceError, QuotaExceededError, UnavailableError } from '../errors.ts'
import { BODY_BYTES_MAX } from './encoding.ts'
import type { ClientRuntime } from './node-runtime.ts'

/** The maximum number of checks, jobs or reports that a broker accepts in one request. */
export const BATCH_ITEMS_MAX = 1_000
/** A UTF-16 code unit takes up to three bytes in UTF-8. The fourth leaves space for the envelope. */
const BATCH_CHARACTERS_MAX = BODY_BYTES_MAX / 4

interface BatcherOptions<Item, Result> {
  readonly runtime: ClientRuntime
  /** The maximum number of concurrent requests per key. With 1, the broker receives the items in order. */
  readonly inFlightMax: number
  /** The number of unsent items per key at which `add` rejects. Default: no limit. */
  readonly queuedMax?: number
  /** Sends one atomic request, and returns one result per item. `json` is the array of the items. */
  send(key: string, json: string, items: readonly Item[]): Promise<readonly Result[]>
}

interface Pending<Item, Result> {
  readonly item: Item
  resolve(result: Result): void
  reject(error: unknown): void
}

interface Queue<Item, Result> {
  readonly unsent: Pending<Item, Result>[]
  inFlightCount: number
  isFlushScheduled: boolean
}

/**
 * Coalesces the items that are added in one event loop iteration, or while earlier requests are in flight.
 * Only items with the same key share a request.
 */
export class Batcher<Result, Item extends { readonly json: string } = { readonly json: string }> {
  readonly #options: BatcherOptions<Item, Result>
  readonly #queues = new Map<string, Queue<Item, Result>>()

  constructor(options: BatcherOptions<Item, Result>) {
    this.#options = options
  }

  add(key: string, item: Item): Promise<Result> {
    return new Promise((resolve, reject) => {
      const queue = this.#queues.get(key) ?? { unsent: [], inFlightCount: 0, isFlushScheduled: false }
      if (queue.unsent.length === this.#options.queuedMax)
        throw new QuotaExceededError(`too many pending calls (the maximum is ${queue.unsent.length})`)
      this.#queues.set(key, queue)
      queue.unsent.push({ item, resolve, reject })
      this.#scheduleFlush(key, queue)
    })
  }

  #scheduleFlush(key: string, queue: Queue<Item, Result>): void {
    if (queue.isFlushScheduled) return
    queue.isFlushScheduled = true
    this.#options.runtime.defer(() => {
      queue.isFlushScheduled = false
      while (queue.unsent.length > 0 && queue.inFlightCount < this.#options.inFlightMax) {
        queue.inFlightCount++
        void this.#send(key, queue, takeBatch(queue.unsent)).then(() => {
          queue.inFlightCount--
          this.#scheduleFlush(key, queue)
        })
      }
      if (queue.inFlightCount === 0) this.#queues.delete(key)
    })
  }

  async #send(
    key: string,
    queue: Queue<Item, Result>,
    batch: readonly Pending<Item, Result>[],
  ): Promise<void> {
    try {
      const items = batch.map(({ item }) => item)
      const results = await this.#options.send(key, `[${items.map(({ json }) => json).join()}]`, items)
      if (results?.length !== batch.length)
        throw new MillraceError(
          'the response does not match the request: check that the URL is that of a broker',
        )
      for (let index = 0; index < batch.length; index++) batch[index]!.resolve(results[index]!)
    } catch (error) {
      if (batch.length > 1 && mayConcernOneItem(error)) {
        // The broker applied nothing. Bisect the batch, so that only the responsible items fail.
        await this.#send(key, queue, batch.slice(0, batch.length >> 1))
        return this.#send(key, queue, batch.slice(batch.length >> 1))
      }
      // In an outage, unsent items fail too. Otherwise each batch would wait for one more timeout.
      const unsent = error instanceof UnavailableError ? queue.unsent.splice(0) : []
      for (const { reject } of [...batch, ...unsent]) reject(error)
    }
  }
}

function mayConcernOneItem(error: unknown): boolean {
  return error instanceof InvalidRequestError || (error instanceof QuotaExceededError && error.status === 409)
}

function takeBatch<Entry extends { readonly item: { readonly json: string } }>(unsent: Entry[]): Entry[] {
  let count = 0
  for (let characters = 0; count < Math.min(unsent.length, BATCH_ITEMS_MAX); count++) {
    characters += unsent[count]!.item.json.length
    if (characters > BATCH_CHARACTERS_MAX && count > 0) break
  }
  return unsent.splice(0, count)
}
