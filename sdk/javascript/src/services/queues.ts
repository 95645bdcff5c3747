import { InvalidRequestError } from '../errors.ts'
import type { Queue, QueueChanges, QueueSettings } from '../generated/models.ts'
import type { Input } from '../transport/spelling.ts'
import type { ListFilter, Transport } from '../transport/transport.ts'
import { expandAtMostOnce, type JobOptions } from './jobs.ts'

/** Manages worker queues. Calls for an unknown queue throw `QueueNotFoundError`, except for `set` and `replace`. */
export class Queues {
  readonly #transport: Transport

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /** Creates a queue, or changes the settings that you pass. `unset` returns settings to their defaults. */
  async set(
    queue: string,
    changes: Input<QueueChanges> & Pick<JobOptions, 'atMostOnce'> = {},
    ...extra: []
  ): Promise<Queue> {
    const body = 'atMostOnce' in Object(changes) ? expandAtMostOnce(changes) : changes
    const saved = await this.#transport.request('patch /v1/queues/{queue}', { path: { queue }, extra, body })
    if (changes?.atMostOnce !== false) return saved
    // `atMostOnce` is stored as one attempt and no stalls. Any other retry policy stays.
    const { attempts, stalls } = changes.retry ?? {}
    if (saved.retry?.stalls !== 0 || stalls !== undefined) return saved
    if (attempts !== undefined) return this.set(queue, { unset: ['retry.stalls'] })
    return saved.retry.attempts === 1 ? this.set(queue, { unset: ['retry.attempts', 'retry.stalls'] }) : saved
  }

  /** Like `set`, but the settings that you omit return to their defaults. The queue keeps its jobs. */
  async replace(
    queue: string,
    settings: Input<QueueSettings> & Pick<JobOptions, 'atMostOnce'>,
    ...extra: []
  ): Promise<Queue> {
    if (settings === undefined || settings === null)
      throw new InvalidRequestError(
        `the settings of queue ${queue} are missing: pass {} to reset all of them`,
      )
    const body = 'atMostOnce' in Object(settings) ? expandAtMostOnce(settings) : settings
    return this.#transport.request('put /v1/queues/{queue}', { path: { queue }, extra, body })
  }

  /** Returns a queue's settings, its status and its job counts by state. */
  get(queue: string, ...extra: []): Promise<Queue> {
    return this.#transport.request('get /v1/queues/{queue}', { path: { queue }, extra })
  }

  /** Yields the queues that you may describe. */
  list(filter: ListFilter<'/v1/queues'> = {}): AsyncGenerator<Queue> {
    return this.#transport.list('/v1/queues', 'queues', { query: filter })
  }

  /** Stops a queue from starting jobs. Running ones continue, and you can still enqueue. */
  pause(queue: string, ...extra: []): Promise<Queue> {
    return this.#transport.request('post /v1/queues/{queue}/pause', { path: { queue }, extra })
  }

  resume(queue: string, ...extra: []): Promise<Queue> {
    return this.#transport.request('post /v1/queues/{queue}/resume', { path: { queue }, extra })
  }

  /** Deletes a queue with all of its jobs. */
  async delete(queue: string, ...extra: []): Promise<void> {
    await this.#transport.request('delete /v1/queues/{queue}', { path: { queue }, extra })
  }
}
