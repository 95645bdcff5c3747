import { assert } from '../../../base/assert.ts'
import { textBytes } from '../../../base/byte-account.ts'
import type { MemoryAccount } from '../../../base/memory-pool.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import { delayQueueKey } from '../manifest.ts'
import type { RecordCopies, RecordsPendingEvent } from './delayed-event.ts'
import { compareRows, OffsetTable, type Row } from './offset-table.ts'

const CHECKPOINT_EVENT_RECORDS_MAX = 1_000
/** Maximum pending records that one event removes, which keeps the work to a few milliseconds. */
export const REMOVAL_BATCH_MAX = 2_000
/**
 * Estimated memory use of an empty partition, a record with its timer, a record's copy, and a `schedule-id`
 * excluding its text.
 */
const QUEUE_BYTES = 2_000
const RECORD_BYTES = 48
const COPY_BYTES = 48
const SCHEDULE_ID_BYTES = 130

/**
 * Indexes the pending records of one delay topic partition by offset and by schedule ID. Some records have a
 * copy in an internal topic, so that retention can delete the original.
 */
export class DelayQueue {
  readonly id: PartitionId
  /** The routing key of this partition; see `delayQueueKey`. */
  readonly key: string
  readonly topic: string
  /** The part of a timer ID that identifies this partition. See `DelayQueueRegistry`. */
  readonly number: number
  /**
   * Due times of the pending delayed records, by offset. Excludes records that were copied to an internal
   * topic to outlive retention.
   */
  readonly rows = new OffsetTable()
  /**
   * Due times of the pending delayed records that were copied to an internal topic to outlive retention, by
   * original offset.
   */
  readonly #copiedRows = new OffsetTable()
  readonly #copyOffsets = new OffsetTable()
  /**
   * The delivery timer ID of each delayed record that was copied to an internal topic, by the copy's offset.
   * Shared by all delay topic partitions of the state machine.
   */
  readonly #timerIdsByCopyOffset: OffsetTable
  readonly #offsetsByScheduleId = new Map<string, number>()
  readonly #scheduleIdsByOffset = new Map<number, string>()
  #scheduleIdBytes = 0
  /** The delay topic's memory account, which is charged `#chargedBytes` for this partition. */
  #account: MemoryAccount | null = null
  #chargedBytes = 0

  constructor(id: PartitionId, topic: string, number: number, copies: OffsetTable) {
    this.id = id
    this.key = delayQueueKey(id)
    this.topic = topic
    this.number = number
    this.#timerIdsByCopyOffset = copies
  }

  get count(): number {
    return this.rows.count + this.#copiedRows.count
  }

