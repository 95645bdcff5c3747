import { ByteBudget } from '../../base/byte-budget.ts'
import { groupBy } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { tryOrNull } from '../../base/errors.ts'
import { errorFields, type Logger } from '../../base/logger.ts'
import { sleep, withTimeout } from '../../base/timing.ts'
import { ConnectionError } from '../client-error.ts'
import type { ConsumedRecord } from '../record.ts'
import { backoff, DEFAULT_RETRY_POLICY } from '../retry.ts'
import type { Handler } from './handler.ts'
import type { RetryDelays } from './retry-delays.ts'
import { type RecordWithHistory, restoreOriginalRecord } from './retry-record.ts'

/** A batch of records fetched from one partition, with callbacks to report processing progress. */
export interface Delivery {
  /** The records in offset order. Never empty. */
  readonly records: readonly ConsumedRecord[]
  /** Aborted on a rebalance or when the consumer closes. No further records may be started after that. */
  readonly stopSignal: AbortSignal
  /** Marks all records before `offset` as processed, so that the offset can be committed. */
  markProcessed(offset: number): void
}

/** Stores records whose handler failed. Both methods resolve when the record is durable. */
export interface FailureSink {
  /** Writes the record to the delay topic, to be redelivered after `delayMs`. */
  retryLater(record: RecordWithHistory, error: unknown, delayMs: number): Promise<unknown>
  deadLetter(record: RecordWithHistory, error: unknown): Promise<unknown>
}

/** The handler, retry settings and dependencies of a `DeliveryProcessor`. */
interface DeliveryProcessorOptions {
  readonly handler: Handler
  readonly delays: RetryDelays
  /** With `key`, a failed record waits for its retry in memory and blocks later records with the same key. */
  readonly order: 'none' | 'key'
  /** The maximum number of concurrent handler calls. */
  readonly concurrency: number
  readonly failureSink: FailureSink
  /** The topic that holds retried records, which were first consumed from other topics. */
  readonly retryTopic: string
  readonly environment: Environment
  readonly logger: Logger
}

/** The state shared by all tasks that process one batch of consumed records. */
interface DeliveryContext {
  readonly stopSignal: SharedSignal
  /**
   * Aborted when the grace period after a rebalance or shutdown expires. Later handler results are ignored.
   */
  readonly abandonSignal: AbortSignal
  readonly progress: OffsetTracker
}

/** How long running handlers may continue after a rebalance or shutdown begins. */
const GRACE_MS = 10_000

/**
 * Runs a consumer's handler on each record, with limited concurrency. Retries failed records or sends them to
 * the dead-letter topic.
 */
export class DeliveryProcessor {
  readonly #options: DeliveryProcessorOptions
  readonly #slots: ByteBudget

  constructor(options: DeliveryProcessorOptions) {
    this.#options = options
    this.#slots = new ByteBudget(options.concurrency)
  }

