import type { LogFields } from '../../base/logger.ts'
import { type Uuid, uuidToString } from '../../base/uuid.ts'
import type { ResourceWarning } from '../../model/broker/health-report.ts'
import type { Owner } from '../../model/security/owner.ts'
import type { SourceConfig } from '../../model/service-topic-option.ts'
import type { RecordHeader, StoredRecord } from '../../protocol/records.ts'
import type { CheckpointSizes } from '../rolling-checkpoint.ts'
import type { Decision, DecisionContext, TimerChange } from '../state-machine.ts'
import type { TimerQueue } from '../timers/timer-queue.ts'
import type { PartitionMemory } from './memory-budget.ts'
import type { RowError } from './requests/relayed-rows.ts'
import type { Actor, ClientAccess, DefinitionStatus, DenialChecks, DenialOf } from './service-access.ts'
import type { ScrapeTime, ServiceSample } from './status/service-metric.ts'

/** Identifies a partition by topic ID. A topic that is deleted and re-created has a different ID. */
export interface PartitionId {
  readonly topicId: Uuid
  readonly partition: number
}

/** Returns the fields that identify a partition in a log message. */
export function partitionLogFields({ topicId, partition }: PartitionId): LogFields {
  return { topicId: uuidToString(topicId), partition }
}

/**
 * A record that a state machine writes to another partition through its output buffer. The record's timestamp is the
 * time of the decision.
 */
export interface EffectRecord {
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers?: readonly RecordHeader[]
}

/**
 * The target partition of an outgoing record, or why there is none: 'no-topic' if the topic is missing or
 * internal, and 'needs-key' if the topic requires keyed records.
 */
export type EffectRoute = PartitionId | 'no-topic' | 'needs-key'

/**
 * Chooses the target partition for a record that a service writes (see `ServiceContext.routeOf`). `random` is
 * uniform in [0, 1).
 */
export type EffectRouter = (
  topic: string,
  record: EffectRecord,
  random: () => number,
  origin?: PartitionId,
) => EffectRoute

/** Records that a state machine writes to another partition through its output buffer, in order and exactly once. */
export interface Effect {
  /**
   * The user that is charged for these records while they wait in the output buffer: the owner of the schedule,
   * webhook or other definition. Absent for the service's own records.
   */
  readonly user?: string | undefined
  readonly target: PartitionId
  readonly records: readonly EffectRecord[]
}

/** A text, or its UTF-8 bytes. A value that is read from disk is a Buffer only above `LARGE_VALUE_BYTES`. */
export type ValueText = string | Buffer

/** A value to store on disk. `key` is a safe integer that the state machine chooses. */
export interface ValueWrite {
  readonly key: number
  readonly text: ValueText
  /** The rest of the value. Joining the two would copy a large value once more. */
  readonly tail?: Buffer
}

/** A stored value in a reply. `text` is null if the key has no value. */
export interface StoredValue {
  readonly text: ValueText | null
  /** Set if an optional value exists, but its batch cannot be read now. */
  readonly isUnreadable?: true
}

/** Reads the values that earlier decisions stored on disk with `ServiceDecision.values`. */
export interface ValueReader {
  /**
   * Returns a placeholder to put in a reply of the current decision. The host fills it in before it sends the
   * reply, or rejects the request as 'unavailable'. Do not use it in a reply for which `storesReply` is true.
   * With `isOptional`, an unreadable value is flagged, and the reply is still sent.
   */
  readValue(key: number, isOptional?: boolean): StoredValue
  /**
   * Returns the values of `keys`, with null for a key that has none. Returns undefined if they must be read
   * from disk; the host then loads them and calls `due` with `timerId`.
   */
  tryReadValues(keys: readonly number[], timerId: number): readonly (ValueText | null)[] | undefined
}

/** The value reader of a state machine that stores no values. */
export const NO_VALUES: ValueReader = {
  readValue: () => ({ text: null }),
  tryReadValues: (keys) => keys.map(() => null),
}

/**
 * The inputs of a service's state machine besides its own state: time, randomness, record routing,
 * authorization and consumed offsets.
 */
