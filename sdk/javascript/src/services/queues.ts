import type { Queue, QueueSettings } from '../generated/paths.ts'
import type { RequestInput } from '../http-client.ts'
import type { ListFilter, Transport } from '../transport/transport.ts'

/** Manages worker queues. Calls for an unknown queue throw `QueueNotFoundError`, except for `set`. */
export class Queues {
  readonly #transport: Transport

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /** Creates a queue, or replaces its settings and keeps its jobs. */
  set(queue: string, settings: RequestInput<QueueSettings> = {}): Promise<Queue> {
    return this.#transport.call('put', '/v1/queues/{queue}', { path: { queue }, body: settings })
  }

  /** Returns a queue's settings, its status and its job counts by state. */
  get(queue: string): Promise<Queue> {
    return this.#transport.call('get', '/v1/queues/{queue}', { path: { queue } })
  }

  /** Yields the queues that you may describe. */
  list(filter: ListFilter<'/v1/queues'> = {}): AsyncGenerator<Queue> {
    return this.#transport.list('/v1/queues', 'queues', { query: filter })
  }

  /** Stops a queue from starting jobs. Running ones continue, and you can still enqueue. */
  pause(queue: string): Promise<Queue> {
    return this.#transport.call('post', '/v1/queues/{queue}/pause', { path: { queue } })
  }

  resume(queue: string): Promise<Queue> {
    return this.#transport.call('post', '/v1/queues/{queue}/resume', { path: { queue } })
  }

  /** Deletes a queue with all of its jobs. */
  async delete(queue: string): Promise<void> {
    await this.#transport.call('delete', '/v1/queues/{queue}', { path: { queue } })
  }
}
