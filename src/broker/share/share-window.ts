import { backoffMs } from '../../base/backoff.ts'
import { partitionPoint } from '../../base/collections.ts'
import type { Mutable } from '../../base/mutable.ts'
import type { ShareGroupSettings } from '../options/group-settings.ts'
import { ACKNOWLEDGE_TYPE, type AcknowledgementBatch, splitByType } from './acknowledgements.ts'
import { STORED_STATE, type StateRun, type StoredState } from './state/share-state-store.ts'
import { awaitsDeadLetter } from './state/state-runs.ts'

/**
 * The maximum span of a share-partition's window, in offsets. Unlike `share.partition.max.record.locks`, it
 * is not rounded up to a batch. It bounds the memory of a window and the work of every operation on it.
 */
export const WINDOW_OFFSETS_MAX = 10_000

const { available, acknowledged, archived, rejected, exhausted } = STORED_STATE

/** The offsets from `baseOffset` up to, but not including, `endOffset`. */
export interface OffsetRange {
  readonly baseOffset: number
  readonly endOffset: number
}

/** A batch in the log, or a `gap` of offsets that have no records, for example after compaction. */
export interface LogBatch extends OffsetRange {
  readonly kind: 'records' | 'marker' | 'aborted' | 'gap'
  readonly byteLength: number
  /** The content of an archived batch. A second read could have to download it again. */
  readonly bytes?: Buffer | undefined
}

/** Consecutive offsets that a share consumer has locked, as ShareFetch reports them. */
export interface AcquiredRange {
  readonly firstOffset: number
  lastOffset: number
  readonly deliveryCount: number
}

/** The member that acquires records from a share-partition, and its limits. */
export interface AcquireRequest {
  readonly owner: string
  readonly recordsMax: number
  /** If false, `recordsMax` is rounded up to the end of a batch (KIP-1206). */
  readonly isRecordLimit: boolean
  /** The number of offsets after which the next batch starts a new acquired range. */
  readonly batchSize: number
}

/** Consecutive offsets in the same state. */
interface Run extends Mutable<OffsetRange> {
  /** The state that a new leader loads. An acquired record is `available` and has an owner. */
  state: StoredState
  deliveryCount: number
  owner: string | null
  /** When the lock expires or the redelivery backoff ends, on the monotonic clock. */
  deadlineMs: number
  /** Whether the write of `state` is in flight. The run cannot change until the write completes. */
  isStoring: boolean
  /** The size of the range in which the records were first delivered. */
  firstDeliverySize: number
}

const NEVER = Number.POSITIVE_INFINITY

/**
 * The in-flight records of a share-partition, with their locks and delivery counts (KIP-932). Does no I/O.
 * After each operation, the caller must write `takeChanges()` durably and pass it to `confirmStored`. If a
 * write fails, the caller must discard the window.
 */
export class ShareWindow {
  readonly #settings: () => ShareGroupSettings
  /** Covers all offsets from the start offset to the end offset. */
  #runs: Run[] = []
  #startOffset: number
  #changes: StateRun[] = []

  constructor(startOffset: number, stored: readonly StateRun[], settings: () => ShareGroupSettings) {
    this.#settings = settings
    this.#startOffset = startOffset
    for (const [firstOffset, lastOffset, state, deliveryCount] of stored) {
      // Offsets between stored runs were acquired when the previous leader stopped (KAFKA-18494).
      this.#extendTo(firstOffset)
      this.#runs.push({ ...createRun(firstOffset, lastOffset + 1), state, deliveryCount })
    }
    this.#compact()
  }

  /** The offset below which every record is durably finished or deleted. */
  get startOffset(): number {
    return this.#startOffset
  }

  /** The offset after the highest one that was ever acquired. */
  get endOffset(): number {
    return this.#runs.at(-1)?.endOffset ?? this.#startOffset
  }

  get runCount(): number {
    return this.#runs.length
  }

  /** When `expire` next has work, on the monotonic clock. Infinite if there is no lock or backoff. */
  get nextDeadlineMs(): number {
    return this.#runs.reduce((earliest, run) => Math.min(earliest, run.deadlineMs), NEVER)
  }

  /** The number of records that consumers have locked. */
  get lockedCount(): number {
    return this.#runs.reduce((count, run) => count + (run.owner === null ? 0 : sizeOf(run)), 0)
  }

