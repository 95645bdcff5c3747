/**
 * The interfaces of log-backed (event-sourced) state machines. A command is evaluated against the current
 * state, the resulting events are applied and appended, and replies are sent once the state that they reflect
 * is committed. A state machine performs no I/O and gets time and randomness only from its `DecisionContext`.
 */

import type { RecordHeader } from '../protocol/records.ts'

/**
 * The time, randomness and feature level that a state machine may use while it handles a command. Passing them in
 * keeps the machine deterministic.
 */
export interface DecisionContext {
  /** Wall-clock time in ms since the Unix epoch. Use it for stored timestamps, delays and windows. */
  readonly wallMs: number
  /** How far `wallMs` is ahead of `calendarMsOf`. Default: 0. */
  readonly leadMs?: number
  /**
   * The time for deleting stored state by age. It can lag behind `wallMs` or be 0, so use `wallMs` for a deadline that
   * must hold. See `expiryMs` in environment.ts. It is also 0 while retention is on hold after a restore. Default: `wallMs`.
   */
  expiryMs?(): number
  /** Monotonic time in ms. Use it for deadlines that exist only in memory. */
  readonly monotonicMs: number
  /**
   * The finalized level of `millrace.version`, as this broker knows it. Check it before a decision creates state that
   * the previous release cannot store. The next leader may still see a lower level, so state that exists must be
   * written again, as in a checkpoint, whatever the level (ADR 140).
   */
  readonly featureLevel: number
  /** Returns a new unpredictable ID of 22 base64url characters. */
  uniqueId(): string
  /** Returns a uniform random number in [0, 1), for jitter. */
  random(): number
}

/** Returns the time for dates that clients specify, and for a `TimerQueue`: see `calendarMs` in environment.ts. */
export function calendarMsOf({ wallMs, leadMs = 0 }: Pick<DecisionContext, 'wallMs' | 'leadMs'>): number {
  return wallMs - leadMs
}

/**
 * A special timer delay: the timer fires after all commands of the current event loop iteration have been
 * handled.
 */
export const END_OF_ITERATION = -1

/**
 * Sets or cancels a state machine's timer. The timer submits `command` after `delayMs` (or at
 * END_OF_ITERATION) and replaces any timer with the same key. A null delay cancels the timer.
 *
 * Set `queue` if the command is the next step of a long request. All such steps share a few milliseconds per
 * event loop iteration, and the queues are served round-robin.
 */
export type TimerChange<Command> =
  | { readonly key: string; readonly delayMs: number; readonly command: Command; readonly queue?: string }
  | { readonly key: string; readonly delayMs: null }

/** A state machine's reply to the current or an earlier request, identified by `requestId`. */
export interface RequestReply<Reply> {
  readonly requestId: number
  readonly reply: Reply
  /**
   * If true, the reply is sent without waiting for a commit. Use it only if the reply reflects state that may
   * be lost in a crash.
   */
  readonly isVolatile?: boolean
  /**
   * If true, the reply directs the caller to submit the command again, so it is not stored under an
   * Idempotency-Key.
   */
  readonly isInterim?: boolean
  /** If true, the command had no effect. A broker's retry may run it again, so the reply need not be stored. */
  readonly isRepeatable?: boolean
}

/**
 * The result of handling a command: events to store, replies to send and timers to change. The request stays
 * pending until this or a later decision replies to it.
 */
export interface Decision<Command, Event, Reply> {
  /**
   * The durable state changes. They are appended in order as one batch, and applied before the next command
   * is handled.
   */
  readonly events: readonly Event[]
  readonly replies: readonly RequestReply<Reply>[]
  readonly timers: readonly TimerChange<Command>[]
}

/**
 * A state machine whose durable state is a log of events.
 *
 * `decide` turns a command into events and may change only transient state, such as waiting members and
 * deadlines. Only `apply` changes durable state, and it must behave identically during a replay. Commands
 * from timers have the request ID -1 and get no reply.
 */
export interface StateMachine<Command, Event, Reply> {
  decide(command: Command, requestId: number, context: DecisionContext): Decision<Command, Event, Reply>
  apply(event: Event): void
  /**
   * Called once after the log is replayed and before the first command, to set the timers that the loaded
   * state needs.
   */
  resume(context: DecisionContext): Decision<Command, Event, Reply>
}

/**
 * Converts between a state machine's events and log records, with one record per event. The processor sets
 * each record's timestamp to the wall-clock time.
 */
export interface EventCodec<Event> {
  encode(event: Event): {
    readonly key: Buffer | null
    readonly value: Buffer | null
    readonly headers?: readonly RecordHeader[]
  }
  /**
   * Decodes a record. Returns null to skip a record type that this version does not recognize. Throws if the
   * record is corrupt.
   */
  decode(key: Buffer | null, value: Buffer | null, headers?: readonly RecordHeader[]): Event | null
}

/**
 * Thrown by an event codec for a record whose code is loaded on first use (ADR 55). The replay starts again
 * after `load` has resolved.
 */
export class CodecNotLoadedError extends Error {
  override readonly name = 'CodecNotLoadedError'
  readonly load: () => Promise<unknown>

  constructor(load: () => Promise<unknown>) {
    super('the codec of a record type is not loaded')
    this.load = load
  }
}

/**
 * Why a state machine request got no reply. A command that was already in flight may still have taken effect.
 * See TruncatedLogError for 'truncated'. 'write-fenced' means that the cluster is fenced (ADR 97).
 */
export type Rejection = 'loading' | 'not-leader' | 'unavailable' | 'overloaded' | 'truncated' | 'write-fenced'

export const EMPTY_DECISION: Decision<never, never, never> = { events: [], replies: [], timers: [] }

/** Decisions share a batch up to this size. A larger decision has its own. */
export const SHARED_BATCH_BYTES_MAX = 8 * 1024 * 1024
