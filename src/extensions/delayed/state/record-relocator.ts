import { SERVICE_ACTOR } from '../../../state-machine/service/service-access.ts'
import {
  type FoundRecord,
  NO_CHANGE,
  type PartitionId,
  type ServiceContext,
  type ServiceDecision,
} from '../../../state-machine/service/service-machine.ts'
import { calendarMsOf } from '../../../state-machine/state-machine.ts'
import type { TimerQueue } from '../../../state-machine/timers/timer-queue.ts'
import { DELAYED_COPIES_TOPIC } from '../manifest.ts'
import type { DelayQueueRegistry } from './delay-queue.ts'
import type { DelayedEvent } from './delayed-event.ts'
import type { OffsetTable } from './offset-table.ts'
import { toCopiedRecord } from './relocated-record.ts'

/**
 * Pending delayed records are copied out of an offset range that retention would delete only if at most one
 * in this many is still pending. Copying then frees more space than it uses.
 */
const SPARSITY_MIN = 4
/** Maximum records copied per retention pass. Scheduling this many takes a few milliseconds. */
export const COPIES_PER_PASS_MAX = 20_000
/**
 * Interval between copying two long-delayed records to the internal copies topic, so that due deliveries take
 * priority.
 */
const COPY_INTERVAL_MS = 2
const MISSING_TOPIC_RETRY_MS = 500

type Decision = ServiceDecision<never, DelayedEvent, never>

/**
 * Returns the delivery timer ID of the record that a copy timer refers to, or null if `id` is not a copy
 * timer. Copy timers have negative IDs.
 */
export function decodeCopyTimerId(id: number): number | null {
  return id < 0 ? -1 - id : null
}

/**
 * Copies long-delayed records to an internal topic. Otherwise, a few pending records would stop retention
 * from deleting everything written after them. A copy is copied again once most records around it are no
 * longer pending.
 */
export class RecordRelocator {
  readonly #queues: DelayQueueRegistry
  readonly #timerQueue: TimerQueue
  /** The due time of the last scheduled copy, keyed by the source partition's table of retained offsets. */
  readonly #busyUntilMs = new WeakMap<OffsetTable, number>()
  readonly #partition: number

  /** @param partition The state machine's partition, which is also its partition of the copies topic. */
  constructor(queues: DelayQueueRegistry, timerQueue: TimerQueue, partition: number) {
    this.#partition = partition
    this.#queues = queues
    this.#timerQueue = timerQueue
  }

  /**
   * Schedules gradual copying of the pending records before `desiredStartOffset`, if they are a small
   * fraction of that range.
   */
  relocateRecords(
    source: PartitionId,
    startOffset: number,
    desiredStartOffset: number,
    context: ServiceContext,
  ): void {
    const retained = this.#queues.retainedOffsets(source)
    const nowMs = calendarMsOf(context)
    if (retained === undefined || nowMs < (this.#busyUntilMs.get(retained) ?? 0)) return
    const count = retained.countFrom(startOffset) - retained.countFrom(desiredStartOffset)
    if (count * SPARSITY_MIN > desiredStartOffset - startOffset) return
    const queue = this.#queues.get(source)
    const rows = retained.rowsFrom(startOffset, Math.min(count, COPIES_PER_PASS_MAX))
    this.#busyUntilMs.set(retained, nowMs + (rows.length / 2) * COPY_INTERVAL_MS)
    for (let index = 0; index < rows.length; index += 2) {
      const timerId = queue === undefined ? rows[index + 1]! : this.#queues.timerId(queue, rows[index]!)
      this.#timerQueue.add(nowMs + (index / 2) * COPY_INTERVAL_MS, -1 - timerId)
    }
  }

  /**
   * Writes a copy of a pending record. The state machine keeps using the old location until it consumes the
   * copy from the copies topic.
   */
  copy(id: number, context: ServiceContext, record: FoundRecord | null): Decision {
    const pending = this.#queues.findByTimerId(id)
    if (pending === null || record === null || record.isTooLarge === true) return NO_CHANGE
    const { queue, offset } = pending
    const copy = toCopiedRecord(record, queue.id, offset)
    const route = context.routeOf(DELAYED_COPIES_TOPIC, copy, SERVICE_ACTOR)
    if (typeof route === 'object') {
      const target = { topicId: route.topicId, partition: this.#partition }
      // The next retention pass reschedules a skipped copy.
      return context.isBlocked(target) ? NO_CHANGE : { events: [], effects: [{ target, records: [copy] }] }
    }
    this.#timerQueue.add(calendarMsOf(context) + MISSING_TOPIC_RETRY_MS, -1 - id)
    return { ...NO_CHANGE, missingTopic: { name: DELAYED_COPIES_TOPIC, actor: SERVICE_ACTOR } }
  }
}
