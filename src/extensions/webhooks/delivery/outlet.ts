import type { Environment, Timer } from '../../../base/environment.ts'
import type { HttpSender, PendingRequest } from '../../../base/http-sender.ts'
import type { SourceRecord } from '../../../machine/system/system-machine.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../protocol/webhook-calls.ts'
import type { Attempt } from '../attempt-record.ts'
import { Choice } from '../choice/choice.ts'
import { LookedAt } from '../choice/looked-at.ts'
import type { Cursor } from '../cursor.ts'
import { DEFAULTS, type Definition } from '../definition.ts'
import { messageIdOf } from '../message/message-id.ts'
import { Signer } from '../signer.ts'
import type { LiveStatus, Webhook } from '../webhook-command.ts'
import type { HeldRecords } from './held-records.ts'
import { Lanes, laneOf } from './lanes.ts'
import type { Notes } from './notes.ts'
import { ReadAhead } from './read-ahead.ts'
import { Receiver } from './receiver.ts'
import type { RecordLoader } from './record-loader.ts'
import {
  ATTEMPTS_MIN,
  backoffMs,
  causeOf,
  pauseMs,
  retryAfterMs,
  verdictOf,
  verdictOfFault,
} from './retry-plan.ts'
import { RetryQueue } from './retry-queue.ts'
import type { SendingTurns } from './sending-turns.ts'
import { type Delivery, isRetry, newDelivery, openDeliveries, type Track } from './track.ts'

/** The surroundings of outlets. */
interface OutletPorts {
  readonly sender: HttpSender
  readonly pending: Set<PendingRequest>
  readonly environment: Environment
  readonly loader: RecordLoader
  readonly notes: Notes
  readonly records: HeldRecords
  /** Whether the webhook's owner has memory for another unfinished delivery. */
  canGrow(webhook: Webhook): boolean
  readonly turns: SendingTurns
  /** Whether the webhook's owner lacks a permission at this moment. */
  isDenied(webhook: Webhook): boolean
}

/** An attempt that has its outcome, before it is known what becomes of the record. */
type Answered = Omit<Attempt, 'state' | 'nextMs'>

/** Records that are about to be sent, beside those under way. */
const READY_MAX = 200
/** Of a lane that is given up so many records are read together. */
const GIVEN_UP_MAX = 100
/** The longest backoff of a throttled record, and the number of such backoffs in about a day. */
const THROTTLE_MS_MAX = 300_000
const THROTTLES_MAX = 288

const PARKED_FULL = { fault: 'parked_full' } as const

/** One webhook: sends it what it wants, in its order and at its pace, and again what has failed. */
export class Outlet {
  readonly id: string
  choice: Choice
  #webhook: Webhook
  readonly #ports: OutletPorts
  readonly #receiver: Receiver
  /** Deliveries that wait for their first attempt. */
  #ready: Delivery[] = []
  readonly #lanes = new Lanes()
  readonly #retries: RetryQueue
  readonly #ahead: ReadAhead
  /** Deliveries that were given up, and whose dead letters are not noted. */
  #owed = 0
  #sending = 0
  /** The part of `#sending` that is retries, and whether the last request was one. */
  #retrying = 0
  #wasRetry = false
  /** Deliveries whose records are being read to know their lanes. */
  #restoring = 0
  readonly #signer = new Signer()
  #wake: { readonly atMs: number; readonly timer: Timer } | null = null
  #isClosed = false
  #wasFull = false
  readonly #counts = { delivered: 0, failed: 0, dead: 0 }

  /** `isNew`: the webhook was made just now. */
  constructor(webhook: Webhook, isNew: boolean, ports: OutletPorts) {
    this.id = webhook.id
    this.#webhook = webhook
    this.#ports = ports
    this.#receiver = new Receiver(webhook, isNew, ports)
    this.#retries = new RetryQueue(ports.environment, () => this.pump())
    this.#ahead = new ReadAhead(ports.loader, ports.records)
    this.choice = choiceOf(webhook.definition)
  }

