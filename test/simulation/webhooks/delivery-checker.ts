import type { OutboundRequest, OutboundResponse } from '../../../src/base/http-sender.ts'
import { WEBHOOK_DEFAULTS, type WebhookDefinition } from '../../../src/extensions/webhooks/definition.ts'
import type { WebhookPause } from '../../../src/extensions/webhooks/state/commands.ts'
import type { DecodedRecord } from '../../../src/protocol/records.ts'
import { partitionKey } from '../../../src/state-machine/service/output-buffer/output-buffer.ts'
import type { Log } from './topics.ts'

const RETRY_DELAYS_MS = [1_000, 2_000, 4_000, 8_000, 16_000]
/** A healthy receiver must get each record within this time, regardless of other webhooks. */
const LATENCY_MS_MAX = 10_000
const WINDOW_MS = 1_000

/** The ways in which a simulated receiver can respond. */
export const BEHAVIOURS = ['well', 'slow', 'failing', 'hanging', 'throttling', 'refusing', 'mixed'] as const
export type ReceiverBehaviour = (typeof BEHAVIOURS)[number]

/** A webhook must receive all records from offset `required`, and may receive those from offset `allowed`. */
interface StartOffsets {
  readonly allowed: number
  readonly required: number
}

/** The delivery state of one record for one webhook. */
interface DeliveryState {
  messageId: string
  isInFlight: boolean
  /** Whether the current worker has delivered the record or exhausted its retries. */
  isFinished: boolean
  /** Whether the final outcome is committed. */
  isCommitted: boolean
  /** Failed attempts known to the current worker. Only `committedAttempts` survive a failover. */
  attempts: number
  committedAttempts: number
  /** Failed attempts across all workers. */
  failures: number
  /** The 429 responses since the last failover. */
  throttles: number
  /** Whether the last response was 429. */
  isThrottled: boolean
  /** The earliest time of the next attempt. */
  nextMs: number
  deadLetterCount: number
  /**
   * The time of the last replay request, or 0 if there was none. A replayed record may arrive several times.
   */
  replayedMs: number
}

/** The part of the simulation that a subscriber uses. */
export interface SubscriberContext {
  readonly nowMs: number
  /** The last time at which a fault blocked all deliveries. */
  readonly disturbedMs: number
  reportViolation(message: string): void
  findLog(key: string): Log | undefined
}

type Outcome = OutboundResponse | { readonly error: string }

/** Models one webhook from the receiver's side, and checks which records arrive and when. */
export class Subscriber {
  readonly id: string
  readonly url: string
  behaviour: ReceiverBehaviour = 'well'
  /** The receiver has no outages, so the latency limit applies. */
  readonly isAlwaysHealthy: boolean
  /** The history of the webhook's definitions. */
  readonly definitions: { readonly definition: WebhookDefinition; readonly sinceMs: number }[] = []
  readonly startOffsets = new Map<string, StartOffsets>()
  /** When the webhook was paused or deleted, or Infinity if it is active. */
  pausedMs = Number.POSITIVE_INFINITY
  changedMs = 0
  /** The number of replay requests. Each has its own reader. */
  replayCount = 0
  /** The end time of the last committed successful request. */
  deliveredMs = 0
  /** The number of records reported as missed, by topic and partition. */
  readonly missed = new Map<string, number>()
  readonly #deliveries = new Map<string, DeliveryState>()
  readonly #context: SubscriberContext
  #sending = 0
  #epoch = 0
  #holdUntilMs = 0
  #requestTimesMs: number[] = []

  constructor(id: string, url: string, isAlwaysHealthy: boolean, context: SubscriberContext) {
    this.id = id
    this.url = url
    this.isAlwaysHealthy = isAlwaysHealthy
    this.#context = context
  }

  get definition(): WebhookDefinition {
    return this.definitions.at(-1)!.definition
  }

  /**
   * Returns whether to respond with 400. An always-healthy receiver does so for three of every ten records.
   */
  rejects({ body }: OutboundRequest): boolean {
    return this.isAlwaysHealthy && (JSON.parse(String(body)) as { offset: number }).offset % 10 < 3
  }

