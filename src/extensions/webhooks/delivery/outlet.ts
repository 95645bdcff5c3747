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
import { pauseMs, quietMs, retryAfterMs, verdictOf, verdictOfFault } from './retry-plan.ts'
import type { SendingTurns } from './sending-turns.ts'
import { type Delivery, openDeliveries, type Track } from './track.ts'

/** The surroundings of outlets. */
interface OutletPorts {
  readonly sender: HttpSender
  readonly pending: Set<PendingRequest>
  readonly environment: Environment
  readonly loader: RecordLoader
  readonly notes: Notes
  readonly records: HeldRecords
  readonly turns: SendingTurns
}

/** An attempt that has its outcome, before it is known what becomes of the record. */
type Answered = Omit<Attempt, 'state' | 'nextMs'>

/** Records that are about to be sent, beside those under way. */
const READY_MAX = 200
/** Of a lane that is given up so many records are read together. */
const GIVEN_UP_MAX = 100

const PARKED_FULL = { fault: 'parked_full' } as const

/** One webhook: sends it what it wants, in its order and at its pace, and again what has failed. */
export class Outlet {
  readonly id: string
  choice: Choice
  #webhook: Webhook
  readonly #ports: OutletPorts
  readonly #receiver: Receiver
  #ready: Delivery[] = []
  readonly #lanes = new Lanes()
  readonly #timers = new Map<Delivery, Timer>()
  readonly #ahead: ReadAhead
  /** Deliveries that were given up, and whose dead letters are not noted. */
  #owed = 0
  #sending = 0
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
      this.#restoring > 0 || this.#ready.length >= READY_MAX || this.#parkedCount >= this.#parkedMax
    this.#wasFull ||= isFull
    return isFull
  }

  /** Deliveries that wait for another attempt, behind others, or for their dead letters to be noted. */
  get #parkedCount(): number {
    return this.#timers.size + this.#lanes.parkedCount + this.#owed
  }

  get #parkedMax(): number {
    return this.#webhook.definition.parked_max ?? DEFAULTS.parkedMax
  }

  /** Takes a record that it wants. */
  offer(track: Track, record: SourceRecord): void {
    const { offset } = record
    if (track.deliveries.has(offset)) return
    const { definition } = this.#webhook
    const lane = laneOf(definition, track, record)
    const delivery: Delivery = { track, offset, attempts: 0, dueMs: 0, waitsUntilMs: 0, lane, record: null }
    if (this.#ports.records.hasRoomFor(record)) this.#ports.records.hold(delivery, record)
    track.add(delivery)
    this.#place(delivery)
    this.#giveUpLanes()
    this.pump()
  }

  /** Takes what was not over when the worker before this one ended. */
  restore(track: Track, open: Cursor['open']): void {
    const deliveries = openDeliveries(track, open, this.#ports.environment)
    for (const delivery of deliveries) track.add(delivery, true)
    if (this.#webhook.definition.ordering === 'key') void this.#restoreKeyed(track, deliveries)
    else for (const delivery of deliveries) this.#placeRestored(delivery)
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
    for (const [delivery, timer] of this.#timers) {
      if (!isForgotten(delivery)) continue
      timer.cancel()
      this.#timers.delete(delivery)
      records.free(delivery)
    }
    for (const delivery of this.#lanes.end(track)) records.free(delivery)
  }

  #place(delivery: Delivery): void {
    if (this.#lanes.enter(delivery)) this.#schedule(delivery)
  }

  /** Has it sent when it is due. */
  #schedule(delivery: Delivery): void {
    if (delivery.track.isGone) return
    const { environment } = this.#ports
    const delayMs = delivery.waitsUntilMs - environment.monotonicMs()
    if (delayMs <= 0) {
      this.#ready.push(delivery)
      return
    }
    const due = (): void => {
      this.#timers.delete(delivery)
      // It has waited, and hundreds may be there that have not.
      this.#ready.unshift(delivery)
      this.pump()
    }
    this.#timers.set(delivery, environment.setTimer(delayMs, due))
  }

  /** Sends what may be sent now. */
  pump(): void {
    const { notes, records, turns } = this.#ports
    while (this.#ready.length > 0 && !this.#isClosed && this.#webhook.halt === null && !notes.isFull) {
      const waitMs = this.#receiver.waitMs(this.#sending)
      if (waitMs > 0) {
        this.#wakeIn(waitMs)
        break
      }
      // What was given up takes memory too, until its dead letter is noted.
      if (this.#sending + this.#owed > 0 && records.isTooMuch) break
      if (turns.mustWait(this)) break
      const delivery = this.#ready.shift()!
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
    this.#sending++
    const reading = this.#ports.loader.load(delivery)
    this.#ahead.begin(this.#lanes.besides(delivery))
    this.#ahead.begin(this.#ready)
    const record = await reading
    this.#sending--
    if (this.#isClosed) return
    if (!delivery.track.isGone)
      if (record === null) this.#lose(delivery)
      else {
        if (delivery.record === null) this.#ports.records.hold(delivery, record)
        this.#ready.unshift(delivery)
      }
    this.pump()
  }

  async #send(delivery: Delivery, record: SourceRecord): Promise<void> {
    const { environment, sender, pending } = this.#ports
    this.#sending++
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
    this.#sending--
    if (this.#isClosed) return this.#ports.records.free(delivery)
    const durationMs = environment.monotonicMs() - startMs
    const attempt = { messageId, outcome, atMs, durationMs, number: delivery.attempts + 1 }
    const { retry = {} } = this.#webhook.definition
    const retryAfter = 'fault' in outcome ? undefined : outcome.headers['retry-after']
    const askedMs = retryAfterMs(retryAfter, environment.wallMs())
    const verdict = 'fault' in outcome ? verdictOfFault(outcome.fault) : verdictOf(outcome.status, retryAfter)
    const wantsLess = verdict === 'throttled' || verdict === 'gone'
    const waitMs = wantsLess ? quietMs(retry, askedMs, environment.random()) : 0
    const nextMs = verdict === 'throttled' ? environment.wallMs() + waitMs : null
    if (verdict === 'delivered') this.#delivered(delivery, attempt)
    else if (verdict === 'failed') this.#failed(delivery, attempt, askedMs ?? 0)
    else this.#putOff(delivery, { ...attempt, state: verdict, nextMs })
    this.#receiver.answered(begun, verdict, waitMs)
    this.pump()
  }

  #delivered(delivery: Delivery, attempt: Answered): void {
    this.#counts.delivered++
    this.#ports.notes.attempt(delivery, { ...attempt, state: 'delivered', nextMs: null })
    this.#finish(delivery)
  }

  /** The receiver wants it later, or never: it stays the next one. */
  #putOff(delivery: Delivery, attempt: Attempt): void {
    this.#counts.failed++
    this.#ports.notes.attempt(delivery, attempt)
    if (delivery.track.isGone) this.#ports.records.free(delivery)
    else this.#ready.unshift(delivery)
  }

  #failed(delivery: Delivery, attempt: Answered, askedMs: number): void {
    const { environment, notes, records } = this.#ports
    const { retry = {} } = this.#webhook.definition
    this.#counts.failed++
    delivery.attempts++
    const pause = pauseMs(retry, delivery.attempts, environment.random())
    if (pause === null) {
      this.#owed++
      void this.#bury(delivery, { ...attempt, state: 'dead', nextMs: null })
      return
    }
    const delayMs = Math.max(pause, askedMs)
    delivery.dueMs = environment.wallMs() + delayMs
    delivery.waitsUntilMs = environment.monotonicMs() + delayMs
    records.free(delivery)
    notes.attempt(delivery, { ...attempt, state: 'failed', nextMs: delivery.dueMs })
    delivery.track.change(delivery)
    this.#schedule(delivery)
    // So many may wait since before anything had failed, and nothing more is offered then.
    this.#giveUpLanes()
  }

  /** Where there are too many parked, and it is to be so, gives up the lane in which most wait for one that has failed, and that one too. */
  #giveUpLanes(): void {
    // What was given up before makes room as soon as that is noted.
    const isWanted = this.#webhook.definition.when_parked_full === 'dead_letter'
    if (!isWanted || this.#parkedCount - this.#owed < this.#parkedMax) return
    const lane = this.#lanes.takeLongest((first) => this.#timers.has(first))
    if (lane.length === 0) return
    this.#timers.get(lane[0]!)!.cancel()
    this.#timers.delete(lane[0]!)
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