export interface ServiceContext extends DecisionContext, ValueReader {
  /**
   * The user name of the client that sent the command, even if another broker forwarded it. For a
   * pre-aggregated summary of input records, this is the owner of their topic. Null for other work.
   */
  readonly principal: string | null
  /**
   * Chooses a partition for a record as Kafka's producers do: by key, or randomly if there is no key. If the
   * record comes from `origin` and both topics have the same partition count, it keeps its partition number.
   *
   * Returns 'denied' if `actor` may not write to the topic. Every effect needs a route from the same
   * decision.
   */
  routeOf(topic: string, record: EffectRecord, actor: Actor, origin?: PartitionId): EffectRoute | 'denied'
  readonly denialOf: DenialOf
  /** Absent if the state machine runs outside a broker. */
  readonly clientAccess?: ClientAccess
  /** Returns the user that configured a topic as an input of this service. */
  sourceOwner(topicId: Uuid): Owner | undefined
  /**
   * Returns true if the request has an Idempotency-Key or a `Session`, so its reply will be stored. The decision that
   * replies must then include the command's changes as events, even if they would normally be buffered in
   * memory.
   */
  storesReply(requestId: number): boolean
  /** Returns the reply that an earlier decision stored with `itemReplies`, if the runtime still has it. */
  itemReplyOf(user: string | null, sender: string, item: string): string | undefined
  /**
   * Returns true if the target partition or the user has filled its share of the output buffer. Postpone or drop the
   * work that would write to that target.
   */
  isBlocked(target: PartitionId, user?: string): boolean
  /** Returns true if a user has filled its share of the output buffer, across all targets. */
  isOutputFull(user: string | undefined): boolean
  /** Returns true if the output buffer holds records for a target partition. */
  hasPendingEffects(target: PartitionId): boolean
  /** Yields the records that the output buffer holds. Absent if the state machine runs outside a broker. */
  pendingRecords?(): Iterable<EffectRecord>
  /** See `RowReceipts.migratedBatchOf`. Absent if the state machine runs outside a broker. */
  migratedBatchOf?(outbox: string): number | null
  /**
   * Returns the next offset to consume from an input partition, or null if nothing has been consumed from it.
   */
  positionOf(source: PartitionId): number | null
  /** Returns a topic's ID, or null if the topic does not exist. */
  topicIdOf(topic: string): Uuid | null
}

/**
 * The result of a service handling an input: events to store, and optionally replies, timers and records for
 * other partitions.
 */
export interface ServiceDecision<Command, Event, Reply>
  extends Pick<Decision<Command, Event, Reply>, 'events'>,
    Partial<Omit<Decision<Command, Event, Reply>, 'events'>> {
  /**
   * Records to write to other partitions after the decision is committed. They are written in order and
   * exactly once, even across failures.
   */
  readonly effects?: readonly Effect[]
  /**
   * Values to keep on disk instead of in memory. They are committed atomically with the events, and passed to
   * `setValueOffset` after the events are applied.
   */
  readonly values?: readonly ValueWrite[]
  readonly itemReplies?: ItemReplies | undefined
  /**
   * A topic that the state machine must write to and that does not exist. The host tries to create it. Only
   * `due` and `undeliverable` may set this field. For `undeliverable`, the rest of the decision is ignored
   * and the record is offered again later.
   */
  readonly missingTopic?: MissingTopic
  /**
   * Computes a further step after this decision's events are applied. All steps are committed atomically. Only
   * `decide` and `consumeDigest` may set this field.
   */
  readonly next?: () => ServiceDecision<Command, Event, Reply>
}

/**
 * Short ASCII replies to the items of a command, for clients that repeat an item in another request. The runtime keeps
 * the last `ITEMS_MAX` of each user and sender, if the user has the memory. See `ServiceContext.itemReplyOf`.
 */
export interface ItemReplies {
  readonly user: string | null
  readonly sender: string
  /** The reply to each item. */
  readonly replies: ReadonlyMap<string, string>
}

/**
 * Makes a broker's command run at most once. A sender has one command in flight. A retry gets the first reply, or
 * `REPLIES_LOST` if that exceeded 32 KiB or was erased. So does a command that arrives after a later one.
 */
export interface Session {
  /** Unique in the cluster, and new after a restart. A partition keeps the 256 most recent senders. */
  readonly sender: string
  /** Increases with each command of the sender. A retry keeps its number. */
  readonly sequence: number
  /** True if an earlier attempt may still arrive. The leader then logs `sequence` even if nothing changes. */
  readonly followsFailure?: boolean
}

