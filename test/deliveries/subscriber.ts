import type { SentAnswer, SentRequest } from '../../src/base/http-sender.ts'
import { DEFAULTS, type Definition } from '../../src/extensions/webhooks/definition.ts'
import type { Halt } from '../../src/extensions/webhooks/webhook-command.ts'
import { partitionKey } from '../../src/machine/system/outbox.ts'
import type { DecodedRecord } from '../../src/protocol/records.ts'
import type { Log } from './topics.ts'

/** The pauses between attempts, ms. */
const PAUSES_MS = [1_000, 2_000, 4_000, 8_000, 16_000]
/** A healthy receiver has its records after this time, whatever others do. */
const PROMPT_MS = 10_000
const WINDOW_MS = 1_000

/** The behaviour of a receiver for a while. */
export const MOODS = ['well', 'slow', 'failing', 'hanging', 'throttling', 'refusing', 'mixed'] as const
export type Mood = (typeof MOODS)[number]

/** The part of a log that a webhook gets: all from `required` on, and perhaps what lies between `allowed` and that. */
interface Share {
  readonly allowed: number
  readonly required: number
}

/** The fate of a record for one webhook. */
interface Fate {
  messageId: string
  isUnderWay: boolean
  /** Delivered or given up, as the worker of now knows. */
  isOver: boolean
  /** The same, for good. */
  isSettled: boolean
  /** The failed attempts that the worker of now knows, and those that no crash takes back. */
  attempts: number
  notedAttempts: number
  /** The number of failed attempts ever. */
  failures: number
  /** The 429 responses since the last failover. */
  throttles: number
  /** There is no attempt before. */
  nextMs: number
  letters: number
  /** When a client last wanted it again; 0: never. Then it may come several times. */
  replayedMs: number
}

/** The surroundings of subscribers. */
export interface Ground {
  readonly nowMs: number
  /** When something was last in the way of all deliveries. */
  readonly disturbedMs: number
  /** Reports what must not be. */
  broken(law: string): void
  findLog(key: string): Log | undefined
}

type Outcome = SentAnswer | { readonly fault: string }

/** One webhook as whoever receives for it sees it: what it must get, when, and what it must not. */
export class Subscriber {
  readonly id: string
  readonly url: string
  mood: Mood = 'well'
  /** It never fails: it has to get everything soon. */
  readonly isSteady: boolean
  /** Every definition that it has had, and since when. */
  readonly definitions: { readonly definition: Definition; readonly sinceMs: number }[] = []
  readonly shares = new Map<string, Share>()
  /** Nothing is sent behind this time; infinity: it is. */
  haltedMs = Number.POSITIVE_INFINITY
  changedMs = 0
  /** How often a client wanted something again: each has a reader of its own. */
  replayCount = 0
  /** When the last request ended that is known for good to have succeeded. */
  deliveredMs = 0
  /** By topic and partition: records that it was told to have missed. */
  readonly missed = new Map<string, number>()
  readonly #fates = new Map<string, Fate>()
  readonly #ground: Ground
  #sending = 0
  #life = 0
  #holdUntilMs = 0
  #beganMs: number[] = []

  constructor(id: string, url: string, isSteady: boolean, ground: Ground) {
    this.id = id
    this.url = url
    this.isSteady = isSteady
    this.#ground = ground
  }

  get definition(): Definition {
    return this.definitions.at(-1)!.definition
  }

  /** Returns whether a healthy receiver responds with 400. A steady one does so for three of every ten records. */
  rejects({ body }: SentRequest): boolean {
    return this.isSteady && (JSON.parse(String(body)) as { offset: number }).offset % 10 < 3
  }

