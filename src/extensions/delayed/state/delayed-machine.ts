import { type MemoryAccount, MemoryPool } from '../../../base/memory-pool.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { DELIVER_AFTER, DELIVER_AT } from '../../../model/formats/delay-headers.ts'
import type { RecordHeader } from '../../../protocol/records.ts'
import type { DefinitionStatus, DenialChecks } from '../../../state-machine/service/service-access.ts'
import {
  type Effect,
  type FoundRecord,
  type InputCapability,
  type InputDecision,
  NO_CHANGE,
  type OutputCapability,
  type PartitionId,
  type RecordReference,
  type RecordReferences,
  type RetentionCapability,
  type ServiceContext,
  type ServiceDecision,
  type ServiceMachine,
  type StatusCapability,
  type TimerCapability,
  type TopicCapability,
} from '../../../state-machine/service/service-machine.ts'
import type { ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { calendarMsOf } from '../../../state-machine/state-machine.ts'
import type { TimerQueue } from '../../../state-machine/timers/timer-queue.ts'
import { DELAYED_TARGET } from '../delayed-target-option.ts'
import { BlockedRecords, type RetryCommand } from './blocked-records.ts'
import { DeadLetterRouter } from './dead-letter-router.ts'
import { type DelayQueue, DelayQueueRegistry } from './delay-queue.ts'
import { type DelayedOutcome, DelayTopicStats } from './delay-topic-stats.ts'
import type { DelayedEvent } from './delayed-event.ts'
import { firedAtHeader, parseBouncedRecord, toDeliveredRecord, toRequeuedRecord } from './delivered-record.ts'
import { decodeCopyTimerId, RecordRelocator } from './record-relocator.ts'
import { toOriginalRecord } from './relocated-record.ts'

/** Cancels the pending record whose schedule ID is `name`. */
interface CancelCommand {
  readonly queue: PartitionId
  readonly name: string
}

export type DelayedCommand = CancelCommand | RetryCommand

/**
 * Requests the `countMax` pending records of a delay topic partition that are due first. `startOffset` is the
 * partition's log start offset. While the records are being sorted, the reply has none, and `nextOffset` is 0.
 */
export interface PendingRecordsQuery {
  readonly queue: PartitionId
  readonly startOffset: number
  readonly fromOffset: number
  readonly countMax: number
  /** Omits the records that sort before this one. Release 0.1 does not send it, and pages by `fromOffset`. */
  readonly first?: DueOrder
}

interface DueOrder {
  readonly offset: number
  readonly dueMs: number
}

/** The schedule ID (`name`), offset and due time of a delayed record that awaits delivery. */
interface PendingRecordSummary extends DueOrder {
  readonly name: string
}

/**
 * The reply to a query (the partition's total of pending records, one page of them, and the next `fromOffset`
 * or null) or to a cancel command (whether a record was cancelled).
 */
export type DelayedReply =
  | {
      readonly count: number
      readonly records: readonly PendingRecordSummary[]
      /** Missing if the page is in the order of offsets, as from a leader of release 0.1. */
      readonly nextOffset?: number | null
    }
  | { readonly isCancelled: boolean }

type Decision = ServiceDecision<DelayedCommand, DelayedEvent, DelayedReply>

/** The delay before retrying a due record, if the user who configured the delay topic lost a permission. */
const DENIED_RETRY_MS = 1_000
/** How far the clock of a producer may be ahead of the broker's and still count as the same. */
const PRODUCER_SKEW_MS_MAX = 10_000

/**
 * State machine that delivers the records of delay topics when they are due. It stores each record's location
 * and due time; the record itself is read from the log when its timer fires.
 */
export class DelayedMachine
  implements ServiceMachine<DelayedCommand, DelayedEvent, DelayedReply, PendingRecordsQuery>
{
  readonly timers: TimerCapability<DelayedCommand, DelayedEvent, DelayedReply> = this
  readonly input: InputCapability<DelayedEvent> = this
  readonly retention: RetentionCapability<DelayedEvent> = this
  readonly references: RecordReferences<DelayedEvent> = this
  readonly output: OutputCapability<DelayedCommand, DelayedEvent, DelayedReply> = this
  readonly topics: TopicCapability<DelayedEvent> = this
  readonly status: StatusCapability = this
  readonly #timerQueue: TimerQueue
  readonly #queues: DelayQueueRegistry
  readonly #stats = new DelayTopicStats()
  readonly #deadLetters = new DeadLetterRouter()
  readonly #relocator: RecordRelocator
  readonly #blocked: BlockedRecords
  readonly relocateRecords: RecordRelocator['relocateRecords']
  readonly #memory: MemoryPool
  /** `DecisionContext.leadMs` when records were last consumed. They can be due that much earlier: see `timeFor`. */
  #leadMs = 0
  #cachedFiredAt: { readonly ms: number; readonly header: RecordHeader } | null = null

  constructor(
    timerQueue: TimerQueue,
    memory = new MemoryPool(),
    queues = new DelayQueueRegistry(),
    partition = 0,
  ) {
    this.#queues = queues
    this.#timerQueue = timerQueue
    this.#memory = memory
    this.#blocked = new BlockedRecords(timerQueue, (id) => this.#queues.findByTimerId(id) !== null)
    this.#relocator = new RecordRelocator(this.#queues, timerQueue, partition)
    this.relocateRecords = this.#relocator.relocateRecords.bind(this.#relocator)
  }

  decide(command: DelayedCommand, requestId: number, context: ServiceContext): Decision {
    if ('blocked' in command) return { events: [], timers: this.#blocked.retry(command, context) }
    const { queue: id, name } = command
    const queue = this.#queues.get(id)
    const offset = queue?.findOffset(name) ?? null
    // If no record matches, write a no-op event. The reply waits for its commit, so a deposed leader cannot
    // reply from stale state.
    const event: DelayedEvent =
      offset === null
        ? { kind: 'completed', queue: id, offset: -1 }
        : this.#complete(queue!, offset, 'cancelled')
    return { events: [event], replies: [{ requestId, reply: { isCancelled: offset !== null } }] }
  }

  query({ queue: id, startOffset, fromOffset, countMax, first }: PendingRecordsQuery): DelayedReply {
    const queue = this.#queues.get(id)
    if (queue === undefined) return { count: 0, records: [] }
    const count = queue.countFrom(startOffset)
    const summary = (offset: number, dueMs: number) => ({ name: queue.scheduleIdOf(offset), offset, dueMs })
    if (first === undefined) {
      const rows = queue.rowsFrom(startOffset, fromOffset, countMax)
      return {
        count,
        records: rows.flatMap((offset, at) => (at % 2 === 0 ? summary(offset, rows[at + 1]!) : [])),
      }
    }
    const rows = queue.rowsDueFrom(startOffset, [first.offset, first.dueMs], countMax)
    return { count, records: rows?.map((row) => summary(...row)) ?? [], nextOffset: rows === null ? 0 : null }
  }

  /**
   * Returns whether the user's memory quota or the partition limit prevents adding the delayed records in
   * `digest`, a summary of newly consumed records. Cancellations and copies need no quota.
   */
  isFull(digest: unknown, user: string | null): boolean {
    const [pending] = digest as readonly DelayedEvent[]
    if (pending?.kind !== 'pending') return false
    if (!this.#queues.hasCapacityFor(pending.queue)) return true
    if (pending.rows.length === 0) return false
    return this.#accountOf(pending.topic, user).rejection(1) !== null
  }

  #accountOf(topic: string, user: string | null | undefined): MemoryAccount {
    return this.#memory.of(user).resource(`delay topic ${topic}`)
  }

  consumeDigest(
    digest: unknown,
    { principal: user, leadMs = 0 }: ServiceContext,
  ): InputDecision<DelayedEvent> {
    this.#leadMs = leadMs
    const [pending, ...otherEvents] = digest as readonly DelayedEvent[]
    if (pending?.kind !== 'pending') return { events: digest as readonly DelayedEvent[] }
    const queue = this.#queues.get(pending.queue)
    for (let index = 1; index < pending.scheduleIds.length; index += 2)
      if (queue !== undefined && queue.findOffset(pending.scheduleIds[index] as string) !== null)
        this.#stats.recordOutcome(pending.topic, 'replaced')
    return { events: [user === null ? pending : { ...pending, user }, ...otherEvents] }
  }

  recordFor(id: number): RecordReference | null {
    const pending = this.#queues.findByTimerId(decodeCopyTimerId(id) ?? id)
    if (pending === null) return null
    const { queue, offset } = pending
    const { topicId } = queue.id
    const copyOffset = queue.copyOffsetOf(offset)
    return copyOffset === null
      ? { source: queue.id, offset, topicId }
      : { source: this.#queues.copiesPartition!, offset: copyOffset, topicId }
  }

  timerName(id: number): string | undefined {
    const deliveryTimerId = decodeCopyTimerId(id)
    return deliveryTimerId === null
      ? this.#queues.timerName(id)
      : `copy of ${this.#queues.timerName(deliveryTimerId)}`
  }

  neededFrom(source: PartitionId, startOffset: number): number {
    return this.#queues.retainedOffsets(source)?.rowsFrom(startOffset, 1)[0] ?? Number.POSITIVE_INFINITY
  }

  deletedBefore(source: PartitionId, offset: number, isClientDeletion: boolean): readonly DelayedEvent[] {
    const queue = this.#queues.get(source)
    const end = queue?.nextRemovalBoundary(offset, isClientDeletion) ?? null
    if (end === null) return []
    this.#stats.recordOutcome(queue!.topic, 'deleted', queue!.countBefore(end, isClientDeletion))
    return [{ kind: isClientDeletion ? 'purged' : 'deleted', queue: source, offset: end }]
  }

  topicDeleted(topicId: Uuid): readonly DelayedEvent[] {
    return this.#queues.forTopic(topicId).map(({ id }) => ({ kind: 'topic-deleted', queue: id }))
  }

  due(id: number, context: ServiceContext, found: FoundRecord | null = null): Decision {
    const record = found === null ? null : toOriginalRecord(found)
    const deliveryTimerId = decodeCopyTimerId(id)
    if (deliveryTimerId !== null) return this.#relocator.copy(deliveryTimerId, context, record)
    const pending = this.#queues.findByTimerId(id)
    if (pending === null) return NO_CHANGE
    const { queue, offset, dueMs } = pending
    const nowMs = timeFor(record, context)
    if (dueMs > nowMs) {
      // The wall clock moved backwards.
      this.#timerQueue.add(dueMs, id)
      return NO_CHANGE
    }
    if (record === null) return { events: [this.#complete(queue, offset, 'deleted')] }
    const target = record.config.sourceValues[DELAYED_TARGET.name] ?? null
    const owner = record.config.sourceOwners?.[DELAYED_TARGET.name]
    const location = { topic: queue.topic, partition: queue.id.partition, offset }
    const metadata = { name: queue.scheduleIdOf(offset), dueMs, firedAt: this.#firedAtHeader(nowMs) }
    const delivered = toDeliveredRecord(record, location, metadata)
    const routed = target === null ? 'no-target' : context.routeOf(target, delivered, owner, queue.id)
    if (routed === 'denied') {
      this.#timerQueue.add(calendarMsOf(context) + DENIED_RETRY_MS, id)
      return NO_CHANGE
    }
    const route = record.isTooLarge === true ? 'too-large' : routed
    const isDeliverable = typeof route === 'object'
    const effect = isDeliverable
      ? { target: route, records: [delivered], user: owner?.name }
      : this.#deadLetters.createEffect(record, queue.id, location, deadLetterReason(route, target), context)
    if (effect === null) {
      this.#timerQueue.add(calendarMsOf(context) + this.#deadLetters.retryDelayMs(queue.topic, context), id)
      return { ...NO_CHANGE, missingTopic: this.#deadLetters.missingTopic(queue.id, queue.topic, context) }
    }
    const timers = this.#blocked.postpone(id, effect, context)
    if (timers !== null) return { events: [], timers }
    if (isDeliverable) this.#stats.recordLateness(queue.topic, nowMs - dueMs)
    const event = this.#complete(queue, offset, isDeliverable ? 'delivered' : 'dead-lettered')
    return { events: [event], effects: [effect] }
  }

  #firedAtHeader(nowMs: number): RecordHeader {
    if (this.#cachedFiredAt?.ms !== nowMs) this.#cachedFiredAt = { ms: nowMs, header: firedAtHeader(nowMs) }
    return this.#cachedFiredAt.header
  }

  /**
   * Dead-letters a record whose destination topic was deleted. The original may be deleted by now, so the
   * record is retained until the dead-letter topic exists. If that topic cannot be created, the record goes
   * back to its delay topic as due, so that it blocks no other writes.
   */
  undeliverable({ records }: Effect, context: ServiceContext): Decision {
    const bounced = parseBouncedRecord(records[0]!)
    if (bounced === null) return NO_CHANGE
    const { record, location, reason } = bounced
    const topicId = context.topicIdOf(location.topic)
    if (topicId === null) return NO_CHANGE
    const queue = { topicId, partition: location.partition }
    const effect = this.#deadLetters.createEffect(record, queue, location, reason, context)
    if (effect === null) {
      const owner = context.sourceOwner(topicId)
      const canRequeue =
        this.#deadLetters.hasCreationTimedOut(location.topic, context) &&
        typeof context.routeOf(location.topic, record, owner) === 'object'
      return canRequeue
        ? { events: [], effects: [{ target: queue, records: [toRequeuedRecord(record)], user: owner?.name }] }
        : { ...NO_CHANGE, missingTopic: this.#deadLetters.missingTopic(queue, location.topic, context) }
    }
    this.#stats.recordOutcome(location.topic, 'dead-lettered')
    return { events: [], effects: [effect] }
  }

  #complete(queue: DelayQueue, offset: number, outcome: DelayedOutcome): DelayedEvent {
    this.#stats.recordOutcome(queue.topic, outcome)
    return { kind: 'completed', queue: queue.id, offset }
  }

  apply(event: DelayedEvent): void {
    if (event.kind === 'pending') {
      const queue = this.#queues.getOrCreate(event.queue, event.topic)
      queue.addPending(event, (offset, dueMs) =>
        this.#timerQueue.add(Math.max(0, dueMs - this.#leadMs), this.#queues.timerId(queue, offset)),
      )
      if (event.copies !== undefined) this.#queues.markCopied(queue, event.copies)
      queue.chargeMemory(this.#accountOf(event.topic, event.user))
      return
    }
    const queue = this.#queues.get(event.queue)
    if (queue === undefined) return
    if (event.kind === 'completed') queue.remove(event.offset)
    else if (event.kind === 'deleted') queue.removeUncopiedBefore(event.offset)
    else if (event.kind === 'purged') queue.removeAllBefore(event.offset)
    else if (event.kind === 'copied') this.#queues.markCopied(queue, event.copies)
    else {
      this.#queues.delete(event.queue)
      this.#stats.deleteTopic(queue.topic)
      this.#deadLetters.deleteTopic(queue.topic)
    }
    queue.chargeMemory()
  }

  *checkpoint(): Generator<DelayedEvent, void, undefined> {
    for (const queue of [...this.#queues.all()]) yield* queue.checkpoint(this.#queues.copiesPartition)
  }

  *statuses({ formerSourceDenial }: DenialChecks): Iterable<DefinitionStatus> {
    for (const { id, topic, count } of [...this.#queues.all()]) {
      const denial = count === 0 ? null : formerSourceDenial(id.topicId)
      if (denial !== null) yield [topic, denial]
    }
  }

  samples(metric: string): Iterable<ServiceSample> {
    return this.#stats.samples(metric, this.#queues.all())
  }
}

function deadLetterReason(
  route: 'too-large' | 'no-target' | 'no-topic' | 'needs-key',
  target: string | null,
): string {
  switch (route) {
    case 'too-large':
      return 'the delayed record is larger than 3 MB and was not copied: read it from the delay topic before retention deletes it'
    case 'no-target':
      return 'the delayed record has no destination: the config delayed.target was removed from the delay topic'
    case 'no-topic':
      return `the delayed record's target topic ${target} does not exist`
    case 'needs-key':
      return `the delayed record's target topic ${target} requires a record key`
  }
}

/**
 * Returns the time to compare with a record's due time. A delay is measured on the clock that stamped the
 * record, and a timestamp that the calendar has not reached comes from the clock that was not set back.
 */
function timeFor(record: FoundRecord | null, context: ServiceContext): number {
  const calendarMs = calendarMsOf(context)
  if (record === null || record.timestamp <= calendarMs + PRODUCER_SKEW_MS_MAX) return calendarMs
  const has = (name: string) => record.headers.some(({ key }) => key === name)
  return has(DELIVER_AFTER) && !has(DELIVER_AT) ? context.wallMs : calendarMs
}
