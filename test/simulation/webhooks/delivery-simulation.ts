import { WEBHOOK_ATTEMPTS_TOPIC } from '../../../src/extensions/webhooks/attempts-topic.ts'
import type { WebhookDefinition } from '../../../src/extensions/webhooks/definition.ts'
import type { PartitionReplay, WebhookStartOffset } from '../../../src/extensions/webhooks/state/commands.ts'
import type { StoredRecord } from '../../../src/protocol/records.ts'
import { partitionKey } from '../../../src/state-machine/service/output-buffer/output-buffer.ts'
import type { Effect } from '../../../src/state-machine/service/service-machine.ts'
import { Random } from '../../fuzz/random.ts'
import { SimulatedClock, SimulatedProcess } from '../cluster/clock.ts'
import { BEHAVIOURS, Subscriber, type SubscriberContext } from './delivery-checker.ts'
import { Receivers } from './receivers.ts'
import { SimulatedLeader, storedSecret } from './simulated-leader.ts'
import { type Log, Topics } from './topics.ts'

const TOPICS = ['orders', 'bills', 'mails']
const REGIONS = ['eu', 'us', 'as']
const KEYS = ['a', 'b', 'c', null]
const IDS = ['one', 'two', 'three', 'four', 'five', 'six']
/**
 * The number of ready records that a webhook may buffer in addition to `max_parked`, in-flight records and
 * one page per reader.
 */
const READY_MAX = 200
/** More records than a webhook with a small `max_parked` may buffer. */
const BURST_RECORDS = 400

/** One simulation run: topics, webhooks and receivers around one webhook state machine and its worker. */
export class DeliverySimulation implements SubscriberContext {
  readonly random: Random
  readonly clock = new SimulatedClock()
  /** A process for timers that must survive broker crashes. */
  readonly driver: SimulatedProcess
  readonly topics: Topics
  readonly receivers: Receivers
  readonly leader: SimulatedLeader
  /** Keyed by webhook ID. */
  readonly subscribers = new Map<string, Subscriber>()
  /** The first invariant violation, or null if there is none. */
  violation: string | null = null
  disturbedMs = 0
  /** Whether fault injection has stopped. */
  isCalm = false
  #urls = 0

  constructor(seed: number) {
    const random = new Random(seed)
    this.random = random
    this.driver = new SimulatedProcess(this.clock, seed)
    this.topics = new Topics(random, {
      failureRate: random.chance(0.5) ? 0 : 0.1,
      delayMsMax: random.pick([1, 5, 20]),
      pageMax: random.pick([3, 20, 100]),
    })
    this.topics.create(WEBHOOK_ATTEMPTS_TOPIC, 1)
    for (const topic of TOPICS) if (random.chance(0.7)) this.topics.create(topic, 1 + random.below(2))
    this.receivers = new Receivers(random, (message) => this.reportViolation(message))
    const observer = {
      committed: (effects: readonly Effect[]) => this.#committed(effects),
      onFailover: () => {
        for (const subscriber of this.subscribers.values()) subscriber.onFailover()
      },
    }
    this.leader = new SimulatedLeader(
      this.clock,
      random,
      this.topics,
      this.receivers,
      observer,
      random.pick([1, 5, 100]),
    )
  }

  get nowMs(): number {
    return this.driver.wallMs()
  }

  reportViolation(message: string): void {
    this.violation ??= `${message}, at ${this.clock.nowMs} ms`
  }

  findLog(key: string): Log | undefined {
    return this.topics.logOf({ topicId: key.slice(0, 16) as never, partition: Number(key.slice(16)) })
  }

  /** Records that a fault has blocked all deliveries until now. */
  disturb(): void {
    this.disturbedMs = this.nowMs
  }

  write(): void {
    const { random, topics } = this
    const logs = TOPICS.flatMap((name) => topics.logsOf(name))
    if (logs.length === 0) return
    const log = random.pick(logs)
    for (let count = random.chance(0.005) ? BURST_RECORDS : 1 + random.length(10); count > 0; count--) {
      const key = random.pick(KEYS)
      const headers = [{ key: 'region', value: Buffer.from(random.pick(REGIONS)) }]
      if (random.chance(0.05)) headers.push({ key: 'webhook-endpoint', value: Buffer.from(random.pick(IDS)) })
      const value = JSON.stringify({ source: partitionKey(log.id), offset: log.endOffset })
      const record = {
        leaderEpoch: 1,
        timestamp: this.nowMs,
        key: key === null ? null : Buffer.from(key),
        value: Buffer.from(value),
        headers,
      }
      log.write(record, random.chance(0.1) ? random.below(3) : 0)
    }
  }