  /**
   * Updates the memory charge after a change. Passing a different `account` moves the charge there; null
   * releases it.
   */
  chargeMemory(account = this.#account): void {
    const bytes =
      QUEUE_BYTES + RECORD_BYTES * this.count + COPY_BYTES * this.#copiedRows.count + this.#scheduleIdBytes
    if (account === this.#account) account?.add(bytes - this.#chargedBytes)
    else {
      account?.add(bytes)
      this.#account?.add(-this.#chargedBytes)
    }
    this.#account = account
    this.#chargedBytes = bytes
  }

  /** The lowest pending offset, or Infinity if no record is pending. */
  get firstOffset(): number {
    return Math.min(this.rows.firstOffset, this.#copiedRows.firstOffset)
  }

  /** Returns a record's due time in epoch milliseconds, or null if the record is not pending. */
  dueMsOf(offset: number): number | null {
    return this.rows.get(offset) ?? this.#copiedRows.get(offset)
  }

  /** Returns the offset of a record's copy in the copies topic, or null if it has no copy. */
  copyOffsetOf(offset: number): number | null {
    return this.#copyOffsets.get(offset)
  }

  /**
   * Returns the number of pending records, given the log start offset. Copied records count even if they lie
   * before `startOffset`.
   */
  countFrom(startOffset: number): number {
    return this.rows.countFrom(startOffset) + this.#copiedRows.count
  }

  /** Returns the number of pending records before `offset`, with or without those that have a copy. */
  countBefore(offset: number, includesCopied: boolean): number {
    const count = this.rows.count - this.rows.countFrom(offset)
    return includesCopied ? count + this.#copiedRows.count - this.#copiedRows.countFrom(offset) : count
  }

  /**
   * Returns up to `countMax` pending records at or after `offset`, as flattened pairs of offset and due time.
   * Skips records before the log start offset `startOffset` unless they have a copy.
   */
  rowsFrom(startOffset: number, offset: number, countMax: number): number[] {
    const rows = this.rows.rowsFrom(Math.max(startOffset, offset), countMax)
    const copied = this.#copiedRows.rowsFrom(offset, countMax)
    const merged: number[] = []
    let row = 0
    let copy = 0
    while (merged.length < 2 * countMax && (row < rows.length || copy < copied.length)) {
      if (copy === copied.length || rows[row]! < copied[copy]!) merged.push(rows[row++]!, rows[row++]!)
      else merged.push(copied[copy++]!, copied[copy++]!)
    }
    return merged
  }

  /** Like `rowsFrom`, but in the order of due times. See `OffsetTable.lowestValues`. */
  rowsDueFrom(startOffset: number, first: Row, countMax: number): Row[] | null {
    const rows = this.rows.lowestValues(first, startOffset, countMax)
    const copied = rows && this.#copiedRows.lowestValues(first, 0, countMax)
    return copied && [...rows, ...copied].sort(compareRows).slice(0, countMax)
  }

  /** Adds the event's records, and calls `onAdded` for each record that was not already pending. */
  addPending(
    { rows, scheduleIds }: RecordsPendingEvent,
    onAdded: (offset: number, dueMs: number) => void,
  ): void {
    for (let index = 0; index < rows.length; index += 2) {
      const offset = rows[index]!
      if (this.#copiedRows.get(offset) === null && this.rows.add(offset, rows[index + 1]!))
        onAdded(offset, rows[index + 1]!)
    }
    for (let index = 0; index < scheduleIds.length; index += 2)
      this.#assignScheduleId(scheduleIds[index] as number, scheduleIds[index + 1] as string)
  }

  /**
   * Indexes a record by schedule ID. Only the highest offset with an ID stays pending, even if replay applies
   * the records out of order.
   */
  #assignScheduleId(offset: number, scheduleId: string): void {
    const previousOffset = this.#offsetsByScheduleId.get(scheduleId)
    if (previousOffset === offset) return
    if (previousOffset !== undefined && previousOffset > offset) {
      this.remove(offset)
      return
    }
    if (previousOffset !== undefined) this.remove(previousOffset)
    if (this.dueMsOf(offset) === null) return
    this.#offsetsByScheduleId.set(scheduleId, offset)
    this.#scheduleIdsByOffset.set(offset, scheduleId)
    this.#scheduleIdBytes += SCHEDULE_ID_BYTES + textBytes(scheduleId)
  }

  /** Stores the location of a pending record's copy, replacing any earlier copy. */
  markCopied(offset: number, copyOffset: number, timerId: number): void {
    const dueMs = this.dueMsOf(offset)
    if (dueMs === null) return
    this.#removeCopy(offset)
    this.rows.delete(offset)
    this.#copiedRows.add(offset, dueMs)
    this.#copyOffsets.add(offset, copyOffset)
    this.#timerIdsByCopyOffset.add(copyOffset, timerId)
  }

  #removeCopy(offset: number): void {
    const copyOffset = this.copyOffsetOf(offset)
    if (copyOffset === null) return
    this.#timerIdsByCopyOffset.delete(copyOffset)
    this.#copyOffsets.delete(offset)
    this.#copiedRows.delete(offset)
  }

  /** Removes a record from the pending set, along with its schedule ID and copy location. */
  remove(offset: number): void {
    this.rows.delete(offset)
    this.#removeCopy(offset)
    const scheduleId = this.#scheduleIdsByOffset.get(offset)
    if (scheduleId === undefined) return
    this.#scheduleIdsByOffset.delete(offset)
    this.#scheduleIdBytes -= SCHEDULE_ID_BYTES + textBytes(scheduleId)
    this.#offsetsByScheduleId.delete(scheduleId)
  }

  /**
   * Returns the exclusive end offset of the next batch of pending records to remove before `offset`, or null
   * if there are none.
   */
  nextRemovalBoundary(offset: number, includesCopied: boolean): number | null {
    const rows = includesCopied
      ? this.rowsFrom(0, 0, REMOVAL_BATCH_MAX + 1)
      : this.rows.rowsFrom(0, REMOVAL_BATCH_MAX + 1)
    return rows.length === 0 || rows[0]! >= offset
      ? null
      : Math.min(offset, rows[2 * REMOVAL_BATCH_MAX] ?? offset)
  }

  /** Removes the pending records before `offset`, except those that have a copy. */
  removeUncopiedBefore(offset: number): void {
    for (let first = this.rows.firstOffset; first < offset; first = this.rows.firstOffset) this.remove(first)
  }

  /** Removes all pending records before `offset`, including those that have a copy. */
  removeAllBefore(offset: number): void {
    for (let { firstOffset } = this; firstOffset < offset; { firstOffset } = this) this.remove(firstOffset)
  }

  clear(): void {
    this.chargeMemory(null)
    const copies = this.#copyOffsets.rowsFrom(0, this.#copyOffsets.count)
    for (let index = 0; index < copies.length; index += 2)
      this.#timerIdsByCopyOffset.delete(copies[index + 1]!)
    for (const table of [this.rows, this.#copiedRows, this.#copyOffsets]) table.clear()
    this.#scheduleIdsByOffset.clear()
    this.#offsetsByScheduleId.clear()
  }

  /** Returns a pending record's `schedule-id` header, or `PARTITION-OFFSET` if it has none. */
  scheduleIdOf(offset: number): string {
    return this.#scheduleIdsByOffset.get(offset) ?? `${this.id.partition}-${offset}`
  }

  /** Returns the offset of the pending record with this schedule ID, or null if there is none. */
  findOffset(scheduleId: string): number | null {
    const offset = this.#offsetsByScheduleId.get(scheduleId)
    if (offset !== undefined) return offset
    const [partition, parsedOffset] = scheduleId.split('-').map(Number)
    const isThisPartition = partition === this.id.partition && scheduleId === `${partition}-${parsedOffset}`
    return isThisPartition && this.dueMsOf(parsedOffset!) !== null ? parsedOffset! : null
  }

  /** Yields events that recreate the currently pending records, up to 1,000 records per event. */
  *checkpoint(copiesPartition: PartitionId | null): Generator<RecordsPendingEvent, void, undefined> {
    const lastOffset = Math.max(this.rows.lastOffset, this.#copiedRows.lastOffset)
    for (let from = 0; from <= lastOffset; ) {
      const rows = this.rowsFrom(0, from, CHECKPOINT_EVENT_RECORDS_MAX)
      if (rows.length === 0) return
      const scheduleIds: (number | string)[] = []
      const offsets: number[] = []
      for (let index = 0; index < rows.length; index += 2) {
        const scheduleId = this.#scheduleIdsByOffset.get(rows[index]!)
        if (scheduleId !== undefined) scheduleIds.push(rows[index]!, scheduleId)
        const copyOffset = this.copyOffsetOf(rows[index]!)
        if (copyOffset !== null) offsets.push(rows[index]!, copyOffset)
      }
      from = rows.at(-2)! + 1
      const copies = offsets.length === 0 ? {} : { copies: { id: copiesPartition!, offsets } }
      const user = this.#account?.user || undefined
      const { id: queue, topic } = this
      yield { kind: 'pending', queue, topic, ...(user && { user }), rows, scheduleIds, ...copies }
    }
  }
}

/** The pending delayed record that a timer ID refers to. */
interface PendingRecord {
  readonly queue: DelayQueue
  readonly offset: number
  readonly dueMs: number
}

/**
 * A timer ID holds the record's offset modulo this value. The pending offsets of one partition span a smaller
 * range.
 */
const TIMER_IDS_PER_QUEUE = 2 ** 36
/** Bounds the queue numbers so that timer IDs remain safe integers. */
const QUEUES_MAX = 2 ** 17

/**
 * The delay topic partitions of one state machine. Each gets a number, which is part of its records' timer
 * IDs. Numbers are assigned round-robin, so an idle partition's number is reused as late as possible. By
 * then only stale timers can refer to it, and those are harmless.
 */
export class DelayQueueRegistry {
  readonly #queues = new Map<string, DelayQueue>()
  readonly #byNumber: (DelayQueue | undefined)[] = []
  readonly #queuesMax: number
  #nextNumber = 0
  /** This state machine's partition of the copies topic, or null if no record has been copied yet. */
  copiesPartition: PartitionId | null = null
  /** The timer ID of each copied record, by its offset in the copies topic. */
  readonly timerIdsByCopyOffset = new OffsetTable()

  constructor(queuesMax = QUEUES_MAX) {
    this.#queuesMax = queuesMax
  }

  get(id: PartitionId): DelayQueue | undefined {
    return this.#queues.get(partitionKey(id))
  }

  /** Returns whether a partition has a queue or can get one. */
  hasCapacityFor(id: PartitionId): boolean {
    return this.get(id) !== undefined || this.#availableNumber() !== null
  }

  /** Returns a partition's queue. Check `hasCapacityFor` first. */
  getOrCreate(id: PartitionId, topic: string): DelayQueue {
    const existing = this.get(id)
    if (existing !== undefined) return existing
    const number = this.#availableNumber()
    assert(number !== null, 'too many delay topic partitions have pending records')
    const idle = this.#byNumber[number]
    if (idle !== undefined) this.delete(idle.id)
    const queue = new DelayQueue(id, topic, number, this.timerIdsByCopyOffset)
    this.#queues.set(partitionKey(id), queue)
    this.#byNumber[number] = queue
    this.#nextNumber = number + 1
    return queue
  }

  /** Returns the next queue number that has no pending records, or null if there is none. */
  #availableNumber(): number | null {
    for (let step = 0; step < this.#queuesMax; step++) {
      const number = (this.#nextNumber + step) % this.#queuesMax
      if ((this.#byNumber[number]?.count ?? 0) === 0) return number
    }
    return null
  }

  delete(id: PartitionId): void {
    const queue = this.get(id)
    if (queue === undefined) return
    // A checkpoint in progress may still be iterating over this queue.
    queue.clear()
    this.#queues.delete(partitionKey(id))
    this.#byNumber[queue.number] = undefined
  }

  markCopied(queue: DelayQueue, { id, offsets }: RecordCopies): void {
    this.copiesPartition = id
    for (let index = 0; index < offsets.length; index += 2)
      queue.markCopied(offsets[index]!, offsets[index + 1]!, this.timerId(queue, offsets[index]!))
  }

  /**
   * Returns the offsets that retention must keep in a partition: pending records in a delay topic, or their
   * copies in the copies topic.
   */
  retainedOffsets(source: PartitionId): OffsetTable | undefined {
    const { copiesPartition } = this
    const isCopiesPartition =
      copiesPartition?.topicId === source.topicId && copiesPartition.partition === source.partition
    return isCopiesPartition ? this.timerIdsByCopyOffset : this.get(source)?.rows
  }

  all(): Iterable<DelayQueue> {
    return this.#queues.values()
  }

  forTopic(topicId: Uuid): readonly DelayQueue[] {
    return [...this.#queues.values()].filter(({ id }) => id.topicId === topicId)
  }

  /** Returns the ID of a record's delivery timer, composed of the queue's number and the offset. */
  timerId(queue: DelayQueue, offset: number): number {
    return queue.number * TIMER_IDS_PER_QUEUE + (offset % TIMER_IDS_PER_QUEUE)
  }

  /**
   * Returns a stable name for a timer. Unlike the timer ID, the name does not depend on how the queues are
   * numbered.
   */
  timerName(id: number): string | undefined {
    const queue = this.#byNumber[Math.floor(id / TIMER_IDS_PER_QUEUE)]
    return queue === undefined ? undefined : `${queue.key}:${id % TIMER_IDS_PER_QUEUE}`
  }

  /** Returns the record that a timer ID refers to, or null if the record is no longer pending. */
  findByTimerId(id: number): PendingRecord | null {
    const queue = this.#byNumber[Math.floor(id / TIMER_IDS_PER_QUEUE)]
    if (queue === undefined || queue.count === 0) return null
    const { firstOffset } = queue
    const offset =
      firstOffset +
      (((id % TIMER_IDS_PER_QUEUE) - (firstOffset % TIMER_IDS_PER_QUEUE) + TIMER_IDS_PER_QUEUE) %
        TIMER_IDS_PER_QUEUE)
    const dueMs = queue.dueMsOf(offset)
    return dueMs === null ? null : { queue, offset, dueMs }
  }
}
