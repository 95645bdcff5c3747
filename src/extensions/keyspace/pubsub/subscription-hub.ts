import { addTo, getOrCreate, sumBy } from '../../../base/collections.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import { sleep, withTimeout } from '../../../base/timing.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { type KeyspacePort, MACHINE_KEY } from '../state/keyspace-command.ts'
import { type Delivery, POLL_WAIT_MS, type PollResult, type Selector } from './messages.ts'
import { BoundedMatcher } from './patterns.ts'

/** A leader behind a network partition never responds. */
const POLL_TIMEOUT_MS = POLL_WAIT_MS + 2_000
const RETRY_MS = 20
/** How long a change may wait for a leader. */
const HOLD_MS = 10_000
const POLL_CHANGES_MAX = 512
const CHANNEL_OVERHEAD_BYTES = 400
/**
 * A pattern costs work for every PUBLISH below its prefix. It is therefore charged this much for
 * each `*` and `?`, and for each byte from the first `[` on.
 */
const WILDCARD_BYTES = 16 * 1024
const WILDCARDS = /[*?]|\[.*/gs
/** Delivery yields to the event loop after this much work. A push costs 1, plus 1 for each 4 KiB. */
const SLICE_WORK_MAX = 128
/** Limits on the hub's own pattern matching, in µs. The subscribers of a pattern that exceeds one are dropped. */
const MATCH_WORK_MAX = 5_000
const POLL_MATCH_WORK_MAX = 1_000_000
const MATCH_WORK_PER_PUSH = 16
const OVERFLOW = 'messages were published faster than this broker could deliver them'
const INTERRUPTION = "messages may have been lost while this broker could not reach the keyspace's leader"

export interface Receiver {
  receive(delivery: Delivery): void
  /** Called if messages of a selector may have been lost. */
  onLoss(reason: string): void
}

interface Waiter {
  /** The number of selectors that the leader must still confirm. */
  remaining: number
  readonly deadlineMs: number
  readonly done: (isConfirmed: boolean) => void
}

/**
 * The subscriptions of some users on one broker. While there are any, the hub has one poll in flight.
 * Changes and messages share that poll, so each client sees them in the leader's order.
 */
export class SubscriptionHub {
  /** The users with subscriptions, including those whose last messages are still being delivered. */
  readonly users = new Set<string>()
  readonly #port: KeyspacePort
  readonly #memory: MemoryPool
  /** The number of subscriptions of each user, including changes that the leader has not confirmed. */
  readonly #entries = new Map<Selector, Map<string, number>>()
  readonly #receivers = new Map<Selector, Set<Receiver>>()
  /** The keys of `#receivers` that are patterns. */
  readonly #patterns = new Set<Selector>()
  /** The selectors whose count must be sent, oldest first. */
  #changed = new Set<Selector>()
  readonly #waiters = new Set<Waiter>()
  #sender = ''
  #sequence = 0
  #isRunning = false
  #isWaiting = false

  /** `memory` is shared by all hubs of the broker. */
  constructor(port: KeyspacePort, memory: MemoryPool) {
    this.#memory = memory
    this.#port = port
  }

  /** Counts one subscription for each of the distinct selectors. Returns an error instead if it cannot. */
  add(user: string, selectors: readonly Selector[]): string | null {
    const bytes = sumBy(selectors, (selector) =>
      this.#entries.get(selector)?.has(user) ? 0 : bytesOf(selector),
    )
    const account = this.#memory.of(user)
    if (!account.fits(bytes))
      return 'OOM too many different channels and patterns are subscribed on this broker: unsubscribe from some, or use fewer wildcards'
    account.add(bytes)
    this.users.add(user)
    for (const selector of selectors) {
      const counts = getOrCreate(this.#entries, selector, () => new Map())
      addTo(counts, user, 1)
      this.#changed.add(selector)
    }
    return null
  }

  remove(user: string, selector: Selector): void {
    const counts = this.#entries.get(selector)!
    this.#changed.add(selector)
    addTo(counts, user, -1)
    if (!counts.has(user)) this.#memory.of(user).add(-bytesOf(selector))
    if (counts.size === 0) this.#entries.delete(selector)
  }

  /** Starts or stops the delivery of a selector's messages to a receiver. */
  setReceiving(selector: Selector, receiver: Receiver, isReceiving: boolean): void {
    const receivers = getOrCreate(this.#receivers, selector, () => new Set())
    if (isReceiving) receivers.add(receiver)
    else receivers.delete(receiver)
    if (selector[0] === 'p') this.#patterns.add(selector)
    if (receivers.size > 0) return
    this.#receivers.delete(selector)
    this.#patterns.delete(selector)
  }

  /**
   * Sends the changes so far to the leader. Calls `done` after the messages that were published before the
   * changes are delivered, or with false if there is no leader for 10 s or this broker is isolated.
   */
  sync(done?: Waiter['done']): void {
    const deadlineMs = this.#port.environment!.monotonicMs() + HOLD_MS
    if (done !== undefined) this.#waiters.add({ remaining: this.#changed.size, deadlineMs, done })
    if (this.#isWaiting)
      void this.#port.submit(MACHINE_KEY, {
        kind: 'pubsub-wake',
        sender: this.#sender,
        sequence: this.#sequence,
      })
    this.#isWaiting = false
    if (!this.#isRunning) void this.#run()
  }

  async #run(): Promise<void> {
    const environment = this.#port.environment!
    this.#sender ||= environment.randomBytes(9).toString('base64url')
    this.#isRunning = true
    for (let isFirst = true; this.#entries.size + this.#changed.size + this.#waiters.size > 0; ) {
      isFirst = !(await this.#poll(isFirst))
      for (const user of this.users) if (!this.#memory.users.has(user)) this.users.delete(user)
      if (!isFirst) continue
      await sleep(environment, RETRY_MS)
      this.#changed = new Set(this.#entries.keys())
      for (const waiter of this.#waiters) {
        waiter.remaining = this.#changed.size
        if (this.#port.isIsolated || environment.monotonicMs() >= waiter.deadlineMs)
          this.#finish(waiter, false)
      }
    }
    this.#isRunning = false
  }

  /** Returns false if the state of the mailbox is unknown, so that all subscriptions must be sent again. */
  async #poll(isFirst: boolean): Promise<boolean> {
    const counts: [Selector, number][] = []
    for (const selector of this.#changed) {
      this.#changed.delete(selector)
      const count = sumBy([...(this.#entries.get(selector)?.values() ?? [])], (each) => each)
      if (counts.push([selector, count]) === POLL_CHANGES_MAX) break
    }
    const waiters = [...this.#waiters]
    const mayWait = counts.length === 0 && waiters.length === 0
    this.#isWaiting = mayWait
    const poll = {
      kind: 'pubsub-poll',
      sender: this.#sender,
      sequence: ++this.#sequence,
      isFirst,
      counts,
      mayWait,
    } as const
    const result = await withTimeout(
      this.#port.environment!,
      POLL_TIMEOUT_MS,
      this.#port.submit(MACHINE_KEY, poll),
      null,
    )
    this.#isWaiting = false
    if (result === null || isRejected(result) || result.kind !== 'pubsub-poll') return false
    await this.#deliver(result, isFirst)
    for (const waiter of waiters) {
      waiter.remaining -= counts.length
      if (waiter.remaining <= 0) this.#finish(waiter, true)
    }
    return true
  }

  #finish(waiter: Waiter, isConfirmed: boolean): void {
    this.#waiters.delete(waiter)
    waiter.done(isConfirmed)
  }

  async #deliver(result: PollResult, isNewMailbox: boolean): Promise<void> {
    let work = 0
    for (const stepWork of this.#deliverySteps(result, isNewMailbox)) {
      work += stepWork
      if (work < SLICE_WORK_MAX) continue
      work = 0
      await new Promise<void>((resolve) => this.#port.environment!.defer(resolve))
    }
  }

  /** Yields the work of each step. */
  *#deliverySteps({ deliveries, overflowed }: PollResult, isNewMailbox: boolean): Generator<number> {
    // As with Redis, a subscriber that stays connected has missed nothing. The others can reconnect at once now.
    if (isNewMailbox) yield* this.#drop(this.#receivers.keys(), INTERRUPTION)
    for (const selector of overflowed)
      yield* this.#drop(selector[0] === 'u' ? this.#patternsBelow(selector) : [selector], OVERFLOW)
    let matchWorkLeft = POLL_MATCH_WORK_MAX
    for (const delivery of deliveries)
      if (delivery[0][0] === 'u') matchWorkLeft -= yield* this.#match(delivery, matchWorkLeft)
      else yield* this.#push(delivery)
  }

  /** Delivers a message that the leader has not matched. Returns the work of matching it. */
  *#match([selector, channel, message]: Delivery, workMax: number): Generator<number, number> {
    let work = 0
    yield 1
    for (const pattern of this.#patternsBelow(selector)) {
      const matcher = new BoundedMatcher(Math.min(MATCH_WORK_MAX, workMax - work))
      const matches = matcher.match([pattern.slice(1)], channel)
      if (matches === null) yield* this.#drop([pattern], OVERFLOW)
      else if (matches.length > 0) yield* this.#push([pattern, channel, message])
      work += matcher.work
      yield matcher.work / MATCH_WORK_PER_PUSH
    }
    return work
  }

  #patternsBelow(unmatched: Selector): Selector[] {
    const start = `p${unmatched.slice(1)}`
    return [...this.#patterns].filter((selector) => selector.startsWith(start))
  }

  *#push(delivery: Delivery): Generator<number> {
    for (const receiver of this.#receivers.get(delivery[0]) ?? []) {
      receiver.receive(delivery)
      yield 1 + delivery[2].length / 4_096
    }
  }

  *#drop(selectors: Iterable<Selector>, reason: string): Generator<number> {
    for (const selector of selectors)
      for (const receiver of this.#receivers.get(selector) ?? []) {
        receiver.onLoss(reason)
        yield 1
      }
  }
}

function bytesOf(selector: Selector): number {
  if (selector[0] === 'c') return selector.length + CHANNEL_OVERHEAD_BYTES
  return WILDCARD_BYTES * (selector.match(WILDCARDS)?.join('').length ?? 1)
}
