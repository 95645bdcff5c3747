import type { Uuid } from '../../../base/uuid.ts'
import type { IdempotencyKey } from '../../../endpoint/idempotency-key.ts'
import type { OutboxRejection } from '../../../model/broker/outboxes.ts'
import type { HostedDecision } from '../../hosted-machine.ts'
import { EMPTY_DECISION, END_OF_ITERATION, type TimerChange } from '../../state-machine.ts'
import type { SourceLimit, SourcePosition, SourceSlice } from '../input/inbox.ts'
import type { FenceRejection, ResolvedFence } from '../requests/fencing-token-store.ts'
import type { RetryRejection } from '../requests/idempotency-store.ts'
import type { RelayCommand, RowResults } from '../requests/relayed-rows.ts'
import type { ExpireItems } from '../requests/session.ts'
import type { FoundRecord, PartitionId, ValueWrite } from '../service-machine.ts'
import type { AdapterEvent, InternalEvent } from './adapter-event.ts'

/**
 * A command to a `ServiceAdapter`, from a client of the service or from the host's source readers, timers and
 * output sender.
 */
export type AdapterCommand<Command> =
  /**
   * A command for the service itself. With `idempotency` it runs at most once. With `fence` it runs only if
   * the fencing token is valid.
   */
  | {
      readonly kind: 'command'
      readonly command: Command
      /** The user name of the client that sent the command. */
      readonly principal?: string
      readonly idempotency?: IdempotencyKey
      readonly fence?: ResolvedFence
      /** Receives the reply synchronously, before it is committed. Such a command cannot be forwarded. */
      readonly onDecided?: (reply: unknown) => void
    }
  | RelayCommand
  | ExpireItems
  | { readonly kind: 'consume'; readonly slice: SourceSlice }
  /**
   * Wall-clock timers have fired. `records` maps a timer ID to its record, or to null if the record was
   * deleted.
   */
  | {
      readonly kind: 'due'
      readonly ids: readonly number[]
      readonly records?: ReadonlyMap<number, FoundRecord | null>
    }
  /**
   * An in-memory timer has fired. If `isEndOfIteration` is true, it handles the requests of one event loop
   * iteration.
   */
  | {
      readonly kind: 'timer'
      readonly key: string
      readonly command: Command
      readonly isEndOfIteration: boolean
    }
  /** The target has committed all output records up to and including `sequence`. */
  | { readonly kind: 'acknowledged'; readonly target: PartitionId; readonly sequence: number }
  /**
   * The target has lost its producer state for records that it acknowledged, up to and including `sequence`.
   */
  | { readonly kind: 'producer-state-lost'; readonly target: PartitionId; readonly sequence: number }
  | { readonly kind: 'topic-deleted'; readonly topicId: Uuid }
  /**
   * Reports a source's log start offset and how far retention would advance it. The reply gives the first
   * offset that is still needed.
   */
  | ({ readonly kind: 'source-start' } & SourceStart)
  | ({ readonly kind: 'limit' } & SourceLimit)
  | { readonly kind: 'producer'; readonly producerId: number }
  /** Stores the progress that is only in memory. The reply is an `OutputReply`. */
  | { readonly kind: 'commit-progress' }
  /** Writes stored values again, so that the log can be trimmed. */
  | { readonly kind: 'relocate'; readonly values: readonly ValueWrite[] }

/** A command for the service itself, with what the runtime knows about its sender. */
export type ClientCommand<Command> = Extract<AdapterCommand<Command>, { kind: 'command' }>

/**
 * The reply to an internal command. `position` is the consumed position for 'consume' and 'position'
 * requests, and null for the others.
 */
export interface PositionReply {
  readonly position: SourcePosition | null
  /**
   * True if the state machine did not consume a pre-aggregated summary of input records, and needs one entry
   * per record instead.
   */
  readonly isTooCoarse?: boolean
}

/**
 * The log start offset of a service's input partition, and the offset to which retention would advance it.
 */
export interface SourceStart {
  readonly source: PartitionId
  readonly startOffset: number
  readonly desiredStartOffset: number
  /** True if the service no longer reads this partition, and so needs none of its unconsumed records. */
  readonly isFormer?: boolean
  /** True if a client requested deletion of the records before `startOffset`. */
  readonly isClientDeletion?: boolean
}

/** The first offset of an input partition that a state machine still needs, or infinity if it needs none. */
export interface RetentionReply {
  readonly neededFrom: number
  /** True if the state machine may have more deleted records to clean up, so the command must be repeated. */
  readonly isPartial?: boolean
}

export interface LimitsReply {
  readonly limits: readonly SourceLimit[]
  /** The value to pass as `SourceLimit.ifVersion` for a conditional update. */
  readonly version: string
}

/** The partitions for which a service's output buffer still has records. */
export interface OutputReply {
  readonly pendingTargets: readonly PartitionId[]
}

/** The replies that the adapter returns itself, instead of the service. */
export type AdapterReply =
  | PositionReply
  | LimitsReply
  | OutputReply
  | RetentionReply
  | RetryRejection
  | FenceRejection
  | RowResults
  | OutboxRejection

export type AdapterQuery<Query> =
  | { readonly kind: 'query'; readonly query: Query; readonly principal?: string }
  | { readonly kind: 'position'; readonly source: PartitionId }
  /** Returns the offset up to which `source` must be consumed, or the limits of all sources. */
  | { readonly kind: 'limits'; readonly source?: PartitionId }
  /** A readiness query that succeeds if the partition has a leader whose state machine is serving. */
  | { readonly kind: 'ping' }

/**
 * Notifies the output sender that the records for `target` up to and including `lastSequence` are committed
 * and may be sent.
 */
export interface OutgoingEffects {
  readonly target: PartitionId
  readonly lastSequence: number
}

/**
 * The result of a command to a `ServiceAdapter`. It combines the service's events and replies with the
 * adapter's bookkeeping.
 */
export type AdapterDecision<Command, Event, Reply> = HostedDecision<
  AdapterCommand<Command>,
  AdapterEvent<Event>,
  Reply | AdapterReply,
  OutgoingEffects
>

/** Returns a decision that only writes the given bookkeeping events. */
export function internalDecision(events: readonly InternalEvent[]): AdapterDecision<never, never, never> {
  return { events: events.map((internal) => ({ internal, event: null })), replies: [], timers: [] }
}

/** Returns a decision that only writes the given events of the service's state machine. */
export function serviceDecision<Event>(events: readonly Event[]): AdapterDecision<never, Event, never> {
  return { ...EMPTY_DECISION, events: events.map((event) => ({ internal: null, event })) }
}

/** Wraps the command of a service's timer in an `AdapterCommand`. */
export function toAdapterTimer<Command>(change: TimerChange<Command>): TimerChange<AdapterCommand<Command>> {
  if (change.delayMs === null) return change
  const { key, delayMs, queue } = change
  const isEndOfIteration = delayMs === END_OF_ITERATION
  const command = { kind: 'timer', key, command: change.command, isEndOfIteration } as const
  return queue === undefined ? { key, delayMs, command } : { key, delayMs, command, queue }
}
