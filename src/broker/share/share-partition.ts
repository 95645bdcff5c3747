import { type ByteSource, EMPTY_SOURCE, releaseSource } from '../../base/byte-source.ts'
import { sumBy } from '../../base/collections.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { MemoryAccount } from '../../base/memory-pool.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { sleep } from '../../base/timing.ts'
import { type ApiError, apiError, ERROR_CODES } from '../../protocol/error-codes.ts'
import type { ShareGroupSettings } from '../options/group-settings.ts'
import { FetchPurgatory } from '../partition/purgatory.ts'
import type { AcknowledgementBatch } from './acknowledgements.ts'
import type { ShareCounters } from './share-counters.ts'
import {
  type AcquiredRange,
  type AcquireRequest,
  type LogBatch,
  type OffsetRange,
  ShareWindow,
} from './share-window.ts'
import {
  DEAD_LETTERS_MAX,
  type LoadedShareState,
  type ShareDeadLetter,
  type ShareStateWrite,
  type ShareWriteResult,
  STORED_STATE,
  type StateRun,
} from './state/share-state-store.ts'
import { awaitsDeadLetter, skipDeadLetters } from './state/state-runs.ts'

/** Records that are being downloaded from the archive. `download` resolves when it is worth reading again. */
export interface PendingDownload {
  readonly download: Promise<void>
}

/** The log of a partition as one share group reads it, during one leader epoch. */
export interface ShareLog {
  /** False once the leader epoch has ended. */
  readonly isLeader: boolean
  readonly startOffset: number
  /** The high watermark, or the last stable offset if the group uses `read_committed`. */
  readonly readEndOffset: number
  /**
   * Lists the consecutive batches and gaps that overlap `range`, up to `maxBytes` but at least one. Resolves
   * to null if the log cannot be read, and does not wait for a download from the archive.
   */
  listBatches(range: OffsetRange, maxBytes: number): Promise<LogBatch[] | PendingDownload | null>
  /** Reads a range of whole batches, or a prefix of it, given their listing. The caller must release `source`. */
  read(
    range: OffsetRange,
    batches: readonly LogBatch[],
  ): Promise<{ readonly source: ByteSource; readonly endOffset: number } | null>
  /** Adds the keys and values to as many leading dead letters as fit in one write. Empty on a read error. */
  copyRecords(letters: readonly ShareDeadLetter[]): Promise<ShareDeadLetter[]>
}

/** The dependencies of a share-partition. */
export interface SharePartitionOptions {
  readonly log: ShareLog
  readonly environment: Pick<Environment, 'monotonicMs' | 'setTimer'>
  readonly counters: ShareCounters
  /** Charged for the window. The share-partition closes if its window grows beyond the capacity. */
  readonly memory: MemoryAccount
  readonly settings: () => ShareGroupSettings
  /** Resolves to whether `settings` is confirmed to be current (ADR 36). */
  readonly passBarrier: () => Promise<boolean>
  readonly write: (write: ShareStateWrite) => Promise<ShareWriteResult>
  readonly canRouteDeadLetters: () => Promise<boolean>
  readonly onClosed: () => void
}

/** The records that a member acquired from one partition. Send them, or pass them to `cancel`. */
export interface Acquisition extends Partial<PendingDownload> {
  readonly errorCode: number
  readonly ranges: AcquiredRange[]
  readonly source: ByteSource
}

export const NOTHING_ACQUIRED: Acquisition = { errorCode: 0, ranges: [], source: EMPTY_SOURCE }

const RUN_BYTES = 160
const DEAD_LETTER_RETRY_MS = 1000
/** The minimum delay of the expiry timer, so that locks that expire close together share one write. */
const EXPIRY_DELAY_MS_MIN = 10

const ACKNOWLEDGE_ERRORS = {
  'beyond-window': apiError('INVALID_REQUEST', 'The acknowledged offsets were never acquired'),
  'not-acquired': apiError(
    'INVALID_RECORD_STATE',
    'The member does not hold the lock of every acknowledged offset',
  ),
  'renew-disabled': apiError('INVALID_RECORD_STATE', 'The group has share.renew.acknowledge.enable=false'),
  closed: apiError(
    'NOT_LEADER_OR_FOLLOWER',
    'The share state was not confirmed; the records may be delivered again',
  ),
}