  /** Takes what a client has changed. What is under way goes on. */
  update(webhook: Webhook): void {
    if (this.#webhook.definition !== webhook.definition) this.choice = choiceOf(webhook.definition)
    this.#webhook = webhook
    this.#receiver.update(webhook)
    this.pump()
  }

  get webhook(): Webhook {
    return this.#webhook
  }

  get status(): LiveStatus {
    return {
      breaker: this.#receiver.breakerState,
      sending: this.#sending,
      waiting: this.#ready.length + this.#parkedCount,
      ...this.#counts,
    }
  }

  /** Whether it takes no more records just now. */
  get isFull(): boolean {
    const isFull =
      this.#restoring > 0 ||
      this.#ready.length >= READY_MAX ||
      this.#parkedCount >= this.#parkedMax ||
      (this.#ready.length + this.#parkedCount > 0 && !this.#ports.canGrow(this.#webhook))
    this.#wasFull ||= isFull
    return isFull
  }

  /** Deliveries that wait for another attempt, behind others, or for their dead letters to be noted. */
  get #parkedCount(): number {
    return this.#retries.size + this.#lanes.parkedCount + this.#owed
  }

  get #parkedMax(): number {
    return this.#webhook.definition.parked_max ?? DEFAULTS.parkedMax
  }

