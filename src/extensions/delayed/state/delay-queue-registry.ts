import type { Uuid } from '../../../base/uuid.ts'
import { partitionKey } from '../../../state-machine/service/outbox.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import { DelayQueue } from './delay-queue.ts'
import type { RecordCopies } from './delayed-event.ts'
import { OffsetTable } from './offset-table.ts'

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
 * IDs. Numbers are assigned round-robin, so a deleted partition's number is reused as late as possible. By
 * then only stale timers can refer to it, and those are harmless.
 */
export class DelayQueueRegistry {
  readonly #queues = new Map<string, DelayQueue>()
  readonly #numbers = new Map<DelayQueue, number>()
  readonly #byNumber: (DelayQueue | undefined)[] = []
  #nextNumber = 0
  /** This state machine's partition of the copies topic, or null if no record has been copied yet. */
  copiesPartition: PartitionId | null = null
  /** The timer ID of each copied record, by its offset in the copies topic. */
  readonly timerIdsByCopyOffset = new OffsetTable()

  get({ topicId, partition }: PartitionId): DelayQueue | undefined {
    return this.#queues.get(partitionKey({ topicId, partition }))
  }

  getOrCreate(id: PartitionId, topic: string): DelayQueue {
    const existing = this.get(id)
    if (existing !== undefined) return existing
    const queue = new DelayQueue(id, topic, this.timerIdsByCopyOffset)
    this.#queues.set(partitionKey(id), queue)
    while (this.#byNumber[this.#nextNumber] !== undefined)
      this.#nextNumber = (this.#nextNumber + 1) % QUEUES_MAX
    this.#numbers.set(queue, this.#nextNumber)
    this.#byNumber[this.#nextNumber] = queue
    this.#nextNumber = (this.#nextNumber + 1) % QUEUES_MAX
    return queue
  }

  delete(id: PartitionId): void {
    const queue = this.get(id)
    if (queue === undefined) return
    // A checkpoint in progress may still be iterating over this queue.
    queue.clear()
    this.#queues.delete(partitionKey(id))
    this.#byNumber[this.#numbers.get(queue)!] = undefined
    this.#numbers.delete(queue)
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
    return this.#numbers.get(queue)! * TIMER_IDS_PER_QUEUE + (offset % TIMER_IDS_PER_QUEUE)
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