/** The decision that does nothing. */
export const NO_CHANGE: ServiceDecision<never, never, never> = { events: [] }

/** Returns a decision that stores `events`, if any, and replies to one request. */
export function replyWith<const Reply, const Event = never>(
  requestId: number,
  reply: Reply,
  events: readonly Event[] = [],
): ServiceDecision<never, Event, Reply> {
  return { events, replies: [{ requestId, reply }] }
}

/** Returns a decision that only sets or cancels one timer. */
export function timerOnly<const Command>(
  timer: TimerChange<Command>,
): ServiceDecision<Command, never, never> {
  return { events: [], timers: [timer] }
}

/** A topic that a decision needs. It is created only if `actor` may create it. */
export interface MissingTopic {
  readonly name: string
  readonly actor: Actor
}

/**
 * A committed record from a service's input partition. The bytes are a copy, so the state machine may retain
 * them.
 */
export interface SourceRecord extends StoredRecord {
  readonly source: PartitionId
  /** The name of the record's topic. */
  readonly topic: string
  /**
   * Set if a lookup omitted the key, value and headers because the record exceeds the service's
   * `recordBytesMax`.
   */
  readonly isTooLarge?: boolean
}

/** The location of a record in a service's input partition. */
export interface RecordReference {
  readonly source: PartitionId
  readonly offset: number
  /** The topic to which the referenced record was written. Reading the record also returns its config. */
  readonly topicId: Uuid
}

/** A record that was re-read by offset, with the current config of the topic in `RecordReference.topicId`. */
export interface FoundRecord extends SourceRecord {
  readonly config: SourceConfig
}

/**
 * The state machine that each built-in service implements. `decide` reads the state and returns a decision.
 * Only `apply` changes durable state. The machine performs no I/O and gets time and randomness from `context`.
 * Each property is an optional capability. A machine that has the methods itself declares, for example,
 * `readonly status: StatusCapability = this`.
 *
 * The log is periodically trimmed to the start of a checkpoint, so `apply` can receive events for unknown
 * keys. Therefore:
 * - An event that updates a missing key must do nothing.
 * - An event that creates a key must contain the full value.
 * - An event must not derive one key's value from another key.
 */
export interface ServiceMachine<Command, Event, Reply, Query = never> {
  decide(command: Command, requestId: number, context: ServiceContext): ServiceDecision<Command, Event, Reply>
  apply(event: Event): void
  /**
   * Yields a snapshot of the state: one event per key that sets the key's full value (see
   * `StateMap.checkpointEntries`). When skipping many keys, yield null occasionally to let other work run.
   */
  checkpoint(): Iterator<Event | null, void>
  /** Replies to a query without changing the state. `defineService` requires it for a `Query` type. */
  query?(query: Query, context: ServiceContext): Reply
  /** Called once after the log is replayed, to set the timers that the loaded state needs. */
  resume?(context: ServiceContext): ServiceDecision<Command, Event, Reply>
  /**
   * Returns whether a command only pauses or deletes a definition. A fence for a failback allows that, so that a
   * definition that has moved to another cluster need not run in both.
   */
  stopsDefinition?(command: Command): boolean
  /** Returns the session of a command that a broker retries. The manifest must then set `commandBeforeErasure`. */
  sessionOf?(command: Command): Session | undefined
  /** Returns whether a command deletes stored values. It may then use the reserved disk space. */
  freesDiskSpace?(command: Command): boolean

  /** Overrides how often checkpoints are written. */
  readonly checkpointSizes?: CheckpointSizes
  /** Removes delivered records from the output buffer at once, at the cost of a write. Default: every few seconds. */
  readonly commitsDeliveriesAtOnce?: boolean

  readonly timers?: TimerCapability<Command, Event, Reply>
  readonly values?: ValueCapability
  readonly receipts?: ReceiptCapability<Command, Reply>
  readonly input?: InputCapability<Event, Command>
  readonly retention?: RetentionCapability<Event>
  readonly output?: OutputCapability<Command, Event, Reply>
  readonly topics?: TopicCapability<Event>
  readonly status?: StatusCapability
  readonly rows?: RowCapability<Command, Event, Reply>
}

