/**
 * Deciding, kept apart from doing. A machine is a state that lives in one log: a command is decided on the current
 * state, the facts it makes are appended and applied, the answers leave when what they saw is committed. No clock,
 * random source, file or socket inside: time and chance come in with the command.
 */

import type { RecordHeader } from '../protocol/records.ts'

/** Time and chance as they are handed to a decision. */
export interface Now {
  /** Wall clock, ms since 1970: for timestamps that are kept. */
  readonly wallMs: number
  /** The time against which stored state is expired: see `expiryMs` in environment.ts. Default: `wallMs`. */
  expiryMs?(): number
  /** Monotonic clock, ms: for deadlines in soft state. */
  readonly monotonicMs: number
  /** A fresh unpredictable id, printed as 22 characters of base64url. */
  uniqueId(): string
  /** Uniform in [0, 1): jitter. */
  random(): number
}

/** The delay of a timer that fires when all is decided that has come in this turn of the event loop. */
export const END_OF_TURN = -1

/**
 * A change of a timer: `command` after `delayMs` (or at END_OF_TURN), in place of an earlier one of the same key. `null` takes the timer back.
 * Set `queue` if the command is the next step of a long request. All such steps share a few milliseconds per turn, and the queues take turns.
 */
export type TimerChange<Command> =
  | { readonly key: string; readonly delayMs: number; readonly command: Command; readonly queue?: string }
  | { readonly key: string; readonly delayMs: null }

/** The answer to the command that came with `ticket`, now or earlier. */
export interface TicketReply<Reply> {
  readonly ticket: number
  readonly reply: Reply
  /** Tells of nothing but what a crash may take back: it leaves at once, whatever else waits for the disk. */
  readonly isVolatile?: boolean
  /** Asks the caller to submit the command again, so it is not stored under an Idempotency-Key. */
  readonly isInterim?: boolean
}

/** The decision on a command, which stays parked until a decision answers its ticket. */
export interface Decision<Command, Event, Reply> {
  /** Durable facts, appended in order as one batch and applied before anything else is decided. */
  readonly events: readonly Event[]
  readonly replies: readonly TicketReply<Reply>[]
  readonly timers: readonly TimerChange<Command>[]
}

/**
 * A state machine on a log. `decide` may change soft state (waiting members, deadlines) but never what events carry;
 * `apply` changes exactly that and is the same at first and on replay. Commands from timers carry the ticket -1 and are
 * not answered.
 */
export interface Machine<Command, Event, Reply> {
  decide(command: Command, ticket: number, now: Now): Decision<Command, Event, Reply>
  apply(event: Event): void
  /** Called once after the replay, before the first command: timers of what was loaded. */
  resume(now: Now): Decision<Command, Event, Reply>
}

/** The codec of a machine's events in its log: one record an event. `timestampMs` of the record is the wall clock. */
export interface EventCodec<Event> {
  encode(event: Event): {
    readonly key: Buffer | null
    readonly value: Buffer | null
    readonly headers?: readonly RecordHeader[]
  }
  /** null: a record that this version does not know; it is skipped. Throws on damage. */
  decode(key: Buffer | null, value: Buffer | null, headers?: readonly RecordHeader[]): Event | null
}

/** The reasons why the runtime did not take a command, or dropped it: nothing it asked for has happened, or it may have. See TruncatedLogError for 'truncated'. */
export type Refusal = 'loading' | 'not-leader' | 'unavailable' | 'overloaded' | 'truncated'

export const NO_DECISION: Decision<never, never, never> = { events: [], replies: [], timers: [] }
