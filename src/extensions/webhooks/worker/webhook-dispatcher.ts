import { chunksOf } from '../../../base/collections.ts'
import { calendarMs, type Environment, type Timer } from '../../../base/environment.ts'
import type { HttpSender, PendingRequest } from '../../../base/http-sender.ts'
import type { RoundRobin } from '../../../base/round-robin.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../model/formats/service-records.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { WEBHOOK_DEFAULTS, type WebhookDefinition } from '../definition.ts'
import { eventTypeHeaderOf } from '../filter/parsed-record.ts'
import { RecordFilter } from '../filter/record-filter.ts'
import { WebhookSigner } from '../message/build-request.ts'
import { messageIdOf } from '../message/message-id.ts'
import type { Webhook, WebhookLiveStatus } from '../state/commands.ts'
import type { DeliveryCursor } from '../state/delivery-cursor.ts'
import type { DeliveryAttempt, UnsentReason } from './attempt-record.ts'
import { OrderingQueues, orderingKeyOf } from './ordering-queues.ts'
import {
  createDelivery,
  isRetry,
  type PartitionProgress,
  restoreDeliveries,
  type WebhookDelivery,
} from './partition-progress.ts'
import type { ProgressCommitter } from './progress-committer.ts'
import { ReadyQueue, type ReadyTotal } from './ready-queue.ts'
import { ReceiverState } from './receiver-state.ts'
import type { DeliveryRecordCache } from './record-cache.ts'
import { type RecordLoader, RecordPrefetcher } from './record-loader.ts'
import {
  classifyResponse,
  classifySendError,
  failureCauseOf,
  GUARANTEED_ATTEMPTS,
  parseRetryAfterMs,
  throttleBackoffMs,
  webhookRetryDelayMs,
} from './retry-policy.ts'
import { RetryQueue } from './retry-queue.ts'

interface DispatcherDependencies {
  readonly sender: Pick<HttpSender, 'send'>
  readonly pending: Set<PendingRequest>
  readonly environment: Environment
  readonly loader: RecordLoader
  readonly committer: ProgressCommitter
  readonly records: DeliveryRecordCache
  /** Returns whether a webhook that has `count` unfinished deliveries has the memory for another. */
  canGrow(webhook: Webhook, count: number): boolean
  /** Returns whether a webhook may hold `count` deliveries that could also wait in their topic. */
  hasSpareMemory(webhook: Webhook, count: number): boolean
  readonly readyTotal: ReadyTotal
  /** Returns the webhook's progress in all of its partitions and replays. */
  partitions(): Iterable<PartitionProgress>
  /** Shares the event loop between webhooks, because one record can go to thousands of them. */
  readonly sends: RoundRobin
  /** Returns whether the webhook's owner is currently missing a required permission. */
  isDenied(webhook: Webhook): boolean
  readonly isErased?: ((record: SourceRecord) => boolean) | undefined
}

/** An attempt that has a response or error, before the dispatcher decides whether to retry. */
type CompletedAttempt = Omit<DeliveryAttempt, 'state' | 'nextMs'>

/** The facts about an unsuccessful attempt that determine when and whether it is retried. */
interface RetryHints {
  /** The delay in the response's Retry-After header, or 0. */
  readonly requestedDelayMs: number
  /** Whether the receiver rejected this record, or has accepted another since this one first failed. */
  readonly isRecordSpecific: boolean
  readonly wasExpedited: boolean
}

/** A webhook stops reading when this many records wait for their first attempt, unless it reads ahead. */
const READY_MAX = 200
/** How long a retry is postponed while another delivery of its record is about to succeed or fail. */
const POSTPONE_MS = 1_000
/** Reading ahead ends this far below `max_parked`, because a scan offers a whole page of records at a time. */
const READ_AHEAD_MARGIN = 500
/** The number of records that are loaded at a time when an entire ordering queue is dead-lettered. */
const DEAD_LETTER_CHUNK_SIZE = 100
/** A webhook stops reading expired records when this many dead letters wait for their commit. */
const EXPIRED_PENDING_MAX = 500
/**
 * The longest backoff of a record that a webhook's receiver has throttled. `THROTTLES_MAX` such backoffs last
 * about a day.
 */
const THROTTLE_MS_MAX = 300_000
const THROTTLES_MAX = 288