/**
 * Delivers one partition to one share group. Connects a `ShareWindow` to the log, the durable state and the
 * clock. It closes when a write fails or the leader epoch ends, and the next fetch loads a new instance.
 */
export class SharePartition {
  /** The fetches that wait for a release or for the window to move. */
  readonly waiters = new FetchPurgatory()
  readonly stateEpoch: number
  readonly #options: SharePartitionOptions
  readonly #window: ShareWindow
  /** Concurrent acquisitions would all list the same batches, and only one would get them. */
  readonly #acquisitions = new SerialQueue()
  #timer: Timer | null = null
  #timerDueMs = Number.POSITIVE_INFINITY
  #changeCount = 0
  #writeCount = 0
  /** Resolves when the writes that were sent so far have completed. */
  #sentWrites: Promise<void> = Promise.resolve()
  #chargedBytes = 0
  #lockedCount = 0
  #isWritingDeadLetters = false
  #isClosed = false

  constructor(options: SharePartitionOptions, { stateEpoch, startOffset, runs }: LoadedShareState) {
    this.#options = options
    this.stateEpoch = stateEpoch
    this.#window = new ShareWindow(startOffset, runs, options.settings)
    this.#onChanged()
    void this.#writeDeadLetters()
  }

  get isOpen(): boolean {
    return !this.#isClosed && this.#options.log.isLeader
  }

  /** Whether closing would lose no lock, backoff or work in progress. */
  get isIdle(): boolean {
    const isWriting = this.#writeCount > 0 || this.#isWritingDeadLetters
    return this.#timer === null && this.waiters.count === 0 && !isWriting
  }

  /** A number that grows whenever more records may have become deliverable. */
  get revision(): number {
    return this.#changeCount + this.#options.log.readEndOffset
  }

  /** Returns whether a member holds locks in a full window that keeps a backlog from other consumers. */
  isBlockedBy(owner: string): boolean {
    if (this.#options.log.readEndOffset <= this.#window.endOffset || this.hasDeliverableRecords())
      return false
    const owners = this.#window.lockOwners()
    return owners.has(owner) && owners.size + this.waiters.count > 1
  }

  hasDeliverableRecords(): boolean {
    return this.#nextRange(1) !== null
  }

  /** Resolves to the size of the log from the first deliverable record on, up to `bytesMax`. */
  async deliverableBytes(bytesMax: number): Promise<number> {
    const range = this.#nextRange(1)
    if (range === null) return 0
    const { log } = this.#options
    const endOffset = log.readEndOffset
    const batches = await log.listBatches({ ...range, endOffset }, bytesMax)
    const isComplete = Array.isArray(batches) && batches.at(-1)?.endOffset === endOffset
    return isComplete ? sumBy(batches, (batch) => batch.byteLength) : bytesMax
  }

  /** Locks records for a member, and reads the batches that contain them. */
  async acquire(request: AcquireRequest, maxBytes: number): Promise<Acquisition> {
    const locked = await this.#acquisitions.run(() => this.#lock(request, maxBytes))
    if ('errorCode' in locked) return locked
    const read = await this.#options.log.read(locked, locked.batches)
    // A read stops at the end of a segment.
    const [ranges, unread] = splitAt(locked.ranges, read?.endOffset ?? 0)
    this.cancel(request.owner, { ...NOTHING_ACQUIRED, ranges: unread })
    if (read === null) return this.#readFailure(locked)
    if (ranges.length > 0) return { errorCode: 0, ranges, source: read.source }
    releaseSource(read.source)
    return NOTHING_ACQUIRED
  }

  /** Returns whether a member still holds all locks of an acquisition. */
  isHeldBy(owner: string, { ranges }: Acquisition): boolean {
    const window = this.#window
    return ranges.every(
      ({ firstOffset, lastOffset }) =>
        firstOffset >= window.startOffset && window.isHeldBy(owner, firstOffset, lastOffset),
    )
  }

  /** Undoes an acquisition that will not be sent, and releases its bytes. */
  cancel(owner: string, { ranges, source }: Acquisition): void {
    releaseSource(source)
    if (ranges.length === 0) return
    this.#window.cancel(owner, ranges)
    this.#onChanged()
  }

  /**
   * Applies valid acknowledgements synchronously. Resolves to null when they are durable, or to an error.
   * @param lastDeliveredOffset The highest offset that the member's session has received. It can lie beyond the
   * window after the state was reloaded: the request is then valid, but its locks are lost.
   */
  async acknowledge(
    owner: string,
    batches: readonly AcknowledgementBatch[],
    lastDeliveredOffset = -1,
  ): Promise<ApiError | null> {
    if (!this.isOpen) return ACKNOWLEDGE_ERRORS.closed
    const { environment, counters } = this.#options
    const result = this.#window.acknowledge(owner, batches, environment.monotonicMs(), (type, count) => {
      counters.acknowledgedRecords[type]! += count
    })
    if (result === 'beyond-window' && batches.at(-1)!.lastOffset <= lastDeliveredOffset)
      return ACKNOWLEDGE_ERRORS['not-acquired']
    if (result !== 'applied') return ACKNOWLEDGE_ERRORS[result]
    return (await this.#storeChanges()) ? null : ACKNOWLEDGE_ERRORS.closed
  }

