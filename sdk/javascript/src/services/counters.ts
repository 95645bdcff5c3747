import { MillraceError, NotFoundError, UnavailableError } from '../errors.ts'
import type { BatchIncrementResponse, IncrementResult } from '../generated/paths.ts'
import { Batcher } from '../transport/batcher.ts'
import { errorOf, scopedKey, toJson } from '../transport/encoding.ts'
import {
  type IdempotencyOption,
  type Key,
  keyText,
  rejectExtraOptions,
  rejectUnknownOptions,
} from '../transport/options.ts'
import type { Route } from '../transport/router.ts'
import type { Fence, ListFilter, Transport } from '../transport/transport.ts'

interface EncodedIncrement {
  readonly json: string
  readonly name: string
}

function routeOf(namespace: string, { name }: EncodedIncrement): Route {
  return { service: 'counters', key: `${namespace}/${name}` }
}

/** A counter has 64 bits. Its value is a `number`, or a `bigint` beyond `Number.MAX_SAFE_INTEGER`. */
export type CounterValue = number | bigint

/** Parses a decimal integer without rounding it. */
export function counterValue(text: string): CounterValue {
  const value = Number(text)
  return Number.isSafeInteger(value) ? value : BigInt(text)
}

/** Serializes an increment. A `bigint` becomes a string, which keeps all 64 bits. */
export function encodeIncrement(key: Key, by: CounterValue, get?: true): EncodedIncrement {
  const name = keyText(key)
  return { name, json: toJson('the increment', { name, by: typeof by === 'bigint' ? String(by) : by, get }) }
}

function zeroIfMissing(error: unknown): { value: string } {
  if (error instanceof NotFoundError && error.type === 'not-found') return { value: '0' }
  throw error
}

/** Reads and changes durable counters. */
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
  fencedBy(lock: Fence, ...extra: []): Counters {
    rejectExtraOptions(extra)
    return new Counters(this.#transport, lock)
  }

  /**
   * Adds the integer `by` to a counter exactly once, and returns the new value. Creates a missing counter.
   * Concurrent increments in a namespace share a request, unless they have an idempotency key.
   */
  async increment(
    namespace: string,
    name: Key,
    by: number | bigint = 1,
    options?: IdempotencyOption,
  ): Promise<CounterValue> {
    if (options !== undefined) rejectUnknownOptions(options, ['idempotencyKey'])
    const key = options && scopedKey('counter', `${namespace}\n${name}`, options.idempotencyKey)
    const increment = encodeIncrement(name, by, true)
    // Each partition checks a fencing token by itself, so a rejected batch could be applied in part.
    const { value, error } =
      this.#policy.fence === undefined && key === undefined
        ? await this.#increments.add(namespace, increment)
        : (await this.#sendIncrements(namespace, increment.json, [increment], key))[0]!
    if (error === undefined) return counterValue(value!)
    const type = 'urn:millrace:problem:not-counted'
    throw errorOf({ type, title: 'Counter could not be updated', status: 409, detail: error })
  }

  async #sendIncrements(
    namespace: string,
    json: string,
    increments: readonly EncodedIncrement[],
    idempotencyKey?: string,
  ): Promise<readonly IncrementResult[]> {
    const isBatch = increments.length > 1
    const input = { path: { namespace }, body: isBatch ? json : increments[0]!.json }
    const policy = { ...this.#policy, idempotencyKey, route: routeOf(namespace, increments[0]!) }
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

  /** Returns the value of a counter, which is 0 if the counter does not exist. */
  async get(namespace: string, name: Key, ...extra: []): Promise<CounterValue> {
    const input = { path: { namespace, name: keyText(name) }, extra }
    const counter = this.#transport.request('get /v1/counters/{namespace}/{name}', input)
    return counterValue((await counter.catch(zeroIfMissing)).value)
  }

  /** Yields the counters of a namespace. */
  async *list(
    namespace: string,
    filter: ListFilter<'/v1/counters/{namespace}'> = {},
  ): AsyncGenerator<{ name: string; value: CounterValue }> {
    const input = { path: { namespace }, query: filter }
    for await (const { name, value } of this.#transport.list('/v1/counters/{namespace}', 'counters', input))
      yield { name, value: counterValue(value) }
  }

  /** Sets a counter to zero, and returns its previous value. */
  async reset(namespace: string, name: Key, ...extra: []): Promise<CounterValue> {
    const input = { path: { namespace, name: keyText(name) }, extra }
    const counter = this.#transport.request('post /v1/counters/{namespace}/{name}/reset', input, this.#policy)
    return counterValue((await counter.catch(zeroIfMissing)).value)
  }

  async delete(namespace: string, name: Key, ...extra: []): Promise<void> {
    const input = { path: { namespace, name: keyText(name) }, extra }
    await this.#transport.request('delete /v1/counters/{namespace}/{name}', input, this.#policy)
  }
}
