import type { Environment } from '../../../base/environment.ts'
import { DEFAULTS, type Definition } from '../definition.ts'
import type { Webhook } from '../webhook-command.ts'
import { type BegunRequest, Breaker, type Evidence, type Transition } from './breaker.ts'
import type { Notes } from './notes.ts'
import { Pacer } from './pacer.ts'
import { backoffMs, type FailureCause, type Verdict } from './retry-plan.ts'

/** The surroundings of receivers. */
interface ReceiverPorts {
  readonly environment: Environment
  readonly notes: Pick<Notes, 'breaker' | 'failing' | 'halt'>
}

/** A request that is under way, to be given back with its outcome. */
interface Begun {
  readonly url: string
  /** Numbers the webhook's requests in the order in which they start, from 1. */
  readonly sequence: number
  readonly breaker: Breaker | null
  readonly request: BegunRequest | undefined
}

/** The result of one request. */
interface Result {
  readonly verdict: Verdict
  /** Null unless the verdict is `failed`. */
  readonly cause: FailureCause | null
  /** Whether the record has failed or been throttled before. */
  readonly isRetry: boolean
  /** The delay in the response's Retry-After header, or null. */
  readonly askedMs: number | null
}

/** The bounds of a pause after a 429 response. Retry-After can exceed the maximum. */
const QUIET_MS_MIN = 1_000
const QUIET_MS_MAX = 60_000

/** The receiver of a webhook, by what it has answered: when it may get the next request, and whether it gets any more. */
export class Receiver {
  readonly #ports: ReceiverPorts
  #webhook: Webhook
  #breaker: Breaker | null
  #pacer: Pacer | null
  /** It has asked for nothing before; monotonic. */
  #quietUntilMs = 0
  /** The number of pauses for 429 responses since the last delivery, and the last request that started before the latest one. */
  #backoff = { count: 0, sequence: 0 }
  #sequence = 0
  #deliveredSequence = 0
  /** It wants nothing more (410). The webhook is halted as soon as that is noted, and until then gets nothing either. */
  #isGone = false
  /** Since when there is nothing but failures, as it will be noted; null: the last answer was none. */
  #failingSinceMs: number | null

  /** `isNew`: nothing was ever sent to it. */
  constructor(webhook: Webhook, isNew: boolean, ports: ReceiverPorts) {
    this.#ports = ports
    this.#webhook = webhook
    this.#failingSinceMs = webhook.failingSinceMs
    this.#breaker = breakerOf(webhook.definition)
    this.#pacer = Pacer.of(webhook.definition.rate_limit, isNew, ports.environment)
  }

  get breakerState(): Breaker['state'] {
    return this.#breaker?.state ?? 'closed'
  }

