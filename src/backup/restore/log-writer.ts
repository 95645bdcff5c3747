import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { stampBatch } from '../../protocol/record-batch.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { Log } from '../../storage/log/log.ts'

/** Maximum number of bytes appended to the logs but not yet flushed. */
const UNFLUSHED_BYTES_MAX = 64 * 1024 * 1024
/** Interval at which the restore checks whether a stalled disk has recovered. */
const STALL_POLL_INTERVAL_MS = 100

/**
 * Applies back-pressure to the appends of a restore. Its methods throw a StorageError if disk space or file
 * descriptors are exhausted, where a broker would wait.
 */
export class LogWriter {
  readonly #environment: Environment
  /** Logs that have been appended to since the last flush started. */
  #unflushed = new Set<Log>()
  #unflushedBytes = 0
  #pendingFlush: Promise<unknown> = Promise.resolve()

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Resolves when `byteLength` bytes may be appended to the log. The next `flush` makes them durable. */
  async reserve(log: Log, byteLength: number): Promise<void> {
    if (this.#unflushedBytes >= UNFLUSHED_BYTES_MAX / 2) await this.#startNextFlush()
    for (let rejection = log.appendRejection(); rejection !== null; rejection = log.appendRejection()) {
      if (rejection !== 'stalled') throw rejectionError(log)
      await sleep(this.#environment, STALL_POLL_INTERVAL_MS)
    }
    this.#unflushed.add(log)
    this.#unflushedBytes += byteLength
  }

  /** Appends batches that the backup does not hold to a log that is fully restored. */
  async appendNew(log: Log, batches: readonly Buffer[]): Promise<void> {
    for (const batch of batches) {
      await this.reserve(log, batch.length)
      stampBatch(batch, 0, log.endOffset, log.marks.last().term)
      log.append(batch)
    }
  }

  async flush(): Promise<void> {
    await this.#startNextFlush()
    await this.#pendingFlush
  }

  /** Starts flushing the appends since the previous call, and waits for the previous call's flush. */
  async #startNextFlush(): Promise<void> {
    const previousFlush = this.#pendingFlush
    const flush = async (log: Log): Promise<void> => {
      if (!(await log.flushUnlessFull())) throw rejectionError(log)
    }
    this.#pendingFlush = Promise.all([...this.#unflushed].map(flush))
    // Avoid an unhandled rejection. The error surfaces when the flush is awaited.
    this.#pendingFlush.catch(() => {})
    this.#unflushed = new Set()
    this.#unflushedBytes = 0
    await previousFlush
  }
}

function rejectionError(log: Log): StorageError {
  if (log.appendRejection() !== 'no-descriptors')
    return log.damage ?? new StorageError('no-space', log.path, 'the disk is full')
  const message = 'too many open files; raise the limit with ulimit -n and restore again'
  return new StorageError('no-descriptors', log.path, message)
}
