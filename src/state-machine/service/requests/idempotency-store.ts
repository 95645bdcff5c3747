import { Packr } from 'msgpackr'
import type { HttpResponse } from '../../../endpoint/http-route.ts'
import type { IdempotencyKey } from '../../../endpoint/idempotency-key.ts'
import {
  createIdempotencyProblem,
  IDEMPOTENCY_PROBLEMS,
  type IdempotencyErrorCode,
} from '../../../endpoint/idempotency-problems.ts'
import type { DecisionContext, RequestReply } from '../../state-machine.ts'
import type { AdapterEvent } from '../adapter/adapter-event.ts'
import type { CompactForm } from '../compact-form.ts'
import type { ServiceMachine } from '../service-machine.ts'
import { receiptHashes } from './receipt-hashes.ts'
import type { ReceiptStore } from './receipt-store.ts'
import { requestOfKey, type SessionEvent, type SessionRequest } from './session.ts'
import type { SessionTable } from './session-table.ts'

/** The reply to a command that was rejected because of its Idempotency-Key. */
interface IdempotencyRejection {
  readonly idempotencyError: IdempotencyErrorCode
  /** For `too-many`: the limit that was reached. */
  readonly limit?: string
}

/** The reply to a broker's command that must not run again, and whose first reply is not stored. */
export const REPLIES_LOST = { kind: 'replies-lost' } as const
const STILL_RUNNING = { rejected: 'unavailable' } as const

/** The replies with which an `IdempotencyStore` rejects a command. */
export type RetryRejection = IdempotencyRejection | typeof REPLIES_LOST | typeof STILL_RUNNING

/** A larger reply to a broker is not stored. */
const BROKER_REPLY_BYTES_MAX = 32 * 1024
/** A slot stores 66 bits of a request's hash, which only has to reveal a client that reuses a sequence number. */
const SLOT_HASH_LENGTH = 11

/** Encodes repeated references only once. A reply with a thousand checks of one rate limit would not fit otherwise. */
const packr = new Packr({ useRecords: false, structuredClone: true })

/**
 * Deduplicates the commands of a partition, so that a retry gets the original reply (IETF draft
 * idempotency-key-header). A reply is written in the same batch as the command's events. It is stored in the
 * `SessionTable`, or in a `ReceiptStore` if the caller chose the key and the service has receipts.
 */
export class IdempotencyStore<Command, Reply> {
  readonly #sessions: SessionTable
  readonly #machine: Pick<ServiceMachine<Command, unknown, Reply>, 'receipts' | 'sessionOf'>
  readonly #receipts: ReceiptStore<Reply> | null
  readonly #compactForm: CompactForm<Command, Reply> | undefined
  /** The requests without a reply, by request ID. */
  readonly #pending = new Map<number, SessionRequest>()
  /** The pending requests that a retry could meet, because their first decision did not reply. */
  readonly #deferred = new Map<string, SessionRequest>()

  constructor(
    sessions: SessionTable,
    machine: Pick<ServiceMachine<Command, unknown, Reply>, 'receipts' | 'sessionOf'> = {},
    receipts: ReceiptStore<Reply> | null = null,
    compactForm?: CompactForm<Command, Reply>,
  ) {
    this.#compactForm = compactForm
    this.#sessions = sessions
    this.#machine = machine
    this.#receipts = receipts
  }

  /** True if any deduplicated command is waiting for its reply. */
  get hasPending(): boolean {
    return this.#pending.size > 0
  }

  /** Returns true if the reply to this request will be stored. */
  readonly storesReply = (requestId: number): boolean => this.#pending.has(requestId)

