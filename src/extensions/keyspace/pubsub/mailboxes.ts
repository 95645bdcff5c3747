import { addTo, getOrCreate, sumBy } from '../../../base/collections.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { NO_CHANGE, replyWith, type ServiceDecision } from '../../../state-machine/service/service-machine.ts'
import type { RequestReply } from '../../../state-machine/state-machine.ts'
import {
  type Delivery,
  POLL_WAIT_MS,
  type Poll,
  type PubSubCommand,
  type PubSubReply,
  type Selector,
} from './messages.ts'
import { BoundedMatcher, PatternIndex } from './patterns.ts'

/** A hub that has not polled for this long loses its mailbox. */
const EXPIRY_MS = 5_000
const MAILBOX_BYTES_MAX = 4 * 1024 * 1024
/** A longer message counts as `bytes` plus a fraction of its size, so a mailbox holds two of 16 MiB or one of 64 MiB. */
const LONG_MESSAGE = { bytes: 1024 * 1024, divisor: 32 }
/** A full mailbox frees this much at once, which amortizes the search for the busiest selectors. */
const FREED_BYTES_MIN = 512 * 1024
const DELIVERY_OVERHEAD_BYTES = 128
/** Limits the number of pushes that one poll can cause. */
const BYTES_PER_RECEIVER = 4
/** The pattern matching that the leader does for one request. Each mailbox gets an equal part. */
const MATCH_WORK_MAX = 8_000
const NONE = { kind: 'pubsub-none' } as const

type Decision = ServiceDecision<PubSubCommand, never, PubSubReply>

/** The pattern matching that one request has caused, by mailbox. */
export type Matchers = Map<Mailbox, BoundedMatcher>

/** A message with its receivers. It has no effect until it is passed to `Mailboxes.send`. */
export interface Publication {
  readonly receiverCount: number
  /** The publisher's part of the work: one unit per target, but at most one per mailbox. */
  readonly work: number
  readonly targets: readonly {
    readonly mailbox: Mailbox
    readonly delivery: Delivery
    readonly count: number
  }[]
}

/** The leader's part of pub/sub: the subscriptions and undelivered messages of each hub. Nothing is logged. */
export class Mailboxes {
  readonly #mailboxes = new Map<string, Mailbox>()

