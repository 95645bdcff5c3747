import { LACK_RETRY_MS } from '../files/lack-retry.ts'
import { asStorageError, isLack, StorageError } from '../files/storage-error.ts'
import type { LogContext } from '../log/log-context.ts'

/** The partitions that are being made and deleted: whoever closes the directory waits for them, and none is begun any more. */
export class PartitionChanges {
  readonly #context: LogContext
  readonly #underWay = new Set<Promise<number>>()
  /** The changes that wait for room. */
  readonly #waiting = new Set<() => void>()
  #isClosing = false

  constructor(context: LogContext) {
    this.#context = context
  }

  get isClosing(): boolean {
    return this.#isClosing
  }

  /** Throws StorageError: the directory of this path is being closed. */
  refuseIfClosing(path: string): void {
    if (this.#isClosing) throw new StorageError('io', path, 'the data directory is closing')
  }

  /** Runs `work`, which resolves to the LSN of what the journal was told. */
  async run(work: () => Promise<number>): Promise<number> {
    const change = work()
    this.#underWay.add(change)
    try {
      return await change
    } finally {
      this.#underWay.delete(change)
    }
  }

  /**
   * Repeats `step` until there is room for it, or a descriptor; not once the directory is being closed. What else fails
   * ends the directory.
   */
  async insist(step: () => Promise<void>, path: string): Promise<void> {
    const { environment, health } = this.#context
    for (;;) {
      try {
        return await step()
      } catch (error) {
        const failure = asStorageError(error, path)
        if (!isLack(failure)) health.fail(failure)
        if (!isLack(failure) || this.#isClosing) throw failure
      }
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          timer.cancel()
          this.#waiting.delete(wake)
          resolve()
        }
        const timer = environment.setTimer(LACK_RETRY_MS, wake)
        this.#waiting.add(wake)
      })
    }
  }

  /** Resolves when nothing is under way, and nothing will be. */
  async close(): Promise<void> {
    this.#isClosing = true
    for (const wake of this.#waiting) wake()
    await Promise.allSettled(this.#underWay)
  }
}