  /**
   * Returns the range that contains the next `recordsMax` deliverable offsets below `readEndOffset`, or null
   * if there are none.
   */
  nextRange(recordsMax: number, readEndOffset: number): OffsetRange | null {
    let baseOffset = NEVER
    let endOffset = 0
    let remaining = recordsMax
    for (const run of this.#deliverableRuns(this.#limitOffset())) {
      if (remaining <= 0 || run.baseOffset >= readEndOffset) break
      baseOffset = Math.min(baseOffset, run.baseOffset)
      endOffset = Math.min(run.endOffset, run.baseOffset + remaining, readEndOffset)
      remaining -= sizeOf(run)
    }
    return baseOffset < endOffset ? { baseOffset, endOffset } : null
  }

  /**
   * Locks the lowest deliverable offsets in `batches`, and archives those that no consumer needs.
   * @param batches Consecutive batches from the start of `nextRange` on
   */
  acquire(batches: readonly LogBatch[], request: AcquireRequest, nowMs: number): AcquiredRange[] {
    const { deliveryCountMax, lockDurationMs } = this.#settings()
    const selection = new Selection(request, deliveryCountMax)
    this.#select(batches, selection)
    const { acquired, skipped } = selection.result()
    const locked = acquired.map(({ firstOffset, lastOffset }) => rangeOf(firstOffset, lastOffset))
    this.#extendTo(Math.max(locked.at(-1)?.endOffset ?? 0, skipped.at(-1)?.endOffset ?? 0))
    this.#edit(skipped, (run) => this.#store(run, archived))
    this.#edit(locked, (run, range) => {
      if (run.deliveryCount++ === 0) run.firstDeliverySize = sizeOf(range)
      run.owner = request.owner
      run.deadlineMs = nowMs + lockDurationMs
    })
    return acquired
  }

  /** Undoes the acquisition of records that were never sent, so that they lose no delivery attempt. */
  cancel(owner: string, acquired: readonly AcquiredRange[]): void {
    const ranges = acquired.map(({ firstOffset, lastOffset }) => rangeOf(firstOffset, lastOffset))
    this.#edit(ranges, (run) => {
      if (run.owner !== owner) return
      run.owner = null
      run.deadlineMs = NEVER
      run.deliveryCount--
    })
  }

  /**
   * Applies all of a member's acknowledgements, or none. Offsets below the start offset are ignored.
   * @param batches Must have passed `validateAcknowledgements`
   * @param onApplied Receives each acknowledge type with the number of records that it applied to
   */
  acknowledge(
    owner: string,
    batches: readonly AcknowledgementBatch[],
    nowMs: number,
    onApplied?: (type: number, recordCount: number) => void,
  ): 'applied' | 'beyond-window' | 'not-acquired' | 'renew-disabled' {
    const { isRenewEnabled, lockDurationMs } = this.#settings()
    for (const { firstOffset, lastOffset, acknowledgeTypes } of batches) {
      if (lastOffset >= this.endOffset) return this.#runs.length > 0 ? 'beyond-window' : 'not-acquired'
      if (!this.isHeldBy(owner, firstOffset, lastOffset)) return 'not-acquired'
      if (!isRenewEnabled && acknowledgeTypes.includes(ACKNOWLEDGE_TYPE.renew)) return 'renew-disabled'
    }
    this.#edit(splitByType(batches, this.#startOffset), (run, { type }) => {
      onApplied?.(type, sizeOf(run))
      if (type === ACKNOWLEDGE_TYPE.renew) run.deadlineMs = nowMs + lockDurationMs
      else if (type === ACKNOWLEDGE_TYPE.release) this.#release(run, nowMs)
      else if (type === ACKNOWLEDGE_TYPE.accept) this.#store(run, acknowledged)
      else this.#store(run, type === ACKNOWLEDGE_TYPE.reject ? rejected : archived)
    })
    return 'applied'
  }

  /** Returns whether a member has locked every offset of the range that is inside the window. */
  isHeldBy(owner: string, firstOffset: number, lastOffset: number): boolean {
    const runs = this.#runs
    let index = partitionPoint(runs, (run) => run.endOffset <= firstOffset)
    for (; index < runs.length && runs[index]!.baseOffset <= lastOffset; index++)
      if (runs[index]!.owner !== owner) return false
    return true
  }

  /** Returns the members that hold locks. */
  lockOwners(): Set<string> {
    const owners = new Set<string>()
    for (const { owner } of this.#runs) if (owner !== null) owners.add(owner)
    return owners
  }

  /** Releases all locks of a member. */
  releaseAll(owner: string, nowMs: number): void {
    for (const run of this.#runs) if (run.owner === owner) this.#release(run, nowMs)
  }

  /** Ends the locks and backoffs that are due. Returns the number of records whose lock expired. */
  expire(nowMs: number): number {
    const { lockedCount } = this
    for (const run of this.#runs) {
      if (run.deadlineMs > nowMs) continue
      if (run.owner === null) run.deadlineMs = NEVER
      else this.#release(run, nowMs)
    }
    this.#compact()
    return lockedCount - this.lockedCount
  }

  /** Discards the offsets below the log start offset, except those that may still need a dead letter. */
  advanceStartTo(logStartOffset: number): void {
    if (logStartOffset <= this.#startOffset) return
    const keepsLocks = this.#settings().deadLetter !== null
    const firstKept = this.#runs.find(
      (run) => awaitsDeadLetter(run.state) || (keepsLocks && run.owner !== null),
    )
    if (firstKept !== undefined && firstKept.baseOffset < logStartOffset) {
      this.#extendTo(logStartOffset)
      this.#edit([{ baseOffset: this.#startOffset, endOffset: logStartOffset }], (run) => {
        if (run.state === available && run.owner === null && !run.isStoring) this.#store(run, archived)
      })
      return
    }
    this.#startOffset = logStartOffset
    this.#runs = this.#runs.filter((run) => run.endOffset > logStartOffset)
    if (this.#runs.length > 0) this.#runs[0]!.baseOffset = logStartOffset
    this.#compact()
  }

  /**
   * Makes finished records available again, with a delivery count of 0. The window grows backwards to include them.
   * Changes nothing if the state of one of them is being stored, or if the window has too many runs.
   */
  reopen(offsets: readonly number[]): 'reopened' | 'busy' | 'full' {
    const runs = this.#runs
    if (runs.length + 2 * offsets.length > WINDOW_OFFSETS_MAX) return 'full'
    const ranges = [...new Set(offsets)].sort((a, b) => a - b).map((offset) => rangeOf(offset, offset))
    const runAt = (offset: number) => runs[partitionPoint(runs, (run) => run.endOffset <= offset)]
    if (offsets.some((offset) => offset >= this.#startOffset && runAt(offset)?.isStoring)) return 'busy'
    const startOffset = Math.min(this.#startOffset, ...offsets)
    if (startOffset < this.#startOffset)
      runs.unshift({ ...createRun(startOffset, this.#startOffset), state: archived })
    this.#startOffset = startOffset
    this.#edit(ranges, (run) => {
      if (!isFinished(run)) return
      run.deliveryCount = 0
      this.#store(run, available)
    })
    return 'reopened'
  }

  /** Returns the state changes of the last operation, in ascending order. */
  takeChanges(): StateRun[] {
    return this.#changes.splice(0)
  }

  /** Applies states that are now durable. Released records become deliverable, and the window may move. */
  confirmStored(stored: readonly StateRun[]): void {
    const ranges = stored.map(([baseOffset, last, state]) => ({ baseOffset, endOffset: last + 1, state }))
    this.#edit(ranges, (run, { state }) => {
      run.state = state
      run.isStoring = false
    })
  }

  /** Returns the lowest records that wait for their dead letter. Archive them with `confirmStored`. */
  pendingDeadLetters(countMax: number) {
    const letters = []
    for (const { baseOffset, endOffset, state, deliveryCount, isStoring } of this.#runs) {
      if (isStoring || !awaitsDeadLetter(state)) continue
      const cause = state === rejected ? 'rejected' : 'exhausted'
      for (let offset = baseOffset; offset < endOffset && letters.length < countMax; offset++)
        letters.push({ offset, deliveryCount, cause } as const)
    }
    return letters
  }

  /**
   * Returns the offset at which the window is full. Finished records at its start stop counting before their
   * state is durable, so that consumers do not wait for each other's fsync.
   */
  #limitOffset(): number {
    const { deadLetter, recordLocksMax } = this.#settings()
    const isOpen = (run: Run) => (deadLetter === null ? run.state === available : !isFinished(run))
    const firstOpenOffset = this.#runs.find(isOpen)?.baseOffset ?? this.endOffset
    return Math.min(firstOpenOffset + recordLocksMax, this.#startOffset + WINDOW_OFFSETS_MAX)
  }

  /** Returns the deliverable runs of the window, followed by the new offsets below `limitOffset`. */
  #deliverableRuns(limitOffset: number): Run[] {
    const runs = this.#runs.filter(
      (run) => run.state === available && run.deadlineMs === NEVER && !run.isStoring,
    )
    if (limitOffset > this.endOffset) runs.push(createRun(this.endOffset, limitOffset))
    return runs
  }

  /** Offers the deliverable parts of each batch to `selection`, until it is complete. */
  #select(batches: readonly LogBatch[], selection: Selection): void {
    const runs = this.#deliverableRuns(NEVER)
    const limitOffset = Math.max(this.#limitOffset(), this.endOffset)
    const endOffsetMax = selection.isExact
      ? limitOffset
      : Math.max(limitOffset, this.#startOffset + WINDOW_OFFSETS_MAX)
    let index = 0
    for (const batch of batches) {
      if (selection.remaining <= 0) return
      // As in Kafka, a short gap between two delivered batches is acquired with them.
      const isInside = !selection.isEmpty && batch !== batches.at(-1) && sizeOf(batch) < selection.remaining
      const isSkipped = batch.kind === 'aborted' || (batch.kind === 'gap' && !isInside)
      while (runs[index]!.endOffset <= batch.baseOffset) index++
      for (let next = index; next < runs.length && runs[next]!.baseOffset < batch.endOffset; next++) {
        const run = runs[next]!
        const baseOffset = Math.max(run.baseOffset, batch.baseOffset)
        const endOffset = Math.min(run.endOffset, batch.endOffset)
        if (baseOffset >= limitOffset) return
        if (isSkipped) selection.skip({ baseOffset, endOffset })
        else if (!selection.take(run, batch, baseOffset, Math.min(endOffset, endOffsetMax))) return
      }
    }
  }

  #release(run: Run, nowMs: number): void {
    const { deliveryCountMax, redeliveryBackoffMs, redeliveryBackoffMsMax } = this.#settings()
    this.#store(run, run.deliveryCount < deliveryCountMax ? available : exhausted)
    if (run.state === available && redeliveryBackoffMs > 0)
      run.deadlineMs = nowMs + backoffMs(run.deliveryCount - 1, redeliveryBackoffMs, redeliveryBackoffMsMax)
  }

  #store(run: Run, state: StoredState): void {
    run.state = state
    run.owner = null
    run.deadlineMs = NEVER
    run.isStoring = true
    this.#changes.push([run.baseOffset, run.endOffset - 1, state, run.deliveryCount])
  }

  #extendTo(endOffset: number): void {
    if (endOffset > this.endOffset) this.#runs.push(createRun(this.endOffset, endOffset))
  }

  /** Splits the runs at the bounds of ascending `ranges`, and calls `change` for each run inside one. */
  #edit<Range extends OffsetRange>(ranges: readonly Range[], change: (run: Run, range: Range) => void): void {
    if (ranges.length === 0) return
    const runs: Run[] = []
    let index = 0
    for (const run of this.#runs)
      for (let part: Run | null = null; part !== run; runs.push(part)) {
        while (index < ranges.length && ranges[index]!.endOffset <= run.baseOffset) index++
        const range = ranges[index]
        const isInside = range !== undefined && range.baseOffset <= run.baseOffset
        part = splitOff(run, isInside ? range.endOffset : (range?.baseOffset ?? NEVER))
        if (isInside) change(part, range)
      }
    this.#runs = runs
    this.#compact()
  }

  /** Moves the start offset over durably finished runs, and merges equal neighbors. */
  #compact(): void {
    const runs: Run[] = []
    for (const run of this.#runs) {
      const previous = runs.at(-1)
      if (previous === undefined && isFinished(run) && !run.isStoring) this.#startOffset = run.endOffset
      else if (previous !== undefined && canMerge(previous, run)) previous.endOffset = run.endOffset
      else runs.push(run)
    }
    this.#runs = runs
  }
}

