import type { Owner } from '../../base/owner.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { DecodedRecord, RecordHeader } from '../../protocol/records.ts'
import type { Decision, Now } from '../machine.ts'
import type { Agenda } from '../moments/agenda.ts'
import type { PartitionMemory } from './memory-budget.ts'
import type { Actor, DefinitionStatus, DenialOf, Denials } from './service-access.ts'
import type { SourceConfig } from './source-config.ts'
import type { SystemSample } from './system-metric.ts'

/** One partition of one incarnation of a topic: a topic that is deleted and made again has another id. */
export interface PartitionId {
  readonly topicId: Uuid
  readonly partition: number
}

/** The offsets before which a machine has taken all of each partition of a topic. */
export interface TopicPositions {
  readonly topicId: Uuid
  /** By partition; of those that are missing it has taken nothing. */
  readonly offsets: readonly number[]
}

/** A record of an effect, which is to be in another partition; its timestamp is the time of the decision. */
export interface EffectRecord {
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers?: readonly RecordHeader[]
}

/** The partition that a record goes to, or why it can't: there is no such topic but perhaps an internal one, or it takes no records without a key. */
export type EffectRoute = PartitionId | 'no-topic' | 'needs-key'

/** The routing of effects: which partition a record goes to; see SystemNow.routeOf. `random` is uniform in [0, 1). */
export type RouteOf = (
  topic: string,
  record: EffectRecord,
  random: () => number,
  origin?: PartitionId,
) => EffectRoute

/** An effect of a decision: records for one partition, in order, each to be there exactly once. */
export interface Effect {
  /** The user whose share of the outbox holds the records: the owner of the definition. Absent for the service's own records. */
  readonly user?: string | undefined
  readonly target: PartitionId
  readonly records: readonly EffectRecord[]
}

/** Time, chance and the routes of records, as a decision of a system is given them. */
export interface SystemNow extends Now {
  /** The user name of the client that sent the command, also if another broker forwarded it. For a digest, the owner of its topic. Null for other work. */
  readonly principal: string | null
  /**
   * Chooses the partition of a topic for a record, as Kafka's producers do: by its key, at random where it has none. `origin`: where the
   * record comes from; if that topic has as many partitions, it is the one of the same number, whoever has chosen that.
   * Returns 'denied' if `actor` may not write to the topic. Every effect needs a route from the same decision.
   */
  routeOf(topic: string, record: EffectRecord, actor: Actor, origin?: PartitionId): EffectRoute | 'denied'
  readonly denialOf: DenialOf
  /** The owner of the config that makes a topic a source. */
  sourceOwner(topicId: Uuid): Owner | undefined
  /**
   * Whether the answer to a ticket is kept, for its client may ask again (Idempotency-Key). What came of the command is then to be in the
   * events of the decision that answers it, also where it would else be in memory for a while.
   */
  isKept(ticket: number): boolean
  /** Whether a target, or the `Effect.user`, has filled its share of the outbox. Postpone or drop the work that would write to it. */
  isBlocked(target: PartitionId, user?: string): boolean
  /** Whether a user has filled its share of the outbox, whatever the target. */
  isOutboxFull(user: string | undefined): boolean
  /** The offset before which the machine has taken all of a source; null: it has taken nothing yet. */
  positionOf(source: PartitionId): number | null
  /** The same for a whole topic, by its name; null: there is none. Goes through all sources. */
  positionsOf(topic: string): TopicPositions | null
}

/** The decision of a system: its events, and of the rest what there is. */
export interface SystemDecision<Command, Event, Reply>
  extends Pick<Decision<Command, Event, Reply>, 'events'>,
    Partial<Omit<Decision<Command, Event, Reply>, 'events'>> {
  /** Records that appear in other partitions once the decision is committed, in order and once, whatever fails. */
  readonly effects?: readonly Effect[]
  /**
   * Of `due` and `undeliverable`: the name of a topic that the machine has to write to and that is not there. It is made if it can be, soon.
   * What can't be delivered is kept until then, and comes back again: nothing else of the decision counts.
   */
  readonly missingTopic?: MissingTopic
}

/** A topic that a decision needs. It is created only if `actor` may create it. */
export interface MissingTopic {
  readonly name: string
  readonly actor: Actor
}

/** A committed record of a source. Its bytes are its own: the machine may keep them. */
export interface SourceRecord extends DecodedRecord {
  readonly source: PartitionId
  /** The name of its topic. */
  readonly topic: string
  /** Set if a lookup omitted the key, value and headers because the record exceeds the service's `recordBytesMax`. */
  readonly isTooLarge?: boolean
}