  /** Releases all locks of a member. Resolves when the write has completed or failed. */
  async releaseAll(owner: string): Promise<void> {
    this.#window.releaseAll(owner, this.#options.environment.monotonicMs())
    await this.#storeChanges()
  }

  /** Makes finished records available again, and resolves when that is durable. Members keep their locks. */
  async reopen(offsets: readonly number[]): Promise<'reopened' | 'busy' | 'full'> {
    const result = this.#window.reopen(offsets)
    const runs = this.#window.takeChanges()
    if (runs.length === 0) return result
    // Earlier writes have a higher start offset, which would finish the records again.
    await this.#sentWrites
    return (await this.#write(runs, undefined, true)) ? result : 'busy'
  }

  /** Discards all locks, and wakes the waiting fetches. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#changeCount++
    this.#timer?.cancel()
    this.#account(0, 0)
    this.#options.onClosed()
    this.waiters.wakeAll()
  }

  #nextRange(recordsMax: number): OffsetRange | null {
    if (!this.isOpen) return null
    const { log } = this.#options
    if (log.startOffset > this.#window.startOffset) {
      this.#window.advanceStartTo(log.startOffset)
      const runs = this.#window.takeChanges()
      if (runs.length > 0 || this.#window.startOffset >= log.startOffset) void this.#write(runs)
    }
    return this.#window.nextRange(recordsMax, log.readEndOffset)
  }

  async #lock(request: AcquireRequest, maxBytes: number) {
    const { log, environment } = this.#options
    const wanted = this.#nextRange(request.recordsMax)
    if (wanted === null) return NOTHING_ACQUIRED
    const batches = await log.listBatches(wanted, maxBytes)
    if (!this.isOpen) return NOTHING_ACQUIRED
    if (batches === null) return this.#readFailure(wanted)
    if ('download' in batches) return { ...NOTHING_ACQUIRED, ...batches }
    const ranges = this.#window.acquire(batches, request, environment.monotonicMs())
    void this.#storeChanges()
    if (ranges.length === 0) return NOTHING_ACQUIRED
    const { endOffset } = batches.find((batch) => batch.endOffset > ranges.at(-1)!.lastOffset)!
    return { ranges, baseOffset: ranges[0]!.firstOffset, endOffset, batches }
  }

  /** Returns an error that share consumers retry, unless retention deleted the records during the read. */
  #readFailure({ baseOffset }: OffsetRange): Acquisition {
    if (baseOffset >= this.#options.log.startOffset)
      return { ...NOTHING_ACQUIRED, errorCode: ERROR_CODES.KAFKA_STORAGE_ERROR }
    this.#onChanged()
    return NOTHING_ACQUIRED
  }

  async #storeChanges(): Promise<boolean> {
    const runs = this.#window.takeChanges()
    const stored = runs.length === 0 || this.#write(runs)
    this.#onChanged()
    return stored
  }

