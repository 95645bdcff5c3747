import { EXHAUSTION_RETRY_MS } from '../files/retry-on-exhaustion.ts'
import { asStorageError, isResourceExhaustion, StorageError } from '../files/storage-error.ts'
import type { LogContext } from '../log/log-context.ts'

/**
 * Tracks partition creations, deletions and reopenings in progress, so that closing the data directory can
 * wait for them and reject new ones.
 */
export class PartitionOperationTracker {
  readonly #context: LogContext
  readonly #inFlight = new Set<Promise<number>>()
  /** Callbacks that wake the operations waiting to retry after ENOSPC or EMFILE. */
  readonly #retryWaiters = new Set<() => void>()
  #isClosing = false

  constructor(context: LogContext) {
    this.#context = context
  }

  get isClosing(): boolean {
    return this.#isClosing
  }

  /** @throws StorageError if the data directory is closing. */
  throwIfClosing(path: string): void {
    if (this.#isClosing) throw new StorageError('io', path, 'the data directory is closing')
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
    for (;;) {
      try {
        return await step()
      } catch (error) {
        const failure = asStorageError(error, path)
        if (!isResourceExhaustion(failure)) health.fail(failure)
        if (!isResourceExhaustion(failure) || this.#isClosing) throw failure
      }
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          timer.cancel()
          this.#retryWaiters.delete(wake)
          resolve()
        }
        const timer = environment.setTimer(EXHAUSTION_RETRY_MS, wake)
        this.#retryWaiters.add(wake)
      })
    }
  }

  /** Stops retries and new operations, and waits for the operations in progress. */
  async close(): Promise<void> {
    this.#isClosing = true
    for (const wake of this.#retryWaiters) wake()
    await Promise.allSettled(this.#inFlight)
  }
}
