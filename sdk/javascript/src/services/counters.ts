import type { IncrementResult } from '../generated/paths.ts'
import type { Fence, ListFilter, Transport } from '../transport/transport.ts'

/** Reads and changes durable counters. Values are `bigint`, because a counter has 64 bits. */
export class Counters {
  readonly #transport: Transport
  readonly #policy: { readonly fence: Fence | undefined }

  constructor(transport: Transport, fence?: Fence) {
    this.#transport = transport
    this.#policy = { fence }
  }

  /** Returns these calls with a lock's fencing token. A change throws `ConflictError` if the token is stale. */
  fencedBy(lock: Fence): Counters {
    return new Counters(this.#transport, lock)
  }

  /** Adds the integer `by` to a counter exactly once, and returns the new value. Creates a missing counter. */
  async increment(namespace: string, name: string, by: number | bigint = 1): Promise<bigint> {
    // The broker accepts the amount as a string too, which keeps all 64 bits.
    const body = JSON.stringify({ name, by: typeof by === 'bigint' ? String(by) : by, get: true })
    const input = { path: { namespace }, body }
    const result = await this.#transport.call('post', '/v1/counters/{namespace}', input, this.#policy)
    return BigInt((result as IncrementResult).value!)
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
