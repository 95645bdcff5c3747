import type { Definition } from '../../src/extensions/webhooks/definition.ts'
import type { Replay, Start } from '../../src/extensions/webhooks/webhook-command.ts'
import { partitionKey } from '../../src/machine/system/outbox.ts'
import type { Effect } from '../../src/machine/system/system-machine.ts'
import type { DecodedRecord } from '../../src/protocol/records.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../../src/protocol/webhook-attempts-topic.ts'
import { Chance } from '../fuzz/chance.ts'
import { SimulatedClock, SimulatedProcess } from '../sim/clock.ts'
import { LedMachine } from './led-machine.ts'
import { Receivers } from './receivers.ts'
import { type Ground, MOODS, Subscriber } from './subscriber.ts'
import { type Log, Topics } from './topics.ts'

const TOPICS = ['orders', 'bills', 'mails']
const REGIONS = ['eu', 'us', 'as']
const KEYS = ['a', 'b', 'c', null]
const IDS = ['one', 'two', 'three', 'four', 'five', 'six']
/** The most that one webhook may hold in memory beyond what it is told to: what is ready, under way, and a page of each reader. */
const READY_MAX = 200
/** More records than a webhook with little room may hold. */
const MANY = 400

/** Topics with records, webhooks for them, and receivers, around one machine and its worker. */
export class World implements Ground {
  readonly chance: Chance
  readonly clock = new SimulatedClock()
  /** That which is not the broker's. */
  readonly outside: SimulatedProcess
  readonly topics: Topics
  readonly receivers: Receivers
  readonly led: LedMachine
  /** By id. */
  readonly subscribers = new Map<string, Subscriber>()
  /** The first law that was broken; null: none. */
  violation: string | null = null
  disturbedMs = 0
  /** Nothing goes wrong any more. */
  isCalm = false
  #urls = 0

  constructor(seed: number) {
    const chance = new Chance(seed)
    this.chance = chance
    this.outside = new SimulatedProcess(this.clock, seed)
    this.topics = new Topics(chance, {
      silent: chance.is(0.5) ? 0 : 0.1,
      delayMsMax: chance.pick([1, 5, 20]),
      pageMax: chance.pick([3, 20, 100]),
    })
    this.topics.make(WEBHOOK_ATTEMPTS_TOPIC, 1)
    for (const topic of TOPICS) if (chance.is(0.7)) this.topics.make(topic, 1 + chance.below(2))
    this.receivers = new Receivers(chance, (law) => this.broken(law))
    const observer = {
      committed: (effects: readonly Effect[]) => this.#committed(effects),
      ledAnew: () => {
        for (const subscriber of this.subscribers.values()) subscriber.ledAnew()
      },
    }
    this.led = new LedMachine(
      this.clock,
      chance,
      this.topics,
      this.receivers,
      observer,
      chance.pick([1, 5, 100]),
    )
  }

  get nowMs(): number {
    return this.outside.wallMs()
  }

  broken(law: string): void {
    this.violation ??= `${law}, at ${this.clock.nowMs} ms`
  }

  findLog(key: string): Log | undefined {
    return this.topics.logOf({ topicId: key.slice(0, 16) as never, partition: Number(key.slice(16)) })
  }

  /** Something is in the way of all, until now at least. */
  disturb(): void {
    this.disturbedMs = this.nowMs
  }

  write(): void {
    const { chance, topics } = this
    const logs = TOPICS.flatMap((name) => topics.logsOf(name))
    if (logs.length === 0) return
    const log = chance.pick(logs)
    for (let count = chance.is(0.005) ? MANY : 1 + chance.length(10); count > 0; count--) {
      const key = chance.pick(KEYS)
      const headers = [{ key: 'region', value: Buffer.from(chance.pick(REGIONS)) }]
      if (chance.is(0.05)) headers.push({ key: 'webhook-endpoint', value: Buffer.from(chance.pick(IDS)) })
      const value = JSON.stringify({ source: partitionKey(log.id), offset: log.endOffset })
      const record = {
        timestamp: this.nowMs,
        key: key === null ? null : Buffer.from(key),
        value: Buffer.from(value),
        headers,
      }
      log.write(record, chance.is(0.1) ? chance.below(3) : 0)
    }
  }