  /**
   * Processes a batch of records, and resolves when all are processed. If the delivery is stopped, waits up
   * to `GRACE_MS` for running handlers and ignores later results.
   */
  async run(delivery: Delivery): Promise<void> {
    const { records } = delivery
    const { order, environment } = this.#options
    const stopSignal = new SharedSignal(delivery.stopSignal)
    const abandon = new AbortController()
    const context = { stopSignal, abandonSignal: abandon.signal, progress: new OffsetTracker(delivery) }
    const slots: HandlerSlot[] = []
    const running: Promise<void>[] = []
    for (const queue of order === 'key' ? groupByKey(records) : records.map((record) => [record])) {
      const slot = new HandlerSlot(this.#slots)
      if (!(await slot.acquire(stopSignal))) break
      slots.push(slot)
      running.push(this.#processQueue(queue, slot, context))
    }
    const finished = Promise.all(running)
    const stopped = new Promise<void>((resolve) => stopSignal.addEventListener('abort', resolve))
    if (!stopSignal.aborted) await Promise.race([finished, stopped])
    if ((await withTimeout(environment, GRACE_MS, finished, null)) !== null) return
    abandon.abort()
    // Free the slots, so that a hung handler cannot block later deliveries.
    for (const slot of slots) slot.release()
  }

  /** Processes records sequentially, then releases the concurrency slot. */
  async #processQueue(
    queue: readonly ConsumedRecord[],
    slot: HandlerSlot,
    context: DeliveryContext,
  ): Promise<void> {
    for (const record of queue) {
      if (
        context.stopSignal.aborted ||
        !(await this.#processRecord(record, slot, context)) ||
        context.abandonSignal.aborted
      )
        break
      context.progress.markProcessed(record)
    }
    slot.release()
  }

  /**
   * Processes one record. Returns true if its offset can be committed: the handler succeeded, or the record
   * is stored in the delay topic or dead-letter topic.
   */
  async #processRecord(
    consumed: ConsumedRecord,
    slot: HandlerSlot,
    context: DeliveryContext,
  ): Promise<boolean> {
    const { delays, order, failureSink, retryTopic, environment } = this.#options
    const { stopSignal, abandonSignal } = context
    for (let tracked = restoreOriginalRecord(consumed, retryTopic); ; ) {
      if (!(await slot.acquire(stopSignal))) return false
      const failure = await this.#callHandler(tracked, abandonSignal)
      if (abandonSignal.aborted) return false
      if (failure === null) return true
      // The following write or retry delay can be slow, and does not count toward handler concurrency.
      slot.release()
      const { error } = failure
      const firstFailedMs = tracked.firstFailedMs ?? environment.wallMs()
      tracked = { record: tracked.record, attempts: tracked.attempts + 1, firstFailedMs }
      const delayMs = isNonRetriable(error) ? null : delays(tracked.attempts, environment.random())
      this.#logFailure(tracked, error, delayMs)
      const failed = tracked
      if (delayMs === null)
        return this.#writeWithRetries(() => failureSink.deadLetter(failed, error), context)
      if (order === 'none')
        return this.#writeWithRetries(() => this.#scheduleRetry(failed, error, delayMs), context)
      await sleep(environment, delayMs, stopSignal)
    }
  }

  /** Calls the handler once. Returns the error that it threw, or null on success. */
  async #callHandler(
    { record, attempts }: RecordWithHistory,
    signal: AbortSignal,
  ): Promise<{ error: unknown } | null> {
    try {
      await this.#options.handler(record, { attempt: attempts + 1, signal })
      return null
    } catch (error) {
      return { error: normalizeError(error) }
    }
  }

  /**
   * Writes a record to the delay topic. Falls back to the dead-letter topic on a non-retriable error, such as
   * an oversized record.
   */
  async #scheduleRetry(failed: RecordWithHistory, error: unknown, delayMs: number): Promise<void> {
    const { failureSink, logger } = this.#options
    try {
      await failureSink.retryLater(failed, error, delayMs)
    } catch (writeError) {
      // An operator can fix a TLS failure, so it must not cost the record its retries.
      if (writeError instanceof ConnectionError || !isNonRetriable(writeError)) throw writeError
      logger.error(
        'failed to write a record to the delay topic (where it waits for its retry); sending it to the dead-letter topic',
        errorFields(writeError),
      )
      await failureSink.deadLetter(failed, error)
    }
  }

  #logFailure({ record, attempts }: RecordWithHistory, error: unknown, delayMs: number | null): void {
    const { topic, partition, offset } = record
    const fields = { topic, partition, offset, attempts, ...errorFields(error) }
    if (delayMs === null)
      this.#options.logger.error(
        'record handler failed and will not be retried; sending the record to the dead-letter topic',
        fields,
      )
    else
      this.#options.logger.warn('record handler failed; the record will be retried', { ...fields, delayMs })
  }

  /** Retries `write` with backoff. Returns true on success, or false if the delivery is stopped first. */
  async #writeWithRetries(write: () => Promise<unknown>, { stopSignal }: DeliveryContext): Promise<boolean> {
    const { environment, logger } = this.#options
    for (let attempts = 0; ; attempts++) {
      try {
        await write()
        return true
      } catch (error) {
        logger.error(
          'consumer failed to write a record that its handler could not process to the retry delay topic or dead-letter topic; retrying the write',
          errorFields(error),
        )
        if (stopSignal.aborted) return false
        const backoffMs = backoff(DEFAULT_RETRY_POLICY, attempts, environment.random())
        await sleep(environment, backoffMs, stopSignal)
      }
    }
  }
}

