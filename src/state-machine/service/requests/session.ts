import { type IdempotencyKey, SLOT_KEY } from '../../../endpoint/idempotency-key.ts'

/** The values of `SessionType`. A record stores the index. */
export const SESSION_TYPES = ['key', 'slot', 'broker', 'items'] as const

/**
 * The kind of sender that a session has.
 * - `slot`: a client that sends keys of the form `millrace-slot:ID:SEQUENCE`.
 * - `broker`: a broker that sends commands with a `Session`.
 * - `key`: a user that chooses its own keys. They have no order, so each is a part of one endless request.
 * - `items`: the same for the items within a user's commands. See `ItemReplies`.
 */
export type SessionType = (typeof SESSION_TYPES)[number]

/**
 * The reply to one part of a request, or null if it was deferred, too large or discarded. The reply to an Idempotency-Key
 * is a borrowed Buffer of MessagePack, because its size is charged to the user.
 */
export type SessionReply = readonly [part: string, requestHash: string, reply: unknown]

/**
 * Stores replies for retries, and removes those of the sender's earlier request. Only `items` has several replies, or
 * none, which removes the session.
 */
export interface SessionEvent {
  readonly kind: 'session'
  readonly type: SessionType
  readonly user: string
  readonly sender: string
  readonly sequence: number
  /** When the replies were stored, in ms since the Unix epoch. */
  readonly atMs: number
  /** See `timelineOf`. */
  readonly timeline: number
  /** True if the record has a format from legacy-sessions.ts. */
  readonly isLegacy: boolean
  readonly replies: readonly SessionReply[]
}

/** The command of the timer that removes an idle session of the type `items`. */
export interface ExpireItems {
  readonly kind: 'expire-items'
  readonly user: string
  readonly sender: string
}

/** Identifies a request of a session. Each user has its own senders of each type. */
export type SessionId = Pick<SessionEvent, 'type' | 'user' | 'sender' | 'sequence'>

/** Identifies a command and its retries. A request that submits several commands has a `part` for each. */
export interface SessionRequest extends SessionId {
  readonly part: string
  readonly requestHash: string
  /** See `Session.followsFailure`. */
  readonly followsFailure?: boolean
  /** The hashes under which a `ReceiptStore` may know the request. */
  hashes?: Buffer
  /** True if the reply is stored as a receipt. */
  hasReceipt?: boolean
}

/** The start of an Idempotency-Key that names a slot. */
export const SLOT_PREFIX = 'millrace-slot:'

/** Returns the request that a user's Idempotency-Key identifies. */
export function requestOfKey(user: string, { key, requestHash }: IdempotencyKey): SessionRequest {
  const slot = SLOT_KEY.exec(key)
  if (slot === null) return { type: 'key', user, sender: '', sequence: 0, part: key, requestHash }
  const sender = slot[1]!
  const part = key.slice(SLOT_PREFIX.length + sender.length + 1)
  return { type: 'slot', user, sender, sequence: Number(slot[2]), part, requestHash }
}
