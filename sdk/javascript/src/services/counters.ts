import { MillraceError, UnavailableError } from '../errors.ts'
import type { BatchIncrementResponse, IncrementResult } from '../generated/paths.ts'
import { Batcher } from '../transport/batcher.ts'
import { errorOf } from '../transport/encoding.ts'
import type { Route } from '../transport/router.ts'
import type { Fence, ListFilter, Transport } from '../transport/transport.ts'

interface EncodedIncrement {
  readonly json: string
  readonly name: string
}

function routeOf(namespace: string, { name }: EncodedIncrement): Route {
  return { service: 'counters', key: `${namespace}/${name}` }
}

/** Reads and changes durable counters. Values are `bigint`, because a counter has 64 bits. */
export class Counters {
  readonly #transport: Transport
  readonly #policy: { readonly fence: Fence | undefined }
  readonly #increments: Batcher<IncrementResult, EncodedIncrement>

  constructor(transport: Transport, fence?: Fence) {
    this.#transport = transport
    this.#policy = { fence }
    this.#increments = new Batcher({
      runtime: transport.runtime,
      routing: { router: transport.router, routeOf },
      // One request is being synced while the next is decided. More would only make the batches smaller.
      inFlightMax: 2,
      send: (namespace, json, increments) => this.#sendIncrements(namespace, json, increments),
    })
  }

  /** Returns these calls with a lock's fencing token. A change throws `ConflictError` if the token is stale. */
  fencedBy(lock: Fence): Counters {
    return new Counters(this.#transport, lock)
  }

  /**
   * Adds the integer `by` to a counter exactly once, and returns the new value. Creates a missing counter.
   * Concurrent increments in a namespace share a request.
   */
  async increment(namespace: string, name: string, by: number | bigint = 1): Promise<bigint> {
    // The broker accepts the amount as a string too, which keeps all 64 bits.
    const json = JSON.stringify({ name, by: typeof by === 'bigint' ? String(by) : by, get: true })
    const increment = { json, name }
    // Each partition checks a fencing token by itself, so a rejected batch could be applied in part.
    const { value, error } =
      this.#policy.fence === undefined
        ? await this.#increments.add(namespace, increment)
        : (await this.#sendIncrements(namespace, json, [increment]))[0]!
    if (error === undefined) return BigInt(value!)
    const type = 'urn:millrace:problem:not-counted'
    throw errorOf({ type, title: 'Counter could not be updated', status: 409, detail: error })
  }

  async #sendIncrements(
    namespace: string,
    json: string,
    increments: readonly EncodedIncrement[],
  ): Promise<readonly IncrementResult[]> {
    const isBatch = increments.length > 1
    const input = { path: { namespace }, body: isBatch ? json : increments[0]!.json }
    const policy = { ...this.#policy, route: routeOf(namespace, increments[0]!) }
    try {
      const response = await this.#transport.call('post', '/v1/counters/{namespace}', input, policy)
      return isBatch ? (response as BatchIncrementResponse).results : [response as IncrementResult]
    } catch (cause) {
      // If one partition had no memory for the Idempotency-Key, the others may have applied their increments.
      if (!(isBatch && cause instanceof MillraceError && cause.type === 'idempotency-key-too-many'))
        throw cause
      throw new UnavailableError(cause.message, { problem: cause.problem, cause })
    }
  }

  /**
   * Returns the value of a counter.
   * @throws NotFoundError if the counter does not exist
   */
  async get(namespace: string, name: string): Promise<bigint> {
    const path = { namespace, name }
    const { value } = await this.#transport.call('get', '/v1/counters/{namespace}/{name}', { path })
    return BigInt(value)
  }

  /** Yields the counters of a namespace. */
  async *list(
    namespace: string,
    filter: ListFilter<'/v1/counters/{namespace}'> = {},
  ): AsyncGenerator<{ name: string; value: bigint }> {
    const input = { path: { namespace }, query: filter }
    for await (const { name, value } of this.#transport.list('/v1/counters/{namespace}', 'counters', input))
      yield { name, value: BigInt(value) }
  }

  /** Sets a counter to zero, and returns its previous value. */
  async reset(namespace: string, name: string): Promise<bigint> {
    const path = { namespace, name }
    const { value } = await this.#transport.call(
      'post',
      '/v1/counters/{namespace}/{name}/reset',
      { path },
      this.#policy,
    )
    return BigInt(value)
  }

  async delete(namespace: string, name: string): Promise<void> {
    await this.#transport.call(
      'delete',
      '/v1/counters/{namespace}/{name}',
      { path: { namespace, name } },
      this.#policy,
    )
  }
}
