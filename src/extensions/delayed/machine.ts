import type { Uuid } from '../../base/uuid.ts'
import type { Agenda } from '../../machine/moments/agenda.ts'
import { type MemoryAccount, MemoryPool } from '../../machine/system/memory-account.ts'
import type { DefinitionStatus, Denials } from '../../machine/system/service-access.ts'
import type {
  Effect,
  FoundRecord,
  PartitionId,
  RecordReference,
  SystemDecision,
  SystemMachine,
  SystemNow,
} from '../../machine/system/system-machine.ts'
import type { SystemSample } from '../../machine/system/system-metric.ts'
import type { RecordHeader } from '../../protocol/records.ts'
import { BlockedRecords, type RetryCommand } from './blocked-records.ts'
import { writtenRecord } from './copied-record.ts'
import { DeadLetters } from './dead-letters.ts'
import type { DelayedEvent } from './delayed-event.ts'
import { cameBack, deliveredRecord, firedAtHeader, returnedRecord } from './delivered-record.ts'
import { LongWaits, momentOfCopying } from './long-waits.ts'
import type { Room } from './room.ts'
import { type Outcome, RoomTallies } from './room-tallies.ts'
import { Rooms } from './rooms.ts'

/** Takes back what waits under a name. */
interface CancelCommand {
  readonly room: PartitionId
  readonly name: string
}

export type DelayedCommand = CancelCommand | RetryCommand

/** Asks for what waits in a partition from an offset on; what lies before `startOffset` is deleted. */
export interface WaitingQuery {
  readonly room: PartitionId
  readonly startOffset: number
  readonly fromOffset: number
  readonly countMax: number
}

/** A record that waits. */
interface WaitingRecord {
  readonly name: string
  readonly offset: number
  readonly dueMs: number
}

/** To a question: all that waits in the partition, and some of it. To a command: whether it has taken one back. */
export type DelayedReply =
  | { readonly count: number; readonly records: readonly WaitingRecord[] }
  | { readonly isCancelled: boolean }

type Decision = SystemDecision<DelayedCommand, DelayedEvent, DelayedReply>

const NOTHING: Decision = { events: [] }
/** The delay before a record is tried again if its owner has just lost a permission. */
const DENIED_MS = 1_000

/**
 * Delivers the records of waiting rooms in their time. It keeps where they lie and when they are due, and sees each again when that has
 * come.
 */
