import type { Agenda } from '../../machine/moments/agenda.ts'
import { partitionOfKey } from '../../machine/partition-of-key.ts'
import { SERVICE } from '../../machine/system/service-access.ts'
import type {
  FoundRecord,
  PartitionId,
  SystemDecision,
  SystemNow,
} from '../../machine/system/system-machine.ts'
import { COPIES_TOPIC, copiedRecord } from './copied-record.ts'
import type { DelayedEvent } from './delayed-event.ts'
import type { OffsetTable } from './offset-table.ts'
import type { Rooms } from './rooms.ts'
import { roomKey } from './waiting-digest.ts'

/** The machines that share the waiting rooms, for good: with another number these would change theirs. */
export const MACHINE_COUNT = 4

/** Where more of the records wait than one in so many, all stay: copying costs less than what it sets free. */
const SPARSE = 4
/** The most that are copied for one pass of retention: some milliseconds of noting when. */
export const COPIES_MAX = 20_000
/** The time between two copies, so that what is due goes first. */
const COPY_MS = 2
const TOPIC_MS = 500

type Decision = SystemDecision<never, DelayedEvent, never>
const NOTHING: Decision = { events: [] }

/** The moment of the record that a moment for copying means; null: it is none. */
export function momentOfCopying(id: number): number | null {
  return id < 0 ? -1 - id : null
}

/**
 * The copies of records that wait for long: a few of them would keep all that was written behind them from being deleted. So they are
 * written again, to a topic of their own, where the same is done once most around them are gone.
 */
export class LongWaits {
  readonly #rooms: Rooms
  readonly #agenda: Agenda
  /** By what is needed of a source, the time at which the last copy is due that it was asked for. */
  readonly #busyUntilMs = new WeakMap<OffsetTable, number>()

  constructor(rooms: Rooms, agenda: Agenda) {
    this.#rooms = rooms
    this.#agenda = agenda
  }

  /** Has what waits in a source before `wantedStart` copied, little by little, if it is little. */
  makeRoom(source: PartitionId, startOffset: number, wantedStart: number, { wallMs }: SystemNow): void {
    const needed = this.#rooms.neededOf(source)
    if (needed === undefined || wallMs < (this.#busyUntilMs.get(needed) ?? 0)) return
    const count = needed.countFrom(startOffset) - needed.countFrom(wantedStart)
    if (count * SPARSE > wantedStart - startOffset) return
    const room = this.#rooms.get(source)
    const rows = needed.from(startOffset, Math.min(count, COPIES_MAX))
    this.#busyUntilMs.set(needed, wallMs + (rows.length / 2) * COPY_MS)
    for (let at = 0; at < rows.length; at += 2) {
      const moment = room === undefined ? rows[at + 1]! : this.#rooms.momentId(room, rows[at]!)
      this.#agenda.add(wallMs + (at / 2) * COPY_MS, -1 - moment)
    }
  }

  /** Copies a record. That it is copied the machine learns where it reads the copies: until then it has the record where it was. */
  copy(id: number, now: SystemNow, record: FoundRecord | null): Decision {
    const moment = this.#rooms.momentOf(id)
    if (moment === null || record === null || record.isTooLarge === true) return NOTHING
    const { room, offset } = moment
    const copy = copiedRecord(record, room.id, offset)
    const route = now.routeOf(COPIES_TOPIC, copy, SERVICE)
    if (typeof route === 'object') {
      const target = { topicId: route.topicId, partition: partitionOfKey(roomKey(room.id), MACHINE_COUNT) }
      // Retention asks again for a copy that is skipped.
      return now.isBlocked(target) ? NOTHING : { events: [], effects: [{ target, records: [copy] }] }
    }
    this.#agenda.add(now.wallMs + TOPIC_MS, -1 - id)
    return { ...NOTHING, missingTopic: { name: COPIES_TOPIC, actor: SERVICE } }
  }
}
