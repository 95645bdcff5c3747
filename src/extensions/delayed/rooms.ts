import type { Uuid } from '../../base/uuid.ts'
import { partitionKey } from '../../machine/system/outbox.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import type { Copies } from './delayed-event.ts'
import { OffsetTable } from './offset-table.ts'
import { Room } from './room.ts'

/** A record that waits, as a moment of the agenda means it. */
interface Moment {
  readonly room: Room
  readonly offset: number
  readonly dueMs: number
}

/** Offsets of a room that an agenda tells from each other: what waits at the same time lies nearer together. */
const SPAN = 2 ** 36
/** The numbers of rooms: those of moments have to be safe integers. */
const NUMBERS = 2 ** 17

/**
 * The partitions of waiting rooms that a machine answers for. Each has a number. That of one that is gone is given to another when all others
 * have had their turn: nobody remembers it then but the agenda, which may be wrong.
 */
export class Rooms {
  readonly #rooms = new Map<string, Room>()
  readonly #numbers = new Map<Room, number>()
  readonly #byNumber: (Room | undefined)[] = []
  #nextNumber = 0
  /** The partition that has copies of records; null: there are none yet. */
  copiesId: PartitionId | null = null
  /** The moments of the records that have a copy, by its offset. */
  readonly copies = new OffsetTable()

  get({ topicId, partition }: PartitionId): Room | undefined {
    return this.#rooms.get(partitionKey({ topicId, partition }))
  }

  open(id: PartitionId, topic: string): Room {
    const known = this.get(id)
    if (known !== undefined) return known
    const room = new Room(id, topic, this.copies)
    this.#rooms.set(partitionKey(id), room)
    while (this.#byNumber[this.#nextNumber] !== undefined) this.#nextNumber = (this.#nextNumber + 1) % NUMBERS
    this.#numbers.set(room, this.#nextNumber)
    this.#byNumber[this.#nextNumber] = room
    this.#nextNumber = (this.#nextNumber + 1) % NUMBERS
    return room
  }

  forget(id: PartitionId): void {
    const room = this.get(id)
    if (room === undefined) return
    // A checkpoint may be saying what is in it just now.
    room.clear()
    this.#rooms.delete(partitionKey(id))
    this.#byNumber[this.#numbers.get(room)!] = undefined
    this.#numbers.delete(room)
  }

  copied(room: Room, { id, offsets }: Copies): void {
    this.copiesId = id
    for (let at = 0; at < offsets.length; at += 2)
      room.copied(offsets[at]!, offsets[at + 1]!, this.momentId(room, offsets[at]!))
  }

  /** The records in a source that are still needed, by their offsets: what waits there, or has its copy there. */
  neededOf(source: PartitionId): OffsetTable | undefined {
    const { copiesId } = this
    const isCopies = copiesId?.topicId === source.topicId && copiesId.partition === source.partition
    return isCopies ? this.copies : this.get(source)?.rows
  }

  all(): Iterable<Room> {
    return this.#rooms.values()
  }

  of(topicId: Uuid): readonly Room[] {
    return [...this.#rooms.values()].filter(({ id }) => id.topicId === topicId)
  }

  /** The id of a record's moment. */
  momentId(room: Room, offset: number): number {
    return this.#numbers.get(room)! * SPAN + (offset % SPAN)
  }

  /** The name of a moment, which outlives the numbers of rooms. */
  nameOf(id: number): string | undefined {
    const room = this.#byNumber[Math.floor(id / SPAN)]
    return room === undefined ? undefined : `${room.key}:${id % SPAN}`
  }

  /** null: the record does not wait any more. */
  momentOf(id: number): Moment | null {
    const room = this.#byNumber[Math.floor(id / SPAN)]
    if (room === undefined || room.count === 0) return null
    const { firstOffset } = room
    const offset = firstOffset + (((id % SPAN) - (firstOffset % SPAN) + SPAN) % SPAN)
    const dueMs = room.dueMsOf(offset)
    return dueMs === null ? null : { room, offset, dueMs }
  }
}