  /** Creates or updates a random webhook. */
  put(): void {
    if (!this.leader.hasLeader) return
    const { random } = this
    const id = random.pick(IDS)
    const existing = this.subscribers.get(id)
    const subscriber = existing ?? this.#newSubscriber(id)
    const definition =
      existing === undefined ? this.#newDefinition(subscriber) : this.#changed(existing.definition)
    const starts = definition.topics
      .filter((topic) => existing?.definition.topics.includes(topic) !== true)
      .flatMap((topic) => this.topics.logsOf(topic))
      .map((log) => this.#startOf(log, definition))
    for (const key of subscriber.startOffsets.keys())
      if (!definition.topics.includes(this.findLog(key)?.topic ?? '')) subscriber.startOffsets.delete(key)
    for (const { source, offset } of starts) {
      const required = definition.starts_at === 'earliest' ? offset : this.topics.logOf(source)!.endOffset
      subscriber.startOffsets.set(partitionKey(source), { allowed: offset, required })
    }
    subscriber.definitions.push({ definition, sinceMs: this.nowMs })
    subscriber.changedMs = this.nowMs
    this.leader.command({ kind: 'put', id, definition, secret: storedSecret(id), starts })
    this.trackNewPartitions()
  }

  /** Chooses a start offset. The end offset may be slightly stale, as in a real request. */
  #startOf(
    { id: source, startOffset, endOffset }: Log,
    { starts_at: startsAt }: WebhookDefinition,
  ): WebhookStartOffset {
    const isAtEnd = startsAt !== 'earliest'
    const offset = isAtEnd ? Math.max(startOffset, endOffset - this.random.below(3)) : startOffset
    return { source, offset, isAtEnd }
  }

  /** Requires each webhook to receive all records of newly created partitions. */
  trackNewPartitions(): void {
    for (const { definition, startOffsets } of this.subscribers.values())
      for (const topic of definition.topics)
        for (const { id } of this.topics.logsOf(topic)) {
          const key = partitionKey(id)
          if (!startOffsets.has(key)) startOffsets.set(key, { allowed: 0, required: 0 })
        }
  }

