import { InvalidRequestError, MillraceError, QuotaExceededError, UnavailableError } from '../errors.ts'
import { BODY_BYTES_MAX } from './encoding.ts'
import type { ClientRuntime } from './node-runtime.ts'
import type { Route, Router } from './router.ts'

/** The maximum number of checks, jobs or reports that a broker accepts in one request. */
export const BATCH_ITEMS_MAX = 1_000
/** A UTF-16 code unit takes up to three bytes in UTF-8. The fourth leaves space for the envelope. */
const BATCH_CHARACTERS_MAX = BODY_BYTES_MAX / 4

interface BatcherOptions<Item, Result> {
  readonly runtime: ClientRuntime
  /** Required if the items of one key can belong to different partitions. */
  readonly routing?: { readonly router: Router; routeOf(key: string, item: Item): Route }
  /** The maximum number of concurrent requests per key and leader. With 1, the broker receives the items in order. */
  readonly inFlightMax: number
  /** The number of unsent items per key and leader at which `add` rejects. Default: no limit. */
  readonly queuedMax?: number
  /** Sends one request, and returns one result per item. `json` is the array of the items. */
  send(key: string, json: string, items: readonly Item[]): Promise<readonly Result[]>
}

interface Pending<Item, Result> {
  readonly item: Item
  resolve(result: Result): void
  reject(error: unknown): void
}

/** The items of one key for one leader. */
interface Queue<Item, Result> {
  readonly key: string
  readonly leaderId: number | undefined
  readonly unsent: Pending<Item, Result>[]
  inFlightCount: number
  isFlushScheduled: boolean
}

/**
 * Coalesces the items that are added in one event loop iteration, or while earlier requests are in flight.
 * Only items with the same key, and with `routing` the same leader, share a request.
 */
export class Batcher<Result, Item extends { readonly json: string } = { readonly json: string }> {
  readonly #options: BatcherOptions<Item, Result>
  readonly #queuesByLeader = new Map<number | undefined, Map<string, Queue<Item, Result>>>()
  #routerVersion: number | undefined

  constructor(options: BatcherOptions<Item, Result>) {
    this.#options = options
  }

  add(key: string, item: Item): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#regroupIfRerouted()
      const queue = this.#queueOf(key, item)
      if (queue.unsent.length >= (this.#options.queuedMax ?? Number.POSITIVE_INFINITY))
        throw new QuotaExceededError(`too many pending calls (the maximum is ${this.#options.queuedMax})`)
      this.#push(queue, { item, resolve, reject })
    })
  }

  /** Moves unsent items to their current leader, so that a later item for the same partition cannot overtake them. */
  #regroupIfRerouted(): void {
    const version = this.#options.routing?.router.version
    if (version === this.#routerVersion) return
    this.#routerVersion = version
    const queues = [...this.#queuesByLeader.values()].flatMap((byKey) => [...byKey.values()])
    for (const { key, moved } of queues.map(({ key, unsent }) => ({ key, moved: unsent.splice(0) })))
      for (const pending of moved) this.#push(this.#queueOf(key, pending.item), pending)
  }

  #queueOf(key: string, item: Item): Queue<Item, Result> {
    const { routing } = this.#options
    const leaderId = routing?.router.leaderOf(routing.routeOf(key, item))?.id
    const queues = this.#queuesByLeader.get(leaderId) ?? new Map<string, Queue<Item, Result>>()
    let queue = queues.get(key)
    if (queue === undefined) {
      queue = { key, leaderId, unsent: [], inFlightCount: 0, isFlushScheduled: false }
      this.#queuesByLeader.set(leaderId, queues.set(key, queue))
    }
    return queue
  }

  #push(queue: Queue<Item, Result>, pending: Pending<Item, Result>): void {
    queue.unsent.push(pending)
    this.#scheduleFlush(queue)
  }

  #scheduleFlush(queue: Queue<Item, Result>): void {
    if (queue.isFlushScheduled) return
    queue.isFlushScheduled = true
    this.#options.runtime.defer(() => {
      this.#regroupIfRerouted()
      queue.isFlushScheduled = false
      while (queue.unsent.length > 0 && queue.inFlightCount < this.#options.inFlightMax) {
        queue.inFlightCount++
        void this.#send(queue, takeBatch(queue.unsent)).then(() => {
          queue.inFlightCount--
          this.#scheduleFlush(queue)
        })
      }
      if (queue.inFlightCount === 0) this.#queuesByLeader.get(queue.leaderId)!.delete(queue.key)
    })
  }

  /** Settles the items of a batch. Returns the error if a job queue had no capacity even for a single item. */
  async #send(
    queue: Queue<Item, Result>,
    batch: readonly Pending<Item, Result>[],
  ): Promise<MillraceError | null> {
    try {
      const items = batch.map(({ item }) => item)
      const results = await this.#options.send(queue.key, `[${items.map(({ json }) => json).join()}]`, items)
      if (results?.length !== batch.length)
        throw new MillraceError(
          'the response does not match the request: check that the URL is that of a broker',
        )
      for (let index = 0; index < batch.length; index++) batch[index]!.resolve(results[index]!)
      return null
    } catch (error) {
      if (batch.length > 1 && mayConcernOneItem(error)) {
        // The broker applied nothing. Bisect the batch, so that only the responsible items fail.
        const rest = batch.slice(batch.length >> 1)
        const fullError = await this.#send(queue, batch.slice(0, batch.length >> 1))
        if (fullError === null) return this.#send(queue, rest)
        // Otherwise a full queue would cost two requests per item, when the broker is already behind.
        for (const { reject } of rest) reject(fullError)
        return fullError
      }
      // In an outage, unsent items fail too. Otherwise each batch would wait for one more timeout.
      const unsent = error instanceof UnavailableError ? queue.unsent.splice(0) : []
      for (const { reject } of [...batch, ...unsent]) reject(error)
      return error instanceof QuotaExceededError && error.type === 'too-many-jobs' ? error : null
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