  /** Takes a record that it wants. */
  offer(track: Track, record: SourceRecord): void {
    const { offset } = record
    if (track.deliveries.has(offset)) return
    const { definition } = this.#webhook
    const delivery = newDelivery(track, offset, laneOf(definition, track, record))
    if (this.#ports.records.hasRoomFor(this.#webhook, record)) this.#ports.records.hold(delivery, record)
    track.add(delivery)
    this.#place(delivery)
    this.#makeRoom()
    this.pump()
  }

  /** Takes what was not over when the worker before this one ended. */
  restore(track: Track, open: Cursor['open']): void {
    const deliveries = openDeliveries(track, open, this.#ports.environment)
    for (const delivery of deliveries) track.add(delivery, true)
    if (this.#webhook.definition.ordering === 'key') void this.#restoreKeyed(track, deliveries)
    else for (const delivery of deliveries) this.#placeRestored(delivery)
    this.#makeRoom()
    this.pump()
  }

  /** Where the order is by key, all wait for the keys of what is open. Those are read together, and placed in their order. */
  async #restoreKeyed(track: Track, deliveries: readonly Delivery[]): Promise<void> {
    this.#restoring++
    const lanes = await Promise.all(deliveries.map((delivery) => this.#laneBySource(delivery)))
    if (this.#isClosed) return
    this.#restoring--
    if (!track.isGone)
      for (const [index, delivery] of deliveries.entries()) {
        const lane = lanes[index]
        if (lane === undefined) this.#lose(delivery)
        else this.#place(Object.assign(delivery, { lane }))
      }
    this.#makeRoom()
    this.pump()
  }

  /** Reads a record for its key alone: there may be thousands that wait. undefined: it is gone for good. */
  async #laneBySource(delivery: Delivery): Promise<string | null | undefined> {
    const record = await this.#ports.loader.load(delivery)
    return record === null ? undefined : laneOf(this.#webhook.definition, delivery.track, record)
  }

  #placeRestored(delivery: Delivery): void {
    if (this.#webhook.definition.ordering === 'partition') delivery.lane = delivery.track.name
    this.#place(delivery)
  }

  /** Sends no more of a partition. */
  leave(track: Track): void {
    track.isGone = true
    this.#forget(track)
    this.pump()
  }

  close(): void {
    this.#isClosed = true
    this.#ahead.close()
    this.#wake?.timer.cancel()
    this.#forget(null)
  }

  /** Forgets what waits, of one track or of all. What is under way comes to its end. */
  #forget(track: Track | null): void {
    const isForgotten = (delivery: Delivery): boolean => track === null || delivery.track === track
    const { records } = this.#ports
    for (const delivery of this.#ready) if (isForgotten(delivery)) records.free(delivery)
    this.#ready = this.#ready.filter((delivery) => !isForgotten(delivery))
    for (const delivery of this.#retries.remove(isForgotten)) records.free(delivery)
    for (const delivery of this.#lanes.end(track)) records.free(delivery)
  }

  #place(delivery: Delivery): void {
    if (this.#lanes.enter(delivery)) this.#schedule(delivery)
  }

  /** Queues a delivery. If `isExpendable`, its retries may be shortened. A restored one has not been classified, so it qualifies. */
  #schedule(delivery: Delivery, isExpendable = delivery.attempts >= ATTEMPTS_MIN): void {
    if (delivery.track.isGone) return
    if (isRetry(delivery)) this.#retries.add(delivery, isExpendable)
    else this.#ready.push(delivery)
  }

  /**
   * Chooses the next delivery, without removing it from its queue. Retries alternate with new records and use at most half of the
   * concurrency, so records that keep failing or hanging cannot starve the others. A probe takes the newest untried record, which is
   * the least likely to share a defect with those that failed.
   */
  #next(): Delivery | undefined {
    const { concurrency, isProbing } = this.#receiver
    const untried = this.#ready.at(isProbing ? -1 : 0)
    const [retry] = this.#retries.due
    if (retry === undefined || this.#retrying >= Math.max(1, Math.floor(concurrency / 2))) return untried
    return untried !== undefined && (isProbing || this.#wasRetry) ? untried : retry
  }

  /** Sends what may be sent now. */
  pump(): void {
    const { notes, records, turns } = this.#ports
    while (!this.#isClosed && this.#webhook.halt === null && !notes.isFull) {
      if (this.#ports.isDenied(this.#webhook)) break
      const delivery = this.#next()
      if (delivery === undefined) break
      const waitMs = this.#receiver.waitMs(this.#sending, this.#retrying)
      if (waitMs > 0) {
        this.#wakeIn(waitMs)
        break
      }
      // What was given up takes memory too, until its dead letter is noted.
      if (this.#sending + this.#owed > 0 && records.isTooMuch(this.#webhook)) break
      if (turns.mustWait(this)) break
      if (isRetry(delivery)) this.#retries.shift()
      else if (delivery === this.#ready[0]) this.#ready.shift()
      else this.#ready.pop()
      if (delivery.record === null) void this.#load(delivery)
      else void this.#send(delivery, delivery.record)
    }
    if (!this.#wasFull || this.isFull) return
    this.#wasFull = false
    this.onRoom()
  }

  /** Called when it has room again. */
  onRoom: () => void = () => {}

  #wakeIn(waitMs: number): void {
    const { environment } = this.#ports
    const atMs = environment.monotonicMs() + waitMs
    if (waitMs === Number.POSITIVE_INFINITY || (this.#wake !== null && this.#wake.atMs <= atMs)) return
    this.#wake?.timer.cancel()
    const timer = environment.setTimer(waitMs, () => {
      this.#wake = null
      this.pump()
    })
    this.#wake = { atMs, timer }
  }

  /** Reads a record again. That takes the place of a request, but whether it may be sent is asked when it is there. */
  async #load(delivery: Delivery): Promise<void> {
    this.#countInFlight(delivery, 1)
    const reading = this.#ports.loader.load(delivery)
    this.#ahead.begin(this.#lanes.besides(delivery))
    this.#ahead.begin(isRetry(delivery) ? this.#retries.due : this.#ready)
    const record = await reading
    this.#countInFlight(delivery, -1)
    if (this.#isClosed) return
    if (!delivery.track.isGone)
      if (record === null) this.#lose(delivery)
      else {
        if (delivery.record === null) this.#ports.records.hold(delivery, record)
        this.#putBack(delivery)
      }
    this.pump()
  }

  /** Returns a delivery to the place in its queue from which `#next` takes it. */
  #putBack(delivery: Delivery): void {
    if (isRetry(delivery)) this.#retries.putBack(delivery)
    else if (this.#receiver.isProbing) this.#ready.push(delivery)
    else this.#ready.unshift(delivery)
  }

  #countInFlight(delivery: Delivery, change: 1 | -1): void {
    this.#sending += change
    if (isRetry(delivery)) this.#retrying += change
  }

  async #send(delivery: Delivery, record: SourceRecord): Promise<void> {
    const { environment, sender, pending } = this.#ports
    const wasRetry = isRetry(delivery)
    this.#wasRetry = wasRetry
    this.#countInFlight(delivery, 1)
    const begun = this.#receiver.begin()
    const atMs = environment.wallMs()
    const startMs = environment.monotonicMs()
    const { source, topic, offset, timestamp, key, headers } = record
    const messageId = messageIdOf(source.topicId, source.partition, offset, headers)
    const message = {
      id: messageId,
      topic,
      partition: source.partition,
      offset,
      timestampMs: timestamp,
      key,
      // Whoever calls it has made the body for it.
      value: topic === WEBHOOK_CALLS_TOPIC ? record.value : this.choice.project(new LookedAt(record)),
      headers,
    }
    const outcome = await sender.send(this.#signer.requestOf(this.#webhook, message, atMs), pending)
    this.#countInFlight(delivery, -1)
    const wasHastened = this.#retries.ended(delivery)
    if (this.#isClosed) return this.#ports.records.free(delivery)
    const durationMs = environment.monotonicMs() - startMs
    const attempt = { messageId, outcome, atMs, durationMs, number: delivery.attempts + 1 }
    const retryAfter = 'fault' in outcome ? undefined : outcome.headers['retry-after']
    const askedMs = retryAfterMs(retryAfter, environment.wallMs())
    const verdict = 'fault' in outcome ? verdictOfFault(outcome.fault) : verdictOf(outcome.status, retryAfter)
    const cause = verdict === 'failed' ? causeOf(outcome) : null
    if (!wasRetry) delivery.failedAtSequence = this.#receiver.sequence
    const isSingledOut = cause === 'record' || this.#receiver.hasDeliveredAfter(delivery.failedAtSequence)
    if (verdict === 'delivered') this.#delivered(delivery, attempt)
    else if (verdict === 'gone') this.#gone(delivery, attempt)
    else if (verdict === 'throttled') this.#throttled(delivery, attempt, askedMs ?? 0, isSingledOut)
    else this.#failed(delivery, attempt, askedMs ?? 0, isSingledOut && cause !== 'connection', wasHastened)
    this.#receiver.answered(begun, { verdict, cause, isRetry: wasRetry, askedMs })
    if (verdict !== 'delivered' || wasHastened) this.#makeRoom()
    this.pump()
  }

  #delivered(delivery: Delivery, attempt: Answered): void {
    this.#counts.delivered++
    this.#ports.notes.attempt(delivery, { ...attempt, state: 'delivered', nextMs: null })
    this.#finish(delivery)
  }

  /** The record is sent again when the webhook is resumed. */
  #gone(delivery: Delivery, attempt: Answered): void {
    this.#counts.failed++
    this.#ports.notes.attempt(delivery, { ...attempt, state: 'gone', nextMs: null })
    if (delivery.track.isGone) this.#ports.records.free(delivery)
    else this.#putBack(delivery)
  }

  /** Backs off without using an attempt. `Receiver` enforces `askedMs` for all records, until the webhook's URL changes. */
  #throttled(delivery: Delivery, attempt: Answered, askedMs: number, isSingledOut: boolean): void {
    const { environment, notes, records } = this.#ports
    const { retry = {} } = this.#webhook.definition
    this.#counts.failed++
    if (++delivery.throttles > THROTTLES_MAX && isSingledOut) {
      this.#deadLetter(delivery, attempt)
      return
    }
    const delayMs = backoffMs(retry, delivery.throttles, THROTTLE_MS_MAX, environment.random())
    delivery.waitsUntilMs = environment.monotonicMs() + delayMs
    records.free(delivery)
    const nextMs = environment.wallMs() + Math.max(delayMs, askedMs)
    notes.attempt(delivery, { ...attempt, state: 'throttled', nextMs })
    this.#schedule(delivery, false)
  }

  /** `isSingledOut`: the receiver rejected this record, or has accepted another one since this one first failed. */
  #failed(
    delivery: Delivery,
    attempt: Answered,
    askedMs: number,
    isSingledOut: boolean,
    wasHastened: boolean,
  ): void {
    const { environment, notes, records } = this.#ports
    const { retry = {} } = this.#webhook.definition
    this.#counts.failed++
    delivery.attempts++
    const pause = wasHastened && isSingledOut ? null : pauseMs(retry, delivery.attempts, environment.random())
    if (pause === null) {
      this.#deadLetter(delivery, attempt)
      return
    }
    const delayMs = Math.max(pause, askedMs)
    delivery.dueMs = environment.wallMs() + delayMs
    delivery.waitsUntilMs = environment.monotonicMs() + delayMs
    records.free(delivery)
    notes.attempt(delivery, { ...attempt, state: 'failed', nextMs: delivery.dueMs })
    delivery.track.change(delivery)
    this.#schedule(delivery, isSingledOut && askedMs === 0 && delivery.attempts >= ATTEMPTS_MIN)
  }

  #deadLetter(delivery: Delivery, attempt: Answered): void {
    this.#owed++
    void this.#bury(delivery, { ...attempt, state: 'dead', nextMs: null })
  }

  /** Applies `when_parked_full`. */
  #makeRoom(): void {
    // What was given up before makes room as soon as that is noted.
    const excess = this.#parkedCount - this.#owed - this.#parkedMax + 1
    const { when_parked_full: policy = 'shorten_retries' } = this.#webhook.definition
    if (excess <= 0 || policy === 'wait' || this.#isClosed) return
    if (policy === 'shorten_retries') this.#retries.hasten(excess)
    else this.#giveUpLane()
  }

  /** Dead-letters the longest lane that waits behind a failed record, including that record. */
  #giveUpLane(): void {
    const lane = this.#lanes.takeLongest((first) => first.attempts > 0 && this.#retries.isWaiting(first))
    if (lane.length === 0) return
    this.#retries.cancel(lane[0]!)
    this.#owed += lane.length
    void this.#giveUp(lane)
  }

  /** Has records that were not sent be dead letters. They are read for that, and take memory until it is noted: it is some at a time. */
  async #giveUp(lane: readonly Delivery[]): Promise<void> {
    for (let at = 0; at < lane.length; at += GIVEN_UP_MAX)
      await Promise.all(lane.slice(at, at + GIVEN_UP_MAX).map((delivery) => this.#giveUpOne(delivery)))
  }

  async #giveUpOne(delivery: Delivery): Promise<void> {
    const { environment, loader, records } = this.#ports
    const record = delivery.record ?? (await loader.load(delivery))
    if (this.#isClosed || delivery.track.isGone || record === null) {
      this.#owed--
      if (this.#isClosed || delivery.track.isGone) records.free(delivery)
      else this.#lose(delivery)
      return
    }
    if (delivery.record === null) records.hold(delivery, record)
    const { source, offset, headers } = record
    const messageId = messageIdOf(source.topicId, source.partition, offset, headers)
    const attempt = { messageId, atMs: environment.wallMs(), durationMs: 0, number: delivery.attempts }
    await this.#bury(delivery, { ...attempt, nextMs: null, state: 'dead', outcome: PARKED_FULL })
  }

  /** Its last attempt, or that there was none, is told together with the dead letter. Resolves when that is noted. */
  #bury(delivery: Delivery, attempt: Attempt): Promise<void> {
    this.#counts.dead++
    return new Promise((resolve) => {
      this.#ports.notes.letter(delivery, attempt, () => {
        this.#owed--
        this.#finish(delivery)
        this.pump()
        resolve()
      })
    })
  }

  /** The record is gone for good: retention has taken it. */
  #lose(delivery: Delivery): void {
    this.#ports.notes.missed(delivery.track, 1)
    this.#finish(delivery)
  }

  #finish(delivery: Delivery): void {
    this.#retries.ended(delivery)
    this.#ports.records.free(delivery)
    delivery.track.finish(delivery)
    this.#ports.notes.changed(delivery.track)
    const next = this.#lanes.leave(delivery)
    if (next === null) return
    this.#schedule(next)
    this.pump()
  }
}

function choiceOf(definition: Definition): Choice {
  const choice = Choice.of(definition)
  // Whoever put it here has looked.
  if (typeof choice === 'string') throw new Error(choice)
  return choice
}
