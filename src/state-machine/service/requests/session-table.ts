import { textBytes } from '../../../base/byte-account.ts'
import { getOrCreate, sumBy } from '../../../base/collections.ts'
import { KEY_RETENTION_MS } from '../../../base/key-retention.ts'
import { type MemoryAccount, type MemoryPool, NO_USER } from '../../../base/memory-pool.ts'
import type { DecisionContext, TimerChange } from '../../state-machine.ts'
import { StateMap } from '../../state-map.ts'
import type { InternalEvent } from '../adapter/adapter-event.ts'
import type { ItemReplies } from '../service-machine.ts'
import { SESSIONS_LEVEL } from './legacy-sessions.ts'
import { RetiredSlots } from './retired-slots.ts'
import type { ExpireItems, SessionEvent, SessionId, SessionReply, SessionType } from './session.ts'

interface StoredReply {
  readonly part: string
  readonly requestHash: string
  /** MessagePack becomes a Latin-1 string, because a small Buffer would retain its entire 8 KiB pool slab. */
  readonly reply: unknown
  readonly atMs: number
}

/** The latest request of a sender, with a reply for each of its parts, oldest first. */
interface StoredSession extends SessionId {
  readonly replies: StateMap<string, StoredReply>
  bytes: number
}

/** The number of replies that a session of the type `items` keeps. */
export const ITEMS_MAX = 1_000
/** How long a session of items is kept after its last addition. A new leader restarts this time. */
export const ITEM_RETENTION_MS = 600_000
/** Each start of a broker adds a session. The one that has been idle longest is dropped. */
const BROKERS_MAX = 256
/** The minimum time between two scans for expired replies. */
const EXPIRY_INTERVAL_MS = 60_000
/** The number of replies that one call of `removeExpired` checks. */
const EXPIRY_CHECKS_MAX = 1_000
/** How long the reply in a slot is stored even if memory is short. */
const SLOT_RETENTION_MS_MIN = 120_000
/** The number of idle slots that one request retires. */
const RETIREMENTS_MAX = 500
/** How far a user may exceed the memory limit and still reuse slots, whose replies vary in size. */
const REPLACEMENT_SLACK_BYTES = 65_536
/** The estimated memory of a reply to a key, of its slot if it has one, and of an item, without their strings. */
const REPLY_BYTES = 300
const SLOT_BYTES = 400
const ITEM_BYTES = 150
/** The estimated memory of an empty session of items, with its user's map and memory accounts. */
const ITEMS_BYTES = 1_500

/** Keys and items cannot be evicted, so each has a share that leaves memory for the user's slots. */
const RESOURCES = { key: 'the store for keys without a slot', items: 'the list of report receipts' }

/**
 * The replies that a partition keeps for retries: for each sender, those of the request with the highest sequence
 * number (as in NFSv4.1 sessions, RFC 8881 section 2.10.6). Memory therefore depends on the number of senders, not on
 * their request rates. See `SessionType` for the senders.
 */