  /** A client makes a webhook, or changes one. */
  put(): void {
    if (!this.led.isLed) return
    const { chance } = this
    const id = chance.pick(IDS)
    const known = this.subscribers.get(id)
    const subscriber = known ?? this.#newSubscriber(id)
    const definition = known === undefined ? this.#newDefinition(subscriber) : this.#changed(known.definition)
    const starts = definition.topics
      .filter((topic) => known?.definition.topics.includes(topic) !== true)
      .flatMap((topic) => this.topics.logsOf(topic))
      .map((log) => this.#startOf(log, definition))
    for (const key of subscriber.shares.keys())
      if (!definition.topics.includes(this.findLog(key)?.topic ?? '')) subscriber.shares.delete(key)
    for (const { source, offset } of starts) {
      const required = definition.starts_at === 'earliest' ? offset : this.topics.logOf(source)!.endOffset
      subscriber.shares.set(partitionKey(source), { allowed: offset, required })
    }
    subscriber.definitions.push({ definition, sinceMs: this.nowMs })
    subscriber.changedMs = this.nowMs
    this.led.command({ kind: 'put', id, definition, secret: 'secret', starts })
    this.shareNew()
  }

  /** The end may have been asked for some time ago. */
  #startOf({ id: source, startOffset, endOffset }: Log, { starts_at: startsAt }: Definition): Start {
    const isAtEnd = startsAt !== 'earliest'
    const offset = isAtEnd ? Math.max(startOffset, endOffset - this.chance.below(3)) : startOffset
    return { source, offset, isAtEnd }
  }

  /** Gives webhooks their share of partitions that were made since: all of each. */
  shareNew(): void {
    for (const { definition, shares } of this.subscribers.values())
      for (const topic of definition.topics)
        for (const { id } of this.topics.logsOf(topic)) {
          const key = partitionKey(id)
          if (!shares.has(key)) shares.set(key, { allowed: 0, required: 0 })
        }
  }