/** A longer event type is truncated in the attempt log. */
const EVENT_TYPE_LENGTH_MAX = 200

/**
 * Delivers the records of one webhook. Enforces its ordering, concurrency and rate limits, and retries or
 * dead-letters failed records.
 */
export class WebhookDispatcher {
  readonly id: string
  filter: RecordFilter
  #webhook: Webhook
  readonly #dependencies: DispatcherDependencies
  readonly #receiver: ReceiverState
  readonly #ready: ReadyQueue
  readonly #orderingQueues = new OrderingQueues()
  readonly #retries: RetryQueue
  readonly #prefetcher: RecordPrefetcher
  /** The number of deliveries whose dead letters have not been submitted for commit yet. */
  #pendingDeadLetters = 0
  /** The number of running calls of `#deadLetterQueue`. */
  #deadLetterQueueCount = 0
  #inFlight = 0
  #loadCount = 0
  /**
   * The number of requests in flight that are retries. `#wasRetry` is whether the latest request was a retry.
   */
  #retriesInFlight = 0
  #wasRetry = false
  /** The number of partitions whose restored deliveries are being read to get their ordering keys. */
  #restoring = 0
  readonly #signer = new WebhookSigner()
  #wakeup: { readonly atMs: number; readonly timer: Timer } | null = null
  #isClosed = false
  #wasFull = false
  #isDispatchQueued = false
  readonly #counts = { delivered: 0, failed: 0, dead: 0 }

  /**
   * Creates the dispatcher that delivers one webhook's records. `isNew` is false if the webhook was restored
   * after a restart or failover.
   */
  constructor(webhook: Webhook, isNew: boolean, dependencies: DispatcherDependencies) {
    this.id = webhook.id
    this.#webhook = webhook
    this.#dependencies = dependencies
    this.#ready = new ReadyQueue(dependencies.readyTotal)
    this.#receiver = new ReceiverState(webhook, isNew, dependencies)
    this.#retries = new RetryQueue(dependencies.environment, () => this.dispatch())
    this.#prefetcher = new RecordPrefetcher(dependencies.loader, dependencies.records)
    this.filter = compileFilter(webhook.definition)
  }

