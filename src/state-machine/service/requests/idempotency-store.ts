import { Packr } from 'msgpackr'
import { getOrCreate } from '../../../base/collections.ts'
import type { MemoryAccount, MemoryPool } from '../../../base/memory-pool.ts'
import type { HttpResponse } from '../../../endpoint/http-route.ts'
import { type IdempotencyKey, SLOT_KEY } from '../../../endpoint/idempotency-key.ts'
import {
  createIdempotencyProblem,
  IDEMPOTENCY_PROBLEMS,
  type IdempotencyErrorCode,
} from '../../../endpoint/idempotency-problems.ts'
import type { RequestReply } from '../../state-machine.ts'
import { StateMap } from '../../state-map.ts'
import type { AdapterEvent, InternalEvent } from '../adapter/adapter-event.ts'
import { receiptHashes } from './receipt-hashes.ts'
import type { ReceiptStore } from './receipt-store.ts'
import { RetiredSlots } from './retired-slots.ts'

/** The reply to a command that was rejected because of its Idempotency-Key. */
export interface IdempotencyRejection {
  readonly idempotencyError: IdempotencyErrorCode
  /** For `too-many`: the limit that was reached. */
  readonly limit?: string
}

/** An Idempotency-Key and the user that sent it. */
interface UserIdempotencyKey extends IdempotencyKey {
  readonly user: string
}

/** The key of a command without a reply. `hashes` is set if the reply will be stored as a receipt. */
interface PendingKey extends UserIdempotencyKey {
  readonly hashes?: Buffer
}

/**
 * A reply stored under an Idempotency-Key. It is a Latin-1 string, because a small Buffer would retain its
 * entire 8 KiB pool slab.
 */
interface StoredReply extends UserIdempotencyKey {
  readonly atMs: number
  readonly reply: string | null
}

/** The latest request in a slot. A request that submits several commands has several stored replies. */
interface Slot {
  readonly sequence: number
  readonly replyIds: Set<string>
}

/** How long the reply to a request with an Idempotency-Key is stored. */
const RETENTION_MS = 24 * 60 * 60 * 1000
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
/** The estimated additional memory of a reply in a slot. */
const SLOT_BYTES = 400
/** The estimated memory of a stored reply, excluding its strings. */
const OVERHEAD_BYTES = 300

/**
 * The MessagePack encoder for replies stored under an Idempotency-Key. It encodes repeated references only
 * once. Otherwise a reply with a thousand checks of one rate limit would not fit in a batch.
 */
const packr = new Packr({ useRecords: false, structuredClone: true })

/**
 * Stores the replies to commands that have an Idempotency-Key, so that a client's retry gets the original
 * reply (IETF draft idempotency-key-header). A reply is part of the state machine's durable state, and is
 * written in the same batch as the command's events.
 *
 * A key can name a slot, which stores only the reply with the highest sequence number (as in NFSv4.1 sessions,
 * RFC 8881 section 2.10.6). Memory then depends on a client's concurrency instead of its request rate.
 * For other keys, a service can keep its frequent replies in a `ReceiptStore`.
 */
export class IdempotencyStore<Reply> {
  readonly #memory: MemoryPool
  readonly #stored = new StateMap<string, StoredReply>()
  /** The slots of each user, least recently used first. */
  readonly #slots = new Map<string, Map<string, Slot>>()
  readonly #retired: RetiredSlots
  readonly #receipts: ReceiptStore<Reply> | null
  #lastExpiryMs = Number.NEGATIVE_INFINITY
  /** The rest of the scan for expired replies, if one is in progress. */
  #expiryScan: Iterator<[string, StoredReply], void> | null = null
  /** The commands that have an Idempotency-Key and no reply yet. */
  readonly #pendingByKey = new Map<string, UserIdempotencyKey>()
  readonly #pendingByRequestId = new Map<number, PendingKey>()

  constructor(memory: MemoryPool, receipts: ReceiptStore<Reply> | null = null) {
    this.#receipts = receipts
    this.#memory = memory
    this.#retired = new RetiredSlots(memory)
  }

  /** True if any command with an Idempotency-Key is waiting for its reply. */
  get hasPending(): boolean {
    return this.#pendingByRequestId.size > 0
  }