  #newSubscriber(id: string): Subscriber {
    const url = `https://receiver/${id}/${this.#urls++}`
    const subscriber = new Subscriber(id, url, this.chance.is(0.3), this)
    this.receivers.byUrl.set(url, subscriber)
    this.subscribers.set(id, subscriber)
    return subscriber
  }

  #newDefinition({ url, isSteady }: Subscriber): Definition {
    const { chance } = this
    const topics = TOPICS.filter(() => chance.is(0.6))
    const base: Definition = {
      url,
      topics: topics.length === 0 ? ['orders'] : topics,
      starts_at: chance.pick(['latest', 'earliest']),
      retry: { profile: 'short', jitter: 0 },
      breaker: null,
      ...(chance.is(0.3) ? { filter: [{ header: 'region', in: this.#regions() }] } : {}),
    }
    // A steady receiver rejects some records, which must not open its circuit breaker.
    if (isSteady) return { ...base, breaker: { min_requests: 2, open_ms: 60_000 } }
    return {
      ...base,
      ordering: chance.pick(['none', 'key', 'partition']),
      concurrency: chance.pick([1, 2, 10]),
      parked_max: chance.pick([1, 5, 1_000]),
      timeout_ms: chance.pick([1_000, 15_000]),
      disable_after_ms: chance.pick([null, 4_000]),
      ...(chance.is(0.2) ? { when_parked_full: 'dead_letter' } : {}),
      breaker: chance.pick([null, { min_requests: 3, open_ms: 2_000 }]),
      ...(chance.is(0.2) ? { rate_limit: { algorithm: 'sliding_log', limit: 5, window: '1s' } } : {}),
      ...(chance.is(0.3) ? { dead_letter: 'dead' } : {}),
    }
  }

  #changed(definition: Definition): Definition {
    const { chance } = this
    const { filter: _, ...rest } = definition
    const kind = chance.below(3)
    if (kind === 0) return { ...rest, filter: [{ header: 'region', in: this.#regions() }] }
    if (kind === 1) return { ...definition, concurrency: chance.pick([1, 2, 10]) }
    return {
      ...definition,
      topics: TOPICS.filter((topic) => definition.topics.includes(topic) || chance.is(0.3)),
    }
  }

  #regions(): readonly string[] {
    return REGIONS.filter((region) => region === 'eu' || this.chance.is(0.3))
  }

  /** A client deletes a webhook, and makes it again at once or not. */
  delete(): void {
    const subscriber = this.#pickLed()
    if (subscriber === null) return
    this.led.command({ kind: 'delete', id: subscriber.id })
    subscriber.haltedMs = this.nowMs
    this.subscribers.delete(subscriber.id)
  }

  pause(): void {
    const subscriber = this.#pickLed()
    if (subscriber === null) return
    this.led.command({ kind: 'pause', id: subscriber.id })
    subscriber.haltedMs = this.nowMs
  }

  resume(subscriber: Subscriber | null = this.#pickLed()): void {
    if (subscriber === null) return
    this.led.command({ kind: 'resume', id: subscriber.id })
    subscriber.haltedMs = Number.POSITIVE_INFINITY
    subscriber.changedMs = this.nowMs
  }

  /** A client wants some of what there is again. */
  replay(): void {
    const subscriber = this.#pickLed()
    if (subscriber === null || (subscriber.definition.ordering ?? 'none') !== 'none') return
    const logs = subscriber.definition.topics.flatMap((topic) => this.topics.logsOf(topic))
    const log = logs.find(({ startOffset, endOffset }) => startOffset < endOffset)
    if (log === undefined) return
    subscriber.replayCount++
    const { id: source, startOffset, endOffset } = log
    const from = startOffset + this.chance.below(endOffset - startOffset)
    const until = from + this.chance.below(endOffset - from + 1)
    const isSingle = (record: DecodedRecord) =>
      record.offset >= startOffset && record.offset < from && subscriber.needs(log, record)
    const single = log.records.filter(isSingle).slice(-2)
    const offsets = single.map(({ offset }) => offset)
    const replay: Replay = { source, from, until, offsets }
    for (const record of log.records) {
      const { offset } = record
      if (offsets.includes(offset) || (offset >= from && offset < until)) subscriber.replay(log, offset)
    }
    this.led.command({ kind: 'replay', id: subscriber.id, replays: [replay] })
  }

  changeMood(): void {
    const { chance } = this
    const subscribers = [...this.subscribers.values()].filter(({ isSteady }) => !isSteady)
    if (subscribers.length > 0) chance.pick(subscribers).mood = chance.pick(MOODS)
  }

  /** Looks at what the worker holds, and has halted. */
  checkNow(): void {
    for (const subscriber of this.subscribers.values()) {
      const { id, definition } = subscriber
      const halt = this.led.machine.book.get(id)?.webhook.halt ?? null
      if (halt !== null) subscriber.halted(halt)
      const status = this.led.machine.book.statusOf(id)
      if (status === null) continue
      const logs = definition.topics.flatMap((topic) => this.topics.logsOf(topic))
      const readers = logs.length + subscriber.replayCount
      const held = status.waiting + status.sending
      const most = (definition.parked_max ?? 10_000) + READY_MAX + 10 + readers * this.topics.climate.pageMax
      if (held > most) this.broken(`${id} holds ${held} records, and may hold ${most}`)
    }
  }

  /** Looks whether everybody has everything, and the worker holds nothing more. */
  checkEnd(): void {
    for (const id of this.subscribers.keys()) {
      const { sending, waiting } = this.led.machine.book.statusOf(id)!
      if (sending + waiting > 0) this.broken(`${id} still holds ${waiting} records, and sends ${sending}`)
    }
    for (const subscriber of this.subscribers.values())
      for (const topic of subscriber.definition.topics)
        for (const log of this.topics.logsOf(topic)) subscriber.checkEnd(log)
  }

  #pickLed(): Subscriber | null {
    return this.led.isLed && this.subscribers.size > 0
      ? this.chance.pick([...this.subscribers.values()])
      : null
  }

  #committed(effects: readonly Effect[]): void {
    const attempts = this.topics.logsOf(WEBHOOK_ATTEMPTS_TOPIC)[0]!.id
    for (const { target, records } of effects)
      for (const { value, headers = [] } of records)
        if (target === attempts) this.#told(JSON.parse(String(value)))
        else {
          const id = String(headers.findLast(({ key }) => key === 'webhook-endpoint')?.value)
          const place = JSON.parse(String(value)) as { source: string; offset: number }
          this.subscribers.get(id)?.lettered(place.source, place.offset)
        }
  }

  #told(told: Readonly<Record<string, string | number>>): void {
    const subscriber = this.subscribers.get(String(told['webhook']))
    if (subscriber === undefined) return
    const { topic, partition, count, offset, state, attempt, at, duration_ms: tookMs } = told
    if (told['type'] === 'missed') {
      const key = `${topic} ${partition}`
      subscriber.missed.set(key, (subscriber.missed.get(key) ?? 0) + Number(count))
      return
    }
    const log = this.topics.logsOf(String(topic))[Number(partition)]
    const atMs = Date.parse(String(at))
    const record = log?.records.find((one) => one.offset === offset)
    // It may be told late of a topic that had the same name.
    if (log === undefined || record === undefined || atMs < record.timestamp) return
    subscriber.told(
      partitionKey(log.id),
      Number(offset),
      String(state),
      Number(attempt),
      atMs,
      Number(tookMs),
    )
  }
}
