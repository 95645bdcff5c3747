import { Packr } from 'msgpackr'
import type { IdempotencyKey } from '../../base/idempotency-key.ts'
import type { TicketReply } from '../machine.ts'
import { StateMap } from '../state-map.ts'
import type { MemoryPool } from './memory-account.ts'
import type { OwnEvent, ShellEvent } from './own-event.ts'

/**
 * The reason why a command with an Idempotency-Key was not decided. `reused`: the key belongs to another request. `under-way`: the first
 * command is still being decided. `answer-lost`: something came of the first, and the broker that was to answer it has failed before.
 */
type KeyFault = 'reused' | 'under-way' | 'answer-lost' | 'too-many'

/** The reply to a command with an Idempotency-Key that was not decided. */
export interface KeyRefusal {
  readonly keyFault: KeyFault
  /** For `too-many`: the limit that was reached. */
  readonly limit?: string
}

/** An Idempotency-Key and the user that sent it. */
export interface UserKey extends IdempotencyKey {
  readonly user: string
}

/** A stored response. It is a Latin-1 string, because a small Buffer would retain the whole 8 KiB slab that it was cut from. */
interface Kept extends UserKey {
  readonly atMs: number
  readonly reply: string | null
}

/** The time for which an answer is kept. */
const KEPT_MS = 24 * 60 * 60 * 1000
/** The pause between two looks for answers that need not be kept any more. */
const LOOK_MS = 60_000
/** Memory of an answer beside its texts and bytes. */
const OVERHEAD_BYTES = 300

/** Packs once whatever a reply names more than once: a thousand checks of one limit would not fit in a batch. */
const packr = new Packr({ useRecords: false, structuredClone: true })

/**
 * The answers to commands that came with an Idempotency-Key, by which a client that has not heard sends them again (IETF draft
 * idempotency-key-header). An answer is state of its machine, and lies in the same batch as what came of the command.
 */
export class KeptAnswers<Reply> {
  readonly #memory: MemoryPool
  readonly #kept = new StateMap<string, Kept>()
  #lookedAtMs = Number.NEGATIVE_INFINITY
  /** The commands that the machine has not answered yet: by their keys, and by their tickets. */
  readonly #openKeys = new Map<string, UserKey>()
  readonly #openTickets = new Map<number, UserKey>()

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** Whether a command waits for an answer that is to be kept. */
  get isAsked(): boolean {
    return this.#openTickets.size > 0
  }

  /** See SystemNow. */
  readonly isKept = (ticket: number): boolean => this.#openTickets.has(ticket)

  /** Whether a command was there before under this key. */
  knows(asked: UserKey, nowMs: number): boolean {
    const key = idOf(asked)
    return this.#openKeys.has(key) || this.#keptOf(key, nowMs) !== undefined
  }

  #keptOf(key: string, nowMs: number): Kept | undefined {
    const kept = this.#kept.get(key)
    return kept === undefined || isOver(kept, nowMs) ? undefined : kept
  }

  /** The answer to a command that was there before, or why it can't be decided; null: it is new, and `ticket` waits for its answer. */
  begin(asked: UserKey, ticket: number, nowMs: number): Reply | KeyRefusal | null {
    const id = idOf(asked)
    const open = this.#openKeys.get(id)
    const kept = this.#keptOf(id, nowMs)
    const known = open ?? kept
    if (known !== undefined) {
      if (known.requestHash !== asked.requestHash) return { keyFault: 'reused' }
      if (open !== undefined) return { keyFault: 'under-way' }
      if (kept!.reply === null) return { keyFault: 'answer-lost' }
      return packr.unpack(Buffer.from(kept!.reply, 'latin1')) as Reply
    }
    this.forgetOld(nowMs)
    const limit = this.#memory.of(asked.user).rejection(OVERHEAD_BYTES)
    if (limit !== null) return { keyFault: 'too-many', limit }
    this.#openKeys.set(id, asked)
    this.#openTickets.set(ticket, asked)
    return null
  }

  /** Adds the events that store responses to `events`. Returns the replies, of which the stored ones are no longer volatile. */
  keep<Event>(
    replies: readonly TicketReply<Reply>[],
    events: ShellEvent<Event>[],
    atMs: number,
  ): readonly TicketReply<Reply>[] {
    return replies.map((answer) => {
      if (answer.isInterim === true) this.#close(answer.ticket)
      const own = this.answered(answer.ticket, answer.reply, atMs)
      if (own === null) return answer
      events.push({ own, event: null })
      return { ticket: answer.ticket, reply: answer.reply }
    })
  }

  /** The event that keeps an answer; null: nobody asked for that. */
  answered(ticket: number, reply: Reply, atMs: number): OwnEvent | null {
    const asked = this.#close(ticket)
    return asked === undefined
      ? null
      : { kind: 'answer', ...asked, atMs, reply: Buffer.from(packr.pack(reply)) }
  }

  #close(ticket: number): UserKey | undefined {
    const asked = this.#openTickets.get(ticket)
    this.#openTickets.delete(ticket)
    if (asked !== undefined) this.#openKeys.delete(idOf(asked))
    return asked
  }

  /** The event for a command of which something has come, and whose answer comes later; null: it was answered. */
  parked(ticket: number, atMs: number): OwnEvent | null {
    const asked = this.#openTickets.get(ticket)
    return asked === undefined ? null : { kind: 'answer', ...asked, atMs, reply: null }
  }

  apply(event: OwnEvent): void {
    if (event.kind !== 'answer') return
    const { user, key, requestHash, atMs } = event
    const kept = { user, key, requestHash, atMs, reply: event.reply?.toString('latin1') ?? null }
    const id = idOf(event)
    this.#forget(id)
    this.#kept.set(id, kept)
    this.#memory.of(user).add(bytesOf(kept))
  }

  *checkpoint(): Generator<OwnEvent, void, undefined> {
    for (const [, { reply, ...kept }] of this.#kept.entriesOfNow())
      yield { kind: 'answer', ...kept, reply: reply === null ? null : Buffer.from(reply, 'latin1') }
  }

  /** Forgets what nobody is answered with any more, which changes no answer. */
  forgetOld(nowMs: number): void {
    if (Math.abs(nowMs - this.#lookedAtMs) < LOOK_MS) return
    this.#lookedAtMs = nowMs
    for (const [key, event] of this.#kept.entries()) if (isOver(event, nowMs)) this.#forget(key)
  }

  #forget(key: string): void {
    const event = this.#kept.get(key)
    if (event === undefined) return
    this.#kept.delete(key)
    this.#memory.of(event.user).add(-bytesOf(event))
  }
}

/** Also where it is from a time far ahead: the clock was wrong then. */
function isOver({ atMs }: Kept, nowMs: number): boolean {
  return Math.abs(nowMs - atMs) >= KEPT_MS
}

/** The length prefix keeps the keys of different users apart, whatever characters their names contain. */
function idOf({ user, key }: UserKey): string {
  return `${user.length} ${user}${key}`
}

function bytesOf({ user, key, requestHash, reply }: Kept): number {
  return OVERHEAD_BYTES + 2 * (user.length + key.length) + requestHash.length + (reply?.length ?? 0)
}