  /** The current limit on concurrent requests. */
  get concurrency(): number {
    const { concurrency = DEFAULTS.concurrency } = this.#webhook.definition
    return Math.min(concurrency, this.#breaker?.allowed ?? concurrency)
  }

  /** Whether the next request will show if the receiver has recovered. */
  get isProbing(): boolean {
    return this.breakerState !== 'closed' || this.#backoff.count > 0
  }

  /** The sequence number of the last request that has started. */
  get sequence(): number {
    return this.#sequence
  }

  /** Returns whether a request that started after the one with this sequence number has succeeded. */
  hasDeliveredAfter(sequence: number): boolean {
    return this.#deliveredSequence > sequence
  }

  /** Takes what a client has changed. What it knows of the receiver stays, unless that is another one. */
  update(webhook: Webhook): void {
    const { definition: former, halt, version } = this.#webhook
    const { definition } = webhook
    this.#webhook = webhook
    if (webhook.version !== version) this.#isGone = false
    const isOther = definition.url !== former.url
    if (isOther) {
      this.#quietUntilMs = 0
      this.#backoff = { count: 0, sequence: 0 }
    }
    // Whoever has it go on gives it as much time as at first.
    if (isOther || (halt !== null && webhook.halt === null)) this.#noteFailing(null)
    if (isOther || !isSame(definition.breaker, former.breaker)) {
      if (this.breakerState !== 'closed') this.#tell('closed')
      this.#breaker = breakerOf(definition)
    }
    if (!isSame(definition.rate_limit, former.rate_limit))
      this.#pacer = Pacer.of(definition.rate_limit, false, this.#ports.environment)
  }

  /** The time until it may get another request, where so many are under way; 0: now, infinity: not before one of these is over. */
  waitMs(sendingCount: number, retryingCount: number): number {
    if (this.#isGone) return Number.POSITIVE_INFINITY
    const { concurrency = DEFAULTS.concurrency } = this.#webhook.definition
    const nowMs = this.#ports.environment.monotonicMs()
    // Retries that hang must not use up the few requests that are allowed after an outage.
    const room =
      this.#breaker?.room(sendingCount - retryingCount, concurrency - retryingCount, nowMs) ??
      concurrency - sendingCount
    const waitMs = Math.max(0, this.#quietUntilMs - nowMs, this.#pacer?.waitMs() ?? 0)
    if (room > 0) return waitMs
    const probeMs = (this.#breaker?.nextMs() ?? Number.POSITIVE_INFINITY) - nowMs
    return probeMs > 0 ? Math.max(waitMs, probeMs) : Number.POSITIVE_INFINITY
  }

  /** Notes that a request begins, for which it was time. */
  begin(): Begun {
    this.#pacer?.use()
    const request = this.#breaker?.began()
    this.#tell(request?.transition)
    return { url: this.#webhook.definition.url, sequence: ++this.#sequence, breaker: this.#breaker, request }
  }

  /** Records the result of a request. */
  answered({ url, sequence, breaker, request }: Begun, result: Result): void {
    // Another one has answered.
    if (url !== this.#webhook.definition.url) return
    const { environment, notes } = this.#ports
    const { verdict, cause, isRetry } = result
    const nowMs = environment.monotonicMs()
    const quietMs = this.#quietMs(sequence, result)
    this.#quietUntilMs = Math.max(this.#quietUntilMs, nowMs + quietMs)
    if (verdict === 'delivered') {
      this.#deliveredSequence = Math.max(this.#deliveredSequence, sequence)
      if (sequence > this.#backoff.sequence) this.#backoff.count = 0
    }
    if (verdict === 'gone') {
      this.#isGone = true
      notes.halt(this.#webhook.id, 'gone')
    } else if (verdict !== 'throttled') this.#judge(verdict === 'delivered')
    if (request === undefined || breaker !== this.#breaker) return
    // A receiver that throttles or rejects a record is up.
    if (cause === null || cause === 'record') this.#tell(breaker!.succeeded(request))
    else this.#tell(breaker!.failed(request, nowMs, evidenceOf(cause, isRetry)))
  }

  /** Returns how long all requests pause after this result, and advances the backoff. */
  #quietMs(sequence: number, { verdict, isRetry, askedMs }: Result): number {
    if (verdict !== 'throttled' && verdict !== 'gone') return 0
    if (askedMs !== null || verdict === 'gone') return Math.max(QUIET_MS_MIN, askedMs ?? 0)
    // A record that is throttled again may be the only one that is. It has its own backoff.
    if (isRetry) return 0
    // Requests that were in flight together count once.
    if (sequence > this.#backoff.sequence)
      this.#backoff = { count: this.#backoff.count + 1, sequence: this.#sequence }
    const { retry = {} } = this.#webhook.definition
    return backoffMs(retry, Math.max(1, this.#backoff.count), QUIET_MS_MAX, this.#ports.environment.random())
  }

  #tell(transition: Transition | null | undefined): void {
    if (transition === 'opened' || transition === 'closed')
      this.#ports.notes.breaker(this.#webhook, transition)
  }

  /** Notes since when there is nothing but failures, and ends a webhook that has had enough of them. */
  #judge(isDelivered: boolean): void {
    const { definition, halt, id } = this.#webhook
    const nowMs = this.#ports.environment.wallMs()
    const sinceMs = isDelivered ? null : (this.#failingSinceMs ?? nowMs)
    this.#noteFailing(sinceMs)
    const { disable_after_ms: afterMs = DEFAULTS.disableAfterMs } = definition
    if (sinceMs === null || afterMs === null || halt !== null) return
    if (nowMs - sinceMs >= afterMs) this.#ports.notes.halt(id, 'failing')
  }

  #noteFailing(sinceMs: number | null): void {
    if (sinceMs === this.#failingSinceMs) return
    this.#failingSinceMs = sinceMs
    this.#ports.notes.failing(this.#webhook.id, sinceMs)
  }
}

/** A record that fails again adds no evidence against the receiver, unless the connection itself failed. */
function evidenceOf(cause: Exclude<FailureCause, 'record'>, isRetry: boolean): Evidence {
  if (cause === 'connection') return 'strong'
  if (isRetry) return 'none'
  return cause === 'overload' ? 'strong' : 'weak'
}

function isSame(one: object | null | undefined, other: object | null | undefined): boolean {
  return one === other || JSON.stringify(one) === JSON.stringify(other)
}

function breakerOf({ breaker }: Definition): Breaker | null {
  return breaker === null ? null : new Breaker(breaker ?? {})
}