export class SessionTable {
  /** False once the log has a session in the format of feature level 2, which proves that level (ADR 140). */
  #isLegacy = true
  readonly #timeline: number
  readonly #memory: MemoryPool
  /** The sessions by type, user and sender, least recently used first. */
  readonly #sessions: Record<SessionType, Map<string, StateMap<string, StoredSession>>> = {
    key: new Map(),
    slot: new Map(),
    broker: new Map(),
    items: new Map(),
  }
  readonly #retired: RetiredSlots
  #lastExpiryMs = Number.NEGATIVE_INFINITY
  /** The rest of the scan for expired replies, if one is in progress. */
  #expiryScan: Iterator<[StoredSession, StoredReply], void> | null = null

  /** `timeline` increases whenever the log may have lost committed events. */
  constructor(memory: MemoryPool, timeline = 0) {
    this.#memory = memory
    this.#timeline = timeline
    this.#retired = new RetiredSlots(memory)
  }

  #get({ type, user, sender }: SessionId): StoredSession | undefined {
    return this.#sessions[type].get(user)?.get(sender)
  }

  /** Returns the stored reply to a part of a request, unless it was replaced or has expired. */
  find(id: SessionId, part: string, nowMs: number): StoredReply | undefined {
    const session = this.#get(id)
    const stored = session?.sequence === id.sequence ? session.replies.get(part) : undefined
    return stored === undefined || this.#isExpired(id.type, stored.atMs, nowMs) ? undefined : stored
  }

  /** See `ServiceContext.itemReplyOf`. */
  itemReplyOf(user: string | null, sender: string, item: string): string | undefined {
    return this.#get(itemsId(user, sender))?.replies.get(item)?.reply as string | undefined
  }

  /** Returns why a request without a stored reply must not run, or null if it is new. */
  stalenessOf(id: SessionId): 'response-lost' | 'superseded' | null {
    const retiredSequence = id.type === 'slot' ? this.#retired.sequenceOf(id.user, id.sender) : -1
    if (id.sequence === retiredSequence) return 'response-lost'
    return id.sequence < Math.max(retiredSequence, this.#get(id)?.sequence ?? -1) ? 'superseded' : null
  }

  /** Returns null if another reply fits, or else the limit. Retires idle slots if memory is short or borrowed. */
  makeSpace(id: SessionId, nowMs: number): string | null {
    if (id.type === 'broker') return null
    const isReplacement = id.sequence > (this.#get(id) ?? id).sequence
    if (isReplacement && this.#memory.of(id.user).freeBytes > -REPLACEMENT_SLACK_BYTES) return null
    const { usedBytes, limits } = this.#memory
    const isBorrowing = usedBytes > (limits.sliceBytes?.() ?? usedBytes)
    if (!isBorrowing && this.#memoryOf(id).fits(REPLY_BYTES)) return null
    this.#retireIdleSlots(id.user, nowMs)
    if (!this.#memoryOf(id).fits(REPLY_BYTES)) this.#trimRetiredSlots(id.user, nowMs)
    return this.#memoryOf(id).rejection(REPLY_BYTES)
  }

  /** Returns whether sessions must still be written in the previous release's formats. */
  isLegacyAt(featureLevel: number): boolean {
    return this.#isLegacy && featureLevel < SESSIONS_LEVEL
  }

  /** Returns the event that stores replies. A checkpoint passes no feature level. */
  eventFor(id: SessionId, replies: SessionReply[], atMs: number, featureLevel = 0): SessionEvent {
    const { type, user, sender, sequence } = id
    const timeline = this.#timeline
    const isLegacy = this.isLegacyAt(featureLevel)
    return { kind: 'session', type, user, sender, sequence, atMs, timeline, isLegacy, replies }
  }

  /** Returns the event that stores the replies to items, or null if their user lacks the memory. */
  itemsEvent({ user, sender, replies }: ItemReplies, context: DecisionContext): SessionEvent | null {
    this.removeExpired(context.wallMs)
    const id = itemsId(user, sender)
    const parts = Array.from(replies, ([item, reply]): SessionReply => [item, '', reply])
    const bytes = ITEMS_BYTES + sumBy(parts, ([item]) => ITEM_BYTES + textBytes(item))
    return this.#memoryOf(id).fits(bytes)
      ? this.eventFor(id, parts, context.wallMs, context.featureLevel)
      : null
  }

  /** Returns the event that removes a session of items. Without it, a replay would restart their retention. */
  expiryEvent({ user, sender }: ExpireItems, context: DecisionContext): SessionEvent {
    return this.eventFor(itemsId(user, sender), [], context.wallMs, context.featureLevel)
  }

  #memoryOf({ type, user }: SessionId): MemoryAccount {
    const account = this.#memory.of(user)
    return type === 'key' || type === 'items' ? account.resource(RESOURCES[type]) : account
  }

  #retireIdleSlots(user: string, nowMs: number): void {
    let count = 0
    for (const [, slot] of this.#sessions.slot.get(user)?.entries() ?? []) {
      const { atMs } = repliesOf(slot).at(-1)!
      if (count++ === RETIREMENTS_MAX || Math.abs(nowMs - atMs) < SLOT_RETENTION_MS_MIN) return
      this.#remove(slot)
      this.#retired.add(user, slot.sender, slot.sequence, atMs)
    }
  }

  /** Frees retired slots if they cause the shortage. Short-lived clients would otherwise block a user for a day. */
  #trimRetiredSlots(user: string, nowMs: number): void {
    const retired = this.#retired.memoryOf(user)
    const activeBytes = (this.#sessions.slot.get(user)?.size ?? 0) * SLOT_BYTES
    if (retired.usedBytes > activeBytes && !retired.fits(REPLY_BYTES)) this.#retired.removeOldest(user, nowMs)
  }

  apply(event: Extract<InternalEvent, { kind: 'session' | 'retired-slots' }>): void {
    if (event.kind === 'retired-slots') this.#retired.apply(event)
    else if (event.replies.length > 0) this.#store(event)
    else if (this.#get(event) !== undefined) this.#remove(this.#get(event)!)
  }

  #store(event: SessionEvent): void {
    const { type, user, sender, sequence, atMs } = event
    this.#isLegacy &&= event.isLegacy
    const sessions = getOrCreate(this.#sessions[type], user, () => new StateMap())
    let session = sessions.get(sender)
    if (session !== undefined && sequence < session.sequence) return
    const bytesBefore = session?.bytes ?? 0
    if (session?.sequence !== sequence) {
      // A running checkpoint skips the moved session, which is safe because this event has its whole state.
      sessions.delete(sender)
      const bytes = type === 'items' ? ITEMS_BYTES : 0
      session = { type, user, sender, sequence, replies: new StateMap(), bytes }
      sessions.set(sender, session)
    }
    // A restore or an unsafe recovery may have lost the events with which an erasure discarded the replies.
    const isDiscarded = type === 'broker' && event.timeline !== this.#timeline
    for (const [part, requestHash, value] of event.replies) {
      const reply = isPacked(type) && value !== null ? (value as Buffer).toString('latin1') : value
      const stored = { part, requestHash, reply: isDiscarded ? null : reply, atMs }
      removeReply(session, part)
      session.replies.set(part, stored)
      session.bytes += bytesOf(session, stored)
    }
    if (type === 'items')
      for (const [part] of session.replies.entries()) {
        if (session.replies.size <= ITEMS_MAX) break
        removeReply(session, part)
      }
    if (type === 'broker' && sessions.size > BROKERS_MAX) sessions.delete(sessions.entries().next().value![0])
    if (session.bytes !== bytesBefore) this.#memoryOf(session).add(session.bytes - bytesBefore)
  }

  #remove(session: StoredSession): void {
    const { type, user, sender, bytes } = session
    const sessions = this.#sessions[type].get(user)!
    sessions.delete(sender)
    if (sessions.size === 0) this.#sessions[type].delete(user)
    this.#memoryOf(session).add(-bytes)
  }

  /** Returns the events that discard the replies to brokers, which can hold deleted values. */
  discardEvents(): SessionEvent[] {
    return Array.from(this.#replies(['broker']), ([session, stored]) =>
      this.#copyEvent(session, [stored], true),
    )
  }

  *checkpoint(): Generator<InternalEvent, void, undefined> {
    for (const [session, stored] of this.#replies(['key', 'slot', 'broker'])) {
      const isGone = this.#lastExpiryMs > stored.atMs && this.#isExpired(session.type, stored.atMs)
      yield this.#copyEvent(session, [stored], isGone)
    }
    // Only one event for all items preserves their order, by which they are evicted.
    for (const session of this.#sessionsOf('items')) yield this.#copyEvent(session, repliesOf(session), false)
    // These come last, to include the slots that were retired during the checkpoint.
    yield* this.#retired.checkpoint()
  }

  #copyEvent(session: StoredSession, stored: readonly StoredReply[], isGone: boolean): SessionEvent {
    const replies = stored.map(({ part, requestHash, reply }): SessionReply => {
      if (isGone || reply === null) return [part, requestHash, null]
      return [part, requestHash, isPacked(session.type) ? Buffer.from(reply as string, 'latin1') : reply]
    })
    return this.eventFor(session, replies, stored.at(-1)!.atMs)
  }

  *#sessionsOf(type: SessionType): Generator<StoredSession, void, undefined> {
    for (const sessions of [...this.#sessions[type].values()])
      for (const [, session] of sessions.checkpointEntries()) yield session
  }

  /** Yields the current replies. The table may change between two of them. */
  *#replies(types: readonly SessionType[]): Generator<[StoredSession, StoredReply], void, undefined> {
    for (const type of types)
      for (const session of this.#sessionsOf(type))
        for (const [, stored] of session.replies.checkpointEntries())
          if (this.#get(session) === session) yield [session, stored]
  }

  /** Call this after the replay. Returns the timers that end the retention of items. */
  resume(nowMs: number): TimerChange<ExpireItems>[] {
    this.removeExpired(nowMs)
    return Array.from(this.#sessionsOf('items'), expiryTimerOf)
  }

  /**
   * Continues the scan that frees expired replies, or starts one at most once a minute. Clients see no change,
   * because lookups already ignore expired replies.
   */
  removeExpired(nowMs: number): void {
    if (this.#expiryScan === null) {
      if (Math.abs(nowMs - this.#lastExpiryMs) < EXPIRY_INTERVAL_MS) return
      this.#lastExpiryMs = nowMs
      this.#retired.removeExpired((atMs) => this.#isExpired('slot', atMs))
      this.#expiryScan = this.#replies(['slot', 'key'])
    }
    for (let count = 0; count < EXPIRY_CHECKS_MAX; count++) {
      const next = this.#expiryScan.next()
      if (next.done === true) {
        this.#expiryScan = null
        return
      }
      const [session, { part, atMs }] = next.value
      if (!this.#isExpired(session.type, atMs, nowMs)) continue
      this.#memoryOf(session).add(-removeReply(session, part))
      if (session.replies.size === 0) this.#remove(session)
    }
  }

  /** A timestamp far in the future also counts as expired, because it came from a wrong clock. */
  #isExpired(type: SessionType, atMs: number, nowMs = this.#lastExpiryMs): boolean {
    return (type === 'key' || type === 'slot') && Math.abs(nowMs - atMs) >= KEY_RETENTION_MS
  }
}

/** Returns the timer that restarts the retention of a session of items. A step of the wall clock does not affect it. */
export function expiryTimerOf({ user, sender }: SessionId): TimerChange<ExpireItems> {
  const command = { kind: 'expire-items', user, sender } as const
  return {
    key: `items ${user.length} ${user} ${sender}`,
    delayMs: ITEM_RETENTION_MS,
    queue: 'items',
    command,
  }
}

function itemsId(user: string | null, sender: string): SessionId {
  return { type: 'items', user: user ?? NO_USER, sender, sequence: 0 }
}

function isPacked(type: SessionType): boolean {
  return type === 'key' || type === 'slot'
}

function repliesOf({ replies }: StoredSession): StoredReply[] {
  return Array.from(replies.entries(), ([, stored]) => stored)
}

/** Removes a reply, if it exists, and returns its memory. */
function removeReply(session: StoredSession, part: string): number {
  const stored = session.replies.get(part)
  if (stored === undefined) return 0
  const bytes = bytesOf(session, stored)
  session.replies.delete(part)
  session.bytes -= bytes
  return bytes
}

/** Brokers are not charged, because no user could free their memory. Their number and replies have limits instead. */
function bytesOf({ type, user, sender }: SessionId, { part, requestHash, reply }: StoredReply): number {
  if (type === 'broker') return 0
  if (type === 'items') return ITEM_BYTES + textBytes(part)
  const replyBytes = (reply as string | null)?.length ?? 0
  const overheadBytes = REPLY_BYTES + (type === 'slot' ? SLOT_BYTES : 0)
  return overheadBytes + 2 * (user.length + sender.length + part.length) + requestHash.length + replyBytes
}
