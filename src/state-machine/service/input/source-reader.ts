import { AssertionError } from '../../../base/assert.ts'
import { backoffMs } from '../../../base/backoff.ts'
import type { Environment, Timer } from '../../../base/environment.ts'
import { errorFields, type Logger } from '../../../base/logger.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { withTimeout } from '../../../base/timing.ts'
import type { RecordCursor } from '../../../protocol/records.ts'
import type { Rejected } from '../../pending-requests.ts'
import { type PartitionId, partitionLogFields } from '../service-machine.ts'
import type { SourcePosition, SourceSlice } from './inbox.ts'
import type { SourceDigest } from './source-digest.ts'
import type { SourceLog } from './source-log.ts'

/**
 * The state machines that consume an input partition, addressed by service partition. A state machine
 * discards its positions in a deleted topic, so code that accepts slices from other brokers must reject
 * topics that are not in the committed metadata.
 */
export interface SourceConsumers {
  readonly partitionCount: number
  /**
   * Resolves to a state machine's position in `source`, or to null if it has consumed nothing from that
   * source.
   */
  positionOf(partition: number, source: PartitionId): Promise<SourcePosition | null | Rejected>
  /**
   * Delivers a slice of records to a state machine. Resolves to the new position once the resulting events
   * are committed.
   */
  consume(partition: number, slice: SourceSlice): Promise<ConsumeResult | Rejected>
}

/**
 * A state machine's position after it received a range of input records, or 'too-coarse' if it needs one
 * entry per record instead of an aggregated summary.
 */
export type ConsumeResult = SourcePosition | 'too-coarse' | null

interface SourceReaderOptions {
  readonly source: SourceLog
  readonly consumers: SourceConsumers
  readonly createDigest: (isFineGrained: boolean) => SourceDigest
  /** Polled before each read. No records are delivered while it returns true. */
  readonly isPaused?: () => boolean
  /**
   * Resolves to true if the source has lost the record before `offset`, as in an unsafe recovery. A state machine
   * at that position is then moved back, because it would skip the new records that reuse those offsets.
   */
  readonly hasLost?: ((offset: number) => Promise<boolean>) | undefined
  readonly environment: Environment
  readonly logger: Logger
}

/** The reader's view of one consuming state machine. */
interface ConsumerState {
  readonly partition: number
  /** The next offset to deliver, or null if it must be fetched from the state machine. */
  offset: number | null
  /** The last position that the state machine reported. Retained while the machine is unavailable. */
  consumedOffset: number
  /** The monotonic time until which the state machine is skipped after a rejection. */
  retryAtMs: number
  /** The number of 'overloaded' rejections since the position last advanced. */
  overloadCount: number
  /** True while a request to the state machine is in flight. */
  isBusy?: boolean
}

/**
 * The maximum number of log reads that are aggregated into one summary (digest) of input records. This
 * amounts to a few MB and tens of milliseconds.
 */
const DIGEST_READS_MAX = 16
const RETRY_MS = 200
/** How long the other state machines wait for one that does not respond. */
const WAIT_MS_MAX = 1_000
/**
 * The maximum backoff for an overloaded state machine. It may be out of memory for months, and each retry
 * wastes a read.
 */
const OVERLOAD_BACKOFF_MS_MAX = 5_000
const STUCK_RETRY_MS = 30_000
/**
 * How long after its last delivery an idle reader fetches the positions once more. A state machine keeps a
 * position only in memory for up to 5 s, and a failover in that time moves it back.
 */
const RECHECK_MS = 10_000

/**
 * Reads one input partition and delivers each record to the responsible state machine of a service.
 *
 * The reader has no durable state. Each state machine stores its own position and ignores duplicates, and the
 * reader fetches that position again after a rejection. An unavailable state machine does not block the
 * others.
 */
export class SourceReader {
  readonly #source: SourceLog
  readonly #options: SourceReaderOptions
  readonly #states: ConsumerState[] = []
  readonly #initialEndOffset: number
  #unsubscribe: () => void = () => {}
  #isReading = false
  /** True if records may have arrived since the current read pass started. */
  #hasMore = false
  #retryTimer: Timer | null = null
  #recheckTimer: Timer | null = null
  #deliveredAtMs = 0
  /** The last read error that was logged, or null after a successful read. */
  #loggedReason: string | null = null
  #isClosed = false
  /**
   * True if the next summary of input records must have one entry per record, because a state machine
   * rejected the aggregated form.
   */
  #needsFineGrained = false
  /** The offset at which delivery stops, as set by `readUntil`. */
  #untilOffset = Number.POSITIVE_INFINITY
  #onDrained: () => void = () => {}

  constructor(options: SourceReaderOptions) {
    this.#source = options.source
    this.#options = options
    this.#initialEndOffset = options.source.lastStableOffset
    for (let partition = 0; partition < options.consumers.partitionCount; partition++)
      this.#states.push({ partition, offset: null, consumedOffset: 0, retryAtMs: 0, overloadCount: 0 })
  }