  #newSubscriber(id: string): Subscriber {
    const url = `https://${id}-${this.#urls++}.example/`
    const subscriber = new Subscriber(id, url, this.random.chance(0.3), this)
    this.receivers.byUrl.set(url, subscriber)
    this.subscribers.set(id, subscriber)
    return subscriber
  }

  #newDefinition({ url, isAlwaysHealthy }: Subscriber): WebhookDefinition {
    const { random } = this
    const topics = TOPICS.filter(() => random.chance(0.6))
    const base: WebhookDefinition = {
      url,
      topics: topics.length === 0 ? ['orders'] : topics,
      starts_at: random.pick(['latest', 'earliest']),
      retry: { profile: 'short', jitter: 0 },
      breaker: null,
      ...(random.chance(0.3) ? { filter: [{ header: 'region', in: this.#regions() }] } : {}),
    }
    // An always-healthy receiver rejects some records, which must not open its circuit breaker.
    if (isAlwaysHealthy) return { ...base, breaker: { min_requests: 2, open_ms: 60_000 } }
    return {
      ...base,
      ordering: random.pick(['none', 'key', 'partition']),
      concurrency: random.pick([1, 2, 10]),
      max_parked: random.pick([1, 5, 1_000]),
      timeout_ms: random.pick([1_000, 15_000]),
      disable_after_ms: random.pick([null, 4_000]),
      ...(random.chance(0.2) ? { when_parked_full: 'dead_letter' } : {}),
      breaker: random.pick([null, { min_requests: 3, open_ms: 2_000 }]),
      ...(random.chance(0.2) ? { rate_limit: { algorithm: 'sliding_log', limit: 5, window: '1s' } } : {}),
      ...(random.chance(0.3) ? { dead_letter: 'dead' } : {}),
    }
  }

  #changed(definition: WebhookDefinition): WebhookDefinition {
    const { random } = this
    const { filter: _, ...rest } = definition
    const kind = random.below(3)
    if (kind === 0) return { ...rest, filter: [{ header: 'region', in: this.#regions() }] }
    if (kind === 1) return { ...definition, concurrency: random.pick([1, 2, 10]) }
    return {
      ...definition,
      topics: TOPICS.filter((topic) => definition.topics.includes(topic) || random.chance(0.3)),
    }
  }

  #regions(): readonly string[] {
    return REGIONS.filter((region) => region === 'eu' || this.random.chance(0.3))
  }

  /** Deletes a random webhook. */
  delete(): void {
    const subscriber = this.#pickSubscriber()
    if (subscriber === null) return
    this.leader.command({ kind: 'delete', id: subscriber.id })
    subscriber.pausedMs = this.nowMs
    this.subscribers.delete(subscriber.id)
  }

  pause(): void {
    const subscriber = this.#pickSubscriber()
    if (subscriber === null) return
    this.leader.command({ kind: 'pause', id: subscriber.id })
    subscriber.pausedMs = this.nowMs
  }

  resume(subscriber: Subscriber | null = this.#pickSubscriber()): void {
    if (subscriber === null) return
    this.leader.command({ kind: 'resume', id: subscriber.id })
    subscriber.restart()
    subscriber.pausedMs = Number.POSITIVE_INFINITY
    subscriber.changedMs = this.nowMs
  }

  /** Requests a replay of random records. */
  replay(): void {
    const subscriber = this.#pickSubscriber()
    if (subscriber === null || (subscriber.definition.ordering ?? 'none') !== 'none') return
    const logs = subscriber.definition.topics.flatMap((topic) => this.topics.logsOf(topic))
    const log = logs.find(({ startOffset, endOffset }) => startOffset < endOffset)
    if (log === undefined) return
    subscriber.replayCount++
    const { id: source, startOffset, endOffset } = log
    const from = startOffset + this.random.below(endOffset - startOffset)
    const until = from + this.random.below(endOffset - from + 1)
    const isSingle = (record: StoredRecord) =>
      record.offset >= startOffset && record.offset < from && subscriber.needs(log, record)
    const single = log.records.filter(isSingle).slice(-2)
    const offsets = single.map(({ offset }) => offset)
    const replay: PartitionReplay = { source, startOffset: from, endOffset: until, offsets }
    for (const record of log.records) {
      const { offset } = record
      if (offsets.includes(offset) || (offset >= from && offset < until)) subscriber.replay(log, offset)
    }
    this.leader.command({ kind: 'replay', id: subscriber.id, replays: [replay] })
    subscriber.restart()
  }

  changeBehaviour(): void {
    const { random } = this
    const subscribers = [...this.subscribers.values()].filter(({ isAlwaysHealthy }) => !isAlwaysHealthy)
    if (subscribers.length > 0) random.pick(subscribers).behaviour = random.pick(BEHAVIOURS)
  }

  /** Checks the worker's buffer sizes and pause reasons. */
  checkNow(): void {
    for (const subscriber of this.subscribers.values()) {
      const { id, definition } = subscriber
      const halt = this.leader.machine.store.get(id)?.webhook.pause ?? null
      if (halt !== null) subscriber.checkPause(halt)
      const status = this.leader.machine.store.statusOf(id)
      if (status === null) continue
      const logs = definition.topics.flatMap((topic) => this.topics.logsOf(topic))
      const readers = logs.length + subscriber.replayCount
      const buffered = status.waiting + status.inFlight
      const bufferedMax =
        (definition.max_parked ?? 10_000) + READY_MAX + 10 + readers * this.topics.faults.pageMax
      if (buffered > bufferedMax)
        this.reportViolation(`${id} buffers ${buffered} records, but the limit is ${bufferedMax}`)
    }
  }

  /** Checks that all deliveries are complete and the worker's buffers are empty. */
  checkEnd(): void {
    for (const id of this.subscribers.keys()) {
      const { inFlight, waiting } = this.leader.machine.store.statusOf(id)!
      if (inFlight + waiting > 0)
        this.reportViolation(`${id} still has ${waiting} waiting and ${inFlight} in-flight records`)
    }
    for (const subscriber of this.subscribers.values())
      for (const topic of subscriber.definition.topics)
        for (const log of this.topics.logsOf(topic)) subscriber.checkEnd(log)
  }

  #pickSubscriber(): Subscriber | null {
    return this.leader.hasLeader && this.subscribers.size > 0
      ? this.random.pick([...this.subscribers.values()])
      : null
  }

  #committed(effects: readonly Effect[]): void {
    const attempts = this.topics.logsOf(WEBHOOK_ATTEMPTS_TOPIC)[0]!.id
    for (const { target, records } of effects)
      for (const { value, headers = [] } of records)
        if (target === attempts) this.#onReport(JSON.parse(String(value)))
        else {
          const id = String(headers.findLast(({ key }) => key === 'webhook-endpoint')?.value)
          const position = JSON.parse(String(value)) as { source: string; offset: number }
          this.subscribers.get(id)?.onDeadLetter(position.source, position.offset)
        }
  }

  #onReport(report: Readonly<Record<string, string | number>>): void {
    const subscriber = this.subscribers.get(String(report['webhook']))
    if (subscriber === undefined) return
    const { topic, partition, count, offset, state, attempt, at, duration_ms: durationMs } = report
    if (report['type'] === 'missed') {
      const key = `${topic} ${partition}`
      subscriber.missed.set(key, (subscriber.missed.get(key) ?? 0) + Number(count))
      return
    }
    const log = this.topics.logsOf(String(topic))[Number(partition)]
    const atMs = Date.parse(String(at))
    const record = log?.records.find((one) => one.offset === offset)
    // A late report may belong to a deleted topic with the same name.
    if (log === undefined || record === undefined || atMs < record.timestamp) return
    subscriber.onAttemptCommitted(
      partitionKey(log.id),
      Number(offset),
      String(state),
      Number(attempt),
      atMs,
      Number(durationMs),
    )
  }
}