/** Applies the rows of applications' outbox tables (ADR 117). */
export interface RowCapability<Command, Event, Reply> {
  /**
   * Decides the complete change of one row, which is committed with the row's receipt. The decision must have no
   * replies and no `next`. `change` comes from `RowKind.prepare`, and `context.principal` is the relay's user.
   */
  applyRow(change: never, context: ServiceContext): ServiceDecision<Command, Event, Reply> | RowError
}

/** Lets a service store its frequent replies as short receipts, if the caller chose the Idempotency-Key. */
export interface ReceiptCapability<Command, Reply> {
  /** Returns whether a command gets a receipt. Its changes must be in the same commit as its reply. */
  covers(command: Command): boolean
  /**
   * Returns an ID of the command's resource that changes if the resource is deleted and created again. A receipt
   * applies only while the ID is the same.
   */
  scopeOf?(command: Command): string | undefined
  /** Returns null for a rejection that changed nothing. The caller can then use the key again. */
  encode(reply: Reply): Buffer | null
  decode(receipt: Buffer): Reply
}

/**
 * Creates an empty state machine for one service partition. Any fencing tokens that it issues must exceed
 * `tokenFloor`, because the log may have been restored from a backup. The machine must charge its state to
 * `memory.state`. `timeline` increases whenever the log may have lost committed events.
 */
export type MachineFactory<Machine> = (
  timerQueue: TimerQueue,
  tokenFloor: number,
  memory: PartitionMemory,
  timeline: number,
  shard: Shard,
) => Machine

/** The position of a state machine among the partitions of its service. */
export interface Shard {
  readonly partition: number
  readonly partitionCount: number
}

/** Handles the wall-clock timers that a state machine adds to its `TimerQueue`. */
export interface TimerCapability<Command, Event, Reply> {
  /** Holds all timers while disk space is critically low. Set it if timers alone can write without limit. */
  readonly waitsForDiskSpace?: boolean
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
  /** The part of the machine's charge to the disk pool that is for values which it has yet to write. Default: 0. */
  readonly reservedBytes?: number
}

/** The result of consuming input records. It is committed in one batch with the new input position. */
export type InputDecision<Event, Command = never> = Pick<
  ServiceDecision<Command, Event, never>,
  'events' | 'effects' | 'values' | 'timers' | 'next'
>

/** Consumes the topics that a service selects with `sources`: each record once, in partition order. */
export interface InputCapability<Event, Command = never> {
  /**
   * Processes a pre-aggregated summary of input records (see `SourceDigest`). Return null to
   * request a fine-grained digest with one entry per record, which must then be accepted.
   */
  consumeDigest(digest: unknown, context: ServiceContext): InputDecision<Event, Command> | null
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
   * none.
   */
  neededFrom(source: PartitionId, startOffset: number): number
  /**
   * Called if the records before `offset` have expired, but the machine still needs some. Its worker should
   * dead-letter those that it has not processed.
   */
  expire?(source: PartitionId, offset: number): void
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

/** Takes back the effects that the output buffer cannot deliver. Without this capability, they are dropped. */
export interface OutputCapability<Command, Event, Reply> {
  /** Handles output records whose target topic was deleted before they were delivered. */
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
  samples(metric: string, time: ScrapeTime): Iterable<ServiceSample>
  /**
   * Lists the state machine's definitions (such as schedules or webhooks) and why each is paused, for logging
   * and a metric. Iteration may span several event loop iterations.
   */
  statuses?(denials: DenialChecks, partition: number): Iterable<DefinitionStatus>
  /**
   * Lists the resources that `millrace cluster health` warns about. Iteration may span several event loop iterations.
   * Yield null for a resource without a warning, to let other work run.
   */
  healthWarnings?(nowMs: number, partition: number): Iterable<ResourceWarning | null>
  /** Lists the topics that definitions name for their dead letters, so that the default retention spares them. */
  deadLetterTopics?(): Iterable<NamedDeadLetterTopic>
}

/** The `dead_letter` topic of a definition, such as a queue, and the owner of that definition. */
export interface NamedDeadLetterTopic {
  readonly name: string
  readonly owner: Owner | undefined
}