  /** Applies a change to the webhook. Requests in flight continue. */
  update(webhook: Webhook): void {
    if (this.#webhook.definition !== webhook.definition) this.filter = compileFilter(webhook.definition)
    const hasUrlChanged = this.#webhook.definition.url !== webhook.definition.url
    this.#webhook = webhook
    this.#receiver.update(webhook)
    if (hasUrlChanged) this.restart()
    this.dispatch()
  }

  /** Ends every delay that the receiver has requested, after a resume, a replay or a change of the URL. */
  restart(): void {
    this.#receiver.restart()
    this.#retries.cancelRequestedDelays()
    this.dispatch()
  }

  get webhook(): Webhook {
    return this.#webhook
  }

  get status(): WebhookLiveStatus {
    return {
      breaker: this.#receiver.breakerState,
      throttledUntilMs: this.#receiver.requestedUntilMs,
      inFlight: this.#inFlight,
      waiting: this.#ready.size + this.#parkedCount,
      ...this.#counts,
    }
  }

  /**
   * Whether the dispatcher cannot accept more records now. After this was true, `onCapacity` is called when
   * it can.
   */
  get isFull(): boolean {
    const count = this.#ready.size + this.#parkedCount
    const isFull =
      this.#restoring > 0 ||
      (this.#ready.size >= READY_MAX && !this.#mayReadAhead(count)) ||
      this.#parkedCount >= this.#parkedMax ||
      !this.#dependencies.canGrow(this.#webhook, count)
    this.#wasFull ||= isFull
    return isFull
  }

  /**
   * Whether the dispatcher cannot dead-letter more expired records now. Older ones go first, so that a redrive keeps
   * their order. `onCapacity` is called when no dead letter is left.
   */
  get isDeadLetterQueueFull(): boolean {
    if (this.#pendingDeadLetters === 0) return false
    const { committer, records } = this.#dependencies
    if (this.#deadLetterQueueCount > 0 || this.#pendingDeadLetters >= EXPIRED_PENDING_MAX) return true
    return committer.hasManyDeadLetters || !records.hasCapacity(this.#webhook)
  }

  /** Whether the webhook reads past the records that it holds, to find some that the receiver accepts. */
  get #isReadingAhead(): boolean {
    return this.#receiver.needsNewerRecords || this.#ready.isBypassing
  }

  #mayReadAhead(count: number): boolean {
    if (!this.#isReadingAhead || count + READ_AHEAD_MARGIN >= this.#parkedMax) return false
    // Deliveries are charged to the memory budget only once they are committed.
    return this.#dependencies.hasSpareMemory(this.#webhook, count + this.#dependencies.readyTotal.count)
  }

  /**
   * The number of deliveries that wait for a retry, for an earlier record or for their dead letter to be
   * submitted.
   */
  get #parkedCount(): number {
    return this.#retries.size + this.#orderingQueues.parkedCount + this.#pendingDeadLetters
  }

  get #parkedMax(): number {
    return this.#webhook.definition.max_parked ?? WEBHOOK_DEFAULTS.parkedMax
  }

  /** Queues a record that matches the webhook's filter for delivery. */
  offer(progress: PartitionProgress, record: SourceRecord): void {
    const { offset } = record
    if (progress.deliveries.has(offset)) return
    const { definition } = this.#webhook
    const delivery = createDelivery(progress, offset, orderingKeyOf(definition, progress, record))
    const { records } = this.#dependencies
    if (progress.isExpiring && !this.#dependencies.isDenied(this.#webhook)) {
      records.retain(delivery, record)
      progress.add(delivery)
      this.#pendingDeadLetters++
      void this.#deadLetterUnsent(delivery, 'expired')
      return
    }
    if (!this.#isReadingAhead && records.canRetain(this.#webhook, record)) records.retain(delivery, record)
    progress.add(delivery)
    this.#enqueue(delivery)
    this.#enforceParkedLimit()
    this.dispatch()
  }

  /**
   * Dead-letters the queued deliveries of a partition that are before `offset`. One that is in flight is left for
   * the next retention check.
   */
  expire(progress: PartitionProgress, offset: number): void {
    const isExpired = (delivery: WebhookDelivery): boolean =>
      delivery.progress === progress && delivery.offset < offset && !delivery.isInFlight
    if (![...progress.deliveries.values()].some(isExpired)) return
    const expired = [
      ...this.#orderingQueues.removeParked(isExpired),
      ...this.#ready.remove(isExpired),
      ...this.#retries.remove(isExpired),
    ].sort((a, b) => a.offset - b.offset)
    // Records that are in memory would overtake those that have to be loaded.
    for (const delivery of expired) this.#dependencies.records.release(delivery)
    void this.#deadLetterQueue(expired, 'expired')
  }

  /** Queues the unfinished deliveries of a stored cursor, such as after a restart or failover. */
  restore(progress: PartitionProgress, unfinished: DeliveryCursor['unfinished']): void {
    const deliveries = restoreDeliveries(progress, unfinished, this.#dependencies.environment)
    for (const delivery of deliveries) progress.add(delivery, true)
    if (this.#webhook.definition.ordering === 'key') void this.#restoreKeyed(progress, deliveries)
    else for (const delivery of deliveries) this.#enqueueRestored(delivery)
    this.#enforceParkedLimit()
    this.dispatch()
  }

  /**
   * Restores deliveries that are ordered by key. Reads all their keys first and then queues them in offset
   * order, while new records wait.
   */
  async #restoreKeyed(progress: PartitionProgress, deliveries: readonly WebhookDelivery[]): Promise<void> {
    this.#restoring++
    const orderingKeys = await Promise.all(deliveries.map((delivery) => this.#loadOrderingKey(delivery)))
    if (this.#isClosed) return
    this.#restoring--
    if (!progress.isRemoved)
      for (const [index, delivery] of deliveries.entries()) {
        const orderingKey = orderingKeys[index]
        if (orderingKey === undefined) this.#skipDeletedRecord(delivery)
        else this.#enqueue(Object.assign(delivery, { orderingKey }))
      }
    this.#enforceParkedLimit()
    this.dispatch()
  }

  /**
   * Returns a record's ordering key, or undefined if the record was deleted. Does not retain the record,
   * because thousands may be waiting.
   */
  async #loadOrderingKey(delivery: WebhookDelivery): Promise<string | null | undefined> {
    const record = await this.#dependencies.loader.load(delivery)
    return record === null ? undefined : orderingKeyOf(this.#webhook.definition, delivery.progress, record)
  }

  #enqueueRestored(delivery: WebhookDelivery): void {
    if (this.#webhook.definition.ordering === 'partition') delivery.orderingKey = delivery.progress.lane
    this.#enqueue(delivery)
  }

  /** Stops delivering the records of a partition. */
  removePartition(progress: PartitionProgress): void {
    progress.isRemoved = true
    this.#discardQueued(progress)
    this.dispatch()
  }

  close(): void {
    this.#isClosed = true
    this.#prefetcher.close()
    this.#wakeup?.timer.cancel()
    this.#discardQueued(null)
  }

  /**
   * Discards the queued deliveries of one partition, or of all if `progress` is null. Requests in flight
   * continue.
   */
  #discardQueued(progress: PartitionProgress | null): void {
    const isDiscarded = (delivery: WebhookDelivery): boolean =>
      progress === null || delivery.progress === progress
    const { records } = this.#dependencies
    for (const delivery of this.#ready.remove(isDiscarded)) records.release(delivery)
    for (const delivery of this.#retries.remove(isDiscarded)) records.release(delivery)
    for (const delivery of this.#orderingQueues.clear(progress)) records.release(delivery)
  }

  #enqueue(delivery: WebhookDelivery): void {
    if (this.#orderingQueues.enqueue(delivery)) this.#schedule(delivery)
  }

  /**
   * Queues a delivery for sending. If `canExpedite`, its retries may be shortened. A restored delivery has no
   * known failure cause, so only its attempt count decides.
   */
  #schedule(delivery: WebhookDelivery, canExpedite = delivery.attempts >= GUARANTEED_ATTEMPTS): void {
    if (delivery.progress.isRemoved) return
    if (delivery.isSuperseded) this.#finish(delivery)
    else if (isRetry(delivery)) this.#retries.add(delivery, canExpedite)
    else this.#ready.push(delivery)
  }

  /**
   * Chooses the next delivery, without removing it from its queue. Retries alternate with new records and use
   * at most half of the concurrency, so records that keep failing or hanging cannot starve the others. A
   * probe takes an untried record, which is less likely to share a defect with those that failed.
   */
  #next(): WebhookDelivery | undefined {
    const { concurrency, isProbing } = this.#receiver
    const untried = this.#ready.peek(isProbing)
    const [retry] = this.#retries.due
    if (retry === undefined || this.#retriesInFlight >= Math.max(1, Math.floor(concurrency / 2)))
      return untried
    return untried !== undefined && (isProbing || this.#wasRetry) ? untried : retry
  }

  /** Starts as many requests as the webhook's limits currently allow. */
  dispatch(): void {
    if (this.#isDispatchQueued) return
    this.#isDispatchQueued = true
    this.#dependencies.sends.add(this.#webhook.id, () => {
      this.#isDispatchQueued = false
      if (this.#startRequest()) this.dispatch()
      if (!this.#wasFull || this.isFull) return
      this.#wasFull = false
      this.onCapacity()
    })
  }

  /** Returns false if no request can start now. */
  #startRequest(): boolean {
    const { committer, records } = this.#dependencies
    if (this.#isClosed || this.#webhook.pause !== null || committer.isFull) return false
    if (this.#dependencies.isDenied(this.#webhook)) return false
    const delivery = this.#next()
    if (delivery === undefined) return false
    // Otherwise the record that loads first would become the probe.
    if (this.#loadCount > 0 && this.#receiver.breakerState === 'open') return false
    if (!isRetry(delivery) && this.#ready.hasPromisingProbe) this.#receiver.probeEarly()
    const waitMs = this.#receiver.waitMs(this.#inFlight, this.#retriesInFlight)
    if (waitMs > 0) {
      this.#wakeIn(waitMs)
      return false
    }
    // Dead-lettered records also use memory until they are submitted.
    if (this.#inFlight + this.#pendingDeadLetters > 0 && records.isExhausted(this.#webhook)) return false
    if (isRetry(delivery)) this.#retries.shift()
    else this.#ready.take(delivery, this.#receiver.isProbing)
    if (delivery.isSuperseded) this.#finish(delivery)
    else if (isRetry(delivery) && this.#isBeingReplayed(delivery)) this.#postpone(delivery)
    else if (delivery.record === null) void this.#load(delivery)
    else if (this.#isWithheld(delivery.record)) this.#skipDeletedRecord(delivery)
    else void this.#send(delivery, delivery.record)
    return true
  }

  /** Returns whether another delivery of the same record is in flight, or is next in line in a replay. */
  #isBeingReplayed(delivery: WebhookDelivery): boolean {
    return this.#duplicatesOf(delivery).some((other) => {
      const isNextInLine = (this.#orderingQueues.queueOf(other)[0] ?? other) === other
      return other.isInFlight || (!isRetry(other) && other.progress.endOffset !== null && isNextInLine)
    })
  }

  #postpone(delivery: WebhookDelivery): void {
    const { environment, records } = this.#dependencies
    records.release(delivery)
    delivery.dueMonotonicMs = environment.monotonicMs() + POSTPONE_MS
    this.#schedule(delivery)
  }

  /** Returns the unfinished deliveries of the same record in the webhook's other cursors: its partition and any replays. */
  #duplicatesOf({ progress: own, offset }: WebhookDelivery): WebhookDelivery[] {
    const { topicId, partition } = own.source
    const duplicates: WebhookDelivery[] = []
    for (const progress of this.#dependencies.partitions()) {
      if (progress === own || progress.source.partition !== partition || progress.source.topicId !== topicId)
        continue
      const other = progress.deliveries.get(offset)
      if (other !== undefined) duplicates.push(other)
    }
    return duplicates
  }

  /** Called when the dispatcher can accept records again after being full. */
  onCapacity: () => void = () => {}

  #wakeIn(waitMs: number): void {
    const { environment } = this.#dependencies
    const atMs = environment.monotonicMs() + waitMs
    if (waitMs === Number.POSITIVE_INFINITY || (this.#wakeup !== null && this.#wakeup.atMs <= atMs)) return
    this.#wakeup?.timer.cancel()
    const timer = environment.setTimer(waitMs, () => {
      this.#wakeup = null
      this.dispatch()
    })
    this.#wakeup = { atMs, timer }
  }

  /**
   * Reloads a delivery's record and requeues the delivery, so that limits are checked again before sending.
   * The read counts as a request in flight.
   */
  async #load(delivery: WebhookDelivery): Promise<void> {
    this.#countInFlight(delivery, 1)
    const reading = this.#dependencies.loader.load(delivery)
    this.#prefetcher.prefetch(this.#orderingQueues.queueOf(delivery))
    if (isRetry(delivery)) this.#prefetcher.prefetch(this.#retries.due)
    else if (!this.#isReadingAhead) this.#prefetcher.prefetch(this.#ready.deliveries)
    const { breakerState } = this.#receiver
    this.#loadCount++
    const record = await reading
    this.#loadCount--
    this.#countInFlight(delivery, -1)
    if (this.#isClosed) return
    if (!delivery.progress.isRemoved)
      if (record === null) this.#skipDeletedRecord(delivery)
      else {
        if (delivery.record === null) this.#dependencies.records.retain(delivery, record)
        // If the breaker has opened meanwhile, it chooses its probe again.
        this.#putBack(delivery, breakerState === this.#receiver.breakerState)
      }
    this.dispatch()
  }

  /** Requeues an unsent delivery. See `ReadyQueue.putBack` for `isNext`. */
  #putBack(delivery: WebhookDelivery, isNext: boolean): void {
    if (delivery.isSuperseded) this.#finish(delivery)
    else if (isRetry(delivery)) this.#retries.putBack(delivery)
    else this.#ready.putBack(delivery, isNext)
  }

  #countInFlight(delivery: WebhookDelivery, change: 1 | -1): void {
    this.#inFlight += change
    delivery.isInFlight = change > 0
    if (isRetry(delivery)) this.#retriesInFlight += change
  }

  async #send(delivery: WebhookDelivery, record: SourceRecord): Promise<void> {
    const { environment, sender, pending } = this.#dependencies
    const wasRetry = isRetry(delivery)
    this.#wasRetry = wasRetry
    // A repeated replay can wait behind other records, while the retry of the first replay goes ahead.
    const repeats = wasRetry && isReplay(delivery) ? this.#duplicatesOf(delivery).filter(isReplay) : []
    this.#countInFlight(delivery, 1)
    const started = this.#receiver.startRequest()
    const atMs = calendarMs(environment)
    const startMs = environment.monotonicMs()
    const { topic, timestamp: timestampMs, key, headers } = record
    const messageId = messageIdOf(record)
    // A record from the scheduler was written for this webhook, so it is not projected.
    const value = topic === WEBHOOK_CALLS_TOPIC ? record.value : this.filter.project(record.value)
    const message = { id: messageId, topic, timestampMs, key, value, headers }
    const outcome = await sender.send(this.#signer.buildRequest(this.#webhook, message, atMs), pending)
    this.#countInFlight(delivery, -1)
    const wasExpedited = this.#retries.endAttempt(delivery)
    if (this.#isClosed) return this.#dependencies.records.release(delivery)
    const durationMs = environment.monotonicMs() - startMs
    const attempt = {
      messageId,
      eventType: loggedEventType(record),
      outcome,
      atMs,
      durationMs,
      number: delivery.attempts + 1,
    }
    const { 'retry-after': retryAfter, date } = 'error' in outcome ? {} : outcome.headers
    const requestedDelayMs = parseRetryAfterMs(retryAfter, calendarMs(environment), date)
    const result =
      'error' in outcome ? classifySendError(outcome.error) : classifyResponse(outcome.status, retryAfter)
    const cause = result === 'failed' ? failureCauseOf(outcome) : null
    if (!wasRetry) delivery.failedAtSequence = this.#receiver.sequence
    const isRecordSpecific =
      cause === 'record' ||
      (cause !== 'connection' && this.#receiver.hasDeliveredAfter(delivery.failedAtSequence))
    const hints = { requestedDelayMs: requestedDelayMs ?? 0, isRecordSpecific, wasExpedited }
    this.#counts[result === 'delivered' ? 'delivered' : 'failed']++
    const deadCount = this.#counts.dead
    for (const other of result === 'delivered' ? repeats : []) other.isSuperseded = true
    if (result === 'delivered') this.#handleDelivered(delivery, attempt)
    else if (result === 'gone') this.#handleGone(delivery, attempt)
    else if (result === 'throttled') this.#handleThrottled(delivery, attempt, hints)
    else this.#handleFailed(delivery, attempt, hints)
    const transition = this.#receiver.recordOutcome(started, {
      result,
      cause,
      isRetry: wasRetry,
      isExcused:
        !wasRetry &&
        this.#ready.onResult(delivery, result === 'delivered' || result === 'failed' ? result : 'other'),
      isRecordSpecific,
      isLast: this.#counts.dead > deadCount,
      response: outcome,
      requestedDelayMs,
    })
    if (transition === 'closed') this.#ready.onBreakerClosed(result === 'delivered')
    if (result !== 'delivered' || wasExpedited) this.#enforceParkedLimit()
    this.dispatch()
  }

  #handleDelivered(delivery: WebhookDelivery, attempt: CompletedAttempt): void {
    this.#dependencies.committer.recordAttempt(delivery, { ...attempt, state: 'delivered', nextMs: null })
    this.#finish(delivery)
    if (delivery.progress.endOffset !== null || isRetry(delivery)) this.#cancelRetries(delivery)
  }

  /** Cancels the other retries of a delivered record. One that is being loaded or sent ends when it would be requeued. */
  #cancelRetries(delivery: WebhookDelivery): void {
    for (const other of this.#duplicatesOf(delivery).filter(isRetry)) {
      other.isSuperseded = true
      if (this.#retries.delete(other)) this.#finish(other)
    }
  }

  /** Handles a 410 response. The record is sent again when the webhook is resumed. */
  #handleGone(delivery: WebhookDelivery, attempt: CompletedAttempt): void {
    this.#dependencies.committer.recordAttempt(delivery, { ...attempt, state: 'gone', nextMs: null })
    if (delivery.progress.isRemoved) this.#dependencies.records.release(delivery)
    else this.#putBack(delivery, false)
  }

  /**
   * Schedules the retry of a throttled webhook delivery without counting an attempt. `ReceiverState` enforces
   * the Retry-After delay for all records.
   */
  #handleThrottled(delivery: WebhookDelivery, attempt: CompletedAttempt, hints: RetryHints): void {
    const { requestedDelayMs, isRecordSpecific } = hints
    const { environment, committer, records } = this.#dependencies
    const { retry = {} } = this.#webhook.definition
    if (++delivery.throttles > THROTTLES_MAX && isRecordSpecific) {
      this.#deadLetter(delivery, attempt)
      return
    }
    const delayMs = throttleBackoffMs(retry, delivery.throttles, THROTTLE_MS_MAX, environment.random())
    delivery.dueMonotonicMs = environment.monotonicMs() + delayMs
    delivery.plannedMonotonicMs = 0
    records.release(delivery)
    const nextMs = environment.wallMs() + Math.max(delayMs, requestedDelayMs)
    committer.recordAttempt(delivery, { ...attempt, state: 'throttled', nextMs })
    this.#schedule(delivery, false)
  }

  /** Schedules a retry or dead-letters the record. */
  #handleFailed(delivery: WebhookDelivery, attempt: CompletedAttempt, hints: RetryHints): void {
    const { requestedDelayMs, isRecordSpecific, wasExpedited } = hints
    const { environment, committer, records } = this.#dependencies
    const { retry = {} } = this.#webhook.definition
    delivery.attempts++
    if (delivery.isSuperseded) {
      committer.recordAttempt(delivery, { ...attempt, state: 'failed', nextMs: null })
      this.#finish(delivery)
      return
    }
    const plannedDelayMs =
      wasExpedited && isRecordSpecific
        ? null
        : webhookRetryDelayMs(retry, delivery.attempts, environment.random())
    if (plannedDelayMs === null) {
      this.#deadLetterUnlessDuplicated(delivery, attempt)
      return
    }
    const delayMs = Math.max(plannedDelayMs, requestedDelayMs)
    delivery.dueMs = environment.wallMs() + delayMs
    delivery.dueMonotonicMs = environment.monotonicMs() + delayMs
    delivery.plannedMonotonicMs = delivery.dueMonotonicMs - (delayMs - plannedDelayMs)
    records.release(delivery)
    committer.recordAttempt(delivery, { ...attempt, state: 'failed', nextMs: delivery.dueMs })
    delivery.progress.markChanged(delivery)
    this.#schedule(
      delivery,
      isRecordSpecific && requestedDelayMs === 0 && delivery.attempts >= GUARANTEED_ATTEMPTS,
    )
  }

  /** Only the last delivery of a replayed record writes a dead letter. A redrive would send each of several. */
  #deadLetterUnlessDuplicated(delivery: WebhookDelivery, attempt: CompletedAttempt): void {
    const { environment, committer } = this.#dependencies
    const other = this.#duplicatesOf(delivery).find(
      ({ isSuperseded, isInFlight }) => !isSuperseded && !isInFlight,
    )
    if (other === undefined) this.#deadLetter(delivery, attempt)
    else {
      committer.recordAttempt(delivery, {
        ...attempt,
        state: 'failed',
        nextMs: Math.max(other.dueMs, environment.wallMs()),
      })
      this.#finish(delivery)
    }
  }

  #deadLetter(delivery: WebhookDelivery, attempt: CompletedAttempt): void {
    this.#pendingDeadLetters++
    void this.#submitDeadLetter(delivery, { ...attempt, state: 'dead', nextMs: null })
  }

  /** Applies the `when_parked_full` policy if too many records are waiting for a retry or behind one. */
  #enforceParkedLimit(): void {
    // Pending dead letters are excluded, because they free capacity as soon as they are submitted.
    const excess = this.#parkedCount - this.#pendingDeadLetters - this.#parkedMax + 1
    const { when_parked_full: policy = 'shorten_retries' } = this.#webhook.definition
    if (policy === 'wait' || this.#isClosed) return
    if (policy === 'shorten_retries') {
      const count = excess > 0 ? excess : this.#isBlockedByMemory ? 1 : 0
      if (count > 0) this.#retries.expedite(count)
    } else if (excess > 0) this.#deadLetterLongestQueue()
  }

  /** Whether the webhook cannot read, because the records that wait for a retry use its share of the memory. */
  get #isBlockedByMemory(): boolean {
    const count = this.#parkedCount - this.#pendingDeadLetters
    return this.#ready.size === 0 && count > 0 && !this.#dependencies.canGrow(this.#webhook, count)
  }

  /** Dead-letters the longest ordering queue that waits behind a failed record, including that record. */
  #deadLetterLongestQueue(): void {
    const queue = this.#orderingQueues.removeLongest(
      (first) => first.attempts > 0 && this.#retries.isWaiting(first),
    )
    if (queue.length === 0) return
    this.#retries.cancel(queue[0]!)
    void this.#deadLetterQueue(queue, 'parked_full')
  }

  /**
   * Dead-letters records without sending them. Works in chunks, because each record is loaded and stays in
   * memory until it is submitted.
   */
  async #deadLetterQueue(queue: readonly WebhookDelivery[], reason: UnsentReason): Promise<void> {
    this.#pendingDeadLetters += queue.length
    this.#deadLetterQueueCount++
    for (const chunk of chunksOf(queue, DEAD_LETTER_CHUNK_SIZE))
      await Promise.all(chunk.map((delivery) => this.#deadLetterUnsent(delivery, reason)))
    this.#deadLetterQueueCount--
    this.onCapacity()
  }

  async #deadLetterUnsent(delivery: WebhookDelivery, reason: UnsentReason): Promise<void> {
    const { committer, environment, loader, records } = this.#dependencies
    const record = delivery.record ?? (await loader.load(delivery))
    if (this.#isClosed || delivery.progress.isRemoved || record === null || this.#isWithheld(record)) {
      this.#pendingDeadLetters--
      if (this.#isClosed || delivery.progress.isRemoved) records.release(delivery)
      else this.#skipDeletedRecord(delivery)
      return
    }
    if (reason === 'expired' && committer.disableIfFull(this.#webhook)) {
      this.#pendingDeadLetters--
      committer.recordDiscarded(delivery.progress, record)
      this.#finish(delivery)
      return
    }
    if (delivery.record === null) records.retain(delivery, record)
    const messageId = messageIdOf(record)
    const attempt = {
      messageId,
      eventType: loggedEventType(record),
      atMs: environment.wallMs(),
      durationMs: 0,
      number: delivery.attempts,
    }
    await this.#submitDeadLetter(delivery, {
      ...attempt,
      nextMs: null,
      state: 'dead',
      outcome: { error: reason },
    })
  }

  /** Returns whether a record must be neither sent nor copied, because it is erased or belongs to another tenant. */
  #isWithheld(record: SourceRecord): boolean {
    return this.filter.isForeign(record) || this.#dependencies.isErased?.(record) === true
  }

