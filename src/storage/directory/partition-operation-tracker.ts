import { retryOnExhaustion } from '../files/retry-on-exhaustion.ts'
import { StorageError } from '../files/storage-error.ts'
import type { LogContext } from '../log/log-context.ts'

/**
 * Tracks partition creations, deletions and reopenings in progress, so that closing the data directory can
 * wait for them and reject new ones.
 */
export class PartitionOperationTracker {
  readonly #context: LogContext
  readonly #inFlight = new Set<Promise<number>>()
  /** One controller per retry loop, which `close` aborts to end its delay. */
  readonly #retries = new Set<AbortController>()
  #isClosing = false

  constructor(context: LogContext) {
    this.#context = context
  }

  get isClosing(): boolean {
    return this.#isClosing
  }

  /** @throws StorageError if the data directory is closing. */
  throwIfClosing(path: string): void {
    if (this.isClosing) throw new StorageError('io', path, 'the data directory is closing')
  }

  /** Runs and tracks `work`, which resolves to the log sequence number (LSN) of its Raft journal record. */
  async run(work: () => Promise<number>): Promise<number> {
    const operation = work()
    this.#inFlight.add(operation)
    try {
      return await operation
    } finally {
      this.#inFlight.delete(operation)
    }
  }

  /**
   * Retries `step` after ENOSPC or EMFILE until it succeeds or the data directory closes. Any other error
   * fails the directory.
   */
  async retryOnExhaustion(step: () => Promise<void>, path: string): Promise<void> {
    const { environment, health } = this.#context
    const retry = new AbortController()
    this.#retries.add(retry)
    try {
      await retryOnExhaustion(environment, step, () => this.isClosing, retry.signal)
    } catch (error) {
      throw health.failUnlessExhausted(error, path)
    } finally {
      this.#retries.delete(retry)
    }
  }

  /** Stops retries and new operations, and waits for the operations in progress. */
  async close(): Promise<void> {
    this.#isClosing = true
    for (const retry of this.#retries) retry.abort()
    await Promise.allSettled(this.#inFlight)
  }
}
