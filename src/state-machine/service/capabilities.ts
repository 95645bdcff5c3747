/**
 * The optional parts of a `ServiceMachine`. A machine provides each capability as a property. If the machine
 * has the methods itself, it declares, for example, `readonly status: StatusCapability = this`.
 */

import type { Uuid } from '../../base/uuid.ts'
import type { DefinitionStatus, DenialChecks } from './service-access.ts'
import type {
  Effect,
  FoundRecord,
  PartitionId,
  RecordReference,
  ServiceContext,
  ServiceDecision,
} from './service-machine.ts'
import type { ServiceSample } from './status/service-metric.ts'

/** Handles the wall-clock timers that a state machine adds to its `TimerQueue`. */
export interface TimerCapability<Command, Event, Reply> {
  /** Handles a timer. A timer can fire more than once or be obsolete, so check it against the state. */
  due(
    id: number,
    context: ServiceContext,
    record?: FoundRecord | null,
  ): ServiceDecision<Command, Event, Reply>
  /**
   * Returns a unique name for an active timer that stays the same across reloads. The name identifies a
   * timer that fails repeatedly.
   */
  timerName(id: number): string | undefined
}

/** Locates the values that a state machine keeps on disk with `ServiceDecision.values`. */
export interface ValueCapability {
  /**
   * Records the log offset of a key's stored value, when it is written, replayed or relocated. Must ignore an
   * unknown key. The offset is durable state, so checkpoints must include it.
   */
  setValueOffset(key: number, offset: number): void
  /** Returns the offset last passed to `setValueOffset`, or undefined if the value is no longer needed. */
  valueOffset(key: number): number | undefined
}

/** The result of consuming input records. It is committed in one batch with the new input position. */
export type InputDecision<Event> = Pick<ServiceDecision<never, Event, never>, 'events' | 'effects'>

/** Consumes the topics that a service selects with `sources`: each record once, in partition order. */
export interface InputCapability<Event> {
  /**
   * Processes a pre-aggregated summary of input records (see `SourceDigest`). Return null to
   * request a fine-grained digest with one entry per record, which must then be accepted.
   */
  consumeDigest(digest: unknown, context: ServiceContext): InputDecision<Event> | null
  /**
   * Returns true if `user`, the owner of an input topic, has no memory left for `digest`, a pre-aggregated
   * summary of that topic's records. That input is then retried later, while other inputs continue.
   */
  isFull(digest: unknown, user: string | null): boolean
}

/** Holds back the retention of records that a state machine or its worker will read later. */
export interface RetentionCapability<Event> {
  /**
   * Returns the first offset at or after the log start offset that is still needed, or infinity if there is
   * none. See also `SourceStart.isPausedOnly`.
   */
  neededFrom(source: PartitionId, startOffset: number, isPausedOnly?: boolean): number
  readonly references?: RecordReferences<Event>
}

/** Lets a state machine store the offsets of input records, and receive each record when its timer fires. */
export interface RecordReferences<Event> {
  /**
   * Returns the location of the record to read and pass to `due` for a timer, or null if the timer is
   * obsolete. This lets a state machine store offsets instead of records. `due` receives null if the record
   * was deleted.
   */
  recordFor(id: number): RecordReference | null
  /**
   * Called if records that the state machine still needs prevent retention from advancing to
   * `desiredStartOffset`. The machine may copy some of them to the service's `copiesTopic`.
   */
  relocateRecords(
    source: PartitionId,
    startOffset: number,
    desiredStartOffset: number,
    context: ServiceContext,
  ): void
  /**
   * Returns the events that remove references to the deleted records before `offset`. The result may be
   * partial, because the method is called until it returns no events. If `isClientDeletion` is true, copies
   * of the records must be discarded too.
   */
  deletedBefore(source: PartitionId, offset: number, isClientDeletion: boolean): readonly Event[]
}

/** Takes back the effects that the outbox cannot deliver. Without this capability, they are dropped. */
export interface OutboxCapability<Command, Event, Reply> {
  /** Handles outbox records whose target topic was deleted before they were delivered. */
  undeliverable(effect: Effect, context: ServiceContext): ServiceDecision<Command, Event, Reply>
}

/** Cleans up the state that a state machine keeps per topic. */
export interface TopicCapability<Event> {
  /**
   * Returns the events that remove the state for a deleted topic that the state machine has read or written.
   */
  topicDeleted(topicId: Uuid): readonly Event[]
  /** Yields further topics for which the state machine needs `topicDeleted`, besides those it reads or writes. */
  topicIds?(): Iterable<Uuid>
}

/** Reports a state machine's state to operators. */
export interface StatusCapability {
  /** Returns the current values of one of the manifest's `metrics`, at scrape time. */
  samples(metric: string): Iterable<ServiceSample>
  /**
   * Lists the state machine's definitions (such as schedules or webhooks) and why each is paused, for logging
   * and a metric. Iteration may span several event loop iterations.
   */
  statuses?(denials: DenialChecks, partition: number): Iterable<DefinitionStatus>
}