  /** Returns true if the reply to this request will be stored. */
  readonly storesReply = (requestId: number): boolean => this.#pendingByRequestId.has(requestId)

  /** Returns true if the key belongs to a pending command or an unexpired reply. */
  has(userKey: UserIdempotencyKey, nowMs: number, scope?: string): boolean {
    const key = idOf(userKey)
    if (this.#pendingByKey.has(key) || this.#findStored(key, nowMs) !== undefined) return true
    return (
      this.#receipts !== null && this.#receipts.find(userKey.user, receiptHashes(userKey, scope)) !== null
    )
  }

  #findStored(key: string, nowMs: number): StoredReply | undefined {
    const stored = this.#stored.get(key)
    return stored === undefined || isExpired(stored, nowMs) ? undefined : stored
  }

  /**
   * Checks a command's Idempotency-Key. Returns the stored reply or a rejection if the command must not run.
   * Otherwise registers the request as pending and returns null.
   * @param hasReceipt The result of `ReceiptCapability.covers` for the command.
   * @param scope The result of `ReceiptCapability.scopeOf` for the command.
   */
  begin(
    userKey: UserIdempotencyKey,
    requestId: number,
    nowMs: number,
    hasReceipt = false,
    scope?: string,
  ): Reply | IdempotencyRejection | null {
    const id = idOf(userKey)
    const pending = this.#pendingByKey.get(id)
    const stored = this.#findStored(id, nowMs)
    const existing = pending ?? stored
    if (existing !== undefined) {
      if (existing.requestHash !== userKey.requestHash) return { idempotencyError: 'reused' }
      if (pending !== undefined) return { idempotencyError: 'in-progress' }
      if (stored!.reply === null) return { idempotencyError: 'response-lost' }
      return packr.unpack(Buffer.from(stored!.reply, 'latin1')) as Reply
    }
    this.removeExpired(nowMs)
    const slotKey = parseSlotKey(userKey)
    if (slotKey === null && this.#receipts !== null) {
      const hashes = receiptHashes(userKey, scope)
      const earlier = this.#receipts.find(userKey.user, hashes)
      if (earlier !== null) return earlier
      if (hasReceipt)
        return this.#admit({ ...userKey, hashes }, requestId, this.#receipts.memory.rejection(userKey.user))
    }
    const retiredError = slotKey && this.#checkRetired(slotKey)
    if (retiredError !== null) return { idempotencyError: retiredError }
    const advance = this.#sequenceAdvance(slotKey)
    if (advance < 0) return { idempotencyError: 'superseded' }
    const isReplacement = advance > 0 && this.#memory.of(userKey.user).freeBytes > -REPLACEMENT_SLACK_BYTES
    return this.#admit(userKey, requestId, isReplacement ? null : this.#checkMemory(userKey, nowMs))
  }