  /** The number of channel and pattern subscriptions in the cluster. */
  get subscriptionCount(): number {
    return sumBy([...this.#mailboxes.values()], (mailbox) => mailbox.subscriptionCount)
  }

  /** The number of subscribers by channel, for each hub. */
  get subscriberCounts(): ReadonlyMap<ByteString, number>[] {
    return Array.from(this.#mailboxes.values(), ({ channels }) => channels)
  }

  /**
   * Finds the receivers of a message. Subscribers choose their patterns, so matching must not fail a publisher.
   * If a mailbox has used its part of the work, its hub does the matching, and those receivers are not counted.
   */
  address(channel: ByteString, message: ByteString, matchers: Matchers): Publication {
    const targets: Publication['targets'][number][] = []
    for (const mailbox of this.#mailboxes.values()) {
      const count = mailbox.channels.get(channel)
      if (count !== undefined) targets.push({ mailbox, count, delivery: [`c${channel}`, channel, message] })
      const group = mailbox.patternIndex.groupOf(channel)
      if (group === undefined) continue
      const matcher = getOrCreate(
        matchers,
        mailbox,
        () => new BoundedMatcher(MATCH_WORK_MAX / this.#mailboxes.size),
      )
      const patterns = matcher.match(group.patterns, channel)
      if (patterns === null)
        targets.push({ mailbox, count: 0, delivery: [`u${group.prefix}`, channel, message] })
      for (const pattern of patterns ?? [])
        targets.push({
          mailbox,
          count: mailbox.patterns.get(pattern)!,
          delivery: [`p${pattern}`, channel, message],
        })
    }
    const work = Math.min(targets.length, this.#mailboxes.size)
    return { targets, work, receiverCount: sumBy(targets, ({ count }) => count) }
  }

  /** Queues messages. Returns the replies to waiting polls, which must be part of the publishing decision. */
  send(publications: readonly Publication[]): RequestReply<PubSubReply>[] {
    if (publications.length === 0) return []
    for (const { targets } of publications)
      for (const { mailbox, delivery, count } of targets) mailbox.add(delivery, count)
    return [...this.#mailboxes.values()].flatMap((mailbox) => (mailbox.isEmpty ? [] : mailbox.endPoll()))
  }

  decide(command: PubSubCommand, requestId: number): Decision {
    if (command.kind === 'pubsub-poll') return this.#poll(command, requestId)
    const mailbox = this.#mailboxes.get(command.sender)
    const isFromTimer = requestId < 0
    if (mailbox === undefined) return isFromTimer ? NO_CHANGE : replyWith(requestId, NONE)
    if (command.kind === 'pubsub-expire') this.#mailboxes.delete(command.sender)
    else mailbox.wokenSequence = command.sequence
    return {
      events: [],
      replies: [...mailbox.endPoll(), ...(isFromTimer ? [] : [{ requestId, reply: NONE }])],
    }
  }

  #poll({ sender, sequence, isFirst, counts, mayWait }: Poll, requestId: number): Decision {
    const previous = this.#mailboxes.get(sender)
    const isNext = isFirst ? sequence > (previous?.sequence ?? 0) : sequence - 1 === previous?.sequence
    if (!isNext) return replyWith(requestId, NONE)
    const replies = previous?.endPoll() ?? []
    const mailbox = isFirst ? new Mailbox() : previous!
    this.#mailboxes.set(sender, mailbox)
    mailbox.sequence = sequence
    mailbox.requestId = requestId
    if (!mayWait || !mailbox.isEmpty || mailbox.wokenSequence === sequence) replies.push(...mailbox.endPoll())
    for (const [selector, count] of counts) mailbox.setCount(selector, count)
    return {
      events: [],
      replies,
      timers: [
        { key: `wake ${sender}`, delayMs: POLL_WAIT_MS, command: { kind: 'pubsub-wake', sender, sequence } },
        { key: `expire ${sender}`, delayMs: EXPIRY_MS, command: { kind: 'pubsub-expire', sender } },
      ],
    }
  }
}

class Mailbox {
  /** The number of subscribers by name. */
  readonly channels = new Map<ByteString, number>()
  readonly patterns = new Map<ByteString, number>()
  subscriptionCount = 0
  sequence = 0
  wokenSequence = 0
  /** The poll that has no reply yet. */
  requestId: number | null = null
  #patternIndex: PatternIndex | null = null
  #deliveries: Delivery[] = []
  #bytes = 0
  readonly #selectorBytes = new Map<Selector, number>()
  readonly #overflowed = new Set<Selector>()

  get isEmpty(): boolean {
    return this.#deliveries.length === 0 && this.#overflowed.size === 0
  }

  get patternIndex(): PatternIndex {
    this.#patternIndex ??= new PatternIndex(this.patterns.keys())
    return this.#patternIndex
  }

  setCount(selector: Selector, count: number): void {
    const counts = selector[0] === 'p' ? this.patterns : this.channels
    if (counts === this.patterns) this.#patternIndex = null
    const name = selector.slice(1)
    this.subscriptionCount += count - (counts.get(name) ?? 0)
    if (count === 0) counts.delete(name)
    else counts.set(name, count)
  }

  add(delivery: Delivery, receiverCount: number): void {
    const [selector] = delivery
    if (this.#overflowed.has(selector)) return
    const length = sumBy(delivery, (part) => part.length)
    const bytes =
      Math.min(length, LONG_MESSAGE.bytes + length / LONG_MESSAGE.divisor) +
      DELIVERY_OVERHEAD_BYTES +
      receiverCount * BYTES_PER_RECEIVER
    this.#bytes += bytes
    addTo(this.#selectorBytes, selector, bytes)
    this.#deliveries.push(delivery)
    if (this.#bytes > MAILBOX_BYTES_MAX) this.#dropBusiest()
  }

  #dropBusiest(): void {
    for (const [selector, bytes] of [...this.#selectorBytes].sort((a, b) => b[1] - a[1])) {
      this.#overflowed.add(selector)
      this.#selectorBytes.delete(selector)
      this.#bytes -= bytes
      if (this.#bytes <= MAILBOX_BYTES_MAX - FREED_BYTES_MIN) break
    }
    this.#deliveries = this.#deliveries.filter(([selector]) => !this.#overflowed.has(selector))
  }

  /** If a poll is waiting, empties the mailbox into its reply. */
  endPoll(): RequestReply<PubSubReply>[] {
    const { requestId } = this
    if (requestId === null) return []
    const reply = {
      kind: 'pubsub-poll',
      deliveries: this.#deliveries,
      overflowed: [...this.#overflowed],
    } as const
    this.requestId = null
    this.#deliveries = []
    this.#bytes = 0
    this.#selectorBytes.clear()
    this.#overflowed.clear()
    return [{ requestId, reply }]
  }
}