/** A semaphore permit that limits concurrent handler calls. It can be released and acquired again. */
class HandlerSlot {
  readonly #slots: ByteBudget
  #isAcquired = false

  constructor(slots: ByteBudget) {
    this.#slots = slots
  }

  /**
   * Waits for a free slot and returns true, immediately if the slot is already acquired. Returns false if
   * `stopSignal` aborts first.
   */
  async acquire(stopSignal: SharedSignal): Promise<boolean> {
    if (stopSignal.aborted) return false
    if (this.#isAcquired) return true
    this.#isAcquired = await new Promise<boolean>((resolve) => {
      const onAbort = (): void => {
        if (this.#slots.cancel(onGranted)) resolve(false)
      }
      const onGranted = (): void => {
        stopSignal.removeEventListener('abort', onAbort)
        resolve(true)
      }
      if (this.#slots.acquire(1, onGranted)) resolve(true)
      else stopSignal.addEventListener('abort', onAbort)
    })
    return this.#isAcquired
  }

  release(): void {
    if (this.#isAcquired) this.#slots.release(1)
    this.#isAcquired = false
  }
}

/**
 * Tracks records that finish out of order, and advances the committable offset over the contiguous processed
 * prefix.
 */
class OffsetTracker {
  readonly #delivery: Delivery
  readonly #processed = new Set<ConsumedRecord>()
  #contiguousCount = 0

  constructor(delivery: Delivery) {
    this.#delivery = delivery
  }

  markProcessed(record: ConsumedRecord): void {
    const { records } = this.#delivery
    this.#processed.add(record)
    const before = this.#contiguousCount
    while (this.#contiguousCount < records.length && this.#processed.delete(records[this.#contiguousCount]!))
      this.#contiguousCount++
    if (this.#contiguousCount > before)
      this.#delivery.markProcessed(records[this.#contiguousCount - 1]!.offset + 1)
  }
}

/** Groups records by key, preserving their order. Each record without a key forms its own group. */
function groupByKey(records: readonly ConsumedRecord[]): ConsumedRecord[][] {
  return [...groupBy(records, (record) => record.key?.toString('latin1') ?? record).values()]
}

/**
 * Converts an object thrown by a handler to an `Error` with a string message, if needed. Primitives are
 * returned unchanged.
 */
function normalizeError(error: unknown): unknown {
  if (error === null || typeof error !== 'object') return error
  const message = 'message' in error ? error.message : error
  if (error instanceof Error && typeof message === 'string') return error
  const text =
    typeof message === 'string'
      ? message
      : (tryOrNull(() => JSON.stringify(message)) ?? 'the record handler threw an error with no message')
  return Object.assign(new Error(text), { ...error, message: text })
}

/** Returns whether an error has `retriable: false`. */
function isNonRetriable(error: unknown): boolean {
  return error instanceof Error && 'retriable' in error && error.retriable === false
}

/**
 * Wraps an `AbortSignal` to allow a listener per record. Node warns of a leak if one signal has more than ten
 * listeners.
 */
class SharedSignal {
  readonly #signal: AbortSignal
  readonly #listeners = new Set<() => void>()

  constructor(signal: AbortSignal) {
    this.#signal = signal
    signal.addEventListener('abort', () => {
      for (const listener of [...this.#listeners]) listener()
    })
  }

  get aborted(): boolean {
    return this.#signal.aborted
  }

  addEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners.add(listener)
  }

  removeEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners.delete(listener)
  }
}