/**
 * Collects the offsets for one acquisition. Records that keep failing are delivered in ever smaller portions
 * and finally alone, so that one bad record does not use up the delivery attempts of its neighbors.
 */
class Selection {
  remaining: number
  /** Whether the selection ends at `remaining` even inside a batch. */
  isExact: boolean
  readonly #batchSize: number
  readonly #deliveryCountMax: number
  readonly #acquired: AcquiredRange[] = []
  readonly #skipped: OffsetRange[] = []
  #hasRecords = false
  #hasFailingRecords = false
  #lastRun: Run | null = null

  constructor({ recordsMax, isRecordLimit, batchSize }: AcquireRequest, deliveryCountMax: number) {
    this.remaining = recordsMax
    this.isExact = isRecordLimit
    this.#batchSize = isRecordLimit ? NEVER : batchSize
    this.#deliveryCountMax = deliveryCountMax
  }

  get isEmpty(): boolean {
    return this.#acquired.length === 0
  }

  skip(range: OffsetRange): void {
    this.#skipped.push(range)
  }

  /** Adds offsets that lie in both `run` and `batch`. Returns false if no further offsets can be added. */
  take(run: Run, batch: LogBatch, baseOffset: number, endOffset: number): boolean {
    if (run !== this.#lastRun && !this.#admit(run)) return false
    this.#lastRun = run
    const count = Math.min(endOffset - baseOffset, this.isExact ? this.remaining : NEVER)
    if (count <= 0) return false
    this.remaining -= count
    this.#hasRecords ||= batch.kind === 'records'
    const deliveryCount = run.deliveryCount + 1
    const last = this.#acquired.at(-1)
    const isAdjacent = last?.lastOffset === baseOffset - 1 && last.deliveryCount === deliveryCount
    if (isAdjacent && baseOffset - last.firstOffset < this.#batchSize) last.lastOffset += count
    else this.#acquired.push({ firstOffset: baseOffset, lastOffset: baseOffset + count - 1, deliveryCount })
    return true
  }

  /** Returns the ranges to lock and to archive. Transaction markers alone are not worth a delivery. */
  result(): { acquired: AcquiredRange[]; skipped: OffsetRange[] } {
    if (this.#hasRecords) return { acquired: this.#acquired, skipped: this.#skipped }
    const markers = this.#acquired.map(({ firstOffset, lastOffset }) => rangeOf(firstOffset, lastOffset))
    return {
      acquired: [],
      skipped: this.#skipped.concat(markers).sort((a, b) => a.baseOffset - b.baseOffset),
    }
  }

  /** Returns whether a run may join the selection, and lowers the record limit if the run keeps failing. */
  #admit({ deliveryCount, firstDeliverySize }: Run): boolean {
    const halvings = deliveryCount + 1 - Math.max(2, Math.ceil(this.#deliveryCountMax / 2))
    if (halvings <= 0) return !this.#hasFailingRecords
    if (!this.isEmpty) return false
    this.#hasFailingRecords = true
    const isLastAttempt = deliveryCount + 1 >= this.#deliveryCountMax
    this.remaining = Math.min(this.remaining, isLastAttempt ? 1 : Math.max(1, firstDeliverySize >> halvings))
    this.isExact = true
    return true
  }
}

function createRun(baseOffset: number, endOffset: number): Run {
  return {
    baseOffset,
    endOffset,
    state: available,
    deliveryCount: 0,
    owner: null,
    deadlineMs: NEVER,
    isStoring: false,
    firstDeliverySize: endOffset - baseOffset,
  }
}

/** Removes and returns the part of `run` below `endOffset`. Returns `run` itself if that is all of it. */
function splitOff(run: Run, endOffset: number): Run {
  if (endOffset >= run.endOffset) return run
  const { baseOffset, state, deliveryCount, owner, deadlineMs, isStoring, firstDeliverySize } = run
  run.baseOffset = endOffset
  return { baseOffset, endOffset, state, deliveryCount, owner, deadlineMs, isStoring, firstDeliverySize }
}

function canMerge(a: Run, b: Run): boolean {
  if (a.isStoring !== b.isStoring) return false
  if (isFinished(a)) return isFinished(b)
  return (
    a.state === b.state &&
    a.deliveryCount === b.deliveryCount &&
    a.owner === b.owner &&
    a.deadlineMs === b.deadlineMs &&
    a.firstDeliverySize === b.firstDeliverySize
  )
}

function isFinished({ state }: Run): boolean {
  return state === acknowledged || state === archived
}

function rangeOf(firstOffset: number, lastOffset: number): OffsetRange {
  return { baseOffset: firstOffset, endOffset: lastOffset + 1 }
}

function sizeOf({ baseOffset, endOffset }: OffsetRange): number {
  return endOffset - baseOffset
}