  /** Registers a request as pending, unless it has reached a memory limit. */
  #admit(userKey: PendingKey, requestId: number, limit: string | null): IdempotencyRejection | null {
    if (limit !== null) return { idempotencyError: 'too-many', limit }
    this.#pendingByKey.set(idOf(userKey), userKey)
    this.#pendingByRequestId.set(requestId, userKey)
    return null
  }

  /** Returns how far a key's sequence number is ahead of its slot's, or 0 if there is no such slot. */
  #sequenceAdvance(slotKey: SlotKey | null): number {
    if (slotKey === null) return 0
    return slotKey.sequence - (this.#slotOf(slotKey) ?? slotKey).sequence
  }

  #slotOf({ user, slotId }: SlotKey): Slot | undefined {
    return this.#slots.get(user)?.get(slotId)
  }

  #checkRetired({ user, slotId, sequence }: SlotKey): IdempotencyErrorCode | null {
    const retiredSequence = this.#retired.sequenceOf(user, slotId)
    if (sequence > retiredSequence) return null
    return sequence === retiredSequence ? 'response-lost' : 'superseded'
  }

  /** Returns null if another reply fits, or else the limit. Retires idle slots if memory is short or borrowed. */
  #checkMemory(userKey: UserIdempotencyKey, nowMs: number): string | null {
    const { usedBytes, limits } = this.#memory
    const isBorrowing = usedBytes > (limits.sliceBytes?.() ?? usedBytes)
    if (!isBorrowing && this.#memoryOf(userKey).fits(OVERHEAD_BYTES)) return null
    this.#retireIdleSlots(userKey.user, nowMs)
    if (!this.#memoryOf(userKey).fits(OVERHEAD_BYTES)) this.#trimRetiredSlots(userKey.user, nowMs)
    return this.#memoryOf(userKey).rejection(OVERHEAD_BYTES)
  }

  /** Replies without a slot cannot be evicted, so they must leave memory for the user's slots. */
  #memoryOf({ user, key }: UserIdempotencyKey): MemoryAccount {
    const account = this.#memory.of(user)
    return SLOT_KEY.test(key) ? account : account.resource('the store for keys without a slot')
  }

  /** Frees retired slots if they cause the shortage. Short-lived clients would otherwise block a user for a day. */
  #trimRetiredSlots(user: string, nowMs: number): void {
    const retired = this.#retired.memoryOf(user)
    const activeBytes = (this.#slots.get(user)?.size ?? 0) * SLOT_BYTES
    if (retired.usedBytes > activeBytes && !retired.fits(OVERHEAD_BYTES))
      this.#retired.removeOldest(user, nowMs)
  }

  #retireIdleSlots(user: string, nowMs: number): void {
    let count = 0
    for (const [slotId, { sequence, replyIds }] of this.#slots.get(user) ?? []) {
      if (count++ === RETIREMENTS_MAX) return
      const { atMs } = this.#stored.get([...replyIds].at(-1)!)!
      if (Math.abs(nowMs - atMs) < SLOT_RETENTION_MS_MIN) return
      for (const id of replyIds) this.#remove(id)
      this.#retired.add(user, slotId, sequence, atMs)
    }
  }

  /**
   * Adds the events that store responses to `events`. Returns the replies, of which the stored ones are no
   * longer volatile.
   */
  storeReplies<Event>(
    replies: readonly RequestReply<Reply>[],
    events: AdapterEvent<Event>[],
    atMs: number,
  ): readonly RequestReply<Reply>[] {
    return replies.map((entry) => {
      const userKey = this.#removePending(entry.requestId)
      if (userKey === undefined || entry.isInterim === true) return entry
      const internal: InternalEvent | null = userKey.hashes
        ? this.#receipts!.eventFor(userKey.user, userKey.hashes, entry.reply, atMs)
        : { kind: 'reply', ...userKey, atMs, reply: Buffer.from(packr.pack(entry.reply)) }
      if (internal !== null) events.push({ internal, event: null })
      return { requestId: entry.requestId, reply: entry.reply }
    })
  }

  #removePending(requestId: number): PendingKey | undefined {
    const userKey = this.#pendingByRequestId.get(requestId)
    this.#pendingByRequestId.delete(requestId)
    if (userKey !== undefined) this.#pendingByKey.delete(idOf(userKey))
    return userKey
  }

  /**
   * Returns the event that marks a key as used, for a command that changed the state but deferred its reply.
   * Returns null if the command already has a reply, or gets a receipt.
   */
  deferredReplyEvent(requestId: number, atMs: number): InternalEvent | null {
    const userKey = this.#pendingByRequestId.get(requestId)
    return userKey === undefined || userKey.hashes ? null : { kind: 'reply', ...userKey, atMs, reply: null }
  }

  apply(event: InternalEvent): void {
    if (event.kind === 'retired-slots') this.#retired.apply(event)
    if (event.kind === 'key-receipts') this.#receipts?.apply(event)
    if (event.kind !== 'reply') return
    const { user, key, requestHash, atMs } = event
    const stored = { user, key, requestHash, atMs, reply: event.reply?.toString('latin1') ?? null }
    const id = idOf(event)
    const slotKey = parseSlotKey(event)
    this.#remove(id)
    if (slotKey !== null) {
      const { slotId, sequence } = slotKey
      const advance = this.#sequenceAdvance(slotKey)
      if (advance < 0) return
      if (advance > 0) for (const replaced of this.#slotOf(slotKey)!.replyIds) this.#remove(replaced)
      const slots = getOrCreate(this.#slots, user, () => new Map())
      getOrCreate(slots, slotId, () => ({ sequence, replyIds: new Set<string>() })).replyIds.add(id)
    }
    this.#stored.set(id, stored)
    this.#memoryOf(stored).add(bytesOf(stored))
  }

  *checkpoint(): Generator<InternalEvent, void, undefined> {
    for (const [, { reply, ...stored }] of this.#stored.checkpointEntries()) {
      const isGone = reply === null || this.#lastExpiryMs - stored.atMs >= RETENTION_MS
      yield { kind: 'reply', ...stored, reply: isGone ? null : Buffer.from(reply, 'latin1') }
    }
    yield* this.#receipts?.checkpoint() ?? []
    // These come last, to include the slots that were retired during the checkpoint.
    yield* this.#retired.checkpoint()
  }

  /**
   * Continues the scan that frees expired replies, or starts one at most once a minute. Clients see no change,
   * because lookups already ignore expired replies.
   */
  removeExpired(nowMs: number): void {
    if (this.#expiryScan === null) {
      if (Math.abs(nowMs - this.#lastExpiryMs) < EXPIRY_INTERVAL_MS) return
      this.#lastExpiryMs = nowMs
      this.#retired.removeExpired((atMs) => isExpired({ atMs }, nowMs))
      this.#expiryScan = this.#stored.checkpointEntries()
    }
    for (let count = 0; count < EXPIRY_CHECKS_MAX; count++) {
      const next = this.#expiryScan.next()
      if (next.done === true) {
        this.#expiryScan = null
        return
      }
      const [key, stored] = next.value
      if (isExpired(stored, nowMs)) this.#remove(key)
    }
  }

  #remove(key: string): void {
    const stored = this.#stored.get(key)
    if (stored === undefined) return
    this.#stored.delete(key)
    this.#memoryOf(stored).add(-bytesOf(stored))
    const slotId = parseSlotKey(stored)?.slotId
    if (slotId === undefined) return
    const slots = this.#slots.get(stored.user)!
    const { replyIds } = slots.get(slotId)!
    replyIds.delete(key)
    if (replyIds.size === 0) slots.delete(slotId)
    if (slots.size === 0) this.#slots.delete(stored.user)
  }
}

/** The parts of an Idempotency-Key that names a slot. */
interface SlotKey {
  readonly user: string
  readonly slotId: string
  readonly sequence: number
}

function parseSlotKey({ user, key }: UserIdempotencyKey): SlotKey | null {
  const match = SLOT_KEY.exec(key)
  return match && { user, slotId: match[1]!, sequence: Number(match[2]) }
}

/**
 * Returns true if a stored reply has expired. A timestamp far in the future also counts, because it came from
 * a wrong clock.
 */
function isExpired({ atMs }: Pick<StoredReply, 'atMs'>, nowMs: number): boolean {
  return Math.abs(nowMs - atMs) >= RETENTION_MS
}

/**
 * Returns the map key for a user's Idempotency-Key. The length prefix prevents collisions between users,
 * whatever characters their names contain.
 */
function idOf({ user, key }: UserIdempotencyKey): string {
  return `${user.length} ${user}${key}`
}

function bytesOf({ user, key, requestHash, reply }: StoredReply): number {
  const overheadBytes = OVERHEAD_BYTES + (SLOT_KEY.test(key) ? SLOT_BYTES : 0)
  return overheadBytes + 2 * (user.length + key.length) + requestHash.length + (reply?.length ?? 0)
}

/** Returns the HTTP error response for a command that was rejected because of its Idempotency-Key. */
export function idempotencyProblem({ idempotencyError, limit }: IdempotencyRejection): HttpResponse {
  if (limit === undefined) return createIdempotencyProblem(idempotencyError)
  const { detail } = IDEMPOTENCY_PROBLEMS[idempotencyError]
  return createIdempotencyProblem(idempotencyError, `cannot store the Idempotency-Key: ${limit}: ${detail}`)
}

export function isIdempotencyRejection(reply: unknown): reply is IdempotencyRejection {
  return typeof reply === 'object' && reply !== null && 'idempotencyError' in reply
}