  /**
   * Queues a dead letter together with the history entry of its final attempt. Resolves when both are
   * submitted for commit.
   */
  #submitDeadLetter(delivery: WebhookDelivery, attempt: DeliveryAttempt): Promise<void> {
    this.#counts.dead++
    return new Promise((resolve) => {
      this.#dependencies.committer.addDeadLetter(delivery, attempt, () => {
        this.#pendingDeadLetters--
        this.#finish(delivery)
        this.dispatch()
        if (this.#pendingDeadLetters === 0) this.onCapacity()
        resolve()
      })
    })
  }

  /** Finishes a delivery whose record was deleted by retention, and logs it as missed. */
  #skipDeletedRecord(delivery: WebhookDelivery): void {
    this.#dependencies.committer.recordMissed(delivery.progress, delivery.offset, delivery.offset + 1)
    this.#finish(delivery)
  }

  #finish(delivery: WebhookDelivery): void {
    this.#retries.endAttempt(delivery)
    this.#dependencies.records.release(delivery)
    delivery.progress.finish(delivery)
    this.#dependencies.committer.markDirty(delivery.progress)
    const next = this.#orderingQueues.dequeue(delivery)
    if (next === null) return
    this.#schedule(next)
    this.dispatch()
  }
}

function isReplay({ progress }: WebhookDelivery): boolean {
  return progress.endOffset !== null
}

function loggedEventType({ headers }: SourceRecord): string | undefined {
  return eventTypeHeaderOf(headers)?.slice(0, EVENT_TYPE_LENGTH_MAX)
}

function compileFilter(definition: WebhookDefinition): RecordFilter {
  const filter = RecordFilter.compile(definition)
  // The caller has already validated the definition.
  if (typeof filter === 'string') throw new Error(filter)
  return filter
}