  /** Returns what the retries of a command have in common, or null if they are not deduplicated. */
  identify(command: Command, user: string, idempotency: IdempotencyKey | undefined): SessionRequest | null {
    if (idempotency === undefined) {
      const session = this.#machine.sessionOf?.(command)
      if (session === undefined) return null
      const { sender, sequence, followsFailure = false } = session
      return { type: 'broker', user: '', sender, sequence, part: '', requestHash: '', followsFailure }
    }
    const request = requestOfKey(user, idempotency)
    if (request.type === 'slot' || this.#receipts === null) return request
    const receipts = this.#machine.receipts!
    request.hashes = receiptHashes(idempotency, receipts.scopeOf?.(command))
    request.hasReceipt = receipts.covers(command)
    return request
  }

  /** Returns the stored reply or a rejection if a request has run or is running. */
  find(request: SessionRequest, nowMs: number): Reply | RetryRejection | undefined {
    const { user, part, requestHash, hashes } = request
    const running = this.#deferred.size === 0 ? undefined : this.#deferred.get(idOf(request))
    if (running) return reject(request, running.requestHash === requestHash ? 'in-progress' : 'reused')
    const stored = this.#sessions.find(request, part, nowMs)
    if (stored === undefined) return (hashes && this.#receipts!.find(user, hashes)) ?? undefined
    if (stored.requestHash !== requestHash && stored.requestHash !== shortHashOf(request))
      return reject(request, 'reused')
    if (stored.reply === null) return reject(request, 'response-lost')
    if (request.type === 'broker') return stored.reply as Reply
    const reply = packr.unpack(Buffer.from(stored.reply as string, 'latin1')) as Reply
    return this.#compactForm?.unpackReply(reply) ?? reply
  }

  /** Registers a request that `find` does not know as pending. Returns a rejection if it must not run. */
  begin(request: SessionRequest, requestId: number, nowMs: number): RetryRejection | null {
    const staleness = this.#sessions.stalenessOf(request)
    if (staleness !== null) return reject(request, staleness)
    this.#sessions.removeExpired(nowMs)
    const limit = request.hasReceipt
      ? this.#receipts!.memory.rejection(request.user)
      : this.#sessions.makeSpace(request, nowMs)
    if (limit !== null) return { idempotencyError: 'too-many', limit }
    this.#pending.set(requestId, request)
    return null
  }

  /**
   * Call this after a request's first decision. If that changed the state but did not reply, returns the event that
   * marks the request as applied. A request with a receipt needs none.
   */
  defer(requestId: number, hasChanges: boolean, context: DecisionContext): SessionEvent | null {
    const request = this.#pending.get(requestId)
    if (request === undefined) return null
    this.#deferred.set(idOf(request), request)
    return hasChanges && !request.hasReceipt ? this.#replyEvent(request, null, context) : null
  }

  /** Adds the events that store replies to `events`. Returns the replies, of which no stored one is volatile. */
  storeReplies<Event>(
    replies: readonly RequestReply<Reply>[],
    events: AdapterEvent<Event>[],
    context: DecisionContext,
  ): readonly RequestReply<Reply>[] {
    return replies.map((entry) => {
      const { requestId, reply } = entry
      const request = this.#pending.get(requestId)
      if (request === undefined) return entry
      this.#pending.delete(requestId)
      if (this.#deferred.size > 0) this.#deferred.delete(idOf(request))
      const isBroker = request.type === 'broker'
      if (entry.isInterim || (isBroker && entry.isRepeatable && !request.followsFailure)) return entry
      const internal = request.hasReceipt
        ? this.#receipts!.eventFor(request.user, request.hashes!, reply, context.wallMs)
        : this.#replyEvent(request, isBroker ? withinLimit(reply) : this.#encode(reply, context), context)
      if (internal !== null) events.push({ internal, event: null })
      return { requestId, reply }
    })
  }

  #encode(reply: Reply, { featureLevel }: DecisionContext): Buffer {
    return packr.pack(this.#compactForm?.packReply(reply, featureLevel) ?? reply)
  }

  #replyEvent(request: SessionRequest, reply: unknown, context: DecisionContext): SessionEvent {
    const { wallMs, featureLevel } = context
    const requestHash = this.#sessions.isLegacyAt(featureLevel) ? request.requestHash : shortHashOf(request)
    return this.#sessions.eventFor(request, [[request.part, requestHash, reply]], wallMs, featureLevel)
  }
}

function reject({ type }: SessionRequest, idempotencyError: IdempotencyErrorCode): RetryRejection {
  if (type !== 'broker') return { idempotencyError }
  return idempotencyError === 'in-progress' ? STILL_RUNNING : REPLIES_LOST
}

function shortHashOf({ type, requestHash }: SessionRequest): string {
  return type === 'slot' ? requestHash.slice(0, SLOT_HASH_LENGTH) : requestHash
}

function idOf({ type, user, sender, sequence, part }: SessionRequest): string {
  return JSON.stringify([type, user, sender, sequence, part])
}

function withinLimit(reply: unknown): unknown {
  return spend(BROKER_REPLY_BYTES_MAX, reply) < 0 ? null : reply
}

/** Subtracts the lengths of a value's strings and Buffers from `bytes`. Stops when the result is negative. */
function spend(bytes: number, value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return bytes - value.length
  if (typeof value !== 'object' || value === null) return bytes
  let left = bytes
  for (const item of Array.isArray(value) ? value : Object.values(value)) {
    left = spend(left, item)
    if (left < 0) break
  }
  return left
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