  /** A request has begun. Returns what is to be told of its outcome. */
  began({ body, headers }: SentRequest): (outcome: Outcome) => void {
    const { nowMs } = this.#ground
    const { source, offset } = JSON.parse(String(body)) as { source: string; offset: number }
    const log = this.#ground.findLog(source)
    const record = log?.records.find((one) => one.offset === offset)
    const fate = this.#fateOf(source, offset)
    const broken = (law: string): void => this.#ground.broken(`${this.id}: ${law} (${source}/${offset})`)
    if (nowMs > this.haltedMs) broken('it was halted')
    if (fate.messageId === '') fate.messageId = headers['webhook-id']!
    if (fate.messageId !== headers['webhook-id']) broken('the id of a message has changed')
    if (fate.replayedMs === 0) {
      if (fate.isUnderWay) broken('it is sent twice at a time')
      if (fate.isOver) broken('it was over, and is sent again')
      if (nowMs < fate.nextMs) broken(`it is sent again ${fate.nextMs - nowMs} ms too early`)
    }
    if (nowMs < this.#holdUntilMs) broken('it has asked to be left alone')
    if (log !== undefined && record !== undefined) {
      if (fate.replayedMs === 0 && offset < (this.shares.get(source)?.allowed ?? 0))
        broken('it was before its time')
      if (!this.definitions.some(({ definition }) => wants(definition, this.id, record)))
        broken('it was not asked for')
      this.#checkOrder(log, record, broken)
      this.#checkPromptness(record, fate, broken)
    }
    this.#checkPace(broken)
    fate.isUnderWay = true
    fate.isOver = false
    this.#sending++
    const life = this.#life
    return (outcome) => {
      if (life === this.#life) this.#answered(fate, outcome)
    }
  }

  #checkOrder(log: Log, record: DecodedRecord, broken: (law: string) => void): void {
    const { ordering = 'none', when_parked_full: policy } = this.definition
    // Nobody is told when others of its lane are given up.
    if (policy === 'dead_letter') return
    if (ordering === 'none' || (ordering === 'key' && record.key === null)) return
    for (const earlier of log.records) {
      if (earlier.offset >= record.offset) return
      if (ordering === 'key' && earlier.key?.equals(record.key!) !== true) continue
      if (!this.needs(log, earlier) || earlier.offset < log.startOffset) continue
      if (!this.#fateOf(partitionKey(log.id), earlier.offset).isOver)
        broken(`it is sent before ${earlier.offset} is over`)
    }
  }

  #checkPromptness({ timestamp }: DecodedRecord, fate: Fate, broken: (law: string) => void): void {
    const { nowMs, disturbedMs } = this.#ground
    const sinceMs = Math.max(timestamp, disturbedMs, this.changedMs)
    if (this.isSteady && fate.failures === 0 && fate.replayedMs === 0 && nowMs - sinceMs > PROMPT_MS)
      broken(`it has waited for ${nowMs - sinceMs} ms`)
  }

  #checkPace(broken: (law: string) => void): void {
    const { nowMs } = this.#ground
    const { concurrency = DEFAULTS.concurrency, rate_limit: limit } = this.definition
    if (this.#sending >= concurrency) broken(`more than ${concurrency} at a time`)
    this.#beganMs = this.#beganMs.filter((ms) => ms > nowMs - WINDOW_MS)
    this.#beganMs.push(nowMs)
    if (limit !== undefined && this.#beganMs.length > limit.limit) broken(`more than ${limit.limit} a second`)
  }

  #answered(fate: Fate, outcome: Outcome): void {
    const { nowMs } = this.#ground
    this.#sending--
    fate.isUnderWay = false
    if ('status' in outcome && outcome.status < 300) {
      fate.isOver = true
      return
    }
    if ('status' in outcome && (outcome.status === 429 || outcome.status === 410)) {
      // Without Retry-After, a 429 for a record that has been tried before delays only that record.
      const isRetry =
        outcome.status === 429 && (fate.failures > 0 || fate.throttles > 0 || fate.replayedMs > 0)
      const seconds = Number(outcome.headers['retry-after'] ?? (isRetry ? 0 : 1))
      this.#holdUntilMs = Math.max(this.#holdUntilMs, nowMs + seconds * 1_000)
      if (outcome.status === 429) fate.nextMs = nowMs + Math.min(300, 2 ** fate.throttles++) * 1_000
      return
    }
    fate.failures++
    fate.attempts++
    const pauseMs = PAUSES_MS[fate.attempts - 1]
    if (pauseMs === undefined) fate.isOver = true
    else fate.nextMs = nowMs + pauseMs
  }

  /** An attempt is told for good: no crash takes back what came of it. */
  told(source: string, offset: number, state: string, attempt: number, atMs: number, tookMs: number): void {
    const fate = this.#fates.get(placeOf(source, offset))
    // It may be told late of a webhook of the same name.
    if (fate === undefined || atMs < Math.max(fate.replayedMs, this.definitions[0]!.sinceMs)) return
    if (state === 'delivered') {
      fate.isSettled = true
      this.deliveredMs = Math.max(this.deliveredMs, atMs + tookMs)
    }
    if (state === 'failed') fate.notedAttempts = attempt
  }

  /** Looks why it was halted. */
  halted({ reason, atMs }: Halt): void {
    const sinceMs = atMs - this.deliveredMs
    // What was under way may still succeed.
    if (reason === 'failing' && sinceMs >= 0 && sinceMs < this.definition.disable_after_ms!)
      this.#ground.broken(`${this.id}: it was disabled ${sinceMs} ms after a success`)
  }

  /** A dead letter is there for good. */
  lettered(source: string, offset: number): void {
    const fate = this.#fateOf(source, offset)
    // It is of a webhook that had the same name.
    if (fate.failures === 0 && !this.#givesUpLanes) return
    const broken = (law: string): void => this.#ground.broken(`${this.id}: ${law} (${source}/${offset})`)
    if (fate.letters > 0 && fate.replayedMs === 0) broken('there are two dead letters')
    if (fate.failures <= PAUSES_MS.length && !this.#givesUpLanes)
      broken(`it was given up after ${fate.failures} failures`)
    fate.letters++
    fate.isSettled = true
  }

  /** A client wants a record again. */
  replay(log: Log, offset: number): void {
    const fate = this.#fateOf(partitionKey(log.id), offset)
    fate.replayedMs = this.#ground.nowMs
    fate.isSettled = false
  }

  /** The worker has lost its memory. */
  ledAnew(): void {
    this.#life++
    this.#sending = 0
    this.#holdUntilMs = 0
    for (const fate of this.#fates.values()) {
      fate.isUnderWay = false
      fate.isOver = fate.isSettled
      fate.attempts = fate.notedAttempts
      fate.nextMs = 0
      fate.throttles = 0
    }
  }

  /** Whether it has to get a record, whichever of its definitions since then counts. */
  needs(log: Log, record: DecodedRecord): boolean {
    const share = this.shares.get(partitionKey(log.id))
    if (share === undefined || record.offset < share.required) return false
    const last = this.definitions.findLastIndex(({ sinceMs }) => sinceMs < record.timestamp)
    return this.definitions
      .slice(Math.max(0, last))
      .every(({ definition }) => wants(definition, this.id, record))
  }

  /** Looks whether it has got everything of a log by now. */
  checkEnd(log: Log): void {
    const key = partitionKey(log.id)
    let goneCount = 0
    for (const record of log.records) {
      if (!this.needs(log, record) || this.#fateOf(key, record.offset).isSettled) continue
      if (record.offset < log.startOffset) goneCount++
      else this.#ground.broken(`${this.id}: it was never delivered (${key}/${record.offset})`)
    }
    const missed = this.missed.get(`${log.topic} ${log.id.partition}`) ?? 0
    if (missed < goneCount)
      this.#ground.broken(`${this.id}: ${goneCount} are gone from ${key}, and ${missed} told`)
  }

  get #givesUpLanes(): boolean {
    return this.definition.when_parked_full === 'dead_letter'
  }

  #fateOf(source: string, offset: number): Fate {
    const place = placeOf(source, offset)
    const known = this.#fates.get(place)
    if (known !== undefined) return known
    const fate: Fate = {
      messageId: '',
      isUnderWay: false,
      isOver: false,
      isSettled: false,
      attempts: 0,
      notedAttempts: 0,
      failures: 0,
      throttles: 0,
      nextMs: 0,
      letters: 0,
      replayedMs: 0,
    }
    this.#fates.set(place, fate)
    return fate
  }
}

function placeOf(source: string, offset: number): string {
  return `${source}/${offset}`
}

/** Whether a webhook gets a record: where that names one, by its id, else by the region. */
function wants({ filter }: Definition, id: string, { headers }: DecodedRecord): boolean {
  const headerOf = (name: string) => headers.find(({ key }) => key === name)?.value?.toString()
  const endpoint = headerOf('webhook-endpoint')
  if (endpoint !== undefined) return endpoint === id
  const [condition] = filter ?? []
  return (
    condition === undefined || (condition as { in: readonly string[] }).in.includes(headerOf('region') ?? '')
  )
}