/** The place of a record in a source. */
export interface RecordReference {
  readonly source: PartitionId
  readonly offset: number
  /** The topic whose config the machine wants to know with it. */
  readonly topicId: Uuid
}

/** A record of a source that was read again, with the config that a topic has by now. */
export interface FoundRecord extends SourceRecord {
  readonly config: SourceConfig
}

/**
 * The machine of a system on the log: what its author writes. `decide`, `take`, `due` and `undeliverable` look at the state and say
 * what is to be; `apply` alone changes what events carry. No clock, chance, file or socket: all of that comes in with `now`.
 *
 * The log begins anew from time to time, at a point where `checkpoint` has begun to say the state again. So `apply` has to bear
 * events about keys that it does not know: what changes a key by its old value does nothing where the key is not there, and what
 * makes one says the whole value. An event never changes a key by the value of another.
 */
export interface SystemMachine<Command, Event, Reply, Query = never> {
  decide(command: Command, ticket: number, now: SystemNow): SystemDecision<Command, Event, Reply>
  apply(event: Event): void
  /**
   * An event for every key that sets its whole value; see StateMap.entriesOfNow. Where there is nothing to say of very many keys, null
   * now and then lets others have their turn.
   */
  checkpoint(): Iterator<Event | null, void>
  /** Answers a question, and changes nothing. Must be there where there are questions. */
  answer?(query: Query, now: SystemNow): Reply
  /** The machine serves from now on: timers of what was loaded. */
  resume?(now: SystemNow): SystemDecision<Command, Event, Reply>
  /** Must be there where the system has sources. A record of one, each once and in the order of its partition. Has no ticket, and nobody to answer. */
  take?(record: SourceRecord, now: SystemNow): SystemDecision<Command, Event, Reply>
  /** Whether `user`, the source's owner, has no memory for a digest. The source is then read again later; other sources continue. */
  isFull?(digest: unknown, user: string | null): boolean
  /**
   * Takes its part of a digest in the place of records (see SourceDigest) by these events. null: it has to be told of each record by itself, and is then
   * asked again with a digest that is fine, which it takes.
   */
  takeDigest?(digest: unknown, now: SystemNow): readonly Event[] | null
  /**
   * A moment has come that was put on the agenda; must be there where any is. It may be told more than once, or have been taken back
   * since then: look whether it still counts.
   */
  due?(id: number, now: SystemNow, record?: FoundRecord | null): SystemDecision<Command, Event, Reply>
  /**
   * The name of a moment that still counts: of its own, and the same in every instance of the machine. Must be there where ids are not. A
   * moment at which the machine throws again and again is known by it.
   */
  nameOf?(id: number): string | undefined
  /**
   * The record of a source that `due` is to see for a moment, which is read before: so a machine keeps the places of records, and not the
   * records. `due` gets null where it is gone for good. Returns null where the moment does not count any more.
   */
  recordFor?(id: number): RecordReference | null
  /**
   * The first offset from `startOffset` on, where the source begins now, that `recordFor` may still name; infinity: none that was taken.
   * Must be there where that is. See `SourceStart.isPausedOnly`.
   */
  neededFrom?(source: PartitionId, startOffset: number, isPausedOnly?: boolean): number
  /**
   * Retention would have a source begin at `wantedStart`, and has to leave what the machine needs before that: it may copy some of it to the
   * system's `copiesTopic`.
   */
  makeRoom?(source: PartitionId, startOffset: number, wantedStart: number, now: SystemNow): void
  /**
   * The events that forget the records of a source before an offset: they were deleted. Some of them, if there are many: it is asked again
   * until there are none. `isWanted`: a client has them deleted, and so their
   * copies count no more either.
   */
  deletedBefore?(source: PartitionId, offset: number, isWanted: boolean): readonly Event[]
  /** The events that forget a topic which is deleted, and which the machine has read or written. */
  topicGone?(topicId: Uuid): readonly Event[]
  /** The values of one of the system's metrics, read when somebody scrapes. Must be there where there are metrics. */
  samples?(metric: string): Iterable<SystemSample>
  /** Lists the machine's definitions and why each is paused, for the log and a metric. Iterated across turns. */
  statuses?(denials: Denials, partition: number): Iterable<DefinitionStatus>
  /** The topic of these records was deleted before they were there. */
  undeliverable?(effect: Effect, now: SystemNow): SystemDecision<Command, Event, Reply>
}

/** Makes the machine of one partition, without state. Fencing tokens that it gives are to be above `leastToken` too, since its log may have been restored. It charges its state to `memory.state`. */
export type BeginSystem<Command, Event, Reply, Query = never> = (
  agenda: Agenda,
  leastToken: number,
  memory: PartitionMemory,
) => SystemMachine<Command, Event, Reply, Query>