export class DelayedMachine
  implements SystemMachine<DelayedCommand, DelayedEvent, DelayedReply, WaitingQuery>
{
  readonly #agenda: Agenda
  readonly #rooms = new Rooms()
  readonly #tallies = new RoomTallies()
  readonly #deadLetters = new DeadLetters()
  readonly #longWaits: LongWaits
  readonly #blocked: BlockedRecords
  readonly #memory: MemoryPool
  #fired: { readonly ms: number; readonly header: RecordHeader } | null = null

  constructor(agenda: Agenda, memory = new MemoryPool()) {
    this.#agenda = agenda
    this.#memory = memory
    this.#blocked = new BlockedRecords(agenda, (id) => this.#rooms.momentOf(id) !== null)
    this.#longWaits = new LongWaits(this.#rooms, agenda)
  }

  decide(command: DelayedCommand, ticket: number, now: SystemNow): Decision {
    if ('blocked' in command) return { events: [], timers: this.#blocked.retry(command, now) }
    const { room: id, name } = command
    const room = this.#rooms.get(id)
    const offset = room?.find(name) ?? null
    // Where nothing waits, an event that changes nothing: the answer is committed with it, and whoever has been replaced as the leader has none.
    const event: DelayedEvent =
      offset === null ? { kind: 'ended', room: id, offset: -1 } : this.#ended(room!, offset, 'cancelled')
    return { events: [event], replies: [{ ticket, reply: { isCancelled: offset !== null } }] }
  }

  answer({ room: id, startOffset, fromOffset, countMax }: WaitingQuery): DelayedReply {
    const room = this.#rooms.get(id)
    if (room === undefined) return { count: 0, records: [] }
    const records: WaitingRecord[] = []
    const rows = room.from(startOffset, fromOffset, countMax)
    for (let at = 0; at < rows.length; at += 2)
      records.push({ name: room.nameOf(rows[at]!), offset: rows[at]!, dueMs: rows[at + 1]! })
    return { count: room.countFrom(startOffset), records }
  }

  /** Digests that only cancel or copy records are always taken. */
  isFull(digest: unknown, user: string | null): boolean {
    const [waiting] = (digest ?? []) as readonly DelayedEvent[]
    if (waiting?.kind !== 'waiting' || waiting.rows.length === 0) return false
    return this.#accountOf(waiting.topic, user).rejection(1) !== null
  }

  #accountOf(topic: string, user: string | null | undefined): MemoryAccount {
    return this.#memory.of(user).resource(`delay topic ${topic}`)
  }

  takeDigest(digest: unknown, { principal: user }: SystemNow): readonly DelayedEvent[] {
    const [waiting, ...others] = digest as readonly DelayedEvent[]
    if (waiting?.kind !== 'waiting') return digest as readonly DelayedEvent[]
    const room = this.#rooms.get(waiting.room)
    for (let at = 1; at < waiting.ids.length; at += 2)
      if (room !== undefined && room.find(waiting.ids[at] as string) !== null)
        this.#tallies.ended(waiting.topic, 'replaced')
    return [user === null ? waiting : { ...waiting, user }, ...others]
  }

  recordFor(id: number): RecordReference | null {
    const moment = this.#rooms.momentOf(momentOfCopying(id) ?? id)
    if (moment === null) return null
    const { room, offset } = moment
    const { topicId } = room.id
    const copyOffset = room.copyOf(offset)
    return copyOffset === null
      ? { source: room.id, offset, topicId }
      : { source: this.#rooms.copiesId!, offset: copyOffset, topicId }
  }

  nameOf(id: number): string | undefined {
    const copied = momentOfCopying(id)
    return copied === null ? this.#rooms.nameOf(id) : `copy of ${this.#rooms.nameOf(copied)}`
  }

  neededFrom(source: PartitionId, startOffset: number): number {
    return this.#rooms.neededOf(source)?.from(startOffset, 1)[0] ?? Number.POSITIVE_INFINITY
  }

  makeRoom(source: PartitionId, startOffset: number, wantedStart: number, now: SystemNow): void {
    this.#longWaits.makeRoom(source, startOffset, wantedStart, now)
  }

  deletedBefore(source: PartitionId, offset: number, isWanted: boolean): readonly DelayedEvent[] {
    const room = this.#rooms.get(source)
    const end = room?.stepBefore(offset, isWanted) ?? null
    if (end === null) return []
    this.#tallies.ended(room!.topic, 'deleted', room!.countBefore(end, isWanted))
    return [{ kind: isWanted ? 'taken-back' : 'deleted', room: source, offset: end }]
  }

  topicGone(topicId: Uuid): readonly DelayedEvent[] {
    return this.#rooms.of(topicId).map(({ id }) => ({ kind: 'gone', room: id }))
  }

  due(id: number, now: SystemNow, found: FoundRecord | null = null): Decision {
    const record = found === null ? null : writtenRecord(found)
    const copied = momentOfCopying(id)
    if (copied !== null) return this.#longWaits.copy(copied, now, record)
    const moment = this.#rooms.momentOf(id)
    if (moment === null) return NOTHING
    const { room, offset, dueMs } = moment
    if (dueMs > now.wallMs) {
      // The clock has stepped back.
      this.#agenda.add(dueMs, id)
      return NOTHING
    }
    if (record === null) return { events: [this.#ended(room, offset, 'deleted')] }
    const { delayedTarget: target, delayedOwner: owner } = record.config
    const place = { topic: room.topic, partition: room.id.partition, offset }
    const waited = { name: room.nameOf(offset), dueMs, firedAt: this.#firedAt(now.wallMs) }
    const delivered = deliveredRecord(record, place, waited)
    const routed = target === null ? 'no-target' : now.routeOf(target, delivered, owner, room.id)
    if (routed === 'denied') {
      this.#agenda.add(now.wallMs + DENIED_MS, id)
      return NOTHING
    }
    const route = record.isTooLarge === true ? 'too-large' : routed
    if (typeof route === 'object') {
      const effect = { target: route, records: [delivered], user: owner?.name }
      const timers = this.#blocked.postpone(id, effect, now)
      if (timers !== null) return { events: [], timers }
      this.#tallies.late(room.topic, now.wallMs - dueMs)
      return { events: [this.#ended(room, offset, 'delivered')], effects: [effect] }
    }
    const effect = this.#deadLetters.effectOf(record, room.id, place, reasonOf(route, target), now)
    const timers = effect === null ? null : this.#blocked.postpone(id, effect, now)
    if (timers !== null) return { events: [], timers }
    if (effect !== null) return { events: [this.#ended(room, offset, 'dead-lettered')], effects: [effect] }
    this.#agenda.add(now.wallMs + this.#deadLetters.againMs(room.topic, now), id)
    return { ...NOTHING, missingTopic: this.#deadLetters.missingTopic(room.id, room.topic, now) }
  }

  #firedAt(nowMs: number): RecordHeader {
    if (this.#fired?.ms !== nowMs) this.#fired = { ms: nowMs, header: firedAtHeader(nowMs) }
    return this.#fired.header
  }

  /**
   * Its own record may be deleted by now: where there is no topic for dead letters yet, this one is kept. Where there can be none it goes
   * back to the waiting room, as one that is due: there it holds up nobody.
   */
  undeliverable({ records }: Effect, now: SystemNow): Decision {
    const returned = cameBack(records[0]!)
    if (returned === null) return NOTHING
    const { record, place, reason } = returned
    const topicId = now.positionsOf(place.topic)?.topicId
    if (topicId === undefined) return NOTHING
    const room = { topicId, partition: place.partition }
    const effect = this.#deadLetters.effectOf(record, room, place, reason, now)
    if (effect === null) {
      const owner = now.sourceOwner(topicId)
      const canReturn =
        this.#deadLetters.isGivenUp(place.topic, now) &&
        typeof now.routeOf(place.topic, record, owner) === 'object'
      return canReturn
        ? { events: [], effects: [{ target: room, records: [returnedRecord(record)], user: owner?.name }] }
        : { ...NOTHING, missingTopic: this.#deadLetters.missingTopic(room, place.topic, now) }
    }
    this.#tallies.ended(place.topic, 'dead-lettered')
    return { events: [], effects: [effect] }
  }

  #ended(room: Room, offset: number, outcome: Outcome): DelayedEvent {
    this.#tallies.ended(room.topic, outcome)
    return { kind: 'ended', room: room.id, offset }
  }

  apply(event: DelayedEvent): void {
    if (event.kind === 'waiting') {
      const room = this.#rooms.open(event.room, event.topic)
      room.wait(event, (offset, dueMs) => this.#agenda.add(dueMs, this.#rooms.momentId(room, offset)))
      if (event.copies !== undefined) this.#rooms.copied(room, event.copies)
      room.charge(this.#accountOf(event.topic, event.user))
      return
    }
    const room = this.#rooms.get(event.room)
    if (room === undefined) return
    if (event.kind === 'ended') room.end(event.offset)
    else if (event.kind === 'deleted') room.endBefore(event.offset)
    else if (event.kind === 'taken-back') room.takeBackBefore(event.offset)
    else if (event.kind === 'copied') this.#rooms.copied(room, event.copies)
    else {
      this.#rooms.forget(event.room)
      this.#tallies.forget(room.topic)
    }
    room.charge()
  }

  *checkpoint(): Generator<DelayedEvent, void, undefined> {
    for (const room of [...this.#rooms.all()]) yield* room.checkpoint(this.#rooms.copiesId)
  }

  *statuses({ formerSourceDenial }: Denials): Iterable<DefinitionStatus> {
    for (const { id, topic, count } of [...this.#rooms.all()]) {
      const denial = count === 0 ? null : formerSourceDenial(id.topicId)
      if (denial !== null) yield [topic, denial]
    }
  }

  samples(metric: string): Iterable<SystemSample> {
    return this.#tallies.samples(metric, this.#rooms.all())
  }
}

function reasonOf(
  route: 'too-large' | 'no-target' | 'no-topic' | 'needs-key',
  target: string | null,
): string {
  switch (route) {
    case 'too-large':
      return 'the delayed record is larger than 3 MB and was not copied: read it from the delay topic before retention deletes it'
    case 'no-target':
      return 'the delayed record has no destination: the config delayed.target was removed from the delay topic'
    case 'no-topic':
      return `the delayed record's target topic ${target} does not exist`
    case 'needs-key':
      return `the delayed record's target topic ${target} requires a record key`
  }
}