  /** Validates an incoming request, and returns a callback for its outcome. */
  onRequest({ body, headers }: OutboundRequest): (outcome: Outcome) => void {
    const { nowMs } = this.#context
    const { source, offset } = JSON.parse(String(body)) as { source: string; offset: number }
    const log = this.#context.findLog(source)
    const record = log?.records.find((one) => one.offset === offset)
    const delivery = this.#deliveryOf(source, offset)
    const reportViolation = (message: string): void =>
      this.#context.reportViolation(`${this.id}: ${message} (${source}/${offset})`)
    if (nowMs > this.pausedMs) reportViolation('sent while paused')
    if (delivery.messageId === '') delivery.messageId = headers['webhook-id']!
    if (delivery.messageId !== headers['webhook-id']) reportViolation('the message ID changed')
    if (delivery.replayedMs === 0) {
      if (delivery.isInFlight) reportViolation('sent twice concurrently')
      if (delivery.isFinished) reportViolation('sent again after the delivery finished')
      if (nowMs < delivery.nextMs) reportViolation(`retried ${delivery.nextMs - nowMs} ms too early`)
    }
    if (nowMs < this.#holdUntilMs) reportViolation('sent during a backoff that the receiver requested')
    if (log !== undefined && record !== undefined) {
      if (delivery.replayedMs === 0 && offset < (this.startOffsets.get(source)?.allowed ?? 0))
        reportViolation('sent a record before the start offset')
      if (!this.definitions.some(({ definition }) => matches(definition, record)))
        reportViolation('sent a record that does not match the filter')
      this.#checkOrder(log, record, reportViolation)
      this.#checkLatency(record, delivery, reportViolation)
    }
    this.#checkRateLimits(reportViolation)
    delivery.isInFlight = true
    delivery.isFinished = false
    this.#sending++
    const epoch = this.#epoch
    return (outcome) => {
      if (epoch === this.#epoch) this.#onResponse(delivery, outcome)
    }
  }

  #checkOrder(log: Log, record: DecodedRecord, reportViolation: (message: string) => void): void {
    const { ordering = 'none', when_parked_full: policy } = this.definition
    // The model is not notified when the waiting records of a key are given up.
    if (policy === 'dead_letter') return
    if (ordering === 'none' || (ordering === 'key' && record.key === null)) return
    for (const earlier of log.records) {
      if (earlier.offset >= record.offset) return
      if (ordering === 'key' && earlier.key?.equals(record.key!) !== true) continue
      if (!this.needs(log, earlier) || earlier.offset < Math.max(log.startOffset, log.expiredOffset)) continue
      if (!this.#deliveryOf(partitionKey(log.id), earlier.offset).isFinished)
        reportViolation(`sent before offset ${earlier.offset} finished`)
    }
  }

  #checkLatency(
    { timestamp }: DecodedRecord,
    delivery: DeliveryState,
    reportViolation: (message: string) => void,
  ): void {
    const { nowMs, disturbedMs } = this.#context
    const sinceMs = Math.max(timestamp, disturbedMs, this.changedMs)
    if (
      this.isAlwaysHealthy &&
      delivery.failures === 0 &&
      delivery.replayedMs === 0 &&
      nowMs - sinceMs > LATENCY_MS_MAX
    )
      reportViolation(`delayed by ${nowMs - sinceMs} ms`)
  }

  #checkRateLimits(reportViolation: (message: string) => void): void {
    const { nowMs } = this.#context
    const { concurrency = WEBHOOK_DEFAULTS.concurrency, rate_limit: limit } = this.definition
    if (this.#sending >= concurrency) reportViolation(`more than ${concurrency} concurrent requests`)
    this.#requestTimesMs = this.#requestTimesMs.filter((ms) => ms > nowMs - WINDOW_MS)
    this.#requestTimesMs.push(nowMs)
    if (limit !== undefined && this.#requestTimesMs.length > limit.limit)
      reportViolation(`more than ${limit.limit} requests per second`)
  }

  #onResponse(delivery: DeliveryState, outcome: Outcome): void {
    const { nowMs } = this.#context
    this.#sending--
    delivery.isInFlight = false
    delivery.isThrottled = 'status' in outcome && outcome.status === 429
    if ('status' in outcome && outcome.status < 300) {
      delivery.isFinished = true
      return
    }
    if ('status' in outcome && (outcome.status === 429 || outcome.status === 410)) {
      // Without Retry-After, a 429 for a record that has been tried before delays only that record.
      const isRetry =
        outcome.status === 429 && (delivery.failures > 0 || delivery.throttles > 0 || delivery.replayedMs > 0)
      const seconds = Number(outcome.headers['retry-after'] ?? (isRetry ? 0 : 1))
      this.#holdUntilMs = Math.max(this.#holdUntilMs, nowMs + seconds * 1_000)
      if (outcome.status === 429) delivery.nextMs = nowMs + Math.min(300, 2 ** delivery.throttles++) * 1_000
      return
    }
    delivery.failures++
    delivery.attempts++
    const pauseMs = RETRY_DELAYS_MS[delivery.attempts - 1]
    if (pauseMs === undefined) delivery.isFinished = true
    else delivery.nextMs = nowMs + pauseMs
  }

  /** Records a committed attempt, whose outcome survives a crash. */
  onAttemptCommitted(
    source: string,
    offset: number,
    state: string,
    attempt: number,
    atMs: number,
    durationMs: number,
  ): void {
    const delivery = this.#deliveries.get(recordKey(source, offset))
    // A late report may belong to a deleted webhook with the same ID.
    if (delivery === undefined || atMs < Math.max(delivery.replayedMs, this.definitions[0]!.sinceMs)) return
    if (state === 'delivered') {
      delivery.isCommitted = true
      this.deliveredMs = Math.max(this.deliveredMs, atMs + durationMs)
    }
    if (state === 'failed') delivery.committedAttempts = attempt
  }

  /** Checks that the webhook was not disabled too soon after a success. */
  checkPause({ reason, atMs }: WebhookPause): void {
    const sinceMs = atMs - this.deliveredMs
    // An in-flight request may succeed after the pause.
    if (reason === 'failing' && sinceMs >= 0 && sinceMs < this.definition.disable_after_ms!)
      this.#context.reportViolation(`${this.id}: disabled ${sinceMs} ms after a success`)
  }

  /** Validates and records a committed dead letter. */
  onDeadLetter(source: string, offset: number): void {
    const delivery = this.#deliveryOf(source, offset)
    const mayBeEarly =
      this.#deadLettersWhenFull ||
      offset < (this.#context.findLog(source)?.expiredOffset ?? Number.POSITIVE_INFINITY)
    // The dead letter belongs to a deleted webhook with the same ID.
    if (delivery.failures === 0 && !mayBeEarly) return
    const reportViolation = (message: string): void =>
      this.#context.reportViolation(`${this.id}: ${message} (${source}/${offset})`)
    if (delivery.deadLetterCount > 0 && delivery.replayedMs === 0) reportViolation('dead-lettered twice')
    if (delivery.failures <= RETRY_DELAYS_MS.length && !mayBeEarly)
      reportViolation(`dead-lettered after only ${delivery.failures} failures`)
    delivery.deadLetterCount++
    delivery.isCommitted = true
  }

  /** Records a client's request to replay a record. */
  replay(log: Log, offset: number): void {
    const delivery = this.#deliveryOf(partitionKey(log.id), offset)
    delivery.replayedMs = this.#context.nowMs
    delivery.isCommitted = false
  }

  /** Records a resume or a replay, which end the delays that the receiver has requested. */
  restart(): void {
    this.#holdUntilMs = 0
    for (const delivery of this.#deliveries.values()) if (delivery.isThrottled) delivery.nextMs = 0
  }

  /** Discards the state that the worker held only in memory. */
  onFailover(): void {
    this.#epoch++
    this.#sending = 0
    this.#holdUntilMs = 0
    for (const delivery of this.#deliveries.values()) {
      delivery.isInFlight = false
      delivery.isFinished = delivery.isCommitted
      delivery.attempts = delivery.committedAttempts
      delivery.nextMs = 0
      delivery.throttles = 0
    }
  }

  /** Returns whether every definition in effect since the record was written requires its delivery. */
  needs(log: Log, record: DecodedRecord): boolean {
    const start = this.startOffsets.get(partitionKey(log.id))
    if (start === undefined || record.offset < start.required) return false
    const last = this.definitions.findLastIndex(({ sinceMs }) => sinceMs < record.timestamp)
    return this.definitions.slice(Math.max(0, last)).every(({ definition }) => matches(definition, record))
  }

  /** Checks that every required record of a log was delivered, dead-lettered or reported as missed. */
  checkEnd(log: Log): void {
    const key = partitionKey(log.id)
    let deletedCount = 0
    for (const record of log.records) {
      if (!this.needs(log, record) || this.#deliveryOf(key, record.offset).isCommitted) continue
      if (record.offset < log.startOffset) deletedCount++
      else this.#context.reportViolation(`${this.id}: never delivered (${key}/${record.offset})`)
    }
    const missed = this.missed.get(`${log.topic} ${log.id.partition}`) ?? 0
    if (missed < deletedCount)
      this.#context.reportViolation(
        `${this.id}: missed ${deletedCount} records of ${key}, but only ${missed} were reported`,
      )
  }

  get #deadLettersWhenFull(): boolean {
    return this.definition.when_parked_full === 'dead_letter'
  }

  #deliveryOf(source: string, offset: number): DeliveryState {
    const key = recordKey(source, offset)
    const known = this.#deliveries.get(key)
    if (known !== undefined) return known
    const delivery: DeliveryState = {
      messageId: '',
      isInFlight: false,
      isFinished: false,
      isCommitted: false,
      attempts: 0,
      committedAttempts: 0,
      failures: 0,
      throttles: 0,
      isThrottled: false,
      nextMs: 0,
      deadLetterCount: 0,
      replayedMs: 0,
    }
    this.#deliveries.set(key, delivery)
    return delivery
  }
}

function recordKey(source: string, offset: number): string {
  return `${source}/${offset}`
}

/** Matches a record by the region filter. A producer's `webhook-endpoint` header must have no effect. */
function matches({ filter }: WebhookDefinition, { headers }: DecodedRecord): boolean {
  const headerOf = (name: string) => headers.find(({ key }) => key === name)?.value?.toString()
  const [condition] = filter ?? []
  return (
    condition === undefined || (condition as { in: readonly string[] }).in.includes(headerOf('region') ?? '')
  )
}