  start(): void {
    if (this.#isClosed) return
    this.#unsubscribe = this.#source.onReadable(() => void this.#read())
    void this.#read()
  }

  close(): void {
    this.#isClosed = true
    this.#unsubscribe()
    this.#retryTimer?.cancel()
    this.#recheckTimer?.cancel()
  }

  /**
   * Limits delivery to the records before `offset`, and calls `onDrained` when all state machines have
   * consumed them. Pass infinity to remove the limit.
   */
  readUntil(offset: number, onDrained: () => void): void {
    this.#untilOffset = offset
    this.#onDrained = onDrained
    void this.#read()
  }

  /** The first offset that some state machine may not have processed yet. */
  get unreadFrom(): number {
    return Math.min(...this.#states.map(({ consumedOffset }) => consumedOffset))
  }

  /**
   * The exclusive upper bound for delivery. It is at least the log start offset, so state machines still
   * learn about deleted records.
   */
  get #endOffsetMax(): number {
    return Math.max(this.#untilOffset, this.#source.startOffset)
  }

  async #read(): Promise<void> {
    this.#hasMore = true
    if (this.#isReading || this.#isClosed) return
    this.#isReading = true
    // Yield explicitly: the loop never waits for I/O if the records are cached and cause no events.
    const timeSlice = new TimeSlice(this.#options.environment)
    try {
      while (this.#hasMore && !this.#isClosed) {
        this.#hasMore = false
        while (!this.#isClosed && (await this.#readNext())) {
          this.#loggedReason = null
          if (timeSlice.isExpired) await timeSlice.next()
        }
      }
    } catch (error) {
      if (error instanceof AssertionError) throw error
      this.#logReadError(error)
      this.#scheduleRetry()
    }
    this.#isReading = false
  }

  /**
   * Logs a read error once per cause. The reader stays at the failed offset, because it must not skip
   * records.
   */
  #logReadError(error: unknown): void {
    const fields = errorFields(error)
    if (this.#isClosed || fields.reason === this.#loggedReason) return
    this.#loggedReason = fields.reason
    this.#options.logger.error(
      'a built-in service (such as counters or delayed records) failed to read a topic partition that it consumes; retrying',
      { ...partitionLogFields(this.#source.id), ...fields },
    )
  }

  /**
   * Reads and delivers the next slice, starting at the slowest state machine's position. Resolves to false if
   * there is nothing to do.
   */
  async #readNext(): Promise<boolean> {
    const available = await this.#availableConsumers()
    const { id, startOffset, lastStableOffset } = this.#source
    const lagging = available.filter(({ offset }) => offset! < Math.min(lastStableOffset, this.#endOffsetMax))
    if (this.#isClosed) return false
    if (lagging.length === 0) {
      if (available.length === this.#states.length && lastStableOffset >= this.#endOffsetMax)
        this.#onDrained()
      return false
    }
    if (this.#options.isPaused?.()) {
      this.#scheduleRetry()
      return false
    }
    const fromOffset = Math.max(startOffset, Math.min(...lagging.map(({ offset }) => offset!)))
    const timeSlice = new TimeSlice(this.#options.environment)
    const chunk = await this.#readDigest(fromOffset, lagging, timeSlice)
    const endOffset = Math.min(chunk.endOffset, this.#endOffsetMax)
    // Even a slice without records is delivered, so that lagging state machines learn which offsets they
    // missed.
    const consumers = lagging.filter(({ offset }) => offset! < endOffset)
    if (consumers.length === 0 || this.#isClosed) return false
    const slice = { source: id, fromOffset, endOffset, startOffset }
    const deliveries: Promise<void>[] = []
    for (const consumer of consumers) {
      if (timeSlice.isExpired) await timeSlice.next()
      const digest = chunk.digest.partOf(consumer.partition)
      deliveries.push(this.#waitBriefly(consumer, this.#deliver(consumer, { ...slice, digest })))
    }
    await Promise.all(deliveries)
    this.#deliveredAtMs = this.#options.environment.monotonicMs()
    this.#scheduleRecheck(RECHECK_MS)
    return true
  }

  /**
   * Reads input records into a pre-aggregated summary (digest). A digest cannot be consumed partially, so it
   * ends at the position of the next state machine that is further ahead.
   */
  async #readDigest(
    fromOffset: number,
    lagging: readonly ConsumerState[],
    timeSlice: TimeSlice,
  ): Promise<{ readonly endOffset: number; readonly digest: SourceDigest }> {
    const laterOffsets = lagging.map(({ offset }) => offset!).filter((offset) => offset > fromOffset)
    const endOffsetMax = Math.min(...laterOffsets)
    const digest = this.#options.createDigest(this.#needsFineGrained)
    let isFinished = false
    const addRecord = (record: RecordCursor): boolean => {
      isFinished = record.offset >= Math.min(endOffsetMax, this.#endOffsetMax) || !digest.add(record)
      return !isFinished
    }
    let endOffset = await this.#source.visit(fromOffset, addRecord)
    // With a backlog, read more so that each commit covers more records.
    for (let visits = 1; visits < DIGEST_READS_MAX && !isFinished && !this.#isClosed; visits++) {
      if (endOffset >= Math.min(endOffsetMax, this.#source.lastStableOffset)) break
      if (timeSlice.isExpired) await timeSlice.next()
      endOffset = await this.#source.visit(endOffset, addRecord)
    }
    this.#needsFineGrained = false
    return { endOffset: Math.min(endOffset, endOffsetMax), digest }
  }

  async #deliver(consumer: ConsumerState, slice: SourceSlice): Promise<void> {
    const result = await this.#options.consumers.consume(consumer.partition, slice)
    if (result === 'too-coarse') this.#needsFineGrained = true
    else if (result === null) this.#backOff(consumer)
    else if ('rejected' in result) {
      if (result.rejected !== 'overloaded') return this.#backOff(consumer)
      this.#backOff(consumer, backoffMs(consumer.overloadCount++, RETRY_MS, OVERLOAD_BACKOFF_MS_MAX))
    }
    // The position did not advance, so the state machine is stuck at a record that it cannot process.
    else if (result.offset === consumer.offset) this.#backOff(consumer, STUCK_RETRY_MS)
    else {
      consumer.offset = consumer.consumedOffset = result.offset
      consumer.overloadCount = 0
    }
  }

  /** Waits for a request to a state machine. If it takes too long, the reader skips that machine until it ends. */
  async #waitBriefly(consumer: ConsumerState, request: Promise<void>): Promise<void> {
    consumer.isBusy = true
    const ended = request.finally(() => {
      consumer.isBusy = false
    })
    await withTimeout(this.#options.environment, WAIT_MS_MAX, ended, undefined)
    if (consumer.isBusy) this.#scheduleRetry()
  }

  /** Returns the consumers that are neither busy nor backing off, after fetching any unknown positions. */
  async #availableConsumers(): Promise<ConsumerState[]> {
    const nowMs = this.#options.environment.monotonicMs()
    const ready = this.#states.filter(({ retryAtMs, isBusy }) => retryAtMs <= nowMs && !isBusy)
    if (ready.length < this.#states.length) this.#scheduleRetry()
    const unknown = ready.filter(({ offset }) => offset === null)
    await Promise.all(unknown.map((consumer) => this.#waitBriefly(consumer, this.#fetchPosition(consumer))))
    return ready.filter(({ offset }) => offset !== null)
  }

  async #fetchPosition(consumer: ConsumerState): Promise<void> {
    const { id, startOffset } = this.#source
    let position: ConsumeResult | Rejected = await this.#options.consumers.positionOf(consumer.partition, id)
    if (position === null) {
      // Persist the initial position with an empty slice, so that a restart does not choose a different one.
      const slice = { source: id, fromOffset: startOffset, endOffset: startOffset, startOffset }
      position = await this.#options.consumers.consume(consumer.partition, slice)
    } else if ('offset' in position && (await this.#options.hasLost?.(position.offset)))
      position = await this.#rewind(consumer, position.offset)
    if (position === null || position === 'too-coarse' || 'rejected' in position) this.#backOff(consumer)
    else consumer.offset = consumer.consumedOffset = position.offset
  }

  #rewind({ partition }: ConsumerState, rewindFrom: number): Promise<ConsumeResult | Rejected> {
    const { consumers, logger } = this.#options
    const { id, startOffset } = this.#source
    const offset = this.#initialEndOffset
    logger.warn(
      'a partition lost records that a built-in service (such as the scheduler) had consumed; continuing at its end',
      { ...partitionLogFields(id), lostOffsets: rewindFrom - offset },
    )
    return consumers.consume(partition, {
      source: id,
      fromOffset: offset,
      endOffset: offset,
      startOffset,
      rewindFrom,
    })
  }

  #backOff(consumer: ConsumerState, delayMs = RETRY_MS): void {
    consumer.offset = null
    consumer.retryAtMs = this.#options.environment.monotonicMs() + delayMs
    this.#scheduleRetry()
  }

  #scheduleRecheck(delayMs: number): void {
    if (this.#isClosed) return
    const { environment } = this.#options
    this.#recheckTimer ??= environment.setTimer(delayMs, () => {
      this.#recheckTimer = null
      const leftMs = this.#deliveredAtMs + RECHECK_MS - environment.monotonicMs()
      if (leftMs > 0 || this.#isReading) return this.#scheduleRecheck(Math.max(leftMs, RETRY_MS))
      for (const consumer of this.#states) consumer.offset = null
      void this.#read()
    })
  }

  #scheduleRetry(): void {
    this.#retryTimer ??= this.#options.environment.setTimer(RETRY_MS, () => {
      this.#retryTimer = null
      void this.#read()
    })
  }
}