  /** Writes a change of the durable state and applies it to the window. Resolves to whether it is stored. */
  async #write(
    runs: readonly StateRun[],
    deadLetters?: readonly ShareDeadLetter[],
    isReopening = false,
  ): Promise<boolean> {
    if (!this.isOpen) return false
    const { settings, passBarrier } = this.#options
    this.#writeCount++
    // Stale metadata may lack the dead-letter config. Without a confirmation, the records wait.
    const maySkip = settings().deadLetter === null && runs.some(([, , state]) => awaitsDeadLetter(state))
    if (maySkip && (await passBarrier()) && settings().deadLetter === null) runs = skipDeadLetters(runs)
    const change = {
      stateEpoch: this.stateEpoch,
      startOffset: this.#window.startOffset,
      runs,
      ...(isReopening && { isReopening }),
    }
    const written = this.#options.write(deadLetters === undefined ? change : { ...change, deadLetters })
    this.#sentWrites = Promise.allSettled([this.#sentWrites, written]).then(() => {})
    const result = await written
    this.#writeCount--
    if (result === 'stored') {
      this.#window.confirmStored(runs)
      this.#onChanged()
      void this.#writeDeadLetters()
      return true
    }
    this.#options.counters.failedWrites++
    if (result !== 'blocked' || deadLetters === undefined) this.close()
    return false
  }

  /** Writes the pending dead letters, each atomically with the archiving of its record (KIP-1191). */
  async #writeDeadLetters(): Promise<void> {
    if (this.#isWritingDeadLetters) return
    this.#isWritingDeadLetters = true
    const { log, settings, counters } = this.#options
    while (this.isOpen) {
      const pending = this.#window.pendingDeadLetters(DEAD_LETTERS_MAX)
      if (pending.length === 0) break
      const empty = pending.map((letter) => ({ ...letter, key: null, value: null }))
      const letters = settings().deadLetter?.copiesRecord ? await log.copyRecords(empty) : empty
      const runs = letters.map(
        ({ offset, deliveryCount }): StateRun => [offset, offset, STORED_STATE.archived, deliveryCount],
      )
      if (runs.length > 0 && (await this.#write(runs, letters))) counters.deadLetters += runs.length
      else await this.#waitForDeadLetterTopic()
    }
    this.#isWritingDeadLetters = false
  }

  /** Delays a retry until it can succeed, because all groups of the broker take turns to copy records. */
  async #waitForDeadLetterTopic(): Promise<void> {
    const { environment, counters, canRouteDeadLetters } = this.#options
    for (;;) {
      await sleep(environment, DEAD_LETTER_RETRY_MS)
      if (!this.isOpen || (await canRouteDeadLetters())) return
      counters.failedWrites++
    }
  }

  #onChanged(): void {
    const bytes = this.#window.runCount * RUN_BYTES
    if (bytes > this.#chargedBytes && !this.#options.memory.canGrow(bytes - this.#chargedBytes)) this.close()
    if (this.#isClosed) return
    this.#changeCount++
    this.#account(bytes, this.#window.lockedCount)
    this.#scheduleExpiry()
    if (this.waiters.count > 0 && this.hasDeliverableRecords()) this.waiters.wakeAll()
  }

  #account(bytes: number, lockedCount: number): void {
    this.#options.memory.add(bytes - this.#chargedBytes)
    this.#chargedBytes = bytes
    this.#options.counters.lockedRecords += lockedCount - this.#lockedCount
    this.#lockedCount = lockedCount
  }

  /** Keeps a timer that fires too early, so that a busy partition does not set a timer for each fetch. */
  #scheduleExpiry(): void {
    const dueMs = this.#window.nextDeadlineMs
    if (dueMs >= this.#timerDueMs) return
    const { environment, counters } = this.#options
    this.#timer?.cancel()
    this.#timerDueMs = dueMs
    this.#timer = environment.setTimer(
      Math.max(EXPIRY_DELAY_MS_MIN, dueMs - environment.monotonicMs()),
      () => {
        this.#timer = null
        this.#timerDueMs = Number.POSITIVE_INFINITY
        counters.expiredRecords += this.#window.expire(environment.monotonicMs())
        void this.#storeChanges()
      },
    )
  }
}

/** Divides ascending ranges into the offsets below `offset` and the rest. */
function splitAt(ranges: AcquiredRange[], offset: number): [AcquiredRange[], AcquiredRange[]] {
  const below: AcquiredRange[] = []
  const rest: AcquiredRange[] = []
  for (const range of ranges) {
    if (range.firstOffset < offset)
      below.push({ ...range, lastOffset: Math.min(range.lastOffset, offset - 1) })
    if (range.lastOffset >= offset) rest.push({ ...range, firstOffset: Math.max(range.firstOffset, offset) })
  }
  return [below, rest]
}
